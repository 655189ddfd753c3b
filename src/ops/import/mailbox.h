/* The memory that the import thread and the event loop share. Each shard has one slot, and so at
 * most one request under way. The state of a slot says which thread may use its buffers:
 *
 *   IDLE --thread--> REQUESTED --loop--> SENT --loop--> ANSWERED --thread--> IDLE
 *  thread              loop              loop            thread */
#pragma once

#include <stdatomic.h>

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "router/slots/slot_map.h"

enum slot_state { SLOT_IDLE, SLOT_REQUESTED, SLOT_SENT, SLOT_ANSWERED };

/* The thread that the state names uses it. */
struct mailbox_slot {
    _Atomic int state; /* enum slot_state */
    struct buf batch;  /* base/codec/upstream.h */
    /* For a joint batch, which uses the slot of shard 0: the versions of all positions. */
    struct buf versions;
    struct buf reply; /* RESP2 */
};

enum mailbox_order {
    MAILBOX_CONTINUE,
    /* The thread receives nothing more, but applies what it has received. So all shards end at the
     * same offset. */
    MAILBOX_FINISH,
    MAILBOX_ABORT,
};

struct mailbox {
    struct mailbox_slot *slots;
    uint32_t count;
    struct slot_map *slot_map; /* a copy, because the loop may change the map of the node */
    _Atomic int order;         /* enum mailbox_order */
    /* The directive import-skip-unsupported. An attempt may run for weeks, so it uses no copy. */
    atomic_bool skips_unsupported;
    /* All voters have had appendfsync always since the attempt began. */
    atomic_bool are_commits_synced;
    bool has_transactions;  /* exec_has_transactions for this map */
    int loop_fd, thread_fd; /* the eventfds that wake the two threads */
};

/* Borrows loop_fd. Returns false if the process has no descriptor left. */
MUST_USE bool mailbox_init(struct mailbox *mailbox, int loop_fd);
void mailbox_fini(struct mailbox *mailbox); /* A zeroed struct is legal. */

/* ---- for the loop ---- */

/* Prepares the mailbox for a new job, with a copy of the map. Returns false while a request of the
 * last job is SENT. */
MUST_USE bool mailbox_reset(struct mailbox *mailbox, const struct slot_map *slot_map);
/* Has no effect if the thread already has a stricter order. */
void mailbox_give_order(struct mailbox *mailbox, enum mailbox_order order);
void mailbox_answer(struct mailbox *mailbox, uint32_t shard, struct bytes reply);

/* ---- for the thread ---- */

void mailbox_request(struct mailbox *mailbox, uint32_t shard);
/* Blocks until the loop has answered or given an order, the descriptor has one of the `events` of
 * poll, or the time has passed. fd may be -1. */
void mailbox_wait(struct mailbox *mailbox, int fd, short events, int timeout_ms);
