/* The transitions of a part. See part.h, and Transactions.tla for the rules and their reasons. */
#include "exec/participant/part.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "data/keyspace/watch.h"
#include "exec/load/load.h"
#include "exec/participant/remote_waiters.h"
#include "exec/participant/step.h"
#include "exec/participant/upstream_position.h"
#include "exec/state/open_entry.h"

static uint64_t hash_of_part(struct txn_id id, uint32_t shard)
{
    return txn_id_hash(id) + shard * UINT64_C(0xbf58476d1ce4e5b9);
}

struct part *part_new(struct parts *parts, struct exec_shard *es, struct txn_id id,
                      struct txn_age age, bool is_whole)
{
    struct part *part = mem_zero(sizeof(*part));
    part->parts = parts;
    part->id = id;
    lock_user_init(&part->locks, es, age);
    held_init(&part->held, is_whole);
    list_init(&part->waiting_link);
    list_push_back(&parts->all, &part->link);
    hash_index_add(&parts->by_id, &part->by_id, hash_of_part(id, es->id));
    return part;
}

struct part *part_find(const struct parts *parts, struct txn_id id, uint32_t shard)
{
    for (struct hash_node *node = hash_index_find(&parts->by_id, hash_of_part(id, shard));
         node != NULL; node = hash_index_find_next(&parts->by_id, node)) {
        struct part *part = CONTAINER_OF(node, struct part, by_id);
        if (txn_id_equal(part->id, id) && shard_of_part(part)->id == shard)
            return part;
    }
    return NULL;
}

void part_free(struct part *part)
{
    locking_release(&part->locks);
    remote_waiters_note_unlock(shard_of_part(part), part->locks.owner.age);
    step_abandon(part->step);
    held_fini(&part->held);
    hash_index_remove(&part->parts->by_id, &part->by_id);
    list_remove(&part->link);
    list_remove(&part->waiting_link);
    buf_free(&part->position);
    buf_free(&part->row);
    buf_free(&part->positions);
    mem_free(part);
}

void part_send(const struct part *part, struct txn_message message)
{
    message.id = part->id;
    message.shard = shard_of_part(part)->id;
    if (part->node != 0)
        (void)txn_wire_send(part->parts->wire, part->node, &message);
}

static void send_vote(struct part *part, enum txn_status status, uint64_t index, struct bytes error)
{
    if (part->owes_vote)
        part_send(part, (struct txn_message){
                            .kind = TXN_VOTE, .status = status, .index = index, .payload = error});
    part->owes_vote = false;
}

static void enter_waiting_state(struct part *part, enum part_state state)
{
    part->state = state;
    if (list_is_empty(&part->waiting_link))
        list_push_back(&part->parts->waiting, &part->waiting_link);
    part_continue(part);
}

static void enter_state(struct part *part, enum part_state state)
{
    part->state = state;
    list_remove(&part->waiting_link);
}

/* ---- the shard ---- */

/* Opens the entry for about `size` more bytes. The earlier changes are proposed first if both
 * together could exceed entry-max. */
static void open_entry_for(struct exec_shard *es, size_t size)
{
    if (es->hot->is_open && es->hot->open_size + size >= EXEC_ENTRY_CLOSE_SIZE)
        open_entry_close(es);
    open_entry_begin(es);
}

/* Returns whether the part may use hot memory now. A whole part holds the shard itself, by the run
 * of its steps. This run then ends, and hot memory stops holding; the entry stays open. */
static bool take_shard(struct part *part, bool must_propose)
{
    struct exec_shard *es = shard_of_part(part);
    exec_activate(es);
    if (es->holder != NULL && !step_is_idle(part->step))
        return false;
    if (must_propose && !leader_may_propose(es))
        return false;
    if (!step_is_idle(part->step))
        return true;
    step_end_run(part->step);
    (void)hot_end_holding(es->hot);
    return true;
}

static void notify_watches(struct part *part)
{
    struct exec_shard *es = shard_of_part(part);
    if (part->held.is_whole)
        watch_send_held_notifications(es->watches);
    else
        hot_notify_watches_of_held(es->hot, &part->held);
}

static void release_changes(struct part *part, size_t added_size)
{
    struct exec_shard *es = shard_of_part(part);
    if (!part->held.is_whole || !part->has_changes)
        open_entry_for(es, part->held.size + added_size);
    hot_release_held(es->hot, &part->held);
    part_release_position(part);
}

/* ---- aborting ---- */

/* The memory-only mode cannot undo (exec/task/undo.h). Its parts write only in the first shard, and
 * their changes stay. */
static void drop_changes(struct part *part)
{
    struct exec_shard *es = shard_of_part(part);
    if (es->hot->is_only_copy) {
        notify_watches(part);
        release_changes(part, 0);
    } else if (part->held.is_whole) {
        if (hot_has_changes(es->hot)) {
            loader_abandon(es, NULL);
            hot_undo_open_entry(es->hot);
        }
        watch_drop_held_notifications(es->watches); /* also those that the undo has caused */
    } else {
        if (hot_is_loading_held(es->hot, &part->held))
            loader_abandon(es, NULL);
        hot_drop_held(es->hot, &part->held);
    }
}

static void try_to_end(struct part *part)
{
    if (step_has_run(part->step) || held_has_objects(&part->held)) {
        if (!exec_leads(shard_of_part(part)) ||
            !take_shard(part, shard_of_part(part)->exec->is_memory_only))
            return;
        drop_changes(part);
    }
    part_free(part);
}

void part_abort(struct part *part, enum txn_status status, struct bytes payload)
{
    ASSERT(!part_is_logged(part));
    step_fail(part->step, status, payload);
    send_vote(part, status, 0, payload);
    enter_waiting_state(part, PART_ENDING);
}

/* ---- preparing ---- */

/* A prepared part reads nothing more, so a new leader need not restore its shared locks. */
static void append_exclusive_locks(const struct part *part, struct buf *out)
{
    struct buf all = {0};
    struct txn_lock lock;
    locks_append_held(&part->locks.owner, &all);
    for (struct bytes rest = buf_bytes(&all); txn_lock_next(&rest, &lock);) {
        if (lock.is_exclusive)
            txn_lock_append(out, lock);
    }
    buf_free(&all);
}

/* Returns false if the row is too large. */
static bool encode_row(struct part *part, struct buf *out)
{
    struct exec_shard *es = shard_of_part(part);
    struct buf locks = {0}, deltas = {0}, rows = {0};
    if (part->held.is_whole)
        loader_abandon(es, NULL);
    else
        append_exclusive_locks(part, &locks);
    /* A whole part is undone here, which would notify all watches of a flushed database. */
    watch_hold_notifications(es->watches);
    hot_prepare_held(es->hot, &part->held, &deltas, &rows);
    watch_drop_held_notifications(es->watches);
    part_append_position_row(part, &rows);
    const struct txn_prepared prepared = {part->held.is_whole, buf_bytes(&locks),
                                          buf_bytes(&deltas), buf_bytes(&rows)};
    bool fits = locks.size + deltas.size + rows.size <= step_size_max(es->exec);
    if (fits)
        txn_prepared_append_row(out, part->id, &prepared);
    buf_free(&locks);
    buf_free(&deltas);
    buf_free(&rows);
    return fits;
}

/* The watches are notified now: a later WATCH follows the transaction, and must not fail by it. */
static void propose_row(struct part *part)
{
    struct exec_shard *es = shard_of_part(part);
    struct buf row = {0};
    notify_watches(part);
    open_entry_begin(es);
    part->is_only_row = part->held.is_whole;
    if (!encode_row(part, &row)) {
        hot_drop_held(es->hot, &part->held);
        send_vote(part, TXN_REFUSED, 0, bytes_of_string(step_size_error(es->exec)));
        part_free(part);
        return;
    }
    open_entry_for(es, row.size);
    hot_add_rows(es->hot, buf_bytes(&row));
    buf_free(&row);
    locking_set_prepared(&part->locks);
    enter_state(part, PART_PROPOSED);
    if (NODE_MUTANT(txn_vote_before_commit))
        send_vote(part, TXN_OK, es->hot->open_index, bytes_of(NULL, 0));
    open_entry_close_if_full(es);
}

/* L9: another leader may have changed the keys that this node has locked. */
static void try_to_vote_as_reader(struct part *part)
{
    struct exec_shard *es = shard_of_part(part);
    exec_activate(es);
    if (!exec_leads(es) || !shard_may_execute(es->shard) ||
        !leader_confirm(es, &part->confirmation))
        return;
    send_vote(part, TXN_OK, 0, bytes_of(NULL, 0));
    locking_note_progress(&part->locks);
    part->state = PART_ENDING;
    try_to_end(part);
}

void part_prepare(struct part *part)
{
    const struct exec *exec = part->parts->exec;
    bool is_ready = part->state == PART_ACTIVE && !part->has_failed && !step_is_open(part->step);
    part->owes_vote = true;
    remote_waiters_note_last_step(shard_of_part(part), part->locks.owner.age);
    if (!is_ready)
        part_abort(part, TXN_LOST, bytes_of(NULL, 0));
    else if (part->has_changes && exec->is_memory_only)
        part_abort(part, TXN_REFUSED, BYTES_LITERAL(CALL_CROSS_SLOT));
    else
        enter_waiting_state(part, PART_ASKED);
}

bool part_commit(struct part *part, size_t added_size)
{
    ASSERT(part->state == PART_ACTIVE && !step_is_open(part->step));
    if (!take_shard(part, true))
        return false;
    remote_waiters_note_last_step(shard_of_part(part), part->locks.owner.age);
    notify_watches(part);
    release_changes(part, added_size);
    locking_note_progress(&part->locks);
    part_free(part);
    return true;
}

/* ---- finishing ---- */

static struct txn_prepared decode_row(const struct part *part)
{
    struct txn_prepared prepared;
    bool is_valid = txn_prepared_decode(buf_bytes(&part->row), &prepared);
    ASSERT(is_valid); /* part_apply_put has checked the row. */
    return prepared;
}

static void append_end_rows(struct part *part)
{
    struct buf rows = {0}, key = {0};
    const uint8_t finish = ROW_KIND_FINISH;
    if (part->commits)
        rows_append(&rows, ROW_PUT, bytes_of(&finish, 1), buf_bytes(&part->positions));
    txn_row_key_append(&key, ROW_KIND_PREPARED, part->id);
    rows_append(&rows, ROW_DELETE, buf_bytes(&key), bytes_of(NULL, 0));
    hot_add_rows(shard_of_part(part)->hot, buf_bytes(&rows));
    buf_free(&rows);
    buf_free(&key);
}

static bool folds_row(const struct part *part)
{
    return part->commits && part->is_only_row;
}

/* Neither a full disk nor a limit delays a finish. The keys are unlocked at once, unless hot memory
 * lacks the changes until the entry is applied. */
static void propose_finish(struct part *part)
{
    struct exec_shard *es = shard_of_part(part);
    if (folds_row(part)) {
        const struct txn_prepared prepared = decode_row(part);
        open_entry_for(es, part->row.size);
        hot_add_prepared_part(es->hot, &prepared);
    } else if (part->commits) {
        release_changes(part, 0);
    } else {
        if (!part->is_only_row)
            drop_changes(part);
        open_entry_begin(es);
    }
    append_end_rows(part);
    if (part->commits)
        locking_note_progress(&part->locks);
    part->finish_index = es->hot->open_index;
    enter_state(part, PART_FINISHING);
    if (!folds_row(part))
        locking_release(&part->locks);
    if (part->commits && NODE_MUTANT(txn_decision_is_deleted_early))
        part_send(part, (struct txn_message){.kind = TXN_FINISHED});
    open_entry_close_if_full(es);
}

void part_decide(struct part *part, bool commits, struct bytes positions)
{
    if (!part_is_logged(part)) {
        part_abort(part, TXN_LOST, bytes_of(NULL, 0));
        return;
    }
    /* No transaction commits before this part has voted, and a decision never changes. */
    if (part->state >= PART_DECIDED ||
        (commits && part->state == PART_PROPOSED && !NODE_MUTANT(txn_vote_before_commit)))
        return;
    part->owes_vote = false;
    part->commits = commits;
    buf_append(&part->positions, positions);
    enter_waiting_state(part, PART_DECIDED);
}

void part_continue(struct part *part)
{
    switch (part->state) {
    case PART_ENDING:
        try_to_end(part);
        return;
    case PART_ASKED:
        if (!part->has_changes)
            try_to_vote_as_reader(part);
        else if (take_shard(part, true))
            propose_row(part);
        return;
    case PART_DECIDED:
        if (take_shard(part, true))
            propose_finish(part);
        return;
    case PART_ACTIVE:
    case PART_PROPOSED:
    case PART_PREPARED:
    case PART_FINISHING:
        break;
    }
    UNREACHABLE();
}

void part_refuse_vote(struct part *part, struct bytes error)
{
    send_vote(part, TXN_REFUSED, 0, error);
}

/* ---- following the log ---- */

/* The part is older than all requests, so that none of those that wait is in its way. Only damaged
 * rows can lock a key twice (L11); the later part then has no locks. */
void part_restore(struct part *part)
{
    const struct txn_prepared prepared = decode_row(part);
    const struct lock_request request = {.scope = prepared.is_whole ? LOCK_WHOLE_SHARD : LOCK_KEYS,
                                         .keys = prepared.locks};
    struct txn_lock conflict;
    lock_user_init(&part->locks, shard_of_part(part), (struct txn_age){0});
    held_init(&part->held, prepared.is_whole);
    part->term = part->node = part->active_us = 0;
    part->is_only_row = true;
    part->commits = false;
    buf_clear(&part->positions);
    enter_state(part, PART_PREPARED);
    if (!NODE_MUTANT(txn_locks_are_not_restored) &&
        locking_acquire(&part->locks, &request, &conflict) == LOCK_GRANTED)
        locking_set_prepared(&part->locks);
    else
        locking_release(&part->locks);
}

void part_apply_put(struct parts *parts, struct exec_shard *es, struct txn_id id,
                    struct bytes value)
{
    struct txn_prepared prepared;
    struct part *part = part_find(parts, id, es->id);
    if (!txn_prepared_decode(value, &prepared) || id.shard >= es->exec->shard_count) {
        log_write_limited(es->exec->log, es->exec->now.boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: the row of a prepared transaction is damaged, and is ignored",
                          es->id);
        return;
    }
    if (part == NULL) {
        part = part_new(parts, es, id, (struct txn_age){0}, false);
        buf_append(&part->row, value);
        part_restore(part);
    } else if (part_is_logged(part) && part->row.size == 0) {
        buf_append(&part->row, value);
        part->state = part->state == PART_PROPOSED ? PART_PREPARED : part->state;
        part->active_us = es->exec->now.boot_us;
        send_vote(part, TXN_OK, es->hot->released, bytes_of(NULL, 0));
    }
}

void part_apply_delete(struct part *part)
{
    /* Only this leader can end a part whose changes are in its memory. */
    if (part->state != PART_FINISHING && !part->is_only_row)
        return;
    bool is_committed_here = part->state == PART_FINISHING && part->commits;
    if (is_committed_here && part->is_only_row && !part->held.is_whole)
        hot_drop_changed_keys(shard_of_part(part)->hot, decode_row(part).rows);
    if (is_committed_here)
        part_send(part, (struct txn_message){.kind = TXN_FINISHED});
    part_free(part);
}

/* hot_drop_unapplied_changes drops the changes of a whole part. */
void part_drop_memory(struct part *part)
{
    struct hot *hot = shard_of_part(part)->hot;
    if (hot->held.active == &part->held)
        (void)hot_end_holding(hot);
    hot_drop_held(hot, &part->held);
}

void part_forget_leadership(struct part *part)
{
    step_fail(part->step, TXN_LOST, bytes_of(NULL, 0));
    send_vote(part, TXN_LOST, 0, bytes_of(NULL, 0));
    part_drop_memory(part);
    if (part->row.size == 0)
        part_free(part);
    else
        locking_release(&part->locks);
}
