/* Passes messages, applied rows and lost leaderships to the participants and the decisions, and
 * checks the participants that receive nothing. */
#include "exec/participant/participants.h"

#include "base/codec/row_key.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "exec/load/load.h"
#include "exec/participant/chains.h"
#include "exec/participant/decisions.h"
#include "exec/participant/participant.h"
#include "exec/participant/remote_waiters.h"
#include "exec/participant/step.h"
#include "exec/participant/dependencies.h"

enum {
    CHECK_PERIOD_US = 100000,
    /* After this long without a message, a participant queries its first shard in each period. */
    SILENCE_US = 200000,
    /* An R row and two deletes are less than this times a dependency. */
    DEPENDENCY_ROWS_FACTOR = 4,
};

static struct participant *participant_of_link(const struct list *link)
{
    return CONTAINER_OF(link, struct participant, link);
}

bool participants_use_shard(const struct participants *participants, const struct exec_shard *es)
{
    for (const struct list *at = participants->all.next; at != &participants->all; at = at->next) {
        if (shard_of_participant(participant_of_link(at)) == es)
            return true;
    }
    return false;
}

/* ---- messages ---- */

static void answer(const struct participants *participants, uint64_t node,
                   const struct txn_message *message, enum txn_kind kind, enum txn_status status)
{
    (void)txn_wire_send(participants->wire, node,
                        &(struct txn_message){.kind = kind,
                                              .id = message->id,
                                              .shard = message->shard,
                                              .status = status,
                                              .run = dependencies_last_step(
                                                  participants->dependencies, message->shard)});
}

static struct participant *create_participant(struct participants *participants, uint64_t node,
                                              const struct txn_message *step)
{
    struct exec_shard *es = &participants->exec->shards[step->shard];
    struct participant *participant = participant_new(participants, es, step->id, step->age,
                                                      (step->flags & TXN_WHOLE_SHARD) != 0);
    participant->node = node;
    participant->term = es->leadership.term;
    return participant;
}

static bool is_addressed(const struct participant *participant, uint64_t node,
                         const struct txn_message *message)
{
    return participant != NULL && participant->node == node &&
           !participant_is_logged(participant) &&
           (participant->term == message->term || NODE_MUTANT(txn_new_leader_prepares));
}

static bool admits_participant(const struct exec_shard *es)
{
    return exec_leads(es) && !es->locks.refuses_participants;
}

static bool handle_step(struct participants *participants, uint64_t node,
                        const struct txn_message *message)
{
    struct participant *participant = participant_find(participants, message->id, message->shard);
    bool may_create = participant == NULL &&
                      admits_participant(&participants->exec->shards[message->shard]) &&
                      (message->term == 0 || NODE_MUTANT(txn_new_leader_prepares));
    if (may_create) {
        participant = create_participant(participants, node, message);
    } else if (!is_addressed(participant, node, message) ||
               participant->state != PARTICIPANT_ACTIVE || participant->has_failed ||
               step_is_open(participant->step)) {
        answer(participants, node, message, TXN_RESULT, TXN_LOST);
        return true;
    }
    participant->active_us = participants->exec->now.boot_us;
    /* The time of the transaction may be ahead of this shard, and its entry must not be earlier
     * (L10). */
    exec_advance_causal_time(participants->exec, message->time_us);
    if (step_begin(participant, message))
        return true;
    const struct bytes error = BYTES_LITERAL("ERR a shard cannot execute this command in a request "
                                             "over several shards");
    participant_send(participant, (struct txn_message){
                                      .kind = TXN_RESULT, .status = TXN_REFUSED, .payload = error});
    participant_abort(participant, TXN_LOST, bytes_of(NULL, 0));
    return false;
}

static void handle_prepare(struct participants *participants, uint64_t node,
                           const struct txn_message *message)
{
    struct participant *participant = participant_find(participants, message->id, message->shard);
    if (NODE_MUTANT(txn_new_leader_prepares) && participant == NULL &&
        exec_leads(&participants->exec->shards[message->shard]))
        participant = create_participant(participants, node, message);
    if (!is_addressed(participant, node, message)) {
        answer(participants, node, message, TXN_VOTE,
               NODE_MUTANT(txn_deposed_reader_votes) ? TXN_OK : TXN_LOST);
        return;
    }
    participant->active_us = participants->exec->now.boot_us;
    participant_prepare(participant);
}

/* The message affects only this turn. Its script may have ended by the next one, and a client that
 * knows this must not get BUSY while the OUTCOME is still under way. */
static void handle_busy(struct participants *participants, uint64_t node,
                        const struct txn_message *message)
{
    struct participant *participant = participant_find(participants, message->id, message->shard);
    const char *error =
        (message->flags & TXN_IN_FUNCTION) != 0 ? EXEC_BUSY_FUNCTION : EXEC_BUSY_SCRIPT;
    if (!is_addressed(participant, node, message) || participant->state != PARTICIPANT_ACTIVE)
        return;
    locking_refuse_waiters(&participant->locks, error);
    if (step_is_idle(participant->step)) { /* Requests wait in the queue of the shard, too. */
        step_set_busy_error(participant->step, error);
        participants->has_busy_tasks = true;
    }
}

static void clear_busy_errors(struct participants *participants)
{
    struct list *at, *after;
    participants->has_busy_tasks = false;
    LIST_FOR_EACH(at, after, &participants->all) {
        if (participant_of_link(at)->held.is_whole)
            step_set_busy_error(participant_of_link(at)->step, NULL);
    }
}

/* Returns whether the entry in which the transaction was prepared here is applied, or lost. */
static bool has_passed_position(struct participants *participants, const struct exec_shard *es,
                                const struct txn_message *outcome)
{
    struct txn_position position;
    for (struct bytes rest = outcome->payload; txn_position_next(&rest, &position);) {
        if (position.shard != es->id)
            continue;
        if (position.index > shard_last_index(es->shard))
            return decisions_is_history_lost(participants->decisions, outcome->id, es->id);
        return position.index <= shard_applied_index(es->shard) &&
               decisions_is_leader_current(participants->decisions, outcome->id, es->id);
    }
    return false;
}

static bool handle_outcome(struct participants *participants, uint64_t node,
                           const struct txn_message *message)
{
    struct exec_shard *es = &participants->exec->shards[message->shard];
    struct participant *participant = participant_find(participants, message->id, message->shard);
    bool commits = (message->flags & TXN_COMMIT) != 0;
    if (message->payload.size % TXN_POSITION_SIZE != 0)
        return false;
    if (!commits)
        remote_waiters_end(es, message->id);
    if ((message->flags & TXN_ENDS_WAIT) != 0 || !exec_leads(es))
        return true;
    if (participant == NULL && commits && has_passed_position(participants, es, message) &&
        !dependencies_refute_abort(participants->dependencies, es, message->id))
        answer(participants, node, message, TXN_FINISHED, TXN_OK);
    if (participant == NULL)
        return true;
    if (commits) {
        participant->node = node;
        participant->decision_run = message->run;
    }
    participant->is_abort_presumed |= (message->flags & TXN_PRESUMED) != 0;
    participant_decide(participant, commits, message->payload);
    return true;
}

/* The sender has applied a split that this node has not. A coordinator has no timeout, so its
 * requests are refused. All other messages are repeated. Returns false if no split explains it. */
static bool handle_message_of_unknown_shard(const struct participants *participants, uint64_t node,
                                            const struct txn_message *message)
{
    if (message->shard >= EXEC_SHARDS_MAX || message->id.shard >= EXEC_SHARDS_MAX)
        return false;
    struct txn_message refusal = {.kind = message->kind == TXN_STEP ? TXN_RESULT : TXN_VOTE,
                                  .id = message->id,
                                  .shard = message->shard,
                                  .status = TXN_LOST};
    if (message->kind == TXN_STEP || message->kind == TXN_PREPARE)
        (void)txn_wire_send(participants->wire, node, &refusal);
    return true;
}

static bool handle_message(void *ctx, uint64_t node, const struct txn_message *message)
{
    struct participants *participants = ctx;
    if (message->shard >= participants->exec->shard_count ||
        message->id.shard >= participants->exec->shard_count)
        return handle_message_of_unknown_shard(participants, node, message);
    switch (message->kind) {
    case TXN_STEP:
        return handle_step(participants, node, message);
    case TXN_PREPARE:
        handle_prepare(participants, node, message);
        return true;
    case TXN_OUTCOME:
        return handle_outcome(participants, node, message);
    case TXN_BUSY:
        handle_busy(participants, node, message);
        return true;
    case TXN_QUERY:
        decisions_answer_query(participants->decisions, node, message);
        return true;
    case TXN_FINISHED:
        decisions_note_finish(participants->decisions, message);
        return true;
    case TXN_RESULT:
    case TXN_VOTE:
    case TXN_WAKE:
    case TXN_SERVED:
    case TXN_KINDS:
        break;
    }
    return false;
}

static void handle_link_down(void *ctx, uint64_t node)
{
    struct participants *participants = ctx;
    struct list *at, *after;
    for (uint32_t id = 0; id < participants->exec->shard_count; id++)
        remote_waiters_drop(&participants->exec->shards[id], node);
    LIST_FOR_EACH(at, after, &participants->all) {
        struct participant *participant = participant_of_link(at);
        if (participant->node == node && !participant_is_logged(participant))
            participant_abort(participant, TXN_LOST, bytes_of(NULL, 0));
    }
}

/* ---- creating and freeing ---- */

struct participants *participants_new(struct exec *exec, struct txn_wire *wire,
                                      struct participants_coordinators coordinators)
{
    struct participants *participants = mem_zero(sizeof(*participants));
    participants->exec = exec;
    participants->wire = wire;
    participants->coordinators = coordinators;
    participants->dependencies = dependencies_new(exec);
    participants->decisions =
        decisions_new(exec, wire, &participants->coordinators, participants->dependencies);
    list_init(&participants->all);
    list_init(&participants->waiting);
    list_init(&participants->steps);
    txn_wire_set_participants(
        wire, (struct txn_receiver){handle_message, handle_link_down, participants});
    return participants;
}

void participants_add_shard(struct participants *participants, uint32_t shard)
{
    decisions_add_shard(participants->decisions, shard);
}

void participants_free(struct participants *participants)
{
    if (participants == NULL)
        return;
    for (uint32_t id = 0; id < participants->exec->shard_count; id++) {
        loader_abandon(&participants->exec->shards[id], NULL);
        remote_waiters_drop(&participants->exec->shards[id], 0);
    }
    while (!list_is_empty(&participants->all)) {
        struct participant *participant = participant_of_link(participants->all.next);
        participant_drop_memory(participant);
        participant_free(participant);
    }
    steps_free(participants);
    decisions_free(participants->decisions);
    dependencies_free(participants->dependencies);
    hash_index_fini(&participants->by_id);
    mem_free(participants);
}

/* ---- for the coordinators ---- */

enum participants_commit_verdict participants_commit(struct participants *participants,
                                                     const struct participants_decision *decision)
{
    struct exec_shard *es = &participants->exec->shards[decision->id.shard];
    struct participant *participant = participant_find(participants, decision->id, es->id);
    if (participant == NULL || participant->state != PARTICIPANT_ACTIVE ||
        participant->has_failed || !exec_leads(es))
        return PARTICIPANTS_LOST;
    if (!participant_commit(participant, decision->changes.size + decision->positions.size +
                                             DEPENDENCY_ROWS_FACTOR * decision->dependencies.size))
        return PARTICIPANTS_BUSY;
    cache_add_descriptions(es->cache, decision->changes);
    if (decision->positions.size > 0) {
        dependencies_propose(participants->dependencies, es, decision->dependencies, true);
        decisions_propose(participants->decisions, decision->id, decision->positions);
    }
    return PARTICIPANTS_COMMITTED;
}

struct lock_check {
    const struct exec_shard *es;
    bool is_locked;
};

static void check_lock(void *context, struct txn_lock lock)
{
    struct lock_check *check = context;
    check->is_locked = check->is_locked || locks_conflict(check->es->locks.table, NULL, lock);
}

/* The keys are not copied, because a script can pass one long string any number of times. */
bool participants_lock_key_of_call(const struct exec_shard *es, const struct call *c)
{
    struct lock_check check = {.es = es};
    if (es->locks.is_used)
        locking_visit(&(struct queued){c->command, c->argv, c->argc},
                      request_command_writes(c->command), check_lock, &check);
    return check.is_locked;
}

/* ---- each turn ---- */

/* The coordinator has no timeout, so a shard that commits nothing must answer. */
static void refuse_stalled_participant(struct participant *participant)
{
    struct buf error = {0};
    buf_printf(&error, "CLUSTERDOWN %s", shard_of_participant(participant)->stall.reason);
    if (participant_is_logged(participant))
        participant_refuse_vote(participant, buf_bytes(&error));
    else
        participant_abort(participant, TXN_REFUSED, buf_bytes(&error));
    buf_free(&error);
}

static void check_silent_participant(struct participants *participants,
                                     struct participant *participant)
{
    uint64_t leader = participants->coordinators.find_leader(participants->coordinators.ctx,
                                                             participant->id.shard);
    const struct txn_message query = {
        .kind = TXN_QUERY, .id = participant->id, .shard = shard_of_participant(participant)->id};
    if (shard_of_participant(participant)->stall.is_commit &&
        (participant->owes_vote || step_is_open(participant->step)))
        refuse_stalled_participant(participant);
    else if (!participant_is_logged(participant) && leader != participant->node)
        participant_abort(participant, TXN_LOST, bytes_of(NULL, 0));
    else if (leader != participant->node && NODE_MUTANT(txn_prepared_participant_gives_up))
        participant_decide(participant, false, bytes_of(NULL, 0));
    else if (leader != 0)
        (void)txn_wire_send(participants->wire, leader, &query);
}

static void check_silent_participants(struct participants *participants)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &participants->all) {
        struct participant *participant = participant_of_link(at);
        bool knows_outcome =
            participant->state == PARTICIPANT_ENDING || participant->state >= PARTICIPANT_DECIDED;
        if (!knows_outcome && exec_leads(shard_of_participant(participant)) &&
            (participant->active_us == 0 ||
             participants->exec->now.boot_us >= participant->active_us + SILENCE_US))
            check_silent_participant(participants, participant);
    }
}

void participants_use_free_shards(struct participants *participants)
{
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &participants->waiting) {
        participant_continue(CONTAINER_OF(at, struct participant, waiting_link));
    }
}

void participants_continue(struct participants *participants)
{
    uint64_t now_us = participants->exec->now.boot_us;
    participants->background_count++;
    if (participants->has_busy_tasks)
        clear_busy_errors(participants);
    if (now_us >= participants->check_us) {
        participants->check_us = now_us + CHECK_PERIOD_US;
        check_silent_participants(participants);
        decisions_repeat(participants->decisions);
        dependencies_check(participants->dependencies);
    }
    participants_use_free_shards(participants);
    decisions_continue(participants->decisions);
}

struct participants_counts participants_count(const struct participants *participants)
{
    return (struct participants_counts){.participants = participants->by_id.count,
                                        .prepared = participants->exec->locking.prepared_count,
                                        .decisions = decisions_count(participants->decisions),
                                        .locks = participants->exec->locking.lock_count,
                                        .lost =
                                            dependencies_lost_count(participants->dependencies)};
}

/* ---- following the log ---- */

static void apply_row(struct participants *participants, struct exec_shard *es,
                      const struct row *row)
{
    struct txn_id id;
    if (txn_row_key_decode(row->key, ROW_KIND_PREPARED, &id)) {
        struct participant *participant = participant_find(participants, id, es->id);
        if (row->op != ROW_DELETE)
            participant_apply_put(participants, es, id, row->value);
        else if (participant != NULL)
            participant_apply_delete(participant);
    } else if (txn_row_key_decode(row->key, ROW_KIND_DECISION, &id) && id.shard == es->id) {
        if (row->op != ROW_DELETE)
            decisions_apply_put(participants->decisions, id, row->value, es->cache->released);
        else
            decisions_apply_delete(participants->decisions, id);
    } else {
        dependencies_apply(participants->dependencies, es->id, row);
    }
}

/* L15: the messages that these rows cause must have at least the time of their entry. */
bool participants_apply_rows(struct participants *participants, struct exec_shard *es,
                             struct bytes rows)
{
    bool has_rows = false;
    struct row row;
    while (rows_next(&rows, &row) == ROWS_OK) {
        if (!row_kind_is_of_transactions(row.key.data[0]))
            continue;
        exec_advance_causal_time(es->exec, shard_watermark_us(es->shard));
        apply_row(participants, es, &row);
        has_rows = true;
    }
    return has_rows;
}

bool participants_finish_whole_shard(const struct exec_shard *es, uint64_t index)
{
    if (!locking_is_whole_shard_locked(es))
        return false;
    const struct participant *participant =
        CONTAINER_OF(locks_whole_holder(es->locks.table), struct participant, locks.owner);
    return participant->state == PARTICIPANT_FINISHING && participant->finish_index == index;
}

/* All locks are released before any is restored, because participants that end may have the same
 * keys. */
void participants_handle_lost_leadership(struct participants *participants, struct exec_shard *es)
{
    struct list *at, *after;
    remote_waiters_drop(es, 0);
    chains_end_all(es);
    LIST_FOR_EACH(at, after, &participants->all) {
        if (shard_of_participant(participant_of_link(at)) == es)
            participant_forget_leadership(participant_of_link(at));
    }
    LIST_FOR_EACH(at, after, &participants->all) {
        if (shard_of_participant(participant_of_link(at)) == es)
            participant_restore(participant_of_link(at));
    }
    decisions_forget_leadership(participants->decisions, es->id);
    dependencies_forget_leadership(participants->dependencies, es->id);
}

void participants_replace_rows(struct participants *participants, struct exec_shard *es,
                               struct bytes rows)
{
    ASSERT(es->leadership.term == 0);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &participants->all) {
        if (shard_of_participant(participant_of_link(at)) == es)
            participant_free(participant_of_link(at));
    }
    decisions_clear(participants->decisions, es->id);
    dependencies_clear(participants->dependencies, es->id);
    participants_apply_rows(participants, es, rows);
}
