/* The errors of the API. Each has a name in the JSON protocol, a code in the query protocol, and an
 * HTTP status, by which SDKs decide whether they repeat the request. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct sqs_error_kind {
    const char *name;          /* as in "SQS name message" (commands/sqs/COMMANDS.md) */
    int status;                /* from 500 on, the fault is the server's */
    const char *json_type;     /* __type; NULL: the response is only <UnknownOperationException/> */
    const char *query_code;    /* also in the header x-amzn-query-error */
    const char *query_message; /* replaces the message in the query protocol; may be NULL */
};

/* Sets `error` to "SQS name message" with a NUL byte, as the command SQS would reply it. Always
 * returns false. */
bool sqs_refuse(struct buf *error, const char *name, const char *format, ...) PRINTF_LIKE(3, 4);

/* Translates any error of the server, without its '-'. *message points into `text`. */
const struct sqs_error_kind *sqs_find_error(struct bytes text, struct bytes *message);
