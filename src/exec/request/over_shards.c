#include "exec/request/over_shards.h"

#include "base/codec/change_writer.h"
#include "base/resp/resp_reader.h"
#include "commands/core/call_run.h"
#include "commands/core/service.h"
#include "exec/catalog/following.h"
#include "exec/coordinator/attempts.h"
#include "exec/coordinator/coordinators.h"
#include "exec/multikey/multikey.h"
#include "exec/multikey/services.h"
#include "exec/participant/chains.h"
#include "exec/participant/remote_waiters.h"
#include "exec/participant/upstream_position.h"
#include "exec/request/gather_plan.h"
#include "exec/request/key_counts.h"
#include "exec/request/multi.h"
#include "exec/request/once.h"
#include "exec/request/prepare.h"
#include "exec/request/route.h"
#include "exec/request/watched_keys.h"
#include "exec/state/events.h"
#include "exec/state/schedule.h"
#include "exec/task/reports.h"
#include "exec/task/suspend.h"
#include "exec/task/undo.h"
#include "router/forward/report.h"
#include "router/slots/gather.h"
#include "router/slots/router.h"

/* A round of queued commands ends at this size, because each round copies its commands. */
enum { ROUND_SIZE_MAX = 4 << 20 };

/* ---- the steps of a command ---- */

/* Finds the only shard of a command; *shard is ROUTER_NONE if it has no keys. */
static bool find_only_shard(const struct exec *exec, const struct queued *command, uint32_t *shard)
{
    *shard = ROUTER_NONE;
    return (command->command->runs & RUN_ALL_SHARDS) == 0 &&
           router_find_shard_of_command(exec->slot_map, command->command, command->argv,
                                        command->argc, shard) &&
           !multikey_has_undeclared_keys(command->command, command->argv, command->argc);
}

static void announce_read(const struct task *task, const struct queued *command)
{
    bool may_block = (command->command->flags & CMD_BLOCKING) != 0 && !task->call.in_transaction;
    if ((command->command->flags & CMD_READONLY) != 0 && !may_block &&
        task->request->session != NULL)
        task->exec->sessions.report(EXEC_BEFORE_REMOTE_READ,
                                    &(struct exec_inner){.session = task->request->session,
                                                         .command = command->command,
                                                         .argv = command->argv,
                                                         .argc = command->argc});
}

/* The other node may have other names for its commands (rename-command). An upstream uses the
 * declared names. */
static struct txn_call make_call(struct task *task, uint32_t shard, const struct queued *command)
{
    const struct command_table *table = task->exec->table;
    struct txn_call call = {.shard = shard == ROUTER_NONE ? task->shard->id : shard,
                            .database = (uint16_t)task->call.database,
                            .flags = txn_reply_flags(&task->call),
                            .argv = command->argv,
                            .argc = command->argc};
    if (command_table_before_renames(table) == table ||
        (call_is_from_upstream(&task->call) && !task->call.in_script))
        return call;
    size_t size = (size_t)command->argc * sizeof(*command->argv);
    struct bytes *argv = memcpy(txn_allocate(task_txn(task), size), command->argv, size);
    argv[0] = bytes_of_string(command_table_find(table, argv[0])->name);
    call.argv = argv;
    return call;
}

static void run_on_shard(struct task *task, uint32_t shard, const struct queued *command)
{
    struct txn_call call = make_call(task, shard, command);
    if (txn_execute(task_txn(task), &call, 1))
        txn_pass_reply(&task->call, &call.result);
}

/* Each participant has described FLUSHALL, FLUSHDB or SWAPDB for its own slots. */
static void replace_changes(struct task *task, size_t begin)
{
    const struct call *c = &task->call;
    struct buf *changes = txn_changes(task_txn(task));
    struct change_writer writer = {0};
    bool is_swap = !command_flushes(c->command);
    bool is_one = strcmp(c->command->name, "flushdb") == 0;
    changes->size = begin;
    if (c->has_failed || (is_swap && bytes_equal(c->argv[1], c->argv[2])))
        return;
    change_writer_select(&writer, is_one ? c->database : 0, bytes_of(NULL, 0));
    change_begin_kind(&writer, CHANGE_DATABASES,
                      is_swap  ? "SWAPDB"
                      : is_one ? "FLUSHDB"
                               : "FLUSHALL");
    for (int i = 1; is_swap && i < c->argc; i++)
        change_add(&writer, c->argv[i]);
    buf_append(changes, buf_bytes(&writer.bytes));
    change_writer_fini(&writer);
}

/* Returns whether a command for the whole database uses the shard. Without transactions over other
 * nodes, these are the shards of this node, as outside of MULTI. */
static bool includes_shard(const struct task *task, uint32_t shard)
{
    return txn_has_participant(task_txn(task), shard);
}

/* Returns the calls for the shards of the plan that the transaction includes. If there is none,
 * the first shard of the request executes the command: it finds no keys, or replies a redirect. */
static size_t make_calls_of_plan(struct task *task, const struct queued *command,
                                 struct gather_plan plan, struct txn_call *calls)
{
    size_t count = 0;
    for (uint32_t id = plan.first; id != SLOT_MAP_END; id = gather_plan_next(plan, id)) {
        if (includes_shard(task, id))
            calls[count++] = make_call(task, id, command);
    }
    if (count == 0)
        calls[count++] = make_call(task, task->shard->id, command);
    return count;
}

/* SCAN seldom needs more than one shard, so it has a round for each of them. */
static bool gather_replies(struct txn *txn, struct txn_call *calls, size_t count,
                           struct gather *gather)
{
    size_t round = gather->plan.rule == GATHER_CURSORS ? 1 : count;
    for (size_t i = 0; i < count; i++) {
        if (i % round == 0 && !txn_execute(txn, calls + i, round))
            return false;
        if (gather_add(gather, calls[i].shard, calls[i].result.reply))
            break;
    }
    return true;
}

static void run_on_database(struct task *task, const struct queued *command)
{
    struct txn *txn = task_txn(task);
    struct call *c = &task->call;
    const uint32_t sorts_slots = RUN_IN_CLUSTER | RUN_INTERLEAVED; /* CLUSTER SLOT-STATS */
    if ((command->command->runs & sorts_slots) == sorts_slots) {
        call_error(c, "ERR With several shards, this command is not allowed inside MULTI");
        return;
    }
    if (!txn_require_scope(txn, TXN_SCOPE_ALL_SHARDS))
        return;
    struct gather gather = {.plan = gather_plan_make(task->exec, command)};
    struct txn_call *calls = txn_allocate(txn, gather.plan.count * sizeof(*calls));
    size_t changes_begin = txn_changes(txn)->size, reply_begin = c->reply.out->size;
    size_t count = make_calls_of_plan(task, command, gather.plan, calls);
    if (!gather_replies(txn, calls, count, &gather)) {
        gather_free(&gather);
        return;
    }
    gather_finish(&gather, &c->reply);
    if (resp_is_error(buf_bytes_from(c->reply.out, reply_begin)))
        call_note_error(c);
    if (request_command_writes(c->command))
        replace_changes(task, changes_begin);
}

static size_t size_of_command(const struct queued *command)
{
    size_t size = sizeof(struct txn_call);
    for (int i = 0; i < command->argc; i++)
        size += command->argv[i].size;
    return size;
}

/* A script can pass one long string thousands of times, and a step has a copy of each. */
static bool keep_copies_of_arguments(struct task *task, const struct queued *command)
{
    enum { SMALL_SIZE_MAX = 64 << 10 };
    size_t size = task->call.in_script ? size_of_command(command) : 0;
    return size <= SMALL_SIZE_MAX || txn_keep_copies(task_txn(task), 0, size);
}

void over_shards_run_command(struct task *task)
{
    struct txn *txn = task_txn(task);
    struct call *c = &task->call;
    const struct queued command = {c->command, c->argv, c->argc};
    uint32_t shard;
    announce_read(task, &command);
    if (key_counts_are_shown(&command)) {
        key_counts_run_command(task);
    } else if ((c->command->runs & (RUN_SCRIPT | RUN_LOCAL)) != 0 ||
               following_is_joint_batch(c->command)) {
        call_run(c);
    } else if (!keep_copies_of_arguments(task, &command)) {
        ASSERT(task->is_aborted || task_has_failed(task));
    } else if ((c->command->runs & RUN_ALL_SHARDS) != 0) {
        run_on_database(task, &command);
    } else if (command_is_service(c->command)) {
        (void)multikey_run_service_action(txn, c);
    } else if (!find_only_shard(task->exec, &command, &shard)) {
        bool continues = multikey_run(txn, c);
        ASSERT(continues || task->is_aborted || task_has_failed(task));
    } else {
        run_on_shard(task, shard, &command);
    }
    txn_end_command(txn);
}

int over_shards_run_queued(struct task *task, const struct queued *queue, int count,
                           void (*finish)(struct task *task, size_t reply_begin, uint64_t busy_us))
{
    struct txn *txn = task_txn(task);
    struct buf calls = {0};
    int taken = 0;
    uint32_t shard;
    for (size_t size = 0; taken < count && size < ROUND_SIZE_MAX; taken++) {
        if ((queue[taken].command->runs & (RUN_LOCAL | RUN_SCRIPT)) != 0 ||
            command_is_service(queue[taken].command) ||
            !find_only_shard(task->exec, &queue[taken], &shard))
            break;
        struct txn_call call = make_call(task, shard, &queue[taken]);
        announce_read(task, &queue[taken]);
        buf_append(&calls, bytes_of(&call, sizeof(call)));
        size += size_of_command(&queue[taken]);
    }
    struct txn_call *first = (void *)calls.data;
    bool has_results = taken > 0 && txn_execute(txn, first, (size_t)taken);
    for (int i = 0; i < taken && has_results; i++) {
        size_t reply_begin = task->call.reply.out->size;
        call_set_command(&task->call, queue[i].command, queue[i].argv, queue[i].argc);
        call_begin_inner(&task->call, 0);
        txn_pass_reply(&task->call, &first[i].result);
        finish(task, reply_begin, first[i].result.busy_us);
    }
    buf_free(&calls);
    txn_end_command(txn);
    return taken;
}

/* ---- what a request locks ---- */

static bool may_write_keys(struct exec *exec, const struct queued *command)
{
    return request_command_writes(command->command) ||
           ((command->command->runs & RUN_SCRIPT) != 0 &&
            !route_script_is_readonly(exec, command->command, command->argv));
}

static void declare_queued_keys(struct task *task)
{
    const struct request *request = task->request;
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        if ((queued->command->runs & RUN_LOCAL) == 0)
            txn_declare_keys(task_txn(task), queued, may_write_keys(task->exec, queued));
    }
}

static void declare_locks(struct task *task)
{
    struct txn *txn = task_txn(task);
    const struct request *request = task->request;
    const struct queued own = {request->command, request->argv, request->argc};
    if (request->token != NULL)
        txn_declare_lock(txn, task->shard->id,
                         (struct txn_lock){KEYSPACE_TOKENS, true, *request->token});
    if (request->queue != NULL)
        declare_queued_keys(task);
    else if (task->has_scripts || request->token != NULL || txn_follows_conflict(txn) ||
             txn_locks_first(txn))
        txn_declare_keys(txn, &own, may_write_keys(task->exec, &own));
    else
        txn_declare_lazily(txn, &task->call);
}

static enum txn_scope find_scope(const struct request *request)
{
    if (request_lists_keys(request) || key_counts_are_queued(request))
        return TXN_SCOPE_ALL_SHARDS;
    bool is_whole = request_changes_catalog(request) && !following_is_joint_batch(request->command);
    return is_whole ? TXN_SCOPE_FIRST_SHARD : TXN_SCOPE_KEYS;
}

/* A participant with a full disk accepts a command that only deletes, as it would from a client. */
static uint16_t find_step_flags(const struct request *request)
{
    bool makes_room = !request_may_do_more_than_delete(request);
    bool announces = request->origin != NULL && report_needs_positions(request->origin->report);
    return (uint16_t)((request_has_flagged_write(request) && !makes_room ? TXN_WRITES : 0) |
                      (announces ? TXN_ANNOUNCES : 0) |
                      (request_adds_data(request) ? TXN_ADDS_DATA : 0));
}

/* A reader shares its locks anyway. A reply for a client cache must name the entries that it shows,
 * and a watch would miss the changes of the earlier requests of the attempt. Large changes would
 * add up. */
static bool may_share_attempts(const struct task *task)
{
    const struct request *request = task->request;
    const struct watch_set *watches = request->watches;
    if (!request_may_write(request) || request->token != NULL || request->has_cache ||
        request->wait.large.has_begun || (find_step_flags(request) & TXN_ANNOUNCES) != 0 ||
        request_uses_services(request) || (request->command->flags & CMD_BLOCKING) != 0 ||
        (request->command->runs & (RUN_INTERNAL | RUN_EXTERNAL)) != 0 ||
        watched_keys_listed(request).size > 0 ||
        (watches != NULL && !list_is_empty(&watches->watches)))
        return false;
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++) {
        if (local_commands_must_defer(task, request->queue[i].command))
            return false;
    }
    return true;
}

/* ---- an attempt ---- */

static void free_txn(struct request *request)
{
    txn_free(request->wait.txn);
    request_set_txn(request, NULL);
}

/* Ends the tasks of the earlier requests of the attempt. No other request may run in between,
 * because it could close the entry, and their receipts would then be in a later one (L8). */
static void complete_earlier_requests(struct task *task)
{
    struct exec *exec = task->exec;
    for (struct request *request; (request = txn_next_decided_request(task_txn(task))) != NULL;) {
        exec->env.context = NULL;
        enum exec_result result = task_resume(request->wait.task);
        ASSERT(result == EXEC_DONE && task->shard->cache->is_open);
        exec->env.context = task;
        free_txn(request);
        schedule_finished(exec, request);
    }
}

/* Returns whether the token is new. Its lock is held, but admission has examined it before that. If
 * another request has used it meanwhile, this one is admitted again, and gets the stored reply.
 * After `true`, the token can be stored without a further wait. */
static bool is_token_new(struct task *task)
{
    struct txn *txn = task_txn(task);
    struct request *request = task->request;
    enum once_state state = ONCE_LOADING;
    uint64_t gate;
    while (state == ONCE_LOADING && txn_await_first_shard(txn)) {
        state = once_check_token(task->shard, request, &gate);
        if (state == ONCE_LOADING && task_wait_for_loads(task, TASK_KEEPS_NOTHING) == TASK_FAILED)
            txn_fail(txn,
                     BYTES_LITERAL("IOERR the reply of the token could not be read from disk"));
    }
    if (state != ONCE_NEW && state != ONCE_LOADING)
        undo_start_task_again(task);
    return state == ONCE_NEW;
}

static void execute_request(struct task *task, struct deferred_commands *deferred)
{
    struct call *c = &task->call;
    size_t reply_begin = c->reply.out->size;
    multi_report_script(task);
    if (task->request->queue != NULL)
        multi_run(task, deferred);
    else
        over_shards_run_command(task);
    if (!task->is_aborted && !task_has_failed(task))
        call_check_reply(c, reply_begin);
    if (c->fails_task)
        undo_fail_task_with_reply(task, reply_begin);
    if (task->is_aborted || task_has_failed(task))
        return;
    const struct exec_origin *origin = task->request->origin;
    if (task->request->is_dropped)
        txn_fail(task_txn(task), BYTES_LITERAL("UNBLOCKED The client has disconnected"));
    else if (origin != NULL && origin->must_not_wake && txn_wakes_requests(task_txn(task)))
        txn_fail(task_txn(task), BYTES_LITERAL("TRYAGAIN A client is blocked on one of the keys"));
}

/* The events and messages of a request without a decision also need the first shard. So does a
 * message that has no subscriber on this node, because it is an effect (exec/task/outcome.c). */
static bool commit_attempt(struct task *task, const struct once_reply *once)
{
    struct txn *txn = task_txn(task);
    bool stores_token = once_stores_reply(once, task->request, &task->call);
    if (task->is_aborted || task_has_failed(task) || !txn_collect_votes(txn, stores_token))
        return false;
    while (!(stores_token && !is_token_new(task)) && !txn_decide(txn) && !task->is_aborted &&
           !task_has_failed(task))
        continue;
    if (!task->is_aborted && !task_has_failed(task))
        complete_earlier_requests(task);
    if (!task->has_decision && (task->has_published || task->request->result.unpublished.size > 0))
        return txn_await_first_shard(txn);
    return !task->is_aborted && !task_has_failed(task);
}

static void prepare_call(struct task *task)
{
    prepare_call_without_shard(task->exec, &task->call, task->request, txn_time_us(task_txn(task)));
}

static bool run_attempt(struct task *task)
{
    struct txn *txn = task_txn(task);
    struct request *request = task->request;
    struct once_reply once;
    if (!txn_join_group(txn))
        txn_begin_attempt(txn);
    else if (task->is_aborted || task_has_failed(task))
        return false;
    if (task_precedes_split(task)) { /* It has waited for a group meanwhile. */
        txn_repeat_attempt(txn);
        return false;
    }
    declare_locks(task);
    if (!txn_await_contended_locks(txn))
        return false;
    prepare_call(task);
    if (request->token != NULL && !(txn_lock_first_shard(txn) && is_token_new(task)))
        return false;
    once_begin(&once, request, &task->call);
    struct deferred_commands deferred = {0};
    execute_request(task, &deferred);
    bool is_committed = commit_attempt(task, &once);
    local_commands_end_deferred(task, &deferred);
    once_end(&once, task->shard, request, &task->call);
    return is_committed;
}

static void discard_attempt(struct task *task)
{
    struct request *request = task->request;
    request->reply.out->size = request->wait.reply_from;
    if (task->call.block.has_new_state)
        buf_free(&request->block_state);
    undo_discard_messages(task);
    prepare_call(task);
}

/* The writes of a pipeline need not be atomic. On contended keys, they are faster one by one. */
static bool give_up_batch(struct task *task, int failed_attempts)
{
    enum { BATCH_ATTEMPTS_MAX = 3 };
    const struct request *request = task->request;
    if (failed_attempts < BATCH_ATTEMPTS_MAX || request->origin == NULL ||
        !request->origin->must_not_wake || !request_may_write(request))
        return false;
    undo_fail_task(task, BYTES_LITERAL(REPORT_CONTENDED));
    return true;
}

static void run_attempts(struct task *task)
{
    struct txn *txn = task_txn(task);
    const struct request *request = task->request;
    bool is_committed;
    if (may_share_attempts(task))
        txn_allow_groups(txn);
    for (int failed = 1; !(is_committed = run_attempt(task)); failed++) {
        discard_attempt(task);
        if (!txn_restart(txn) || give_up_batch(task, failed))
            break;
        reports_drop_held(task);
        /* The first key may be in the new shard now, where a repeat would look for the token. */
        if (task_precedes_split(task)) {
            undo_start_task_again(task);
            break;
        }
    }
    if (is_committed && (request->command->runs & RUN_SCRIPT) != 0)
        coordinators_note_script(task->exec->coordinators, request->argv[1],
                                 txn_count_participants(txn) > 1);
    txn_end_task(txn, task->call.block.is_blocked);
    undo_or_keep_changes(task, request->wait.reply_from);
}

/* ---- for the other files of this folder ---- */

enum exec_result over_shards_begin(struct exec_shard *first, struct request *request)
{
    locking_leave(request); /* A script may have waited there as a request of one shard. */
    if (request->wait.txn != NULL && txn_first_shard(request->wait.txn) != first)
        free_txn(request); /* Its first shard was split. */
    if (request->wait.txn == NULL) {
        request_set_txn(request, txn_new(first, request, find_scope(request)));
        txn_add_step_flags(request->wait.txn, find_step_flags(request));
    }
    if (request->origin != NULL) /* No index of one shard describes what the request reads. */
        report_set_seen(request->origin->report, 0);
    struct task *task = task_new(first->exec, request, first, false, run_attempts);
    prepare_call_without_shard(first->exec, &task->call, request, first->now_us);
    return task_resume(task);
}

enum exec_result over_shards_continue(struct request *request, enum exec_result result)
{
    struct txn *txn = request->wait.txn;
    enum exec_result outcome = result == EXEC_DONE ? txn_hold_request(txn) : result;
    /* The action of a service waits in the shard of its key, as a request of one shard. */
    if (result == EXEC_DONE || (block_is_waiting(request) && command_is_service(request->command)))
        free_txn(request);
    else if (block_is_waiting(request) && txn_is_woken(txn))
        schedule_ready(txn_exec(txn), request);
    return outcome;
}

enum exec_result over_shards_await_woken(struct exec *exec, struct request *request)
{
    if (request->result.gate_count != 1 || request->session == NULL)
        return EXEC_DONE;
    struct exec_shard *es = &exec->shards[request->result.gates[0].shard];
    bool may_wake = remote_waiters_exist(es) && waiters_has_woken(es->waiters);
    /* A woken request belongs to the chain of its cause. */
    return may_wake && !es->blocking.serves_woken ? chains_hold_request(es, request) : EXEC_DONE;
}

void over_shards_cancel(struct request *request)
{
    if (request->wait.task != NULL)
        txn_handle_disconnect(request->wait.txn);
    else
        free_txn(request);
}

bool over_shards_is_expected(const struct exec *exec, const struct request *request)
{
    return (request->command->runs & RUN_SCRIPT) != 0 && exec_has_transactions(exec) &&
           coordinators_know_script(exec->coordinators, request->argv[1]);
}

bool over_shards_check_command(struct task *task)
{
    const struct call *c = &task->call;
    uint32_t shard;
    if ((c->command->runs & RUN_LOCAL) != 0)
        return true;
    if (find_only_shard(task->exec, &(struct queued){c->command, c->argv, c->argc}, &shard) &&
        (shard == ROUTER_NONE || shard == task->shard->id) &&
        !participants_lock_key_of_call(task->shard, c))
        return true;
    if (task->is_replica)
        task_redirect(task);
    else
        undo_start_task_again(task);
    return false;
}

bool over_shards_check_key(const struct call *c, struct bytes key)
{
    struct task *task = task_of(c);
    const struct exec_shard *es = task->shard;
    uint16_t slot = keyspace_slot_of_key(c->shard.cache, c->shard.keyspace, key);
    bool is_locked = service_shares_locks(c->command)
                         ? locking_is_key_locked_for_change(es, c->shard.keyspace->database, key)
                         : locking_is_key_locked(es, c->shard.keyspace, key);
    if (slot_map_shard_of_slot(task->exec->slot_map, slot) == es->id && !is_locked)
        return true;
    if (task->undo.may_start_again)
        undo_start_task_again(task);
    return false;
}

/* Even if the services have only one shard, a change must wait for the participants there. */
bool over_shards_check_all_shards(const struct call *c, bool changes)
{
    struct task *task = task_of(c);
    const struct exec *exec = task->exec;
    if ((exec->shard_count > 1 && slot_spreads_services(exec->slot_map->rules)) ||
        (changes && task->undo.may_start_again)) {
        if (task->undo.may_start_again)
            undo_start_task_again(task);
        return false;
    }
    if (changes) /* An entry that has changed the catalog cannot be divided later. */
        task_separate_earlier_changes(task);
    return true;
}

const struct command *over_shards_find_step_command(struct bytes name)
{
    const struct command *command = multikey_find_internal_command(name);
    if (command == NULL && bytes_is_word(name, participant_position_command.name))
        return &participant_position_command;
    if (command == NULL && bytes_is_word(name, key_counts_command.name))
        return &key_counts_command;
    return command != NULL ? command : watched_keys_find_command(name);
}
