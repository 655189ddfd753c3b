/* Group commit for transactions that wait for the same lock. Alone, each of them would hold the
 * lock for up to three commits, one after the other. Instead they share one attempt:
 *
 *   the first waits for the lock, and executes -> the second executes -> ... -> the last executes,
 *                                                                   collects the votes, and decides
 *
 * For the participants this is one transaction with several steps. So all of them commit in one
 * entry, or none does.
 *
 * A transaction joins only an older one, so the oldest is always the first and nothing starves. If
 * the attempt fails after some have executed, it is unknown whose fault that is: the changes of all
 * count for the limits. So each of these starts again, and stays alone. */
#include "exec/coordinator/txn.h"
#include "exec/state/open_entry.h"
#include "exec/task/undo.h"

/* The first transaction waits for a round trip of each other one. */
enum { GROUP_COUNT_MAX = 128 };

static struct txn *take_first(struct list *members)
{
    if (list_is_empty(members))
        return NULL;
    struct txn *member = CONTAINER_OF(members->next, struct txn, group.link);
    list_remove(&member->group.link);
    return member;
}

/* ---- joining ---- */

void txn_allow_groups(struct txn *txn)
{
    txn->group.may_join = true;
}

static bool may_join(const struct txn *txn)
{
    return txn->group.may_join && txn_follows_conflict(txn) && txn->scope == TXN_SCOPE_KEYS &&
           !txn_locks_first(txn) && !txn_task(txn)->is_aborted;
}

void txn_open_group(struct txn *txn)
{
    txn->group.count = 1;
    txn->group.is_open = may_join(txn);
    if (txn->group.is_open)
        hash_index_add(&txn->coordinators->open_groups, &txn->group.by_lock, txn->conflict_hash);
}

void txn_close_group(struct txn *txn)
{
    if (txn->group.is_open)
        hash_index_remove(&txn->coordinators->open_groups, &txn->group.by_lock);
    txn->group.is_open = false;
}

/* Equal hashes are enough, because any transactions of one first shard can share an attempt. */
static struct txn *find_open_group(const struct txn *txn)
{
    const struct hash_index *index = &txn->coordinators->open_groups;
    for (struct hash_node *at = hash_index_find(index, txn->conflict_hash); at != NULL;
         at = hash_index_find_next(index, at)) {
        struct txn *first = CONTAINER_OF(at, struct txn, group.by_lock);
        if (first->first == txn->first && txn_is_older(first->age, txn->age))
            return first;
    }
    return NULL;
}

bool txn_join_group(struct txn *txn)
{
    struct txn *first;
    txn->group.is_following = false;
    txn->group.shard_count = 0;
    while (!txn->group.is_following && may_join(txn) && (first = find_open_group(txn)) != NULL) {
        list_push_back(&first->group.waiting, &txn->group.link);
        if (++first->group.count == GROUP_COUNT_MAX)
            txn_close_group(first);
        txn_suspend(txn);
    }
    return txn->group.is_following || txn_task(txn)->is_aborted;
}

static void release_waiting(struct txn *txn, bool may_join_again)
{
    for (struct txn *member; (member = take_first(&txn->group.waiting)) != NULL;) {
        member->group.may_join = may_join_again;
        txn_wake(member);
    }
}

/* ---- passing the attempt on ---- */

static void move_participants(struct txn *from, struct txn *to)
{
    struct participant_view *unused = to->participants;
    uint32_t unused_capacity = to->capacity;
    to->participants = from->participants;
    to->capacity = from->capacity;
    to->count = from->group.shard_count = from->count;
    from->participants = unused;
    from->capacity = unused_capacity;
    from->count = 0;
    for (uint32_t i = 0; i < to->count; i++)
        txn_index_participant(to, i);
}

static void move_attempt(struct txn *from, struct txn *to)
{
    struct buf unused = to->changes;
    to->changes = from->changes;
    from->changes = unused;
    move_participants(from, to);
    list_move_all(&from->group.waiting, &to->group.waiting);
    list_move_all(&from->group.executed, &to->group.executed);
    list_push_back(&to->group.executed, &from->group.link);
    to->id = from->id;
    to->attempt_age = from->attempt_age;
    to->sent_size = from->sent_size;
    to->cost = from->cost;
    to->library_version = from->library_version;
    to->has_function = from->has_function;
    to->lacks_changes = from->lacks_changes;
    to->clock = (struct txn_clock){.locked_us = from->clock.time_us};
    to->group.is_following = true;
    txn_leave_attempt(from);
}

bool txn_wakes_requests(const struct txn *txn)
{
    for (uint32_t i = 0; i < txn->count; i++) {
        if (txn->participants[i].wakes)
            return true;
    }
    return false;
}

/* A blocked request must get its data before the next transaction can take it. */
static bool may_add_transaction(const struct txn *txn)
{
    return !txn_wakes_requests(txn) && txn->sent_size < EXEC_ENTRY_CLOSE_SIZE &&
           txn_task(txn)->lost_text == NULL;
}

struct txn *txn_pass_on_attempt(struct txn *txn)
{
    ASSERT(txn->stage == TXN_EXECUTING && txn->awaited_count == 0 && !txn->group.is_open);
    if (list_is_empty(&txn->group.waiting) || !may_add_transaction(txn)) {
        release_waiting(txn, true);
        return NULL;
    }
    struct txn *next = take_first(&txn->group.waiting);
    move_attempt(txn, next);
    return next;
}

/* ---- the end of the attempt ---- */

struct request *txn_next_decided_request(struct txn *txn)
{
    for (struct txn *member; (member = take_first(&txn->group.executed)) != NULL;) {
        struct task *task = txn_task(member);
        ASSERT(member->is_suspended && !task->is_aborted && !task_has_failed(task));
        txn_count_success(member, txn->has_committed);
        if (!txn_task(txn)->has_decision) {
            txn_wake(member);
            continue;
        }
        member->is_suspended = false;
        task_note_decision(task);
        task->keeps_entry_open = true;
        return member->request;
    }
    return NULL;
}

void txn_dissolve_group(struct txn *txn, bool may_join_again)
{
    txn_close_group(txn);
    for (struct txn *member; (member = take_first(&txn->group.executed)) != NULL;) {
        txn->coordinators->counters.aborted++;
        member->end = TXN_END_REPEAT;
        member->group.may_join = txn->group.may_join = false;
        undo_fail_task(txn_task(member), BYTES_LITERAL(TXN_ENDED));
        txn_wake(member);
    }
    release_waiting(txn, may_join_again);
}

void txn_leave_slow_group(struct txn *txn)
{
    release_waiting(txn, false);
    if (txn->group.is_following)
        txn_end_attempt(txn, TXN_END_REPEAT, txn->first->id);
}

void txn_forget_group(struct txn *txn)
{
    txn_close_group(txn);
    list_remove(&txn->group.link);
    while (take_first(&txn->group.waiting) != NULL || take_first(&txn->group.executed) != NULL)
        continue;
}
