/* The rounds of an attempt. A round sends one STEP to each participant that has new locks or
 * commands, and waits for all results. */
#include "exec/coordinator/steps.h"

#include "base/resp/resp_reader.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "exec/coordinator/txn.h"
#include "exec/state/events.h"
#include "exec/txn/too_large.h"

enum { COMMANDS_KEPT_MAX = 1 << 20 }; /* a larger buffer is freed when its step is sent */

/* ---- declaring locks ---- */

void txn_declare_lock(struct txn *txn, uint32_t shard, struct txn_lock lock)
{
    struct participant_view *participant = txn_use_participant(txn, shard);
    if (!participant->is_whole)
        txn_lock_append(&participant->locks, lock);
}

void txn_declare_keys(struct txn *txn, const struct queued *command, bool may_write)
{
    struct command_key_list list;
    command_key_list_init(&list, command->command, command->argv, command->argc);
    for (int i = 0; i < list.count; i++) {
        struct txn_lock lock =
            locking_lock_of_key(0, command->argv[list.keys[i].position], may_write);
        if ((list.keys[i].flags & KEY_NOT_KEY) == 0)
            txn_declare_lock(txn, txn_shard_of_key(txn, lock.key), lock);
    }
    command_key_list_fini(&list);
}

void txn_declare_lazily(struct txn *txn, const struct call *c)
{
    txn->undeclared = c;
}

static void declare_if_needed(struct txn *txn, const struct txn_call *calls, size_t count)
{
    const struct call *c = txn->undeclared;
    bool names_all_keys = count > 1;
    txn->undeclared = NULL;
    for (size_t i = 0; i < count && names_all_keys; i++)
        names_all_keys = bytes_is_word(calls[i].argv[0], c->command->name);
    if (!names_all_keys)
        txn_declare_keys(txn, &(struct queued){c->command, c->argv, c->argc},
                         request_command_writes(c->command));
}

bool txn_require_scope(struct txn *txn, enum txn_scope scope)
{
    if (txn->scope >= scope)
        return txn->stage != TXN_IDLE;
    txn->scope = scope;
    txn_end_attempt(txn, TXN_END_REPEAT, txn->first->id);
    return false;
}

void txn_note_lasting_effect(struct txn *txn)
{
    txn->has_lasting_effects = txn->is_serial = true;
}

void txn_add_step_flags(struct txn *txn, uint16_t flags)
{
    txn->step_flags |= flags;
}

void txn_limit_results(struct txn *txn, uint64_t size)
{
    txn->results_size_max = size;
}

void txn_repeat_if_large(struct txn *txn)
{
    if (txn->stage != TXN_IDLE && txn_may_wait_as_large(txn) &&
        large_requests_delay_attempt(txn_task(txn)))
        txn_end_attempt(txn, TXN_END_REPEAT, txn->first->id);
}

static bool exceeds_budget(const struct txn *txn, uint64_t more)
{
    return txn->cost + txn_task(txn)->memory.script + more > exec_request_memory_max(txn_exec(txn));
}

/* The participants may be on this node. Freed copies count, because they stay resident for a
 * moment. */
bool txn_keep_copies(struct txn *txn, uint64_t received, uint64_t sent)
{
    uint64_t size = TXN_RECEIVED_COPIES * received + TXN_SENT_COPIES * sent;
    txn_task(txn)->memory.command = size;
    if (txn->stage != TXN_IDLE && exceeds_budget(txn, size))
        txn_fail(txn, BYTES_LITERAL(CALL_NO_MEMORY));
    txn_repeat_if_large(txn);
    return txn->stage != TXN_IDLE;
}

/* ---- rounds ---- */

/* Returns false if the step cannot be sent, which ends the attempt. */
static bool check_step(struct txn *txn, struct participant_view *participant)
{
    if (participant->locks.size + participant->commands.size > TXN_MESSAGE_MAX) {
        txn_fail(txn, BYTES_LITERAL(TXN_TOO_LARGE "its commands for one shard exceed 1000 MiB"));
        return false;
    }
    if (!participant->is_started)
        participant->leader = coordinators_find_leader(txn->coordinators, participant->shard);
    if (participant->leader.node == 0)
        txn_end_attempt(txn, TXN_END_NO_LEADER, participant->shard);
    return participant->leader.node != 0;
}

static void send_step(struct txn *txn, struct participant_view *participant,
                      uint64_t results_size_max)
{
    uint16_t flags =
        (uint16_t)(txn->step_flags | (txn->is_queued ? TXN_MAY_WAIT : 0) |
                   (participant->is_whole && !participant->is_started ? TXN_WHOLE_SHARD : 0) |
                   (txn_task(txn)->call.keeps_access ? TXN_NO_TOUCH : 0) |
                   (txn_may_wait_as_large(txn) ? TXN_MAY_FAIL_IF_LARGE : 0));
    txn_send(txn, participant,
             (struct txn_message){.kind = TXN_STEP,
                                  .flags = flags,
                                  .shard_count = txn_exec(txn)->shard_count,
                                  .results_size_max = results_size_max,
                                  .time_us = txn->clock.time_us,
                                  .locks = buf_bytes(&participant->locks),
                                  .payload = buf_bytes(&participant->commands)},
             true);
    txn->sent_size += participant->commands.size;
    participant->needs_step = false;
    buf_clear(&participant->locks);
    if (participant->commands.capacity > COMMANDS_KEPT_MAX)
        buf_free(&participant->commands);
    buf_clear(&participant->commands);
}

/* The results of a command in all shards together have the limit of one reply, because this node
 * keeps them all. */
static uint64_t divide_results_limit(struct txn *txn, uint32_t steps)
{
    uint64_t max =
        txn->results_size_max != 0 ? txn->results_size_max : exec_reply_size_max(txn_exec(txn));
    uint64_t left = max > txn->results_size ? max - txn->results_size : 0;
    txn->has_shares = steps > 1 && !txn->is_serial;
    return left / (steps > 0 ? steps : 1) + 1;
}

/* `only` is the one shard that takes part in the round, or SHARD_ALL. All leaders are checked
 * first, so that no lock is taken while a shard has none. */
static bool run_round(struct txn *txn, uint32_t only)
{
    uint32_t steps = 0;
    bool has_locks = false;
    if (txn->stage == TXN_IDLE)
        return false;
    for (uint32_t i = 0; i < txn->count; i++) {
        struct participant_view *participant = &txn->participants[i];
        has_locks |= participant->is_started;
        if (!participant->needs_step || (only != SHARD_ALL && participant->shard != only))
            continue;
        if (!check_step(txn, participant))
            return false;
        steps++;
    }
    txn->is_queued = steps == 1 && !has_locks;
    uint64_t share = divide_results_limit(txn, steps);
    for (uint32_t i = 0; i < txn->count && txn->stage != TXN_IDLE; i++) {
        struct participant_view *participant = &txn->participants[i];
        if (participant->needs_step && (only == SHARD_ALL || participant->shard == only))
            send_step(txn, participant, share);
    }
    return txn_await_answers(txn);
}

bool txn_lock_first_shard(struct txn *txn)
{
    return run_round(txn, txn->first->id);
}

bool txn_lock_declared(struct txn *txn)
{
    return run_round(txn, SHARD_ALL);
}

bool txn_await_contended_locks(struct txn *txn)
{
    if (txn_follows_conflict(txn) && !txn->group.is_following) {
        (void)txn_use_participant(txn, txn->troubled_shard);
        txn_open_group(txn);
        bool has_locks = run_round(txn, txn->troubled_shard);
        txn_close_group(txn);
        if (!has_locks)
            return false;
    }
    if (txn_locks_first(txn) && !txn_lock_declared(txn))
        return false;
    txn_set_time(txn);
    return txn->stage != TXN_IDLE;
}

/* ---- results ---- */

static bool add_events(struct txn *txn, struct bytes rest)
{
    struct txn_event event;
    while (txn_event_next(&rest, &event) && event.database < DATABASE_MAX)
        events_store(txn->request, event.database, event.name, event.key);
    return rest.size == 0;
}

static void read_result(struct txn *txn, struct txn_call *call)
{
    struct participant_view *participant = txn_find_participant(txn, call->shard);
    struct txn_result *result = &call->result;
    if (!txn_result_next(&participant->results, result) || !add_events(txn, result->events)) {
        txn_wire_note_malformed(txn->coordinators->wire, participant->leader.node);
        txn_fail(txn, BYTES_LITERAL("ERR the leader of a shard has sent an invalid result"));
        return;
    }
    if (call->shard == txn->id.shard || !NODE_MUTANT(txn_decisions_lack_changes_of_participants))
        buf_append(&txn->changes, result->changes);
    txn_task(txn)->call.changes += result->changed_keys;
    txn->request->result.busy_us += result->busy_us;
    txn_count_lookups(txn, result->hits, result->misses);
    txn->cost += result->cost;
    if ((result->flags & TXN_RESULT_FAILS_TASK) != 0) {
        struct bytes error = resp_error_text(result->reply);
        txn_fail_step(txn, error);
    } else if (exceeds_budget(txn, 0)) {
        txn_fail(txn, BYTES_LITERAL(CALL_NO_MEMORY));
    } else if (exec_lacks_room_for_steps(txn_exec(txn), txn->cost)) {
        txn_fail(txn, BYTES_LITERAL(CALL_NO_DISK_ROOM));
    } else {
        txn_task(txn)->memory.changes = txn->cost;
        txn_repeat_if_large(txn);
    }
}

bool txn_execute(struct txn *txn, struct txn_call *calls, size_t count)
{
    if (txn->stage == TXN_IDLE)
        return false;
    if (txn->undeclared != NULL)
        declare_if_needed(txn, calls, count);
    size_t copied = 0;
    for (size_t i = 0; i < count; i++) {
        const struct txn_call *call = &calls[i];
        struct buf *commands = &txn_use_participant(txn, call->shard)->commands;
        size_t before = commands->size;
        txn_command_append(commands, call->database, call->flags, call->argv, call->argc);
        copied += commands->size - before;
    }
    if (!txn_pause_after_copy(txn, &copied))
        return false;
    if (txn_find_participant(txn, txn->first->id) == NULL)
        (void)txn_use_participant(txn, txn->first->id); /* The decision needs a participant. */
    for (uint32_t i = 0; txn->is_serial && i < txn->count; i++)
        (void)run_round(txn, txn->participants[i].shard);
    if (!run_round(txn, SHARD_ALL))
        return false;
    txn_check_time(txn);
    for (size_t i = 0; i < count && txn->stage != TXN_IDLE; i++)
        read_result(txn, &calls[i]);
    return txn->stage != TXN_IDLE;
}

/* ---- for the rules ---- */

struct exec *txn_exec(const struct txn *txn)
{
    return txn->coordinators->exec;
}

uint32_t txn_shard_of_key(const struct txn *txn, struct bytes key)
{
    return exec_shard_of_key(txn_exec(txn), key);
}

bool txn_locks_whole_shard(const struct txn *txn, uint32_t shard)
{
    const struct participant_view *participant = txn_find_participant(txn, shard);
    return participant != NULL && participant->is_whole;
}

uint8_t txn_reply_flags(const struct call *c)
{
    return (uint8_t)((c->reply.protocol == 3 ? TXN_COMMAND_RESP3 : 0) |
                     (c->reply.protocol == REPLY_STORED ? TXN_COMMAND_STORED : 0) |
                     (c->in_script ? TXN_COMMAND_IN_SCRIPT : 0));
}

void txn_pass_reply(struct call *c, const struct txn_result *result)
{
    reply_append(&c->reply, result->reply);
    if ((result->flags & TXN_RESULT_FAILED) != 0)
        call_note_error(c);
}

void txn_add_event(struct txn *txn, char event_class, struct txn_event event)
{
    if (events_is_class_enabled(txn_exec(txn), event_class))
        events_store(txn->request, event.database, event.name, event.key);
}

void txn_count_lookups(struct txn *txn, uint32_t hits, uint32_t misses)
{
    call_add_lookups(&txn_task(txn)->call, hits, misses);
}

void txn_set_abort_error(struct txn *txn, const char *error)
{
    txn_task(txn)->lost_text = error;
}

struct buf *txn_changes(struct txn *txn)
{
    return &txn->changes;
}
