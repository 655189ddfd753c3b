/* A blocking command over several shards leaves a waiter in the queues of its keys. The request is
 * then blocked at its coordinator, without a task and without locks, until a participant sends
 * WAKE. */
#include "exec/coordinator/txn.h"
#include "exec/state/schedule.h"

void txn_end_waiters(struct txn *txn)
{
    struct txn_waiters *waiters = &txn->waiters;
    const struct waiter_place *places = (const void *)waiters->places.data;
    if (waiters->places.size == 0)
        return;
    for (size_t i = 0; i < waiters->places.size / sizeof(*places); i++) {
        struct txn_message message = {.kind = TXN_OUTCOME,
                                      .flags = TXN_ENDS_WAIT,
                                      .id = waiters->id,
                                      .age = txn->age,
                                      .shard = places[i].shard};
        /* Without a link, the waiters have ended already. */
        (void)txn_wire_send(txn->coordinators->wire, places[i].leader.node, &message);
    }
    hash_index_remove(&txn->coordinators->blocked, &waiters->by_id);
    buf_free(&waiters->places);
}

static void keep_waiters(struct txn *txn)
{
    struct txn_waiters *waiters = &txn->waiters;
    for (uint32_t i = 0; i < txn->count; i++) {
        const struct participant_view *participant = &txn->participants[i];
        struct waiter_place place = {participant->shard, participant->leader};
        if (participant->is_started)
            buf_append(&waiters->places, bytes_of(&place, sizeof(place)));
    }
    waiters->id = txn->id;
    if (waiters->places.size > 0)
        hash_index_add(&txn->coordinators->blocked, &waiters->by_id, txn_id_hash(txn->id));
}

void txn_end_task(struct txn *txn, bool is_blocked)
{
    ASSERT(txn->stage == TXN_IDLE);
    txn_end_waiters(txn);
    if (!is_blocked)
        return;
    keep_waiters(txn);
    txn_free_memory(txn);
    buf_free(&txn->contended);
    txn->leaderless_since_us = 0;
    txn->had_old_time = false;
}

void txn_wake_waiters(struct txn *txn)
{
    txn->waiters.is_woken = true;
    if (block_is_waiting(txn->request))
        schedule_ready(txn_exec(txn), txn->request);
}

bool txn_is_woken(const struct txn *txn)
{
    return txn->waiters.is_woken;
}
