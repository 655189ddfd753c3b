/* Translates a reply of the command SQS into the response of either protocol. */
#pragma once

#include "base/codec/hex.h"
#include "base/util/buf.h"
#include "server/sqs/api.h"

/* What the response depends on, besides the reply. */
struct sqs_recipient {
    bool is_json;
    const struct sqs_action *action; /* may be NULL if the reply is an error */
    bool has_tls;                    /* The URLs of queues begin with "https". */
    struct bytes host;               /* of these URLs */
    char request_id[UUID_TEXT_SIZE + 1];
};

/* sqs_encode fills it in. */
struct sqs_response {
    int status;
    const char *type;
    char headers[192]; /* lines with CR LF */
    struct buf body;   /* The caller frees it. */
};

/* `reply` is in RESP3. It may come from another node, so any bytes give a response (L11). */
void sqs_encode(const struct sqs_recipient *recipient, struct bytes reply,
                struct sqs_response *response);
