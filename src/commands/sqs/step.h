/* Actions and operations (queue/remote.h) as commands that no client can send: for background work,
 * and as steps of a transaction, which exec/multikey/queues.c coordinates.
 *
 *   operation := NAME name key data                       replies its answer as a bulk string
 *   step      := NAME subject permits_all answers action argument...
 *   result    := has_failed:u8 wait_ms:le64 text{3}       queries, orders, and the action's reply
 *
 * The *subject* is the queue or the list that the step locks, and so may use without operations. */
#pragma once

#include "commands/sqs/catalog.h"

enum { SQS_OPERATION_ARGC = 4 };

/* They have no key specs, so a request goes to the shard of the catalog. */
extern const struct command sqs_query_command, sqs_order_command;

/* Returns the bytes of a reply that is one bulk string. Returns false for other replies. */
MUST_USE bool sqs_unwrap_reply(struct bytes reply, struct bytes *bytes);

/* An action of a client, or one of the two commands above. Plain data. */
struct sqs_action {
    const struct command *command;
    const struct bytes *argv;
    int argc;
    bool permits_all; /* Its user may use all queues. */
    struct bytes answers;
};

enum { SQS_STEP_SUBJECT_AT = 1, SQS_STEP_ACTION_AT = 5 };

/* Writes the SQS_STEP_ACTION_AT + action->argc arguments of a step, which borrow the bytes. */
void sqs_make_step(const struct sqs_action *action, struct bytes *argv);

/* Returns the command of a step, or NULL if it has another name. */
const struct command *sqs_find_step_command(struct bytes name);

/* Plain data. If there are queries, only the orders count. */
struct sqs_result {
    bool has_failed;
    int64_t wait_ms;
    struct bytes queries, orders, reply;
};

/* The result points into the reply of the step. */
MUST_USE bool sqs_decode_result(struct bytes reply, struct sqs_result *result);
