#include "raft/rpc/batch_queue.h"

enum { KEPT_CAPACITY_MAX = 64 << 10 }; /* the memory of a larger batch is not used again */

void batch_queue_init(struct batch_queue *queue, struct batch_window window)
{
    *queue = (struct batch_queue){.window = window};
}

void batch_queue_fini(struct batch_queue *queue)
{
    buf_free(&queue->open);
}

bool batch_queue_is_window_full(const struct batch_queue *queue)
{
    return queue->sent - queue->confirmed >= queue->window.count_max ||
           queue->unanswered_size >= queue->window.size_max;
}

bool batch_queue_is_idle(const struct batch_queue *queue)
{
    return queue->open.size == 0 && queue->confirmed == queue->sent;
}

static bool may_send(const struct batch_queue *queue)
{
    return queue->open.size > 0 && !batch_queue_is_window_full(queue);
}

static void count_sent_batch(struct batch_queue *queue)
{
    queue->sent++;
    queue->unanswered_size += queue->open.size;
}

bool batch_queue_send(struct batch_queue *queue, struct rpc *rpc, uint64_t node, enum rpc_kind kind)
{
    if (!may_send(queue) || !rpc_send(rpc, node, kind, buf_bytes(&queue->open)))
        return false;
    count_sent_batch(queue);
    if (queue->open.capacity > KEPT_CAPACITY_MAX)
        buf_free(&queue->open);
    buf_clear(&queue->open);
    return true;
}

bool batch_queue_take(struct batch_queue *queue, struct buf *out)
{
    ASSERT(out->data == NULL);
    if (!may_send(queue))
        return false;
    count_sent_batch(queue);
    *out = queue->open;
    queue->open = (struct buf){0};
    return true;
}

bool batch_queue_confirm(struct batch_queue *queue, size_t size)
{
    if (queue->confirmed == queue->sent)
        return false;
    queue->confirmed++;
    queue->unanswered_size -= size < queue->unanswered_size ? size : queue->unanswered_size;
    return true;
}
