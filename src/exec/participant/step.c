#include "exec/participant/step.h"

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "commands/lua/engine.h"
#include "data/keyspace/hot_pages.h"
#include "data/keyspace/watch.h"
#include "exec/load/bulk_load.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/participant/part.h"
#include "exec/participant/remote_waiters.h"
#include "exec/state/call_counts.h"
#include "exec/state/gate.h"
#include "exec/state/open_entry.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"
#include "exec/txn/too_large.h"

enum {
    PART_SIZE_MAX = 128 << 20,
    LOCKS_MAX = 1000000, /* on a node; further transactions wait before their first lock */
    /* The results of one step; the rest of a message is left for the events of its last command. */
    RESULTS_SIZE_MAX = TXN_MESSAGE_MAX - (64 << 20),
};

/* The content of a STEP message. */
struct step_input {
    uint16_t flags; /* enum txn_flag */
    struct buf payload;
    struct buf locks; /* those of the message, and those of the commands */
    int count;
    struct txn_command *encoded;
    struct queued *commands;
    struct bytes *arguments;
    bool has_locks;
    uint64_t last_change_index; /* of the shard at the first admission, plus 1 */
    uint64_t background_count;  /* of the parts at the first admission, plus 1 */
};

struct step {
    struct request request;
    struct request_step traits;
    struct exec_shard *es;
    struct list link;  /* parts->steps */
    struct part *part; /* NULL: the step is abandoned, or has done its work */
    struct step_input input;
    bool is_open, is_idle;
    struct buf reply, events, changes; /* of the present command */
    struct reply_bound bound;
    struct buf results;
};

static const struct command STEP_COMMAND = {
    .name = "transaction-step", .arity = 1, .runs = RUN_SUSPENDS | RUN_INTERNAL};
static const struct bytes STEP_NAME = {(const uint8_t *)"transaction-step", 16};

static struct step *step_of(struct request *request)
{
    return CONTAINER_OF(request, struct step, request);
}

struct part *step_get_part(struct request *request)
{
    ASSERT(request->step != NULL && step_of(request)->part != NULL);
    return step_of(request)->part;
}

uint64_t step_size_max(const struct exec *exec)
{
    return exec->limits.entry_size_max < PART_SIZE_MAX ? exec->limits.entry_size_max
                                                       : PART_SIZE_MAX;
}

const char *step_size_error(const struct exec *exec)
{
    return step_size_max(exec) < PART_SIZE_MAX
               ? TXN_TOO_LARGE "its changes in one shard exceed entry-max"
               : TXN_TOO_LARGE "its changes in one shard exceed 128 MiB";
}

bool step_is_open(const struct step *step)
{
    return step != NULL && step->is_open;
}

bool step_has_run(const struct step *step)
{
    return step != NULL && step->request.wait.run != NULL;
}

bool step_is_idle(const struct step *step)
{
    return step != NULL && step->is_idle;
}

void step_set_busy_error(struct step *step, const char *busy_error)
{
    if (step_has_run(step) && busy_error != NULL)
        task_refuse_waiting_requests(step->request.wait.run, busy_error);
    else if (step_has_run(step))
        step->request.wait.run->busy_error = NULL;
}

/* ---- reading the message ---- */

static void free_input(struct step_input *input)
{
    buf_free(&input->payload);
    buf_free(&input->locks);
    mem_free(input->encoded);
    mem_free(input->commands);
    mem_free(input->arguments);
    *input = (struct step_input){0};
}

static const struct command *find_command(const struct parts *parts, uint8_t flags,
                                          const struct bytes *argv, int argc)
{
    const struct command *container;
    if ((flags & TXN_COMMAND_INTERNAL) == 0)
        return command_table_resolve(command_table_before_renames(parts->exec->table), argv, argc,
                                     &container);
    return parts->coordinators.find_internal_command == NULL
               ? NULL
               : parts->coordinators.find_internal_command(argv[0]);
}

/* Other commands need a session, or a run of their own. */
static bool may_execute(const struct part *part, const struct queued *queued)
{
    const uint32_t never = RUN_LOCAL | RUN_QUEUE | RUN_SCRIPT | RUN_WRAPS;
    const uint32_t whole = RUN_ALL_SHARDS | RUN_CHANGES_RECORDS;
    const struct command *command = queued->command;
    return command != NULL && command->function != NULL && (command->runs & never) == 0 &&
           !command_is_upstream_batch(command) &&
           (part->held.is_whole || (command->runs & whole) == 0) &&
           command_arity_fits(command, queued->argc) &&
           !call_has_long_key(command, queued->argv, queued->argc);
}

/* A master also sends a read that has changed its key, such as PFCOUNT. */
static bool may_write(const struct step_input *input, const struct queued *queued)
{
    return request_command_writes(queued->command) || (input->flags & TXN_IMPORTED) != 0;
}

static bool allocate_commands(struct step_input *input)
{
    struct bytes rest = buf_bytes(&input->payload);
    struct txn_command command;
    size_t argc = 0;
    for (; txn_command_next(&rest, &command); input->count++)
        argc += (size_t)command.argc;
    input->encoded = mem_alloc((size_t)(input->count + 1) * sizeof(*input->encoded));
    input->commands = mem_alloc((size_t)(input->count + 1) * sizeof(*input->commands));
    input->arguments = mem_alloc((argc + 1) * sizeof(*input->arguments));
    return rest.size == 0;
}

static bool read_input(const struct part *part, const struct txn_message *message,
                       struct step_input *input)
{
    struct txn_lock lock;
    input->flags = message->flags;
    buf_append(&input->payload, message->payload);
    for (struct bytes rest = message->locks; txn_lock_next(&rest, &lock);) {
        if (lock.keyspace >= KEYSPACE_COUNT || lock.key.size > OBJECT_KEY_MAX)
            return false;
        txn_lock_append(&input->locks,
                        locking_lock_of_key(lock.keyspace, lock.key, lock.is_exclusive));
    }
    if (!allocate_commands(input))
        return false;
    struct bytes rest = buf_bytes(&input->payload), *argv = input->arguments;
    for (int i = 0; txn_command_next(&rest, &input->encoded[i]); i++) {
        const struct txn_command *encoded = &input->encoded[i];
        struct queued *queued = &input->commands[i];
        txn_command_read_arguments(encoded, argv);
        *queued = (struct queued){find_command(part->parts, encoded->flags, argv, encoded->argc),
                                  argv, encoded->argc};
        if (encoded->database >= DATABASE_COUNT || !may_execute(part, queued))
            return false;
        locking_append(&input->locks, queued, may_write(input, queued));
        argv += encoded->argc;
    }
    return true;
}

static struct step *step_new(struct part *part)
{
    struct step *step = mem_zero(sizeof(*step));
    step->part = part;
    step->es = shard_of_part(part);
    step->traits =
        (struct request_step){.shard = shard_of_part(part)->id, .is_whole = part->held.is_whole};
    step->request = (struct request){.command = &STEP_COMMAND,
                                     .argv = &STEP_NAME,
                                     .argc = 1,
                                     .reply = {.out = &step->reply, .protocol = 2},
                                     .step = &step->traits};
    request_begin(&step->request);
    list_push_back(&part->parts->steps, &step->link);
    return step;
}

bool step_begin(struct part *part, const struct txn_message *message)
{
    struct step_input input = {0};
    ASSERT(part->step == NULL || part->step->is_idle);
    if (!read_input(part, message, &input)) {
        free_input(&input);
        return false;
    }
    struct step *step = part->step = part->step != NULL ? part->step : step_new(part);
    input.flags |= step->input.flags & TXN_DESCRIBED; /* Only the first step examines the stream. */
    free_input(&step->input);
    step->input = input;
    step->request.queue = input.commands;
    step->request.queue_count = input.count;
    step->traits.writes = (input.flags & TXN_WRITES) != 0;
    step->traits.adds_data = (input.flags & TXN_ADDS_DATA) != 0;
    step->traits.arrival_us = part->parts->exec->now.boot_us;
    step->is_open = true;
    step->is_idle = false;
    schedule_ready(part->parts->exec, &step->request);
    return true;
}

/* ---- ending ---- */

static void step_free(struct step *step)
{
    ASSERT(step->part == NULL && step->request.wait.run == NULL);
    list_remove(&step->link);
    free_input(&step->input);
    buf_free(&step->reply);
    buf_free(&step->events);
    buf_free(&step->changes);
    buf_free(&step->results);
    buf_free(&step->request.block_state);
    bulk_load_free(&step->request);
    events_drop_held(&step->request);
    mem_free(step);
}

static void leave_part(struct step *step)
{
    if (step->part != NULL)
        step->part->step = NULL;
    step->part = NULL;
    step->is_open = false;
}

void step_abandon(struct step *step)
{
    if (step == NULL)
        return;
    if (step->is_idle && step_has_run(step))
        schedule_ready(step->part->parts->exec, &step->request);
    step->is_idle = false;
    leave_part(step);
}

void step_fail(struct step *step, enum txn_status status, struct bytes payload)
{
    if (!step_is_open(step))
        return;
    step->is_open = false;
    part_send(step->part, (struct txn_message){.kind = TXN_RESULT,
                                               .status = status,
                                               .term = step->part->term,
                                               .payload = payload});
}

static void refuse_step(struct step *step, const char *error)
{
    part_abort(step->part, TXN_REFUSED, bytes_of_string(error));
}

void step_end(struct request *request)
{
    struct step *step = step_of(request);
    struct part *part = step->part;
    struct bytes error = resp_error_text(buf_bytes(&step->reply));
    bool is_refused = request->result.redirect.reason == EXEC_REDIRECT_NONE && error.size > 0;
    step_fail(step, is_refused ? TXN_REFUSED : TXN_LOST, is_refused ? error : bytes_of(NULL, 0));
    leave_part(step);
    step_free(step);
    if (part != NULL)
        part_abort(part, TXN_LOST, bytes_of(NULL, 0));
}

void step_end_run(struct step *step)
{
    struct run *run = step->request.wait.run;
    struct exec *exec = run->exec;
    struct run *outer = exec->env.context;
    ASSERT(step->is_idle);
    step->is_idle = false;
    leave_part(step);
    exec->env.context = NULL;
    enum exec_result result = task_resume(run);
    ASSERT(result == EXEC_DONE);
    exec->env.context = outer;
    step_free(step);
}

void steps_free(struct parts *parts)
{
    while (!list_is_empty(&parts->steps)) {
        struct step *step = CONTAINER_OF(parts->steps.next, struct step, link);
        loader_leave(&step->request);
        list_remove(&step->request.wait.link);
        step_free(step);
    }
}

/* ---- locks ---- */

/* The next attempt first waits for the reported lock. If the conflict is with a request that reads
 * the whole shard, only an exclusive lock waits for that request. Without one, the attempts would
 * die in an endless loop, and the turn would never end. */
static void end_by_conflict(struct part *part, struct txn_lock conflict, struct bytes wanted)
{
    struct buf payload = {0};
    struct txn_lock lock;
    while (conflict.key.data == NULL && txn_lock_next(&wanted, &lock)) {
        if (lock.is_exclusive)
            conflict = lock;
    }
    if (conflict.key.data != NULL)
        txn_lock_append(&payload, conflict);
    part_abort(part, TXN_CONFLICT, buf_bytes(&payload));
    buf_free(&payload);
}

static bool would_exceed_lock_limit(const struct step *step)
{
    const struct part *part = step->part;
    return part->parts->exec->locking.lock_count >= LOCKS_MAX &&
           list_is_empty(&part->locks.owner.held) && step->input.locks.size > 0;
}

/* At the limit of locks, only a transaction without locks may wait: others could wait for ever. */
static enum lock_verdict acquire_locks(struct step *step, struct txn_lock *conflict)
{
    struct part *part = step->part;
    struct lock_request request = {
        .scope = part->held.is_whole ? LOCK_WHOLE_SHARD : LOCK_KEYS,
        .keys = part->held.is_whole ? bytes_of(NULL, 0) : buf_bytes(&step->input.locks),
        .may_wait = (step->input.flags & TXN_MAY_WAIT) != 0 || NODE_MUTANT(txn_everybody_waits)};
    remote_waiters_note_step(shard_of_part(part), part->locks.owner.age);
    if (!would_exceed_lock_limit(step))
        return locking_acquire(&part->locks, &request, conflict);
    struct bytes first = buf_bytes(&step->input.locks);
    bool has_lock = txn_lock_next(&first, conflict);
    ASSERT(has_lock);
    locking_release(&part->locks);
    return request.may_wait ? LOCK_WAITS : LOCK_DIES;
}

bool step_take_locks(struct request *request, enum exec_result *result)
{
    struct step *step = step_of(request);
    struct exec_shard *es = step->es;
    if (step->is_open && (step->input.has_locks || !exec_leads(es)))
        return true;
    if (step->is_open && !shard_may_execute(es->shard)) { /* Further P rows may be applied. */
        *result = locking_wait(&step->part->locks, request);
        if (locking_is_wait_late(&step->part->locks))
            refuse_step(step,
                        "CLUSTERDOWN The new leader of a shard cannot commit its first entry");
        return false;
    }
    struct txn_lock conflict;
    enum lock_verdict verdict = step->is_open ? acquire_locks(step, &conflict) : LOCK_DIES;
    step->input.has_locks = verdict == LOCK_GRANTED;
    if (verdict == LOCK_GRANTED)
        return true;
    const char *error = verdict == LOCK_WAITS ? locking_wait_error(&step->part->locks) : NULL;
    if (verdict == LOCK_WAITS && error == NULL) {
        *result = locking_wait(&step->part->locks, request);
        return false;
    }
    if (verdict == LOCK_WAITS)
        refuse_step(step, error);
    else if (step->is_open)
        end_by_conflict(step->part, conflict, buf_bytes(&step->input.locks));
    *result = gate_complete_request(es->exec, request, 0);
    return false;
}

/* ---- executing commands ---- */

static uint8_t protocol_of(uint8_t flags)
{
    if ((flags & TXN_COMMAND_STORED) != 0)
        return REPLY_STORED;
    return (flags & TXN_COMMAND_RESP3) != 0 ? 3 : 2;
}

/* Records are changed in the first shard, so the coordinator and its client's session are on this
 * node. The session may be freed while the command is suspended. */
static struct session *find_session(const struct part *part, const struct queued *queued)
{
    const struct parts_coordinators *coordinators = &part->parts->coordinators;
    return (queued->command->runs & RUN_CHANGES_RECORDS) == 0
               ? NULL
               : coordinators->find_session(coordinators->ctx, part->id);
}

/* An import applies a transaction shard by shard if PREPARE refuses its size. So its commands run
 * with the limit that they would have then: if one of them fails, no shard has applied anything.
 * Only the copies of ops/import/cross_shard.c are not counted here, and may exceed the limit
 * then. */
static uint64_t find_entry_size_max(const struct exec *exec, const struct step_input *input)
{
    return (input->flags & TXN_IMPORTED) != 0 ? exec->limits.entry_size_max : step_size_max(exec);
}

static void prepare_call(struct run *run, const struct queued *queued, struct txn_command encoded)
{
    struct step *step = step_of(run->request);
    struct exec *exec = run->exec;
    bool may_block = (encoded.flags & TXN_COMMAND_MAY_BLOCK) != 0;
    buf_clear(&step->reply);
    buf_clear(&step->request.block_state);
    events_drop_held(&step->request);
    bool in_script = (encoded.flags & TXN_COMMAND_IN_SCRIPT) != 0;
    step->bound =
        (struct reply_bound){.size_max = in_script ? SCRIPT_MEMORY_MAX : RESULTS_SIZE_MAX};
    const struct call_setup setup = {
        .argv = queued->argv,
        .argc = queued->argc,
        .command = queued->command,
        .table = command_table_before_renames(exec->table),
        .reply = {&step->reply, protocol_of(encoded.flags), &step->bound},
        .database = encoded.database,
        /* The time of a service must never decrease, and its key may have been locked just now. */
        .now_us = command_is_service(queued->command) ? run->shard->now_us : step->part->time_us,
        .random = prng_next(&exec->prng),
        .session = find_session(step->part, queued),
        .in_transaction = !may_block,
        .in_script = in_script,
        .keeps_access =
            (step->input.flags & TXN_NO_TOUCH) != 0 || (encoded.flags & TXN_COMMAND_QUIET) != 0,
        .env = &exec->env,
        .entry_size_max = find_entry_size_max(exec, &step->input),
        .gap_size = step->part->gap_size,
        .block_state = may_block ? &step->request.block_state : NULL,
    };
    call_init(&run->call, &setup);
    call_use_shard(&run->call, run->shard->hot);
    if ((step->input.flags & TXN_IMPORTED) != 0)
        call_ignore_expiry(&run->call);
}

/* Returns false if the part has ended instead. It cannot wait, because it holds the shard. */
static bool lock_exclusively(struct part *part, const struct queued *queued)
{
    struct buf locks = {0};
    struct txn_lock conflict;
    locking_append(&locks, queued, true);
    const struct lock_request request = {.keys = buf_bytes(&locks)};
    bool is_granted =
        part->held.is_whole || locking_acquire(&part->locks, &request, &conflict) == LOCK_GRANTED;
    if (!is_granted)
        end_by_conflict(part, conflict, request.keys);
    buf_free(&locks);
    return is_granted;
}

/* A read that finds expired elements cannot hide them, so it runs again as a write. */
static void run_command(struct run *run, int at)
{
    struct step *step = step_of(run->request);
    const struct queued *queued = &step->input.commands[at];
    bool only_reads = !may_write(&step->input, queued) && !command_is_service(queued->command);
    prepare_call(run, queued, step->input.encoded[at]);
    if ((queued->command->runs & RUN_CHANGES_RECORDS) != 0 && run->call.session == NULL) {
        refuse_step(step, "ERR only the leader of the first shard can change records");
        return;
    }
    hot_keep_expired(run->shard->hot, only_reads);
    call_run(&run->call);
    if (run->is_aborted || !step->is_open || !step->part->held.needs_expiry ||
        !lock_exclusively(step->part, queued))
        return;
    prepare_call(run, queued, step->input.encoded[at]);
    hot_keep_expired(run->shard->hot, false);
    call_run(&run->call);
}

static uint8_t result_flags_of(const struct call *c)
{
    bool has_failed = resp_is_error(buf_bytes(c->reply.out));
    return (uint8_t)((has_failed ? TXN_RESULT_FAILED : 0) |
                     (c->fails_run ? TXN_RESULT_FAILS_RUN : 0) |
                     (c->block.is_blocked ? TXN_RESULT_BLOCKED : 0));
}

static void leave_waiter(const struct part *part, const struct call *c)
{
    const struct remote_origin origin = {part->node, part->id, part->locks.owner.age};
    remote_waiters_add(shard_of_part(part), origin, c);
}

/* The error of a command names entry-max, also if the lower limit of a part was the cause. */
static void name_limit_of_part(struct run *run)
{
    struct step *step = step_of(run->request);
    if (!call_has_exceeded_entry_size(&run->call) ||
        find_entry_size_max(run->exec, &step->input) == run->exec->limits.entry_size_max)
        return;
    buf_clear(&step->reply);
    buf_printf(&step->reply, "-%s%s\r\n", step_size_error(run->exec),
               hot_has_change_stream(run->shard->hot)
                   ? "; they count twice while the change stream is on"
                   : "");
}

static void append_result(struct run *run, uint8_t flags)
{
    struct step *step = step_of(run->request);
    struct call *c = &run->call;
    bool is_quiet = (flags & TXN_COMMAND_QUIET) != 0;
    const struct call_counts counts = call_take_counts(c);
    counters_add_changes(run->exec, counts);
    buf_clear(&step->events);
    buf_clear(&step->changes);
    if (!is_quiet)
        events_encode_held(&step->request, &step->events);
    events_drop_held(&step->request);
    hot_take_descriptions(run->shard->hot, &step->changes);
    name_limit_of_part(run);
    if (step->bound.is_exceeded && (flags & TXN_COMMAND_IN_SCRIPT) != 0) {
        buf_free(&step->reply);
        buf_append(&step->reply, BYTES_LITERAL("-" SCRIPT_REPLY_TOO_BIG "\r\n"));
        step->bound.is_exceeded = false;
    }
    if (step->bound.is_exceeded ||
        step->results.size + step->reply.size + step->events.size + step->changes.size >
            RESULTS_SIZE_MAX) {
        refuse_step(step, TXN_TOO_LARGE "the reply of one shard exceeds 936 MiB");
        return;
    }
    txn_result_append(&step->results, &(struct txn_result){.flags = result_flags_of(c),
                                                           .hits = is_quiet ? 0 : counts.hits,
                                                           .misses = is_quiet ? 0 : counts.misses,
                                                           .changed_keys = c->changes,
                                                           .reply = buf_bytes(&step->reply),
                                                           .events = buf_bytes(&step->events),
                                                           .changes = buf_bytes(&step->changes)});
    if (c->block.is_blocked)
        leave_waiter(step->part, c);
    step->part->gap_size = c->gap_size;
    step->part->has_failed = c->fails_run;
}

static bool is_described(const struct step *step)
{
    return (step->input.flags & TXN_DESCRIBED) != 0 && !step->es->exec->is_memory_only;
}

static void send_results(struct step *step)
{
    struct part *part = step->part;
    const struct hot *hot = shard_of_part(part)->hot;
    part->has_changes = part->held.is_whole
                            ? hot_has_changes(hot)
                            : held_has_objects(&part->held) || part->position.size > 0;
    part->active_us = part->parts->exec->now.boot_us;
    step->is_open = false;
    if ((step->input.flags & TXN_ANNOUNCES) != 0)
        shard_announce_new_commit(step->es->shard, part->active_us);
    part_send(part,
              (struct txn_message){.kind = TXN_RESULT,
                                   .flags = (uint16_t)((part->has_changes ? TXN_HAS_CHANGES : 0) |
                                                       (is_described(step) ? TXN_DESCRIBED : 0)),
                                   .term = part->term,
                                   .index = shard_applied_index(step->es->shard),
                                   .payload = buf_bytes(&step->results)});
    buf_free(&step->results);
    if (NODE_MUTANT(txn_reader_unlocks_early) && !part->has_changes && !part->held.is_whole)
        locking_release(&part->locks);
}

/* Lets other shards continue after each slice of a long step. */
static bool may_run_command(struct run *run, int at)
{
    struct step *step = step_of(run->request);
    if (at > 0 && (uint64_t)at % run->exec->env.long_work_min == 0 && !run->is_aborted) {
        schedule_turn_now(run->exec);
        (void)!task_wait_for_next_turn(run, RUN_KEEPS_NOTHING);
    }
    return !run->is_aborted && step->is_open && !step->part->has_failed;
}

/* After an abort of the run, the part may be freed, and hot memory must not be used. */
static void execute_commands(struct run *run)
{
    struct step *step = step_of(run->request);
    hot_describe_held_changes(run->shard->hot, is_described(step));
    for (int at = 0; at < step->input.count && may_run_command(run, at); at++) {
        run_command(run, at);
        if (!run->is_aborted && step->is_open)
            append_result(run, step->input.encoded[at].flags);
    }
    if (!run->is_aborted && step->is_open)
        send_results(step);
}

/* The run must end without a reply, a gate, a block or events: the coordinator has them. */
static void clear_call(struct run *run)
{
    struct step *step = step_of(run->request);
    buf_clear(&step->reply);
    events_drop_held(&step->request);
    call_init(&run->call, &(struct call_setup){.argv = &STEP_NAME,
                                               .argc = 1,
                                               .command = &STEP_COMMAND,
                                               .reply = step->request.reply,
                                               .env = &run->exec->env});
}

static void execute_step(struct run *run)
{
    struct step *step = step_of(run->request);
    hot_begin_holding(run->shard->hot, &step->part->held);
    execute_commands(run);
    clear_call(run);
    if (run->is_aborted)
        return;
    (void)hot_end_holding(run->shard->hot);
    leave_part(step);
}

/* ---- whole parts ---- */

/* The changes of a whole part are undone by a return to the applied state. A stall is reported by
 * parts_continue, which closes the step. Returns false if the run was aborted. */
static bool wait_until_all_is_applied(struct run *run)
{
    struct exec_shard *es = run->shard;
    open_entry_close(es);
    while (step_of(run->request)->is_open &&
           (shard_applied_index(es->shard) < shard_last_index(es->shard) ||
            hot_has_applied_changes(es->hot) || es->large.entry != NULL)) {
        if (task_wait_for_next_turn(run, RUN_KEEPS_NOTHING) == RUN_ABORTED)
            return false;
    }
    open_entry_begin(es);
    return true;
}

/* The later steps of a whole part pass no admission, because their run holds the shard. */
static void refuse_if_writes_are_refused(struct step *step)
{
    const struct exec *exec = step->es->exec;
    for (int i = 0; i < step->input.count && step->is_open && exec->refusal.error != NULL; i++) {
        const struct command *command = step->input.commands[i].command;
        if (request_command_writes(command) && (command->runs & RUN_MAKES_ROOM) == 0)
            refuse_step(step, exec->refusal.error);
    }
}

static void execute_steps_of_whole_part(struct run *run)
{
    struct step *step = step_of(run->request);
    clear_call(run);
    if (!wait_until_all_is_applied(run))
        return;
    if (!step->is_open) {
        leave_part(step);
        return;
    }
    hot_begin_holding(run->shard->hot, &step->part->held);
    watch_hold_notifications(run->shard->watches);
    while (step->part != NULL && !run->is_aborted) {
        refuse_if_writes_are_refused(step);
        execute_commands(run);
        clear_call(run);
        step->is_idle = !run->is_aborted;
        if (step->is_idle)
            (void)!task_suspend(run, RUN_KEEPS_NOTHING);
    }
}

/* ---- starting ---- */

static uint64_t find_change_index(const struct hot *hot, struct txn_lock lock)
{
    uint64_t newest = 0;
    int first = lock.keyspace, last = lock.keyspace == 0 ? DATABASE_COUNT - 1 : lock.keyspace;
    for (int i = first; i <= last; i++) {
        const struct keyspace *keyspace = hot->databases[i];
        if (keyspace->table.count == 0)
            continue;
        uint16_t slot =
            i == KEYSPACE_TOKENS ? hot->first_slot : keyspace_slot_of_key(hot, keyspace, lock.key);
        const struct object *object =
            table_find(&keyspace->table, hot_key_order(hot, slot, lock.key), lock.key);
        uint64_t index = hot_object_change_index(hot, keyspace, object);
        newest = index > newest ? index : newest;
    }
    return newest;
}

/* The part must not show or keep a change that another leader may replace: its transaction commits
 * in another log. A lock of a service covers several keys, so it waits for all earlier changes. */
static bool has_unapplied_keys(struct step *step, const struct hot *hot)
{
    struct txn_lock lock;
    if (step->input.last_change_index == 0)
        step->input.last_change_index = hot_last_change_index(hot) + 1;
    if (hot_last_change_index(hot) == 0)
        return false;
    for (struct bytes rest = buf_bytes(&step->input.locks); txn_lock_next(&rest, &lock);) {
        uint64_t index = keyspace_is_of_service(lock.keyspace) ? step->input.last_change_index - 1
                                                               : find_change_index(hot, lock);
        bool is_ignored = NODE_MUTANT(txn_part_reads_uncommitted) && !lock.is_exclusive;
        if (index > hot->released && !is_ignored)
            return true;
    }
    return hot->map_index > hot->released;
}

/* A series of whole parts would never leave the shard to expiry, eviction, the deletion of D rows
 * and the other background work. So each of them first waits until that work has run once. */
static bool awaits_background_work(struct step *step)
{
    uint64_t count = step->part->parts->background_count;
    if (step->input.background_count == 0)
        step->input.background_count = count + 1;
    return count < step->input.background_count;
}

static void load_keys(struct exec_shard *es, struct step *step, int at)
{
    const struct queued *queued = &step->input.commands[at];
    int database = command_keyspace(queued->command, step->input.encoded[at].database);
    struct keyspace *keyspace = es->hot->databases[database];
    if (keyspace->is_complete)
        return;
    bool needs_value = bulk_load_needs_values(queued);
    struct command_key_list list;
    command_key_list_init(&list, queued->command, queued->argv, queued->argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = queued->argv[list.keys[i].position];
        uint64_t order;
        struct object *object;
        if (!bulk_load_needs_key(es, keyspace, key, needs_value, &order, &object))
            continue;
        struct load *load = loader_load_key(es, keyspace, order, key, object, needs_value);
        if (load != NULL)
            loader_join(load, &step->request);
    }
    command_key_list_fini(&list);
}

/* Returns whether the step has a bulk load, which this function begins if one is needed. */
static bool begin_bulk_load(struct exec_shard *es, struct step *step)
{
    struct request *request = &step->request;
    if (request->wait.bulk_load != NULL ||
        !bulk_load_is_needed(step->input.commands, step->input.count))
        return request->wait.bulk_load != NULL;
    for (int at = 0; at < step->input.count; at++) {
        int database = step->input.encoded[at].database;
        if (es->hot->databases[database]->is_complete &&
            !command_is_service(step->input.commands[at].command))
            continue;
        if (request->wait.bulk_load == NULL)
            bulk_load_begin(es, request);
        bulk_load_add(request, &step->input.commands[at], database);
    }
    return request->wait.bulk_load != NULL;
}

static enum exec_result start_run(struct exec_shard *es, struct step *step)
{
    struct part *part = step->part;
    if (part->time_us < es->now_us && !part->has_time)
        part->time_us = es->now_us;
    part->has_time = true;
    open_entry_begin(es);
    if (hot_has_change_stream(es->hot))
        step->input.flags |= TXN_DESCRIBED;
    if (step->input.count == 0 && !part->held.is_whole) {
        send_results(step);
        leave_part(step);
        return gate_complete_request(es->exec, &step->request, 0);
    }
    return task_resume(task_new(es->exec, &step->request, es, false,
                                part->held.is_whole ? execute_steps_of_whole_part : execute_step));
}

enum exec_result step_start_run(struct exec_shard *es, struct request *request)
{
    struct step *step = step_of(request);
    ASSERT(step->is_open && step->input.has_locks);
    if (step->traits.is_whole && awaits_background_work(step)) {
        schedule_turn_now(es->exec);
        return schedule_in_shard_queue(es, request);
    }
    if (has_unapplied_keys(step, es->hot))
        return schedule_in_shard_queue(es, request);
    if (hot_has_frozen_value(es->hot) && paging_would_disturb_conversion(es, request))
        loader_join(loader_await_conversion(es), request);
    bool is_bulk = begin_bulk_load(es, step);
    if (is_bulk && bulk_load_continue(request))
        return EXEC_WAITING;
    bool preloads = !is_bulk && request->wait.load_rounds < LOAD_ROUNDS_MAX;
    for (int at = 0; at < step->input.count && preloads; at++)
        load_keys(es, step, at);
    return request->wait.loads_left > 0 ? schedule_after_loads(request) : start_run(es, step);
}
