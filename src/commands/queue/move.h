/* Moves a message from one queue to another. Both changes are in one log entry. */
#pragma once

#include "commands/queue/request.h"

enum sqs_move {
    /* The message keeps its id and its receive count, and names its source. In a standard queue,
     * it also keeps the time at which it was sent. */
    SQS_MOVE_DEAD_LETTER,
    SQS_MOVE_AS_NEW, /* for move tasks: it gets a new id and time, and has no receipts */
};

/* Returns false, without a reply or a change, if the log entry or the target has no room, or if
 * writes are refused. Adds the bytes of the message to *size. Pointers to values become invalid.
 * REQUIRES: no edit is open; `from` and `to` are different queues that exist, and both are FIFO or
 * both are not; `from` has just returned the message; neither name points into a queue. */
bool sqs_move_message(struct call *c, struct bytes from, struct bytes to,
                      const struct queue_message *message, enum sqs_move how, size_t *size);
