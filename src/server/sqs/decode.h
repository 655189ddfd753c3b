/* Translates an HTTP request of either protocol into the arguments of the command SQS. The result
 * depends only on the request, so a retry has the same arguments at any node. */
#pragma once

#include "base/http/request.h"
#include "server/sqs/api.h"
#include "server/sqs/document.h"

/* All zero is valid. A call keeps small buffers for the next request. */
struct sqs_call {
    bool is_json;
    const struct sqs_action *action; /* NULL: it is missing or unknown */
    struct buf arguments;            /* an array of struct bytes */
    struct buf text;                 /* the arguments that are not a part of the request */
};

/* What the command gets besides the members of the request. */
struct sqs_additions {
    struct bytes once, sqs; /* the present names of these commands */
    struct bytes sender;    /* may be empty */
    /* Empty if the request has no invocation id. The bytes may be filled in after sqs_decode. */
    struct bytes token;
    struct bytes trace_header; /* X-Amzn-Trace-Id; empty: none */
};

/* The arguments point into the request, the additions and the call. `document` is only used
 * meanwhile. On failure sets `error` (server/sqs/errors.h). */
MUST_USE bool sqs_decode(struct sqs_call *call, const struct http_request *request,
                         const struct sqs_additions *additions, struct sqs_document *document,
                         struct buf *error);

static inline const struct bytes *sqs_call_argv(const struct sqs_call *call)
{
    return (const struct bytes *)(const void *)call->arguments.data;
}

static inline int sqs_call_argc(const struct sqs_call *call)
{
    return (int)(call->arguments.size / sizeof(struct bytes));
}

/* Frees the buffers that are large, or all of them. */
void sqs_call_shrink(struct sqs_call *call);
void sqs_call_free(struct sqs_call *call);
