#include "exec/participant/remote_waiters.h"

#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "exec/participant/chains.h"
#include "exec/state/block.h"
#include "exec/state/locking.h"
#include "exec/state/state.h"
#include "exec/txn/wire.h"

/* A step arrives after one round trip, unless its coordinator is paused or has failed. */
enum { RESERVATION_US = 1000000 };

enum remote_stage { REMOTE_ASLEEP, REMOTE_WOKEN, REMOTE_RETRYING };

struct remote_waiter {
    struct waiter waiter;
    struct hash_node by_age, by_id; /* in struct shard_waiters */
    struct exec_shard *es;
    struct remote_origin origin;
    enum remote_stage stage;
    bool passes_on; /* call_leave_data: the next waiters are woken when the keys are unlocked */
    struct lock_user reservation;
    struct list woken_link; /* remote_waiters.woken, in the stage REMOTE_WOKEN */
    uint64_t woken_us;
};

struct shard_waiters {
    struct hash_index by_age, by_id;
};

struct remote_waiters {
    struct list woken; /* of all shards, the oldest first */
    struct shard_waiters *shards;
};

struct remote_waiters *remote_waiters_new(void)
{
    struct remote_waiters *all = mem_zero(sizeof(*all));
    list_init(&all->woken);
    all->shards = stable_array_new(EXEC_SHARDS_MAX, sizeof(*all->shards));
    return all;
}

void remote_waiters_free(struct exec *exec)
{
    struct remote_waiters *all = exec->remote_waiters;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        hash_index_fini(&all->shards[id].by_age);
        hash_index_fini(&all->shards[id].by_id);
    }
    stable_array_free(all->shards);
    mem_free(all);
}

static struct shard_waiters *waiters_of(const struct exec_shard *es)
{
    return &es->exec->remote_waiters->shards[es->id];
}

/* The coordinators choose the ages, not the clients, so the hash needs no seed. */
static uint64_t hash_of_age(struct txn_age age)
{
    uint64_t hash = (age.tie ^ age.time_us) * UINT64_C(0x9e3779b97f4a7c15);
    return hash ^ hash >> 32;
}

static struct remote_waiter *find_waiter(const struct exec_shard *es, struct txn_age age)
{
    const struct hash_index *index = &waiters_of(es)->by_age;
    struct hash_node *at = index->count == 0 ? NULL : hash_index_find(index, hash_of_age(age));
    for (; at != NULL; at = hash_index_find_next(index, at)) {
        struct remote_waiter *remote = CONTAINER_OF(at, struct remote_waiter, by_age);
        if (remote->origin.age.time_us == age.time_us && remote->origin.age.tie == age.tie)
            return remote;
    }
    return NULL;
}

bool remote_waiters_exist(const struct exec_shard *es)
{
    return waiters_of(es)->by_age.count > 0;
}

/* ---- reservations ---- */

/* A request that takes nothing, such as XREAD, shares the key with the others of its kind. */
static void reserve_key(struct remote_waiter *remote, const struct awaited *awaited)
{
    struct exec_shard *es = remote->es;
    struct txn_lock conflict;
    struct buf keys = {0};
    txn_lock_append(&keys,
                    locking_lock_of_key(awaited->database, awaited->key, awaited->is_shared));
    struct lock_request request = {.scope = LOCK_KEYS, .keys = buf_bytes(&keys)};
    /* If readers hold the key, the step waits for them in the order of its age. */
    if (locking_acquire(&remote->reservation, &request, &conflict) != LOCK_GRANTED)
        locking_release(&remote->reservation);
    buf_free(&keys);
    remote->stage = REMOTE_WOKEN;
    remote->woken_us = es->exec->now.boot_us;
    list_push_back(&es->exec->remote_waiters->woken, &remote->woken_link);
}

static void end_reservation(struct remote_waiter *remote)
{
    if (remote->stage != REMOTE_WOKEN)
        return;
    remote->stage = REMOTE_RETRYING;
    list_remove(&remote->woken_link);
    locking_release(&remote->reservation);
}

/* ---- the life of a waiter ---- */

void remote_waiters_add(struct exec_shard *es, struct remote_origin origin, const struct call *c)
{
    struct remote_waiter *remote = find_waiter(es, origin.age);
    if (remote == NULL) {
        remote = mem_zero(sizeof(*remote));
        remote->es = es;
        waiter_init_remote(&remote->waiter);
        lock_user_init(&remote->reservation, es, (struct txn_age){0});
        list_init(&remote->woken_link);
        hash_index_add(&waiters_of(es)->by_age, &remote->by_age, hash_of_age(origin.age));
        block_join_keys(es, &remote->waiter, c);
    } else {
        remote->passes_on = c->block.leaves_data;
        hash_index_remove(&waiters_of(es)->by_id, &remote->by_id);
    }
    end_reservation(remote);
    remote->origin = origin;
    hash_index_add(&waiters_of(es)->by_id, &remote->by_id, txn_id_hash(origin.id));
    remote->stage = REMOTE_ASLEEP;
}

static void remove_waiter(struct remote_waiter *remote)
{
    struct exec_shard *es = remote->es;
    end_reservation(remote);
    waiters_remove(es->waiters, &remote->waiter);
    hash_index_remove(&waiters_of(es)->by_age, &remote->by_age);
    hash_index_remove(&waiters_of(es)->by_id, &remote->by_id);
    mem_free(remote);
    exec_activate(es);
}

void remote_waiter_wake(struct waiter *waiter, const struct awaited *awaited)
{
    struct remote_waiter *remote = CONTAINER_OF(waiter, struct remote_waiter, waiter);
    struct exec_shard *es = remote->es;
    if (remote->stage != REMOTE_ASLEEP)
        return; /* An attempt will read the key, or locks it already. */
    if (locking_is_key_locked_for_change(es, awaited->database, awaited->key)) {
        block_postpone_wake(es, awaited);
        return;
    }
    if (!block_may_have_data(es, awaited))
        return;
    struct txn_message message = {.kind = TXN_WAKE, .id = remote->origin.id, .shard = es->id};
    if (!txn_wire_send(es->exec->txn_wire, remote->origin.node, &message)) {
        remove_waiter(remote);
        return;
    }
    chains_note_wake(es, remote->origin.id);
    reserve_key(remote, awaited);
}

void remote_waiters_note_step(struct exec_shard *es, struct txn_age age)
{
    struct remote_waiter *remote = find_waiter(es, age);
    if (remote == NULL)
        return;
    end_reservation(remote);
    remote->stage = REMOTE_RETRYING;
}

void remote_waiters_note_last_step(struct exec_shard *es, struct txn_age age)
{
    struct remote_waiter *remote = find_waiter(es, age);
    if (remote != NULL && remote->stage == REMOTE_RETRYING)
        remove_waiter(remote);
}

void remote_waiters_note_unlock(struct exec_shard *es, struct txn_age age)
{
    struct remote_waiter *remote = find_waiter(es, age);
    if (remote == NULL || !remote->passes_on)
        return;
    remote->passes_on = false;
    waiters_pass_on(es->waiters, &remote->waiter);
    exec_activate(es);
}

void remote_waiters_end(struct exec_shard *es, struct txn_id id)
{
    chains_note_served(es, id);
    const struct hash_index *index = &waiters_of(es)->by_id;
    struct hash_node *at = index->count == 0 ? NULL : hash_index_find(index, txn_id_hash(id));
    while (at != NULL &&
           !txn_id_equal(CONTAINER_OF(at, struct remote_waiter, by_id)->origin.id, id))
        at = hash_index_find_next(index, at);
    if (at != NULL)
        remove_waiter(CONTAINER_OF(at, struct remote_waiter, by_id));
}

void remote_waiters_drop(struct exec_shard *es, uint64_t node)
{
    struct hash_index *index = &waiters_of(es)->by_age;
    if (index->count == 0)
        return;
    struct remote_waiter **dropped = mem_alloc(index->count * sizeof(struct remote_waiter *));
    size_t count = 0;
    for (struct hash_node *at = NULL; (at = hash_index_next(index, at)) != NULL;) {
        dropped[count] = CONTAINER_OF(at, struct remote_waiter, by_age);
        count += node == 0 || dropped[count]->origin.node == node;
    }
    for (size_t i = 0; i < count; i++)
        remove_waiter(dropped[i]);
    mem_free(dropped);
}

void remote_waiters_drop_late(struct exec *exec)
{
    struct list *woken = &exec->remote_waiters->woken;
    while (!list_is_empty(woken)) {
        struct remote_waiter *remote = CONTAINER_OF(woken->next, struct remote_waiter, woken_link);
        if (exec->now.boot_us < remote->woken_us + RESERVATION_US)
            return;
        remove_waiter(remote);
    }
}
