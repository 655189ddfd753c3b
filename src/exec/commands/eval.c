/* EVAL, EVALSHA and their read-only variants. Like EXEC, a script runs on a fiber and locks its
 * shard, and all its changes are in one log entry. Every few milliseconds the script is suspended
 * for one turn, so that requests for other shards can run. Requests for its own shard wait. When
 * the script has run for longer than busy-reply-threshold, they get the error BUSY. */
#include "exec/commands/eval.h"

#include "base/util/mutants.h"
#include "base/util/number.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_pages.h"
#include "data/keyspace/catalog.h"
#include "exec/background/evict.h"
#include "exec/catalog/functions.h"
#include "exec/catalog/stored_scripts.h"
#include "exec/commands/tables.h"
#include "exec/coordinator/attempts.h"
#include "exec/coordinator/steps.h"
#include "exec/request/multi.h"
#include "exec/state/leader.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/outcome.h"
#include "exec/task/reports.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"
#include "exec/task/undo.h"
#include "router/slots/router.h"

enum {
    SLOW_WAITS = 16,             /* So many long waits for other shards make a script slow. */
    SLICE_US = 5000,             /* After this time a script is suspended for one turn. */
    UNPUBLISHED_MAX = 256 << 20, /* bytes of events and messages that wait for the end of a task */
};

#define KILLED "Script killed by user with SCRIPT KILL..."

/* A running script. The struct is on the stack of its fiber. */
struct evaluation {
    struct script_run script;
    struct call *call;
    struct task *task;
    /* When the script started, and when it was last resumed (clock measure_us). */
    uint64_t began_us, slice_us;
    uint64_t excused_us; /* does not count for busy-reply-threshold; see excuse_long_wait */
    /* The busy time of the request when a command last caused a check of the clock. */
    uint64_t checked_busy_us;
    const struct bytes *argv; /* of EVAL or FCALL */
    int argc;
    bool is_function; /* true for FCALL; false for EVAL and EVALSHA */
    bool is_readonly;
    /* The data have reached their limit, so the first command that adds data is refused. */
    bool lacks_room;
    bool allows_oom; /* the flag allow-oom */
    bool has_written;
    bool is_killed;
    bool has_own_error; /* The reply has a nested error that no command has caused. */
};

/* ---- callbacks of the script engine ---- */

/* Returns false if the script was killed, or if its task was aborted or has failed. The engine then
 * ends the script at once, even inside of pcall. */
static bool script_may_continue(struct evaluation *evaluation)
{
    const char *error = evaluation->script.end_error;
    if (evaluation->task->is_aborted)
        error = "this node does not lead the shard any more";
    else if (evaluation->is_killed)
        error = KILLED;
    else if (task_has_failed(evaluation->task))
        error = "a command has failed"; /* Its error becomes the reply. */
    return script_end_if_error(&evaluation->script, error);
}

/* Returns the error if the command needs other shards, or NULL. The keys are checked here only if
 * the command cannot be undone; otherwise the lookup of each key does this at no cost. */
static const char *get_other_shard_error(const struct task *task, const struct command *command,
                                         const struct bytes *argv, int argc)
{
    uint32_t shard_count = task->exec->shard_count, shard = task->shard->id;
    if (shard_count == 1 || (command->runs & RUN_LOCAL) != 0 ||
        (task->undo.may_start_again && exec_has_transactions(task->exec)))
        return NULL;
    if (task->is_replica && task_precedes_split(task))
        return NULL; /* multi_run_inner_command passes the script to the leader. */
    if ((command->runs & RUN_ALL_SHARDS) != 0)
        return "ERR This command uses all shards, which is not possible in a script";
    bool may_run = task->undo.has_savepoint ||
                   router_find_shard_of_command(task->exec->slot_map, command, argv, argc, &shard);
    return may_run ? NULL : CALL_CROSS_SLOT;
}

/* Returns the error if the task has collected too many events and messages, or NULL. They are not
 * part of the log entry, so entry-max does not limit them. */
static const char *get_unpublished_error(const struct task *task)
{
    size_t size = task->request->result.unpublished.size;
    return size > UNPUBLISHED_MAX || size > task->exec->env.limits.request_memory_max / 2
               ? "ERR The script has caused too many messages and keyspace events"
               : NULL;
}

static const char *get_denial(const struct evaluation *evaluation, const struct exec_inner *inner)
{
    struct task *task = evaluation->task;
    const struct exec_permissions *permissions = task->exec->sessions.permissions;
    const char *denial =
        permissions->check_script_command(inner->session, inner->command, inner->container,
                                          inner->argv, inner->argc, task->undo.may_start_again);
    if (denial == NULL || !task->undo.may_start_again)
        return denial;
    reports_add(task, INNER_DENIAL, inner); /* This may replace the text. */
    return permissions->check_script_command(inner->session, inner->command, inner->container,
                                             inner->argv, inner->argc, true);
}

/* Returns the error if the script may not run the command, or NULL if it may. */
static const char *get_forbidden_command_error(const struct evaluation *evaluation,
                                               const struct command *command,
                                               const struct command *container,
                                               const struct bytes *argv, int argc)
{
    if (command == NULL)
        return "ERR Unknown Redis command called from script";
    if (!command_arity_fits(command, argc) || command->function == NULL)
        return "ERR Wrong number of args calling Redis command from script";
    if ((command->flags & CMD_NOSCRIPT) != 0)
        return "ERR This Redis command is not allowed from script";
    if (command_is_service(command) && evaluation->task->exec->limits.has_rows_in_memory)
        return "ERR " COMMAND_NEEDS_DURABILITY;
    const char *denial =
        get_denial(evaluation, &(struct exec_inner){.session = evaluation->call->session,
                                                    .command = command,
                                                    .container = container,
                                                    .argv = argv,
                                                    .argc = argc,
                                                    .in_script = true});
    if (denial != NULL)
        return denial;
    if (call_has_long_key(command, argv, argc))
        return "ERR a key is too long";
    /* PFCOUNT has the flag CMD_MAY_REPLICATE, because it may store its result in the key. */
    if (evaluation->is_readonly && (command->flags & (CMD_WRITE | CMD_MAY_REPLICATE)) != 0)
        return "ERR Write commands are not allowed from read-only scripts.";
    if (evaluation->lacks_room && !evaluation->has_written && (command->flags & CMD_DENYOOM) != 0)
        return EXEC_NO_ROOM;
    if ((command->flags & CMD_WRITE) == 0)
        return NULL;
    bool deletes = (command->runs & RUN_MAKES_ROOM) != 0;
    const char *error = task_script_write_error(evaluation->task,
                                                deletes ? exec_log_size_of_deletes(argv, argc) : 0);
    if (error != NULL && evaluation->task->only_deletes)
        undo_fail_task(evaluation->task, bytes_of_string(error));
    return error;
}

/* Runs the command like a queued command of EXEC. It uses the struct call of the EVAL, whose fields
 * are restored afterwards. */
static void run_command(struct evaluation *evaluation, const struct command *command,
                        const struct command *container, const struct bytes *argv, int argc,
                        struct reply reply)
{
    struct call *c = evaluation->call;
    ASSERT(!evaluation->task->is_aborted);
    struct txn *txn = task_txn(evaluation->task);
    bool needs_room =
        (command->flags & CMD_DENYOOM) != 0 && !evaluation->has_written && !evaluation->allows_oom;
    if (txn != NULL && (command->flags & CMD_WRITE) != 0)
        txn_add_step_flags(txn, needs_room ? TXN_WRITES | TXN_ADDS_DATA : TXN_WRITES);
    evaluation->has_written |= (command->flags & CMD_WRITE) != 0;
    const struct call_outer outer = call_enter_script_command(c, command, argv, argc, reply);
    /* The time up to now was spent by the script itself, not by the command that it calls. */
    exec_add_busy_time(evaluation->task->exec, evaluation->task->request);
    c->budget.script = evaluation->task->memory.script = evaluation->script.memory;
    multi_run_inner_command(evaluation->task, container);
    c->budget.script = 0;
    call_leave_script_command(c, &outer);
}

/* Reports a refused command to server/, which counts it as a rejected call in INFO commandstats. */
static void report_refused_command(const struct evaluation *evaluation,
                                   const struct command *command, const struct command *container,
                                   const struct bytes *argv, int argc, const char *refusal)
{
    ASSERT(refusal[0] != 0 && !evaluation->call->in_script);
    struct exec_inner inner = {
        .session = evaluation->call->session,
        .command = command,
        .container = container,
        .argv = argv,
        .argc = argc,
        .in_script = true,
        .is_refused = true,
        .has_failed = true,
        .error = bytes_of_string(refusal),
    };
    reports_add(evaluation->task, INNER_COMMAND, &inner);
}

static void wait_if_large(struct evaluation *evaluation)
{
    struct task *task = evaluation->task;
    task->memory.script = evaluation->script.memory;
    if (task_txn(task) != NULL) {
        txn_repeat_if_large(task_txn(task));
    } else if (large_requests_delay_task(task)) {
        uint64_t before_us = exec_measure_us(task->exec);
        (void)task_wait_if_large(task, TASK_KEEPS_NOTHING);
        evaluation->slice_us = exec_measure_us(task->exec);
        evaluation->began_us += evaluation->slice_us - before_us; /* This is no reason for BUSY. */
    }
}

/* A script that waits only when Lua copies a reply would keep this reply meanwhile. Values on disk
 * are counted when they are loaded (exec/task/suspend.c). */
static void wait_before_large_reply(struct evaluation *evaluation, const struct command *command,
                                    const struct bytes *argv, int argc)
{
    struct task *task = evaluation->task;
    const struct call *c = evaluation->call;
    struct command_key_list list;
    uint64_t size = 0;
    if (task_txn(task) != NULL || !large_requests_are_running(task->exec))
        return;
    command_key_list_init(&list, command, argv, argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = argv[list.keys[i].position];
        const struct object *object =
            table_find(&c->shard.keyspace->table, cache_order_of_key(c->shard.cache, key), key);
        if (object != NULL && object->state == OBJECT_LOADED && !object_is_paged(object))
            size += 2 * cache_recorded_size(object);
    }
    command_key_list_fini(&list);
    task->memory.command = size > task->memory.command ? size : task->memory.command;
    wait_if_large(evaluation);
}

/* Suspends the script for one turn if it has run for SLICE_US. The engine calls this function after
 * some thousand instructions, so reading the clock here costs little. */
static bool suspend_long_script(struct script_run *script)
{
    struct evaluation *evaluation = script->context;
    struct task *task = evaluation->task;
    struct exec *exec = task->exec;
    ASSERT(task_of(evaluation->call) == task);
    wait_if_large(evaluation);
    large_requests_note_progress(task);
    uint64_t now_us = exec_measure_us(exec);
    if (now_us - evaluation->slice_us < SLICE_US || task->is_aborted || task_has_failed(task))
        return script_may_continue(evaluation);
    ASSERT(exec->measure_us != NULL && task->shard != NULL);
    ASSERT(task->shard->holder == task || !task->is_exclusive || NODE_MUTANT(holder_is_ignored));
    uint64_t threshold_us = exec->limits.busy_threshold_us;
    bool is_late =
        threshold_us != 0 && now_us - evaluation->began_us >= threshold_us + evaluation->excused_us;
    if (is_late && task_txn(task) != NULL && !evaluation->is_killed) {
        poison_blame_task(task, now_us - evaluation->began_us);
        txn_report_slow_script(task_txn(task), evaluation->is_function);
    } else if (is_late && task->busy_error == NULL && !evaluation->is_killed) {
        task_refuse_waiting_requests(task, evaluation->is_function ? EXEC_BUSY_FUNCTION
                                                                   : EXEC_BUSY_SCRIPT);
    }
    schedule_turn_now(exec);
    if (NODE_MUTANT(scripts_propose_halves) && task->is_exclusive)
        open_entry_close(task->shard);
    if (task_wait_for_next_turn(task, TASK_KEEPS_NOTHING) == TASK_WOKEN)
        evaluation->slice_us = exec->measure_us();
    return script_may_continue(evaluation);
}

/* A script over several shards is not slow because a command has waited for a lock or a leader. A
 * part of each wait counts, so that an endless loop of such commands is still reported. */
static void excuse_long_wait(struct evaluation *evaluation, uint64_t took_us, uint64_t busy_us)
{
    uint64_t counted_us = busy_us + evaluation->task->exec->limits.busy_threshold_us / SLOW_WAITS;
    if (task_txn(evaluation->task) != NULL && took_us > counted_us)
        evaluation->excused_us += took_us - counted_us;
}

/* Implements redis.call and redis.pcall. An error of the command is returned to the script, which
 * may handle it. */
static bool call_command_for_script(struct script_run *script, const struct bytes *argv, int argc)
{
    struct evaluation *evaluation = script->context;
    ASSERT(task_of(evaluation->call) == evaluation->task);
    const struct command *container;
    const struct command *command =
        command_table_resolve(evaluation->call->table, argv, argc, &container);
    /* A larger reply would not fit into the memory of the script. */
    struct reply_bound bound = {.size_max = script->memory_max};
    struct reply reply = {.out = &script->reply, .protocol = script->protocol, .bound = &bound};
    const char *refusal = get_forbidden_command_error(evaluation, command, container, argv, argc);
    if (refusal == NULL) {
        refusal = get_other_shard_error(evaluation->task, command, argv, argc);
        if (refusal == NULL)
            refusal = get_unpublished_error(evaluation->task);
        if (refusal != NULL && evaluation->task->may_write)
            undo_fail_task(evaluation->task, bytes_of_string(refusal));
    }
    if (refusal != NULL) {
        reply_error(&reply, "%s", refusal);
        report_refused_command(evaluation, command, container, argv, argc, refusal);
    } else if (script_may_continue(evaluation)) {
        wait_before_large_reply(evaluation, command, argv, argc);
        const struct task *task = evaluation->task;
        uint64_t before_us = task->exec->now.boot_us, busy_us = task->request->result.busy_us;
        if (script_may_continue(evaluation))
            run_command(evaluation, command, container, argv, argc, reply);
        excuse_long_wait(evaluation, task->exec->now.boot_us - before_us,
                         task->request->result.busy_us - busy_us);
    }
    if (bound.is_exceeded) {
        buf_free(reply.out);
        reply.bound = NULL;
        reply_error(&reply, SCRIPT_REPLY_TOO_BIG);
    }
    /* A loop of slow commands executes few instructions, so the engine would check too rarely. */
    uint64_t busy_us = evaluation->task->request->result.busy_us;
    if (!script_may_continue(evaluation) || busy_us - evaluation->checked_busy_us < SLICE_US)
        return script->end_error == NULL;
    evaluation->checked_busy_us = busy_us;
    return suspend_long_script(script);
}

void eval_write_log(const struct exec *exec, int level, struct bytes text)
{
    static const enum log_level levels[] = {LOG_LEVEL_DEBUG, LOG_LEVEL_VERBOSE, LOG_LEVEL_NOTICE,
                                            LOG_LEVEL_WARNING};
    ASSERT(level >= 0 && (size_t)level < COUNT_OF(levels)); /* redis.log has checked the level. */
    log_write(exec->log, levels[level], "%.*s", (int)text.size, (const char *)text.data);
}

static void write_log_for_script(struct script_run *script, int level, struct bytes text)
{
    const struct evaluation *evaluation = script->context;
    eval_write_log(evaluation->task->exec, level, text);
}

/* Implements redis.acl_check_cmd. Returns 1 if the command is permitted, 0 if not, and -1 if it
 * does not exist. */
static int check_permission_for_script(struct script_run *script, const struct bytes *argv,
                                       int argc)
{
    const struct evaluation *evaluation = script->context;
    const struct command *container;
    const struct command *command =
        command_table_resolve(evaluation->call->table, argv, argc, &container);
    if (command == NULL || !command_arity_fits(command, argc))
        return -1;
    return evaluation->task->exec->sessions.permissions->check_script_command(
               evaluation->call->session, command, container, argv, argc, true) == NULL;
}

/* As in Redis, each error of a command is a failed call of the script, and all its own errors
 * together are one. A report without a command counts only the error. */
static void count_error_for_script(struct script_run *run, struct bytes text)
{
    struct evaluation *evaluation = run->context;
    bool is_failed_call = text.size == 0 || !evaluation->has_own_error;
    evaluation->has_own_error |= text.size > 0;
    struct exec_inner inner = {
        .session = evaluation->call->session,
        .command = is_failed_call ? evaluation->call->command : NULL,
        .argv = evaluation->argv,
        .argc = 1,
        .in_script = true,
        .is_refused = true,
        .error = text,
    };
    reports_add(evaluation->task, INNER_COMMAND, &inner);
}

static const struct script_host host = {call_command_for_script, suspend_long_script,
                                        write_log_for_script, check_permission_for_script,
                                        count_error_for_script};

/* ---- EVAL, EVALSHA and the read-only forms ---- */

/* What EVAL or FCALL runs: either a script, or a function of a library. */
struct callable {
    const struct script *script;
    struct script_library *library;
    struct bytes function;
    uint32_t flags; /* SCRIPT_NO_WRITES etc. */
    bool has_flags; /* false for a script without the line "#!lua", which may do anything */
};

static void execute_callable(struct call *c, const struct callable *callable, int key_count)
{
    ASSERT(key_count >= 0 && key_count <= c->argc - 3);
    ASSERT((callable->script == NULL) != (callable->library == NULL));
    ASSERT(!c->in_script); /* A script cannot call another one. */
    struct task *task = task_of(c);
    struct exec *exec = task->exec;
    ASSERT(task->shard != NULL && (task->is_exclusive || task_txn(task) != NULL));
    uint64_t now_us = exec_measure_us(exec);
    struct evaluation evaluation = {
        .script = {.host = &host,
                   .context = &evaluation,
                   .keys = c->argv + 3,
                   .key_count = key_count,
                   .args = c->argv + 3 + key_count,
                   .arg_count = c->argc - 3 - key_count,
                   .memory_max = exec_script_memory_max(exec),
                   .seed = (uint32_t)c->random,
                   .out = c->reply},
        .call = c,
        .task = task,
        .began_us = now_us,
        .slice_us = now_us,
        .argv = c->argv,
        .argc = c->argc,
        .is_function = callable->library != NULL,
        .is_readonly =
            (callable->flags & SCRIPT_NO_WRITES) != 0 || (c->command->flags & CMD_READONLY) != 0,
        .allows_oom = (callable->flags & SCRIPT_ALLOW_OOM) != 0,
        .lacks_room = evict_is_shard_full(task->shard) && (callable->flags & SCRIPT_ALLOW_OOM) == 0,
    };
    int database = c->database;
    size_t reply_begin = c->reply.out->size;
    task->evaluation = &evaluation;
    if (callable->script != NULL)
        script_run(callable->script, &evaluation.script);
    else
        script_run_function(callable->library, callable->function, &evaluation.script);
    ASSERT(task_of(c) == task && !c->in_script && c->argv == evaluation.argv);
    task->evaluation = NULL;
    task->memory.script = 0;
    if (evaluation.is_killed)
        undo_fail_task_with_reply(task, reply_begin);
    c->is_error_counted = evaluation.script.is_error_counted;
    call_use_database(c, database); /* A SELECT in the script has no effect after the script. */
}

/* Executes the script or function, unless its flags forbid it. */
static void execute_if_allowed(struct call *c, const struct callable *callable, int key_count)
{
    bool may_write = callable->has_flags && (callable->flags & SCRIPT_NO_WRITES) == 0;
    if ((callable->flags & SCRIPT_NO_CLUSTER) != 0 && task_of(c)->exec->limits.is_cluster)
        call_error(c, "ERR Can not run script on cluster, 'no-cluster' flag is set.");
    else if (may_write && (c->command->flags & CMD_READONLY) != 0)
        call_error(c, "ERR Can not execute a script with write flag using *_ro command.");
    else if (may_write && evict_is_shard_full(task_of(c)->shard) &&
             (callable->flags & SCRIPT_ALLOW_OOM) == 0)
        call_error(c, EXEC_NO_ROOM);
    else if (may_write && !c->in_transaction && leader_lacks_replicas(task_of(c)->shard))
        call_error(c, EXEC_NO_REPLICAS);
    else
        execute_callable(c, callable, key_count);
}

static void run_script(struct call *c, const struct script *script, int key_count)
{
    ASSERT(!task_of(c)->is_aborted);
    if (task_of(c)->exec->refusal.error == NULL)
        stored_scripts_submit_evaluated(task_of(c)->exec->stored_scripts, script);
    struct callable callable = {
        .script = script, .flags = script_flags(script), .has_flags = script_has_shebang(script)};
    execute_if_allowed(c, &callable, key_count);
}

static bool check_key_count(struct call *c, int64_t count)
{
    if (count > c->argc - 3)
        call_error(c, "ERR Number of keys can't be greater than number of args");
    else if (count < 0)
        call_error(c, "ERR Number of keys can't be negative");
    return !c->has_failed;
}

static bool parse_key_count(struct call *c, int *count)
{
    int64_t given;
    if (!call_parse_int(c, 2, &given) || !check_key_count(c, given))
        return false;
    *count = (int)given;
    return true;
}

static void eval_command(struct call *c)
{
    int key_count;
    if (!parse_key_count(c, &key_count))
        return;
    struct buf error = {0};
    const struct script *script =
        script_find_or_compile(task_of(c)->exec->scripts, c->argv[1], &error);
    if (script == NULL)
        call_error(c, "ERR %.*s", (int)error.size, (const char *)error.data);
    else
        run_script(c, script, key_count);
    buf_free(&error);
}

static void evalsha_command(struct call *c)
{
    int key_count;
    const struct script *script = stored_scripts_find(task_of(c)->exec->stored_scripts, c->argv[1]);
    if (script == NULL)
        call_error(c, "NOSCRIPT No matching script. Please use EVAL.");
    else if (parse_key_count(c, &key_count))
        run_script(c, script, key_count);
}

/* ---- FCALL ---- */

/* On the leader of shard 0, the library may be in an entry that is not applied yet. Only a task
 * that holds this shard may use it, because another one may still undo its change. */
static const struct function *find_function(struct task *task, struct bytes name)
{
    const struct exec_shard *first = &task->exec->shards[0];
    bool is_txn = task_txn(task) != NULL;
    if (is_txn ? !task->changes_catalog : task->shard != first)
        return functions_find_applied(task->exec->functions, name);
    uint64_t index = catalog_library_index(first->catalog);
    if (!is_txn && exec_leads(first) && index > shard_applied_index(first->shard))
        outcome_add_gate(task, first, index);
    return functions_find_newest(task->exec->functions, name);
}

static void run_function(struct call *c, const struct function *function, int key_count)
{
    struct callable callable = {
        .library = function_library(function),
        .function = function->name,
        .flags = function->flags,
        .has_flags = true,
    };
    execute_if_allowed(c, &callable, key_count);
}

static void fcall_command(struct call *c)
{
    int64_t key_count;
    struct txn *txn = task_txn(task_of(c));
    if (txn != NULL && !txn_note_function(txn))
        return;
    const struct function *function = find_function(task_of(c), c->argv[1]);
    if (function == NULL)
        call_error(c, "ERR Function not found");
    else if (!number_parse_i64(c->argv[2], &key_count))
        call_error(c, "ERR Bad number of keys provided");
    else if (check_key_count(c, key_count))
        run_function(c, function, (int)key_count);
}

/* ---- for server/ ---- */

struct script_engine *eval_script_engine(struct exec *exec)
{
    return exec->scripts;
}

static struct evaluation *find_oldest_evaluation(const struct exec *exec, bool is_function)
{
    for (struct list *at = exec->tasks->all.next; at != &exec->tasks->all; at = at->next) {
        struct evaluation *evaluation = CONTAINER_OF(at, struct task, link)->evaluation;
        if (evaluation != NULL && evaluation->is_function == is_function)
            return evaluation;
    }
    return NULL;
}

static enum exec_kill kill_evaluation(struct evaluation *evaluation, bool is_function)
{
    struct task *task = evaluation->task;
    ASSERT(!task->has_ended);
    if (evaluation->is_function != is_function)
        return EXEC_KILL_OTHER;
    struct txn *txn = task_txn(task);
    evaluation->is_killed = true;
    task_note_killed_script(task, task->request->queue != NULL ? EXEC_DISCARDED "ERR " KILLED
                                                               : "ERR " KILLED);
    if (txn != NULL && task->awaits_shards) /* The script may wait for a lock. */
        txn_fail(txn, BYTES_LITERAL("ERR " KILLED));
    return EXEC_KILL_DONE;
}

enum exec_kill eval_kill(struct exec *exec, bool is_function)
{
    enum exec_kill result = EXEC_KILL_NONE;
    for (struct list *at = exec->tasks->all.next; at != &exec->tasks->all; at = at->next) {
        struct evaluation *evaluation = CONTAINER_OF(at, struct task, link)->evaluation;
        enum exec_kill one =
            evaluation == NULL ? EXEC_KILL_NONE : kill_evaluation(evaluation, is_function);
        result = one > result ? one : result;
    }
    return result;
}

bool eval_get_running_function(const struct exec *exec, struct exec_running_function *running)
{
    const struct evaluation *oldest = find_oldest_evaluation(exec, true);
    if (oldest == NULL)
        return false;
    ASSERT(oldest->argc >= 3); /* FUNCTION STATS shows the name of the function. */
    running->argv = oldest->argv;
    running->argc = oldest->argc;
    running->busy_us = exec_measure_us(exec) - oldest->began_us;
    return true;
}

/* ---- command table ---- */

#define SCRIPT_FLAGS (CMD_NOSCRIPT | CMD_SKIP_MONITOR | CMD_STALE | CMD_NO_MANDATORY_KEYS)

#define SCRIPT_ROW(name_, since_, flags_, runs_, access, notes_, function_, first_, summary_)      \
    {                                                                                              \
        .name = name_, .summary = summary_, .since = since_, .group = GROUP_SCRIPTING,             \
        .complexity = "Depends on the script that is executed.", .arity = -3,                      \
        .flags = SCRIPT_FLAGS | (flags_), .runs = RUN_SCRIPT | RUN_SUSPENDS | (runs_),             \
        .function = function_, .syntax = first_ " numkeys [key [key ...]] [arg [arg ...]]",        \
        .key_specs = {{.begin = KEY_BEGIN_INDEX,                                                   \
                       .begin_index = 2,                                                           \
                       .find = KEY_FIND_KEYNUM,                                                    \
                       .first_key = 1,                                                             \
                       .keynum_step = 1,                                                           \
                       .flags = access,                                                            \
                       .notes = notes_}},                                                          \
    }

#define READS  (KEY_RO | KEY_ACCESS)
#define WRITES (KEY_RW | KEY_ACCESS | KEY_UPDATE)

const struct command exec_script_commands[] = {
    SCRIPT_ROW("eval", "2.6.0", CMD_MAY_REPLICATE, 0, WRITES,
               "a script may do anything to its keys", eval_command, "script",
               "Runs a Lua script on the server."),
    SCRIPT_ROW("evalsha", "2.6.0", CMD_MAY_REPLICATE, 0, WRITES, NULL, evalsha_command, "sha1",
               "Runs a Lua script that the server knows by its SHA-1."),
    SCRIPT_ROW("eval_ro", "7.0.0", CMD_READONLY, 0, READS, "a script may read anything of its keys",
               eval_command, "script", "Runs a Lua script that only reads."),
    SCRIPT_ROW("evalsha_ro", "7.0.0", CMD_READONLY, 0, READS, NULL, evalsha_command, "sha1",
               "Runs a Lua script that only reads and that the server knows by its SHA-1."),
    SCRIPT_ROW("fcall", "7.0.0", CMD_MAY_REPLICATE, RUN_FUNCTION, WRITES,
               "a function may do anything to its keys", fcall_command, "function",
               "Runs a function of a library."),
    SCRIPT_ROW("fcall_ro", "7.0.0", CMD_READONLY, RUN_FUNCTION, READS, NULL, fcall_command,
               "function", "Runs a function of a library that only reads."),
    {0},
};
