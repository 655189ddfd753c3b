/* A blocking command over several shards leaves a waiter in the queues of its keys. The request is
 * then blocked at its coordinator, without a task and without locks, until a participant sends
 * WAKE.
 *
 * A transaction that wakes other requests waits for them (exec/participant/chains.h). */
#include "base/util/mem.h"
#include "exec/coordinator/txn.h"
#include "exec/participant/chains.h"
#include "exec/state/schedule.h"

/* Frees `places`. Without a link, the waiters have ended already. */
static void send_end_of_wait(const struct coordinators *coordinators, struct txn_id id,
                             struct buf *places)
{
    const struct waiter_place *all = (const void *)places->data;
    for (size_t i = 0; i < places->size / sizeof(*all); i++)
        (void)txn_wire_send(
            coordinators->wire, all[i].leader.node,
            &(struct txn_message){
                .kind = TXN_OUTCOME, .flags = TXN_ENDS_WAIT, .id = id, .shard = all[i].shard});
    buf_free(places);
}

void txn_end_waiters(struct txn *txn)
{
    struct txn_waiters *waiters = &txn->waiters;
    if (waiters->places.size == 0)
        return;
    hash_index_remove(&txn->coordinators->blocked, &waiters->by_id);
    send_end_of_wait(txn->coordinators, waiters->id, &waiters->places);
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

/* ---- chains ---- */

/* A request that blocks again has given no data to anybody. */
void txn_begin_chain(struct txn *txn)
{
    struct coordinators *coordinators = txn->coordinators;
    uint32_t count = 0;
    for (uint32_t i = 0; i < txn->count; i++)
        count += txn->participants[i].wakes;
    if (count == 0 || txn_task(txn)->call.block.is_blocked)
        return;
    ASSERT(txn->chain == NULL);
    struct txn_chain *chain = txn->chain = mem_alloc(sizeof(*chain));
    *chain = (struct txn_chain){.txn = txn,
                                .id = txn->id,
                                .awaited_count = count,
                                .end_us = coordinators->exec->now.boot_us + CHAIN_WAIT_MAX_US,
                                .wait_id = txn->waiters.id,
                                .places = txn->waiters.places};
    list_init(&chain->requests);
    list_push_back(&coordinators->chains, &chain->link);
    hash_index_add(&coordinators->chains_by_id, &chain->by_id, txn_id_hash(chain->id));
    if (chain->places.size > 0)
        hash_index_remove(&coordinators->blocked, &txn->waiters.by_id);
    txn->waiters.places = (struct buf){0};
}

/* A woken request that has only left data for the next one is answered at once. Otherwise the first
 * of many workers would wait for the last one. The source of a move is in the first shard. */
static bool has_given_data(const struct txn *txn)
{
    if ((txn->request->command->flags & CMD_BLOCKING) == 0)
        return true;
    for (uint32_t i = 0; i < txn->count; i++) {
        if (txn->participants[i].wakes && txn->participants[i].shard != txn->first->id)
            return txn->request->command->multikey == MULTIKEY_MOVE_ELEMENTS;
    }
    return false;
}

enum exec_result txn_hold_request(struct txn *txn)
{
    if (txn->chain == NULL || txn->request->session == NULL || !has_given_data(txn))
        return EXEC_DONE;
    return schedule_hold(txn_exec(txn), txn->request, &txn->chain->requests);
}

void txn_leave_chain(struct txn *txn)
{
    if (txn->chain != NULL)
        txn->chain->txn = NULL;
    txn->chain = NULL;
}

static void free_chain(struct coordinators *coordinators, struct txn_chain *chain)
{
    if (chain->txn != NULL)
        txn_leave_chain(chain->txn);
    hash_index_remove(&coordinators->chains_by_id, &chain->by_id);
    list_remove(&chain->link);
    buf_free(&chain->places);
    mem_free(chain);
}

static void end_chain(struct coordinators *coordinators, struct txn_chain *chain)
{
    send_end_of_wait(coordinators, chain->wait_id, &chain->places);
    schedule_release_all(coordinators->exec, &chain->requests);
    free_chain(coordinators, chain);
}

void coordinators_note_served(struct coordinators *coordinators, struct txn_id id)
{
    const struct hash_index *index = &coordinators->chains_by_id;
    struct hash_node *at = hash_index_find(index, txn_id_hash(id));
    while (at != NULL && !txn_id_equal(CONTAINER_OF(at, struct txn_chain, by_id)->id, id))
        at = hash_index_find_next(index, at);
    if (at != NULL && --CONTAINER_OF(at, struct txn_chain, by_id)->awaited_count == 0)
        end_chain(coordinators, CONTAINER_OF(at, struct txn_chain, by_id));
}

void coordinators_end_chains(struct coordinators *coordinators, uint64_t until_us)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->chains) {
        struct txn_chain *chain = CONTAINER_OF(at, struct txn_chain, link);
        if (chain->end_us > until_us)
            return;
        end_chain(coordinators, chain);
    }
}

void coordinators_free_chains(struct coordinators *coordinators)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &coordinators->chains) {
        free_chain(coordinators, CONTAINER_OF(at, struct txn_chain, link));
    }
    hash_index_fini(&coordinators->chains_by_id);
}
