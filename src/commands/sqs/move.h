/* Moves a message from one queue to another. Both changes are in one log entry, or in one
 * transaction. */
#pragma once

#include "commands/service/operation.h"
#include "commands/sqs/request.h"

/* What an action needs to know about a queue to which messages may be moved. */
struct sqs_target {
    bool exists, is_fifo;
    bool has_room;    /* for the messages of one request */
    bool uses_source; /* Its dead-letter queue is the source. */
};

/* Returns false if the answer is not known yet (service_query). Pointers to values become
 * invalid. */
MUST_USE bool sqs_query_target(struct call *c, struct bytes source, struct bytes name,
                               struct sqs_target *target);

enum sqs_move {
    /* The message keeps its id and its receive count, and names its source. In a standard queue,
     * it also keeps the time at which it was sent. */
    SQS_MOVE_DEAD_LETTER,
    SQS_MOVE_AS_NEW, /* for move tasks: it gets a new id and time, and has no receipts */
};

/* Returns false, without a reply or a change, if the log entry has no room, or if writes are
 * refused. Adds the bytes of the message to *size. Pointers to values become invalid.
 * REQUIRES: no edit is open; `from` and `to` are different queues that exist, and both are FIFO or
 * both are not; `to` has room; `from` has just returned the message; neither name points into a
 * queue. */
bool sqs_move_message(struct call *c, struct bytes from, struct bytes to,
                      const struct queue_message *message, enum sqs_move how, size_t *size);

extern const struct service_operation sqs_target_query, sqs_add_message_order;
