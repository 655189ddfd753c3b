/* The actions of the API, and the shapes of their members in both protocols. The command SQS checks
 * the values (commands/sqs/COMMANDS.md). */
#pragma once

#include "base/util/bytes.h"

enum sqs_api_shape {
    SQS_SHAPE_STRING,
    SQS_SHAPE_INTEGER,
    SQS_SHAPE_BINARY,     /* base64 */
    SQS_SHAPE_URL,        /* the name of a queue, which the client gets as a URL */
    SQS_SHAPE_STRINGS,    /* a list */
    SQS_SHAPE_URLS,       /* a list */
    SQS_SHAPE_MAP,        /* of strings */
    SQS_SHAPE_ATTRIBUTES, /* a map of the attributes of a message */
    SQS_SHAPE_ENTRIES,    /* a list of structures */
};

struct sqs_api_member {
    const char *name; /* NULL ends an array */
    enum sqs_api_shape shape;
    /* Of a list or map: the name of each element in the query protocol. NULL: the name of the
     * action with "RequestEntry" or "ResultEntry". */
    const char *element;
    const char *key;                      /* of a map in the query protocol: "Name" or "Key" */
    const struct sqs_api_member *members; /* of the entries of a request */
};

enum sqs_trait {
    SQS_BY_URL = 1 << 0,   /* QueueUrl or the path of the request names the queue */
    SQS_BY_NAME = 1 << 1,  /* QueueName does */
    SQS_RETURNS = 1 << 2,  /* The response has a result. */
    SQS_ONCE = 1 << 3,     /* A repeat would have another effect or reply, so it needs ONCE. */
    SQS_SENDS = 1 << 4,    /* The command gets SenderId and TraceHeader. */
    SQS_RECEIVES = 1 << 5, /* The command gets InvocationId, and is cancelled by a hang-up. */
};

struct sqs_action {
    const char *name;
    uint32_t traits; /* enum sqs_trait */
    const struct sqs_api_member *members;
};

/* Returns NULL if there is no such action. Names are case-sensitive. */
const struct sqs_action *sqs_find_action(struct bytes name);

/* Returns the member with this name in any response; NULL: it is a plain value. */
const struct sqs_api_member *sqs_find_result_member(struct bytes name);
