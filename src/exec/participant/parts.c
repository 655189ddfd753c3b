/* Passes messages, applied rows and lost leaderships to the parts and the decisions, and checks the
 * parts that receive nothing. */
#include "exec/participant/parts.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/load/load.h"
#include "exec/participant/decisions.h"
#include "exec/participant/part.h"
#include "exec/participant/remote_waiters.h"
#include "exec/participant/step.h"

enum {
    CHECK_PERIOD_US = 100000,
    /* After this long without a message, a part queries its first shard in each period. */
    SILENCE_US = 200000,
};

static struct part *part_of_link(const struct list *link)
{
    return CONTAINER_OF(link, struct part, link);
}

/* ---- messages ---- */

static void answer(const struct parts *parts, uint64_t node, const struct txn_message *message,
                   enum txn_kind kind, enum txn_status status)
{
    (void)txn_wire_send(
        parts->wire, node,
        &(struct txn_message){
            .kind = kind, .id = message->id, .shard = message->shard, .status = status});
}

/* The time of the transaction may be ahead of this shard, and its entry must not be earlier
 * (L10). */
static struct part *create_part(struct parts *parts, uint64_t node, const struct txn_message *step)
{
    struct exec_shard *es = &parts->exec->shards[step->shard];
    struct part *part =
        part_new(parts, es, step->id, step->age, (step->flags & TXN_WHOLE_SHARD) != 0);
    part->node = node;
    part->term = es->leadership.term;
    part->time_us = step->time_us;
    exec_advance_causal_time(parts->exec, step->time_us);
    return part;
}

static bool is_addressed(const struct part *part, uint64_t node, const struct txn_message *message)
{
    return part != NULL && part->node == node && !part_is_logged(part) &&
           (part->term == message->term || NODE_MUTANT(txn_new_leader_prepares));
}

static bool handle_step(struct parts *parts, uint64_t node, const struct txn_message *message)
{
    struct part *part = part_find(parts, message->id, message->shard);
    bool may_create = part == NULL && exec_leads(&parts->exec->shards[message->shard]) &&
                      (message->term == 0 || NODE_MUTANT(txn_new_leader_prepares));
    if (may_create) {
        part = create_part(parts, node, message);
    } else if (!is_addressed(part, node, message) || part->state != PART_ACTIVE ||
               part->has_failed || step_is_open(part->step)) {
        answer(parts, node, message, TXN_RESULT, TXN_LOST);
        return true;
    }
    part->active_us = parts->exec->now.boot_us;
    if (step_begin(part, message))
        return true;
    const struct bytes error = BYTES_LITERAL("ERR a shard cannot execute this command in a request "
                                             "over several shards");
    part_send(part,
              (struct txn_message){.kind = TXN_RESULT, .status = TXN_REFUSED, .payload = error});
    part_abort(part, TXN_LOST, bytes_of(NULL, 0));
    return false;
}

static void handle_prepare(struct parts *parts, uint64_t node, const struct txn_message *message)
{
    struct part *part = part_find(parts, message->id, message->shard);
    if (NODE_MUTANT(txn_new_leader_prepares) && part == NULL &&
        exec_leads(&parts->exec->shards[message->shard]))
        part = create_part(parts, node, message);
    if (!is_addressed(part, node, message)) {
        answer(parts, node, message, TXN_VOTE,
               NODE_MUTANT(txn_deposed_reader_votes) ? TXN_OK : TXN_LOST);
        return;
    }
    part->active_us = parts->exec->now.boot_us;
    part_prepare(part);
}

/* The message affects only this turn. Its script may have ended by the next one, and a client that
 * knows this must not get BUSY while the OUTCOME is still under way. */
static void handle_busy(struct parts *parts, uint64_t node, const struct txn_message *message)
{
    struct part *part = part_find(parts, message->id, message->shard);
    const char *error =
        (message->flags & TXN_IN_FUNCTION) != 0 ? EXEC_BUSY_FUNCTION : EXEC_BUSY_SCRIPT;
    if (!is_addressed(part, node, message) || part->state != PART_ACTIVE)
        return;
    locking_refuse_waiters(&part->locks, error);
    if (step_is_idle(part->step)) { /* Requests wait in the queue of the shard, too. */
        step_set_busy_error(part->step, error);
        parts->has_busy_runs = true;
    }
}

static void clear_busy_errors(struct parts *parts)
{
    struct list *at, *after;
    parts->has_busy_runs = false;
    LIST_FOR_EACH(at, after, &parts->all) {
        if (part_of_link(at)->held.is_whole)
            step_set_busy_error(part_of_link(at)->step, NULL);
    }
}

/* Returns whether this node has applied the entry in which the transaction was prepared here. */
static bool has_applied_position(const struct exec_shard *es, struct bytes positions)
{
    struct txn_position position;
    while (txn_position_next(&positions, &position)) {
        if (position.shard == es->id)
            return position.index <= shard_applied_index(es->shard);
    }
    return false;
}

static bool handle_outcome(struct parts *parts, uint64_t node, const struct txn_message *message)
{
    struct exec_shard *es = &parts->exec->shards[message->shard];
    struct part *part = part_find(parts, message->id, message->shard);
    bool commits = (message->flags & TXN_COMMIT) != 0;
    if (message->payload.size % TXN_POSITION_SIZE != 0)
        return false;
    if (!commits)
        remote_waiters_end(es, message->id);
    if ((message->flags & TXN_ENDS_WAIT) != 0 || !exec_leads(es))
        return true;
    if (part == NULL && commits && has_applied_position(es, message->payload))
        answer(parts, node, message, TXN_FINISHED, TXN_OK);
    if (part == NULL)
        return true;
    if (commits)
        part->node = node;
    part_decide(part, commits, message->payload);
    return true;
}

static bool handle_message(void *ctx, uint64_t node, const struct txn_message *message)
{
    struct parts *parts = ctx;
    if (message->shard >= parts->exec->shard_count || message->id.shard >= parts->exec->shard_count)
        return false;
    switch (message->kind) {
    case TXN_STEP:
        return handle_step(parts, node, message);
    case TXN_PREPARE:
        handle_prepare(parts, node, message);
        return true;
    case TXN_OUTCOME:
        return handle_outcome(parts, node, message);
    case TXN_BUSY:
        handle_busy(parts, node, message);
        return true;
    case TXN_QUERY:
        decisions_answer_query(parts->decisions, node, message);
        return true;
    case TXN_FINISHED:
        decisions_note_finish(parts->decisions, message);
        return true;
    case TXN_RESULT:
    case TXN_VOTE:
    case TXN_WAKE:
    case TXN_KINDS:
        break;
    }
    return false;
}

static void handle_link_down(void *ctx, uint64_t node)
{
    struct parts *parts = ctx;
    struct list *at, *after;
    for (uint32_t id = 0; id < parts->exec->shard_count; id++)
        remote_waiters_drop(&parts->exec->shards[id], node);
    LIST_FOR_EACH(at, after, &parts->all) {
        struct part *part = part_of_link(at);
        if (part->node == node && !part_is_logged(part))
            part_abort(part, TXN_LOST, bytes_of(NULL, 0));
    }
}

/* ---- creating and freeing ---- */

struct parts *parts_new(struct exec *exec, struct txn_wire *wire,
                        struct parts_coordinators coordinators)
{
    struct parts *parts = mem_zero(sizeof(*parts));
    parts->exec = exec;
    parts->wire = wire;
    parts->coordinators = coordinators;
    parts->decisions = decisions_new(exec, wire, &parts->coordinators);
    list_init(&parts->all);
    list_init(&parts->waiting);
    list_init(&parts->steps);
    txn_wire_set_parts(wire, (struct txn_receiver){handle_message, handle_link_down, parts});
    return parts;
}

void parts_free(struct parts *parts)
{
    if (parts == NULL)
        return;
    for (uint32_t id = 0; id < parts->exec->shard_count; id++) {
        loader_abandon(&parts->exec->shards[id], NULL);
        remote_waiters_drop(&parts->exec->shards[id], 0);
    }
    while (!list_is_empty(&parts->all)) {
        struct part *part = part_of_link(parts->all.next);
        part_drop_memory(part);
        part_free(part);
    }
    steps_free(parts);
    decisions_free(parts->decisions);
    hash_index_fini(&parts->by_id);
    mem_free(parts);
}

/* ---- for the coordinators ---- */

enum parts_commit_verdict parts_commit(struct parts *parts, const struct parts_decision *decision)
{
    struct exec_shard *es = &parts->exec->shards[decision->id.shard];
    struct part *part = part_find(parts, decision->id, es->id);
    if (part == NULL || part->state != PART_ACTIVE || part->has_failed || !exec_leads(es))
        return PARTS_LOST;
    if (!part_commit(part, decision->changes.size + decision->positions.size))
        return PARTS_BUSY;
    hot_add_descriptions(es->hot, decision->changes);
    if (decision->positions.size > 0)
        decisions_propose(parts->decisions, decision->id, decision->positions);
    return PARTS_COMMITTED;
}

bool parts_lock_key_of_call(const struct exec_shard *es, const struct call *c)
{
    if (!es->locks.is_used)
        return false;
    struct buf locks = {0};
    struct txn_lock lock;
    bool is_locked = false;
    locking_append(&locks, &(struct queued){c->command, c->argv, c->argc},
                   request_command_writes(c->command));
    for (struct bytes rest = buf_bytes(&locks); !is_locked && txn_lock_next(&rest, &lock);)
        is_locked = locks_conflict(es->locks.table, NULL, lock);
    buf_free(&locks);
    return is_locked;
}

/* ---- each turn ---- */

/* The coordinator has no timeout, so a shard that commits nothing must answer. */
static void refuse_stalled_part(struct part *part)
{
    struct buf error = {0};
    buf_printf(&error, "CLUSTERDOWN %s", shard_of_part(part)->stall.reason);
    if (part_is_logged(part))
        part_refuse_vote(part, buf_bytes(&error));
    else
        part_abort(part, TXN_REFUSED, buf_bytes(&error));
    buf_free(&error);
}

static void check_silent_part(struct parts *parts, struct part *part)
{
    uint64_t leader = parts->coordinators.find_leader(parts->coordinators.ctx, part->id.shard);
    const struct txn_message query = {
        .kind = TXN_QUERY, .id = part->id, .shard = shard_of_part(part)->id};
    if (shard_of_part(part)->stall.is_commit && (part->owes_vote || step_is_open(part->step)))
        refuse_stalled_part(part);
    else if (!part_is_logged(part) && leader != part->node)
        part_abort(part, TXN_LOST, bytes_of(NULL, 0));
    else if (leader != part->node && NODE_MUTANT(txn_prepared_part_gives_up))
        part_decide(part, false, bytes_of(NULL, 0));
    else if (leader != 0)
        (void)txn_wire_send(parts->wire, leader, &query);
}

static void check_silent_parts(struct parts *parts)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &parts->all) {
        struct part *part = part_of_link(at);
        bool knows_outcome = part->state == PART_ENDING || part->state >= PART_DECIDED;
        if (!knows_outcome && exec_leads(shard_of_part(part)) &&
            (part->active_us == 0 || parts->exec->now.boot_us >= part->active_us + SILENCE_US))
            check_silent_part(parts, part);
    }
}

void parts_use_free_shards(struct parts *parts)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &parts->waiting) {
        part_continue(CONTAINER_OF(at, struct part, waiting_link));
    }
}

void parts_continue(struct parts *parts)
{
    uint64_t now_us = parts->exec->now.boot_us;
    parts->background_count++;
    if (parts->has_busy_runs)
        clear_busy_errors(parts);
    if (now_us >= parts->check_us) {
        parts->check_us = now_us + CHECK_PERIOD_US;
        check_silent_parts(parts);
        decisions_repeat(parts->decisions);
    }
    parts_use_free_shards(parts);
    decisions_continue(parts->decisions);
}

struct parts_counts parts_count(const struct parts *parts)
{
    return (struct parts_counts){.parts = parts->by_id.count,
                                 .prepared = parts->exec->locking.prepared_count,
                                 .decisions = decisions_count(parts->decisions),
                                 .locks = parts->exec->locking.lock_count};
}

/* ---- following the log ---- */

static void apply_row(struct parts *parts, struct exec_shard *es, const struct row *row)
{
    struct txn_id id;
    if (txn_row_key_decode(row->key, ROW_KIND_PREPARED, &id)) {
        struct part *part = part_find(parts, id, es->id);
        if (row->op != ROW_DELETE)
            part_apply_put(parts, es, id, row->value);
        else if (part != NULL)
            part_apply_delete(part);
    } else if (txn_row_key_decode(row->key, ROW_KIND_DECISION, &id) && id.shard == es->id) {
        if (row->op != ROW_DELETE)
            decisions_apply_put(parts->decisions, id, row->value, es->hot->released);
        else
            decisions_apply_delete(parts->decisions, id);
    }
}

/* L15: the messages that these rows cause must have at least the time of their entry. */
bool parts_apply_rows(struct parts *parts, struct exec_shard *es, struct bytes rows)
{
    bool has_rows = false;
    struct row row;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (row.key.data[0] != ROW_KIND_PREPARED && row.key.data[0] != ROW_KIND_DECISION)
            continue;
        exec_advance_causal_time(es->exec, shard_watermark_us(es->shard));
        apply_row(parts, es, &row);
        has_rows = true;
    }
    return has_rows;
}

bool parts_finish_whole_shard(const struct exec_shard *es, uint64_t index)
{
    if (!locking_is_whole_shard_locked(es))
        return false;
    const struct part *part =
        CONTAINER_OF(locks_whole_holder(es->locks.table), struct part, locks.owner);
    return part->state == PART_FINISHING && part->finish_index == index;
}

/* All locks are released before any is restored, because parts that end may have the same keys. */
void parts_handle_lost_leadership(struct parts *parts, struct exec_shard *es)
{
    struct list *at, *after;
    remote_waiters_drop(es, 0);
    LIST_FOR_EACH(at, after, &parts->all) {
        if (shard_of_part(part_of_link(at)) == es)
            part_forget_leadership(part_of_link(at));
    }
    LIST_FOR_EACH(at, after, &parts->all) {
        if (shard_of_part(part_of_link(at)) == es)
            part_restore(part_of_link(at));
    }
    decisions_forget_leadership(parts->decisions, es->id);
}

void parts_replace_rows(struct parts *parts, struct exec_shard *es, struct bytes rows)
{
    ASSERT(es->leadership.term == 0);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &parts->all) {
        if (shard_of_part(part_of_link(at)) == es)
            part_free(part_of_link(at));
    }
    decisions_clear(parts->decisions, es->id);
    parts_apply_rows(parts, es, rows);
}
