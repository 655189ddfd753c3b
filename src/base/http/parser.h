/* An incremental parser for the requests of one HTTP/1.x connection. llhttp checks the syntax; this
 * file adds the limits (L12) and the rules that llhttp leaves to its user. The result does not
 * depend on how the input is split into calls. */
#pragma once

#include "base/http/request.h"

enum {
    HTTP_HEAD_MAX = 16 * 1024, /* bytes of the request line and the headers, with their line ends */
    HTTP_HEADERS_MAX = 100,
};

enum http_parsed {
    HTTP_PARSED_PART, /* All input is consumed, and the request is incomplete. */
    /* The head is valid, and the client waits for "100 Continue". Call http_parse again, also if no
     * input is left. */
    HTTP_PARSED_EXPECTATION,
    /* The head is valid, and its body is streamed. http_parser_request has it. Each further call
     * adds to http_parser_take_body, until one returns HTTP_PARSED_REQUEST. */
    HTTP_PARSED_HEAD,
    HTTP_PARSED_REQUEST, /* http_parser_request has it. Call http_parser_reset before the next. */
    HTTP_PARSED_BAD,     /* http_parser_fault has the reason. Nothing more can be parsed. */
};

struct http_fault {
    int status;
    char text[160]; /* a sentence for the client */
};

struct http_parser;

/* body_max: the largest body in bytes. With the framing of its chunks and with its trailers, a body
 * may have 2 * body_max + HTTP_HEAD_MAX bytes. */
struct http_parser *http_parser_new(size_t body_max);
void http_parser_free(struct http_parser *parser); /* NULL is legal */

/* Returns the largest Content-Length for a request with this head. It cannot raise body_max. */
typedef size_t http_length_max_fn(void *context, const struct http_request *head);

/* Returns whether the body is streamed. Then only the framing between two of its bytes has the
 * limit above. */
typedef bool http_streams_fn(void *context, const struct http_request *head);

/* Each function may be NULL. They are called only for chunks, or lengths above HTTP_HEAD_MAX. */
struct http_body_rules {
    http_length_max_fn *find_length_max;
    http_streams_fn *streams;
};

void http_parser_set_body_rules(struct http_parser *parser, struct http_body_rules rules,
                                void *context);

/* Copies bytes from the beginning of the input, and sets *consumed to their number. It consumes
 * nothing after the end of the request. */
MUST_USE enum http_parsed http_parse(struct http_parser *parser, struct bytes input,
                                     size_t *consumed);

/* Both results are valid until http_parser_reset. */
const struct http_request *http_parser_request(const struct http_parser *parser);
const struct http_fault *http_parser_fault(const struct http_parser *parser);

/* Removes the bytes of a streamed body that were parsed. They are valid until the next call of
 * http_parse. */
struct bytes http_parser_take_body(struct http_parser *parser);
void http_parser_free_body(struct http_parser *parser); /* frees their memory before a long wait */

/* Returns whether the head asks for "100 Continue". */
bool http_parser_expects_continue(const struct http_parser *parser);

/* Returns the request while its body is incomplete, and otherwise NULL. */
const struct http_request *http_parser_head(const struct http_parser *parser);

/* Returns what has arrived of the head, also if it is bad or incomplete: the method, the path, the
 * query and the complete headers. Returns NULL before the end of the target. */
const struct http_request *http_parser_partial_head(struct http_parser *parser);

/* Ends the request before the end of its body, which is freed. Nothing more can be parsed.
 * REQUIRES: http_parser_head is not NULL. */
void http_parser_skip_body(struct http_parser *parser);

/* Returns whether a request has begun. Empty lines before a request do not count. */
bool http_parser_has_begun(const struct http_parser *parser);

/* Returns the bytes of the body that have arrived. */
size_t http_parser_body_size(const struct http_parser *parser);

/* Returns whether the method is HEAD, also if the request is bad or incomplete. */
bool http_parser_is_head(const struct http_parser *parser);

void http_parser_reset(struct http_parser *parser);
