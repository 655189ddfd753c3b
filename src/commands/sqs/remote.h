/* How an action uses keys other than those of its own queue, which may be in other shards. It does
 * so only by *operations*: a query reads such a key, and an order changes it.
 *
 * In a request of one shard, an operation is a plain call. If its key belongs to another shard or
 * is locked, the run is aborted, and the request starts again as a transaction. There the action is
 * a step in the shard of its queue (commands/sqs/step.h), and its operations are collected. The
 * coordinator executes them, and repeats the action until all its queries have an answer.
 *
 *   text       := size:le32 bytes
 *   operations := (text text text)*       name, key and data
 *   answers    := (text text)*            one operation, and its answer */
#pragma once

#include "base/codec/fields.h"
#include "commands/core/call.h"

/* The function must accept any key and data (L11). It replies only errors. */
struct sqs_operation {
    const char *name;
    void (*function)(struct call *c, struct bytes key, struct bytes data, struct buf *answer);
};

/* Appends the answer. Returns false if it is not known yet. The reply is then discarded, and the
 * action runs again. So it must not have changed anything that it would change again. */
MUST_USE bool sqs_query(struct call *c, const struct sqs_operation *operation, struct bytes key,
                        struct bytes data, struct buf *answer);

/* The order may be executed after the action. If it fails then, the whole request fails. */
void sqs_order(struct call *c, const struct sqs_operation *operation, struct bytes key,
               struct bytes data);

/* Like call_permits_queue. In a step, this is a query, and false may mean that it has no answer. */
bool sqs_permits_queue(struct call *c, struct bytes name, uint32_t key_flags);

/* Like call_find_again, but aborts a request of one shard if it may not use the key. */
const struct object *sqs_find_key(struct call *c, struct bytes key);

/* ---- in a step ---- */

/* The coordinator answers this query itself, because only it has the session. */
extern const struct sqs_operation sqs_permission_query;

struct sqs_answer {
    struct bytes query, answer;
};

/* The state of an action that runs as a step; call.remote points to it. */
struct sqs_remote {
    struct bytes subject;       /* the key that the step has locked */
    bool permits_all;           /* No permission needs a query. */
    struct sqs_answer *answers; /* sorted */
    size_t answer_count;

    struct buf queries, orders; /* operations */
    size_t query_count;
    int64_t wait_ms; /* A receive has found nothing, and would have waited so long. */
};

/* Borrows the bytes. */
void sqs_remote_init(struct sqs_remote *remote, struct bytes subject, bool permits_all,
                     struct bytes answers);
void sqs_remote_fini(struct sqs_remote *remote);

/* Returns the bytes of the orders that the action has collected. */
static inline size_t sqs_pending_size(const struct call *c)
{
    return c->remote == NULL ? 0 : c->remote->orders.size;
}

/* Notes that the action would block, which only its coordinator can do. REQUIRES: c->remote. */
void sqs_note_wait(struct call *c, int64_t wait_ms);

static inline void sqs_put_text(struct buf *out, struct bytes text)
{
    put_u32(out, (uint32_t)text.size);
    buf_append(out, text);
}

static inline struct bytes sqs_read_text(struct fields *fields)
{
    return read_bytes(fields, read_u32(fields));
}
