/* An incremental parser for client requests: RESP arrays of bulk strings, and inline requests.
 *
 * The parser works on the caller's contiguous query buffer and copies nothing. Arguments are stored
 * as (offset, size) relative to the first byte of the request, so the buffer may grow or move
 * between calls.
 *
 *   loop: resp_parse(parser, bytes from the start of the request, ...)
 *     RESP_OK     use the arguments, then drop `consumed` bytes and call again
 *     RESP_EMPTY  drop `consumed` bytes and call again
 *     RESP_MORE   append more input, call again with the same start
 *     RESP_BAD    reply "-ERR " and `error`, then close; every later call returns RESP_BAD
 *
 * The result does not depend on how the input was split into calls. Each byte of a request is
 * examined once, except for the content of bulk strings, which is not examined. The parser is
 * stricter than Redis in one respect: a line must end with CRLF, and so must a bulk string. A
 * client that miscounts its sizes is refused before a wrong value is stored. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct resp_limits {
    /* The largest size, without the line end, of an inline request or of a line such as "*3" or
     * "$5". */
    size_t inline_max;
    uint64_t bulk_max; /* largest argument (proto-max-bulk-len) */
    uint32_t args_max; /* most arguments of one request */
};

#define RESP_LIMITS_DEFAULT                                                                        \
    ((struct resp_limits){                                                                         \
        .inline_max = 64 * 1024, .bulk_max = 512ULL * 1024 * 1024, .args_max = INT32_MAX})

enum {
    RESP_UNAUTHENTICATED_ARGS_MAX = 10,
    RESP_UNAUTHENTICATED_WORDS_MAX = 256, /* of an inline request; Redis has no such limit */
    RESP_UNAUTHENTICATED_BULK_MAX = 16384,
    RESP_ERROR_SIZE = 64,
    RESP_INLINE_LIMIT_MIN = 32, /* the smallest inline_max, into which "*" and any number fit */
};

enum resp_err {
    RESP_OK = 0, /* a request is complete */
    RESP_MORE,   /* the request is incomplete: at least `want` more bytes are needed */
    RESP_EMPTY,  /* an empty line or "*0": skip it without a reply */
    RESP_BAD,    /* protocol error; `error` has the text */
};

struct resp_span {
    size_t offset; /* from the start of the request; for an inline request, in `unquoted` */
    size_t size;
};

/* The parser of one connection. A zeroed struct is valid. After a call, the caller may read the
 * fields before the separator line. The other fields belong to the parser. */
struct resp_parser {
    uint32_t arg_count;          /* RESP_OK: number of arguments, at least 1 */
    bool is_inline;              /* RESP_OK: the request was inline */
    size_t consumed;             /* RESP_OK, RESP_EMPTY: the size of the request */
    size_t want;                 /* RESP_MORE: at least this many bytes are missing; not 0 */
    char error[RESP_ERROR_SIZE]; /* RESP_BAD: "Protocol error: …", no CR, LF; 0-terminated */
    /* ------------------------------------------------------------------------------------ */
    uint8_t phase;
    uint32_t args_expected;
    uint32_t args_capacity;
    struct resp_span *args;
    size_t at;      /* the offset of the current token */
    size_t scanned; /* bytes of the token that contain no line end */
    size_t bulk_size;
    struct buf unquoted; /* the arguments of an inline request */
};

/* Parses the next request, and returns whether it is complete. `buffered` begins with the first
 * byte of a request and contains all input since then, which may include later requests. With
 * `authenticated` false, the RESP_UNAUTHENTICATED limits apply. */
MUST_USE enum resp_err resp_parse(struct resp_parser *parser, struct bytes buffered,
                                  const struct resp_limits *limits, bool authenticated);

/* Returns argument i of the complete request whose first byte is now at `base`. The result borrows
 * from these bytes. For an inline request it borrows from the parser, until the next call. */
static inline struct bytes resp_parser_arg(const struct resp_parser *parser, const uint8_t *base,
                                           uint32_t i)
{
    ASSERT(i < parser->arg_count);
    const uint8_t *from = parser->is_inline ? parser->unquoted.data : base;
    return bytes_of(from + parser->args[i].offset, parser->args[i].size);
}

/* Converts the positions of all arguments to arguments, and gives the array to the caller, which
 * frees it with mem_free. This needs no second array if a request has millions of arguments.
 * REQUIRES: resp_parse has returned RESP_OK, and the request is not inline. */
struct bytes *resp_parser_take_args(struct resp_parser *parser, const uint8_t *base);

/* Forgets the request whose parsing has begun, or the last error. The next call begins with the
 * first byte of a request. */
void resp_parser_restart(struct resp_parser *parser);

size_t resp_parser_memory(const struct resp_parser *parser); /* heap memory in use */
/* Frees the memory of the parser, which can then be used again. */
void resp_parser_free(struct resp_parser *parser);
