/* Collects small messages for one node, and sends them together as one request. A window limits the
 * unanswered batches. While the window is full, the open batch grows, so a slow node gets fewer and
 * larger batches.
 *
 *     append -> open batch -> sent, unanswered -> confirmed by the node's answer
 *
 * A queue belongs to one link, and its content is lost with this link. Batches are numbered from 0,
 * and are answered in this order. */
#pragma once

#include "base/util/assert.h"
#include "raft/rpc/rpc.h"

/* No batch is sent while the unanswered ones have reached one of these limits. */
struct batch_window {
    uint64_t count_max;
    size_t size_max; /* bytes */
};

struct batch_queue {
    struct batch_window window;
    struct buf open;
    uint64_t sent;          /* number of sent batches, and thus the number of the open batch */
    uint64_t confirmed;     /* number of answered batches */
    size_t unanswered_size; /* bytes */
};

void batch_queue_init(struct batch_queue *queue, struct batch_window window);
void batch_queue_fini(struct batch_queue *queue);

/* Returns the open batch, to which the caller appends complete messages. */
static inline struct buf *batch_queue_open(struct batch_queue *queue)
{
    return &queue->open;
}

bool batch_queue_is_window_full(const struct batch_queue *queue);
bool batch_queue_is_idle(const struct batch_queue *queue); /* nothing is open or unanswered */

/* Sends the open batch. Returns false and keeps the batch if it is empty, if the window is full, or
 * if rpc_send refuses it. */
bool batch_queue_send(struct batch_queue *queue, struct rpc *rpc, uint64_t node,
                      enum rpc_kind kind);
/* Like batch_queue_send, for a caller that delivers the batch itself. Gives the batch to *out,
 * which must have no memory. */
MUST_USE bool batch_queue_take(struct batch_queue *queue, struct buf *out);

/* Records the answer to the oldest unanswered batch, which had `size` bytes (rpc_id.size). Returns
 * false if no batch is unanswered (L11). */
bool batch_queue_confirm(struct batch_queue *queue, size_t size);
