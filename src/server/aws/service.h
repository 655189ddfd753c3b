/* A service on aws-port. Its row translates an HTTP request into the arguments of one command, and
 * the reply into an HTTP response. The functions keep no state between their calls. */
#pragma once

#include "base/codec/hex.h"
#include "base/http/request.h"
#include "server/aws/document.h"
#include "server/aws/errors.h"
#include "server/aws/signature.h"

struct aws_exchange_functions;
struct exec;

/* ---- requests ---- */

/* What the command may get besides the members of the request. */
struct aws_additions {
    struct bytes once, command; /* the present names of ONCE and of the command of the service */
    struct bytes sender;        /* the id of the access key; may be empty */
    struct bytes invocation;    /* the same in each retry of a call of an SDK; may be empty */
    /* Empty if the request has no invocation id. The bytes are filled in after the decoder. */
    struct bytes token;
    struct bytes trace_header; /* X-Amzn-Trace-Id; empty: none */
    const struct exec *exec;   /* for the definitions of the service */
    struct bytes correction;   /* of find_correction; empty: this is the first attempt */
    /* What the chunks of a body continue; NULL: the request was accepted without a signature. */
    const struct aws_signature *signature;
    const struct aws_signing_key *signing_key;
};

/* What happens to a request whose client has closed its connection, or only ended its input. */
enum aws_hangup {
    AWS_HANGUP_IS_IGNORED,
    AWS_HANGUP_CANCELS,
    AWS_HANGUP_CANCELS_IF_SLOW, /* The request has some more seconds. */
};

/* A decoded request. The decoder gets it empty. All zero is valid. */
struct aws_call {
    const void *action; /* for the encoder; NULL: it is not known */
    bool takes_token;   /* The arguments contain aws_additions.token, unless it is empty. */
    /* The bytes of an argument that may differ in a retry, and so is no part of the token. */
    const uint8_t *varying_argument;
    int varying_count; /* The same holds for so many arguments at the end. */
    enum aws_hangup hangup;
    size_t response_size; /* about that of its largest response; 0: it reserves no memory */
    /* Only if the command changes nothing: by what factor the response may be larger than the
     * reply. The call is then first executed with the memory that it gets without a wait. */
    size_t read_growth;
    struct buf arguments; /* an array of struct bytes */
    struct buf text;      /* the arguments that are not a part of the request */
};

/* Borrows the bytes. */
static inline void aws_call_add(struct aws_call *call, struct bytes argument)
{
    struct bytes stored = argument.size == 0 ? BYTES_LITERAL("") : argument;
    memcpy(buf_extend(&call->arguments, sizeof(stored)), &stored, sizeof(stored));
}

/* Adds the first arguments: ONCE with the token if is_once and the request has a token, and then
 * the command of the service. */
void aws_call_add_command(struct aws_call *call, const struct aws_additions *additions,
                          bool is_once);

static inline const struct bytes *aws_call_argv(const struct aws_call *call)
{
    return (const struct bytes *)(const void *)call->arguments.data;
}

static inline int aws_call_argc(const struct aws_call *call)
{
    return (int)(call->arguments.size / sizeof(struct bytes));
}

/* Empties the call. It keeps small buffers for the next request. */
void aws_call_clear(struct aws_call *call);
void aws_call_free(struct aws_call *call);

/* ---- responses ---- */

/* What the response depends on, besides the reply. */
struct aws_recipient {
    const struct http_request *request;
    const void *action; /* of the call; may be NULL if the reply is an error */
    bool has_tls;       /* URLs in the response begin with "https". */
    struct bytes host;  /* of these URLs */
    char request_id[UUID_TEXT_SIZE + 1];
};

/* The encoder gets it with the status 200, an empty body and the header x-amzn-RequestId. */
struct aws_response {
    int status;
    const char *type;
    char headers[256]; /* lines with CR LF */
    struct buf body;
};

/* REQUIRES: the line fits into `headers`. */
void aws_response_add_header(struct aws_response *response, const char *name, const char *value);

/* ---- the row ---- */

struct aws_service {
    const char *name;          /* in the scope of a signature */
    const char *target_prefix; /* X-Amz-Target up to its dot; NULL: it has none */
    const char *second_prefix; /* of another API with the same scope; NULL: none */
    const char *command;       /* as it is declared; each action is a subcommand */
    const char *error_prefix;  /* The errors of the command are "PREFIX name message". */
    size_t body_max;           /* of a request, in bytes */

    /* NULL: each request is one command, for which the functions below are called. Otherwise only
     * claims_unsigned is, and encode_error for the refusals of base/http/. */
    const struct aws_exchange_functions *exchanges;

    /* Returns whether a request with neither a signature nor X-Amz-Target is for this service. The
     * client has not logged in, so the function must not read the body. NULL: no such request is.
     */
    bool (*claims_unsigned)(const struct http_request *request);

    /* Called only after the login. A retry must get the same arguments at any node, except
     * for aws_call.varying_argument. They may point into the request, the additions and the call.
     * `document` is only used meanwhile. On failure returns false, and sets `error` with
     * aws_refuse. */
    bool (*decode)(struct aws_call *call, const struct http_request *request,
                   const struct aws_additions *additions, struct aws_document *document,
                   struct buf *error);

    /* Appends a correction if the reply is an error that asks for another varying argument. The
     * request is then decoded and executed again, at most a few times more than there are shards.
     * The call is empty if the request was not decoded. May be NULL. */
    void (*find_correction)(const struct aws_call *call, const struct exec *exec,
                            struct bytes reply, struct buf *correction);

    /* `reply` is in RESP3. It may come from another node, so it may be any bytes (L11). Returns
     * false if it is no valid result of the action; the response is then discarded. */
    bool (*encode)(const struct aws_recipient *recipient, struct bytes reply,
                   struct aws_response *response);

    /* Must accept any name, and should know those of server/aws/errors.h. */
    void (*encode_error)(const struct aws_recipient *recipient, struct aws_error error,
                         struct aws_response *response);
};

/* Makes the response for any reply, also for an error. The caller frees the body. */
void aws_encode(const struct aws_service *service, const struct aws_recipient *recipient,
                struct bytes reply, struct aws_response *response);

/* The same for an error. REQUIRES: the body is a valid buffer. */
void aws_encode_error(const struct aws_service *service, const struct aws_recipient *recipient,
                      struct aws_error error, struct aws_response *response);
