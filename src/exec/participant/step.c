#include "exec/participant/step.h"

#include "base/codec/upstream.h"
#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "commands/lua/engine.h"
#include "data/keyspace/cache_pages.h"
#include "data/keyspace/catalog.h"
#include "data/keyspace/watch.h"
#include "exec/background/budget.h"
#include "exec/catalog/upstream_entries.h"
#include "exec/load/batch_preload.h"
#include "exec/load/load.h"
#include "exec/paging/paging.h"
#include "exec/participant/participant.h"
#include "exec/participant/remote_waiters.h"
#include "exec/state/call_counts.h"
#include "exec/state/gate.h"
#include "exec/state/open_entry.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"
#include "exec/txn/too_large.h"
#include "raft/group/split.h"

enum {
    PARTICIPANT_SIZE_MAX = 128 << 20,
    LOCKS_MAX = 1000000, /* on a node; further transactions wait before their first lock */
    /* The memory of a lock without its key, with the message and the arguments that name it, and
     * the result of its command. */
    LOCK_SIZE = 384,
    LOCK_KEY_COPIES = 4,
    REPLY_KEPT_MAX = 1 << 20, /* A larger buffer is freed when the results have its copy. */
    /* The results of one step; the rest of a message is left for the events of its last command. */
    RESULTS_SIZE_MAX = TXN_MESSAGE_MAX - (64 << 20),
};

/* The content of a STEP message. */
struct step_input {
    uint16_t flags; /* enum txn_flag */
    uint32_t shard_count;
    uint64_t time_us;
    uint64_t results_size_max;
    struct buf payload;
    struct buf locks; /* those of the message, and those of the commands */
    int count;
    struct txn_command *encoded;
    struct queued *commands;
    struct bytes *arguments;
    bool has_locks;
    uint64_t locked_us; /* the time of the shard when it granted new locks; 0: none was new */
    uint64_t last_change_index; /* of the shard at the first admission, plus 1 */
    uint64_t background_count;  /* of the participants at the first admission, plus 1 */
};

struct step {
    struct request request;
    struct request_step traits;
    struct exec_shard *es;
    struct list link;                /* participants->steps */
    struct participant *participant; /* NULL: the step is abandoned, or has done its work */
    struct step_input input;
    bool is_open, is_idle;
    struct buf reply, events, changes; /* of the present command */
    struct reply_bound bound;
    size_t rows_before; /* bytes of the held rows before the present command */
    struct buf results;
};

static const struct command STEP_COMMAND = {
    .name = "transaction-step", .arity = 1, .runs = RUN_SUSPENDS | RUN_INTERNAL};
static const struct bytes STEP_NAME = {(const uint8_t *)"transaction-step", 16};

static struct step *step_of(struct request *request)
{
    return CONTAINER_OF(request, struct step, request);
}

struct participant *step_get_participant(struct request *request)
{
    ASSERT(request->step != NULL && step_of(request)->participant != NULL);
    return step_of(request)->participant;
}

void step_note_progress(struct request *request)
{
    locking_note_progress(&step_get_participant(request)->locks);
}

uint64_t step_size_max(const struct exec *exec)
{
    return exec->limits.entry_size_max < PARTICIPANT_SIZE_MAX ? exec->limits.entry_size_max
                                                              : PARTICIPANT_SIZE_MAX;
}

const char *step_size_error(const struct exec *exec)
{
    return step_size_max(exec) < PARTICIPANT_SIZE_MAX
               ? TXN_TOO_LARGE "its changes in one shard exceed entry-max"
               : TXN_TOO_LARGE "its changes in one shard exceed 128 MiB";
}

bool step_is_open(const struct step *step)
{
    return step != NULL && step->is_open;
}

bool step_has_task(const struct step *step)
{
    return step != NULL && step->request.wait.task != NULL;
}

bool step_is_idle(const struct step *step)
{
    return step != NULL && step->is_idle;
}

void step_set_busy_error(struct step *step, const char *busy_error)
{
    if (step_has_task(step) && busy_error != NULL)
        task_refuse_waiting_requests(step->request.wait.task, busy_error);
    else if (step_has_task(step))
        step->request.wait.task->busy_error = NULL;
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

static const struct command *find_command(const struct participants *participants, uint8_t flags,
                                          const struct bytes *argv, int argc)
{
    const struct command *container;
    if ((flags & TXN_COMMAND_INTERNAL) == 0)
        return command_table_resolve(command_table_before_renames(participants->exec->table), argv,
                                     argc, &container);
    return participants->coordinators.find_internal_command == NULL
               ? NULL
               : participants->coordinators.find_internal_command(argv[0]);
}

/* Other commands need a session, or a task of their own. */
static bool may_execute(const struct participant *participant, const struct queued *queued)
{
    const uint32_t never = RUN_LOCAL | RUN_QUEUE | RUN_SCRIPT | RUN_WRAPS;
    const uint32_t whole = RUN_ALL_SHARDS | RUN_CHANGES_CATALOG;
    const struct command *command = queued->command;
    return command != NULL && command->function != NULL && (command->runs & never) == 0 &&
           !command_is_upstream_batch(command) &&
           (participant->held.is_whole || (command->runs & whole) == 0) &&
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

static bool read_input(const struct participant *participant, const struct txn_message *message,
                       struct step_input *input)
{
    struct txn_lock lock;
    input->flags = message->flags;
    input->shard_count = message->shard_count;
    input->time_us = message->time_us;
    input->results_size_max = message->results_size_max;
    buf_append(&input->payload, message->payload);
    for (struct bytes rest = message->locks; txn_lock_next(&rest, &lock);) {
        if (lock.keyspace >= KEYSPACE_MAX || lock.key.size > OBJECT_KEY_MAX)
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
        *queued = (struct queued){
            find_command(participant->participants, encoded->flags, argv, encoded->argc), argv,
            encoded->argc};
        if (encoded->database >= DATABASE_MAX || !may_execute(participant, queued))
            return false;
        locking_append(&input->locks, queued, may_write(input, queued));
        argv += encoded->argc;
    }
    return true;
}

static struct step *step_new(struct participant *participant)
{
    struct step *step = mem_zero(sizeof(*step));
    step->participant = participant;
    step->es = shard_of_participant(participant);
    step->traits = (struct request_step){.shard = shard_of_participant(participant)->id,
                                         .is_whole = participant->held.is_whole};
    step->request = (struct request){.command = &STEP_COMMAND,
                                     .argv = &STEP_NAME,
                                     .argc = 1,
                                     .reply = {.out = &step->reply, .protocol = 2},
                                     .step = &step->traits};
    request_begin(&step->request);
    list_push_back(&participant->participants->steps, &step->link);
    return step;
}

bool step_begin(struct participant *participant, const struct txn_message *message)
{
    struct step_input input = {0};
    ASSERT(participant->step == NULL || participant->step->is_idle);
    if (!read_input(participant, message, &input)) {
        free_input(&input);
        return false;
    }
    struct step *step = participant->step =
        participant->step != NULL ? participant->step : step_new(participant);
    input.flags |= step->input.flags & TXN_DESCRIBED; /* Only the first step examines the stream. */
    free_input(&step->input);
    step->input = input;
    step->request.queue = input.commands;
    step->request.queue_count = input.count;
    step->traits.writes = (input.flags & TXN_WRITES) != 0;
    step->traits.adds_data = (input.flags & TXN_ADDS_DATA) != 0;
    step->traits.arrival_us = participant->participants->exec->now.boot_us;
    step->is_open = true;
    step->is_idle = false;
    schedule_ready(participant->participants->exec, &step->request);
    return true;
}

/* ---- ending ---- */

static void step_free(struct step *step)
{
    ASSERT(step->participant == NULL && step->request.wait.task == NULL);
    list_remove(&step->link);
    free_input(&step->input);
    buf_free(&step->reply);
    buf_free(&step->events);
    buf_free(&step->changes);
    buf_free(&step->results);
    buf_free(&step->request.block_state);
    batch_preload_free(&step->request);
    events_drop_held(&step->request);
    mem_free(step);
}

static void leave_participant(struct step *step)
{
    if (step->participant != NULL)
        step->participant->step = NULL;
    step->participant = NULL;
    step->is_open = false;
}

void step_abandon(struct step *step)
{
    if (step == NULL)
        return;
    if (step->is_idle && step_has_task(step))
        schedule_ready(step->participant->participants->exec, &step->request);
    step->is_idle = false;
    leave_participant(step);
}

void step_fail(struct step *step, enum txn_status status, struct bytes payload)
{
    if (!step_is_open(step))
        return;
    step->is_open = false;
    participant_send(step->participant, (struct txn_message){.kind = TXN_RESULT,
                                                             .status = status,
                                                             .term = step->participant->term,
                                                             .payload = payload});
}

static void refuse_step(struct step *step, const char *error)
{
    participant_abort(step->participant, TXN_REFUSED, bytes_of_string(error));
}

void step_end(struct request *request)
{
    struct step *step = step_of(request);
    struct participant *participant = step->participant;
    struct bytes error = resp_error_text(buf_bytes(&step->reply));
    bool is_refused = request->result.redirect.reason == EXEC_REDIRECT_NONE && error.size > 0;
    step_fail(step, is_refused ? TXN_REFUSED : TXN_LOST, is_refused ? error : bytes_of(NULL, 0));
    leave_participant(step);
    step_free(step);
    if (participant != NULL)
        participant_abort(participant, TXN_LOST, bytes_of(NULL, 0));
}

void step_end_task(struct step *step)
{
    struct task *task = step->request.wait.task;
    struct exec *exec = task->exec;
    struct task *outer = exec->env.context;
    ASSERT(step->is_idle);
    step->is_idle = false;
    leave_participant(step);
    exec->env.context = NULL;
    enum exec_result result = task_resume(task);
    ASSERT(result == EXEC_DONE);
    exec->env.context = outer;
    step_free(step);
}

void steps_free(struct participants *participants)
{
    while (!list_is_empty(&participants->steps)) {
        struct step *step = CONTAINER_OF(participants->steps.next, struct step, link);
        loader_leave(&step->request);
        list_remove(&step->request.wait.link);
        step_free(step);
    }
}

/* ---- locks ---- */

/* The next attempt first waits for the reported lock. If the conflict is with a request that reads
 * the whole shard, only an exclusive lock waits for that request. Without one, the attempts would
 * die in an endless loop, and the turn would never end. */
static void end_by_conflict(struct participant *participant, struct txn_lock conflict,
                            struct bytes wanted)
{
    struct buf payload = {0};
    struct txn_lock lock;
    while (conflict.key.data == NULL && txn_lock_next(&wanted, &lock)) {
        if (lock.is_exclusive)
            conflict = lock;
    }
    if (conflict.key.data != NULL)
        txn_lock_append(&payload, conflict);
    participant_abort(participant, TXN_CONFLICT, buf_bytes(&payload));
    buf_free(&payload);
}

static bool has_locks_on_this_node(const struct participants *participants, struct txn_id id)
{
    for (uint32_t shard = 0; shard < participants->exec->shard_count; shard++) {
        const struct participant *participant = participant_find(participants, id, shard);
        if (participant != NULL && !list_is_empty(&participant->locks.owner.held))
            return true;
    }
    return false;
}

/* A transaction that has locks in any shard of this node may exceed the limit. Otherwise one with
 * more keys than the limit would die of its own locks in each attempt. */
static bool would_exceed_lock_limit(const struct step *step)
{
    const struct participant *participant = step->participant;
    return participant->participants->exec->locking.lock_count >= LOCKS_MAX &&
           step->input.locks.size > 0 &&
           !has_locks_on_this_node(participant->participants, participant->id);
}

/* At the limit of locks, only a transaction without locks may wait: others could wait for ever. */
static enum lock_verdict acquire_locks(struct step *step, struct txn_lock *conflict)
{
    struct participant *participant = step->participant;
    struct lock_request request = {
        .scope = participant->held.is_whole ? LOCK_WHOLE_SHARD : LOCK_KEYS,
        .keys = participant->held.is_whole ? bytes_of(NULL, 0) : buf_bytes(&step->input.locks),
        .may_wait = (step->input.flags & TXN_MAY_WAIT) != 0 || NODE_MUTANT(txn_everybody_waits)};
    if (!would_exceed_lock_limit(step))
        return locking_acquire(&participant->locks, &request, conflict);
    struct bytes first = buf_bytes(&step->input.locks);
    bool has_lock = txn_lock_next(&first, conflict);
    ASSERT(has_lock);
    locking_release(&participant->locks);
    return request.may_wait ? LOCK_WAITS : LOCK_DIES;
}

/* Returns whether the locks that the transaction has on this node fit into the budget of a request,
 * together with those of the step. Usually the locks of all transactions fit. */
static bool has_memory_for_locks(const struct step *step)
{
    const struct participants *participants = step->participant->participants;
    const struct exec *exec = participants->exec;
    uint64_t max = exec->env.limits.request_memory_max;
    uint64_t size = step->input.locks.size * LOCK_KEY_COPIES;
    struct txn_lock lock;
    for (struct bytes rest = buf_bytes(&step->input.locks); txn_lock_next(&rest, &lock);)
        size += LOCK_SIZE;
    uint64_t earlier =
        exec->locking.lock_count * LOCK_SIZE + step->participant->locked_size * exec->shard_count;
    if (step->participant->held.is_whole || size + earlier <= max)
        return true;
    for (uint32_t shard = 0; shard < exec->shard_count; shard++) {
        const struct participant *other =
            participant_find(participants, step->participant->id, shard);
        size += other == NULL ? 0 : other->lock_count * LOCK_SIZE + other->locked_size;
    }
    return size <= max;
}

bool step_take_locks(struct request *request, enum exec_result *result)
{
    struct step *step = step_of(request);
    struct exec_shard *es = step->es;
    if (step->is_open && (step->input.has_locks || !exec_leads(es)))
        return true;
    if (step->is_open && !shard_may_execute(es->shard)) { /* Further P rows may be applied. */
        *result = locking_wait(&step->participant->locks, request);
        if (locking_is_wait_late(&step->participant->locks))
            refuse_step(step,
                        "CLUSTERDOWN The new leader of a shard cannot commit its first entry");
        return false;
    }
    /* A coordinator that does not know the last split of this shard may send keys of the child, or
     * leave the child out (L14). */
    if (step->is_open && step->input.shard_count < shard_slots_version(es->shard) &&
        !NODE_MUTANT(splits_trust_old_coordinators))
        participant_abort(step->participant, TXN_LOST, bytes_of(NULL, 0));
    struct txn_lock conflict;
    if (step->is_open && !has_memory_for_locks(step))
        refuse_step(step, CALL_NO_MEMORY);
    if (step->is_open)
        remote_waiters_note_step(es, step->participant->locks.owner.age);
    uint64_t count = locks_count(es->locks.table);
    enum lock_verdict verdict = step->is_open ? acquire_locks(step, &conflict) : LOCK_DIES;
    step->input.has_locks = verdict == LOCK_GRANTED;
    uint64_t added = step->is_open ? locks_count(es->locks.table) - count : 0;
    if (added > 0) {
        step->participant->lock_count += added;
        step->participant->locked_size += 2 * step->input.locks.size;
    }
    if (verdict == LOCK_GRANTED && (step->traits.is_whole || added > 0))
        step->input.locked_us = es->now_us;
    if (verdict == LOCK_GRANTED)
        return true;
    const char *error =
        verdict == LOCK_WAITS ? locking_wait_error(&step->participant->locks) : NULL;
    if (verdict == LOCK_WAITS && error == NULL) {
        *result = locking_wait(&step->participant->locks, request);
        return false;
    }
    if (verdict == LOCK_WAITS)
        refuse_step(step, error);
    else if (step->is_open)
        end_by_conflict(step->participant, conflict, buf_bytes(&step->input.locks));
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

/* Catalog entries are changed in the first shard, so the coordinator and its client's session are
 * on this node. The session may be freed while the command is suspended. */
static struct session *find_session(const struct participant *participant,
                                    const struct queued *queued)
{
    const struct participants_coordinators *coordinators = &participant->participants->coordinators;
    return (queued->command->runs & RUN_CHANGES_CATALOG) == 0
               ? NULL
               : coordinators->find_session(coordinators->ctx, participant->id);
}

/* An import applies a transaction shard by shard if PREPARE refuses its size. So its commands run
 * with the limit that they would have then: if one of them fails, no shard has applied anything.
 * Only the copies of ops/import/cross_shard.c are not counted here, and may exceed the limit
 * then. */
static uint64_t find_entry_size_max(const struct exec *exec, const struct step_input *input)
{
    return (input->flags & TXN_IMPORTED) != 0 ? exec->limits.entry_size_max : step_size_max(exec);
}

/* Returns the bytes that further replies of the step may have. */
static size_t find_reply_size_left(const struct step *step)
{
    uint64_t max = exec_reply_size_max(step->es->exec), share = step->input.results_size_max;
    max = share != 0 && share < max ? share : max;
    return max > step->results.size ? max - step->results.size : 0;
}

/* The keys that a transaction loads in all shards of this node have one limit, which applies only
 * while the memory is exceeded (exec/task/suspend.c). */
static uint64_t measure_loads_of_other_shards(const struct exec *exec,
                                              const struct participant *own)
{
    uint64_t size = 0;
    for (uint32_t id = 0; id < exec->shard_count && exec->loader->is_memory_exceeded; id++) {
        const struct participant *other = participant_find(own->participants, own->id, id);
        size += other != NULL && other != own ? other->budget.loaded : 0;
    }
    return size;
}

static void prepare_call(struct task *task, const struct queued *queued, struct txn_command encoded)
{
    struct step *step = step_of(task->request);
    struct exec *exec = task->exec;
    bool may_block = (encoded.flags & TXN_COMMAND_MAY_BLOCK) != 0;
    buf_clear(&step->reply);
    buf_clear(&step->request.block_state);
    events_drop_held(&step->request);
    bool in_script = (encoded.flags & TXN_COMMAND_IN_SCRIPT) != 0;
    step->bound = (struct reply_bound){.size_max = in_script ? exec_script_memory_max(exec)
                                                             : RESULTS_SIZE_MAX};
    const struct call_setup setup = {
        .argv = queued->argv,
        .argc = queued->argc,
        .command = queued->command,
        .table = command_table_before_renames(exec->table),
        .reply = {&step->reply, protocol_of(encoded.flags), &step->bound},
        .database = encoded.database,
        /* The time of a service must never decrease, and its key may have been locked just now. */
        .now_us = command_is_service(queued->command) ? task->shard->now_us : step->input.time_us,
        .random = prng_next(&exec->prng),
        .session = find_session(step->participant, queued),
        .in_transaction = !may_block,
        .in_script = in_script,
        .keeps_access =
            (step->input.flags & TXN_NO_TOUCH) != 0 || (encoded.flags & TXN_COMMAND_QUIET) != 0,
        .env = &exec->env,
        .entry_size_max = find_entry_size_max(exec, &step->input),
        .gap_size = step->participant->gap_size,
        .block_state = may_block ? &step->request.block_state : NULL,
    };
    call_init(&task->call, &setup);
    call_use_shard(&task->call, task->shard->cache);
    task->call.only_checks = (encoded.flags & TXN_COMMAND_ONLY_CHECKS) != 0;
    task->call.budget = step->participant->budget;
    step->rows_before = task->shard->cache->open_size;
    task->memory = (struct task_memory){
        .loaded_elsewhere = measure_loads_of_other_shards(exec, step->participant),
        .may_fail = (step->input.flags & TXN_MAY_FAIL_IF_LARGE) != 0};
    uint64_t left = find_reply_size_left(step);
    uint64_t result_max = in_script ? large_requests_result_max(task) : UINT64_MAX;
    reply_limit_size(&task->call.reply, left < result_max ? left : result_max);
    if ((step->input.flags & TXN_IMPORTED) != 0)
        call_ignore_expiry(&task->call);
}

/* Returns false if the participant has ended instead. It cannot wait, because it holds the
 * shard. */
static bool lock_exclusively(struct participant *participant, const struct queued *queued)
{
    struct buf locks = {0};
    struct txn_lock conflict;
    locking_append(&locks, queued, true);
    const struct lock_request request = {.keys = buf_bytes(&locks)};
    bool is_granted = participant->held.is_whole ||
                      locking_acquire(&participant->locks, &request, &conflict) == LOCK_GRANTED;
    if (!is_granted)
        end_by_conflict(participant, conflict, request.keys);
    buf_free(&locks);
    return is_granted;
}

/* A read that finds expired elements cannot hide them, so it runs again as a write. So does a
 * PFCOUNT that caches its result. */
static void run_command(struct task *task, int at)
{
    struct step *step = step_of(task->request);
    const struct queued *queued = &step->input.commands[at];
    bool only_reads = !may_write(&step->input, queued) && !command_is_service(queued->command);
    budget_page_out_between_commands(task);
    prepare_call(task, queued, step->input.encoded[at]);
    if ((queued->command->runs & RUN_CHANGES_CATALOG) != 0 && task->call.session == NULL) {
        refuse_step(step, "ERR only the leader of the first shard can change records");
        return;
    }
    cache_keep_expired(task->shard->cache, only_reads);
    call_run(&task->call);
    if (task->is_aborted || !step->is_open || !step->participant->held.needs_change ||
        !lock_exclusively(step->participant, queued))
        return;
    prepare_call(task, queued, step->input.encoded[at]);
    cache_keep_expired(task->shard->cache, false);
    call_run(&task->call);
}

static uint8_t result_flags_of(const struct call *c)
{
    bool has_failed = resp_is_error(buf_bytes(c->reply.out));
    return (uint8_t)((has_failed ? TXN_RESULT_FAILED : 0) |
                     (c->fails_task ? TXN_RESULT_FAILS_TASK : 0) |
                     (c->block.is_blocked ? TXN_RESULT_BLOCKED : 0));
}

static void leave_waiter(const struct participant *participant, const struct call *c)
{
    const struct remote_origin origin = {participant->node, participant->id,
                                         participant->locks.owner.age};
    remote_waiters_add(shard_of_participant(participant), origin, c);
}

/* The error of a command names entry-max, also if the lower limit of a participant was the
 * cause. */
static void name_limit_of_participant(struct task *task)
{
    struct step *step = step_of(task->request);
    if (!call_has_exceeded_entry_size(&task->call) ||
        find_entry_size_max(task->exec, &step->input) == task->exec->limits.entry_size_max)
        return;
    buf_clear(&step->reply);
    buf_printf(&step->reply, "-%s%s\r\n", step_size_error(task->exec),
               cache_has_change_stream(task->shard->cache)
                   ? "; they count twice while the change stream is on"
                   : "");
}

/* Returns the time that the step has used since the last call. */
static uint32_t take_busy_us(struct task *task)
{
    exec_add_busy_time(task->exec, task->request);
    uint64_t busy_us = task->request->result.busy_us;
    task->request->result.busy_us = 0;
    return busy_us < UINT32_MAX ? (uint32_t)busy_us : UINT32_MAX;
}

/* The rows of a participant are also in the buffer that encodes its P row, in the entry of this
 * row, and in the participant's own copy of it. */
static uint64_t measure_cost(const struct task *task)
{
    enum { PREPARED_COPIES = 3 };
    const struct step *step = step_of(task->request);
    size_t rows = task->shard->cache->open_size;
    uint64_t cost = task->call.budget.used - step->participant->budget.used;
    return cost + (rows > step->rows_before ? PREPARED_COPIES * (rows - step->rows_before) : 0);
}

static void append_result(struct task *task, uint8_t flags)
{
    struct step *step = step_of(task->request);
    struct call *c = &task->call;
    bool is_quiet = (flags & TXN_COMMAND_QUIET) != 0;
    const struct call_counts counts = call_take_counts(c);
    counters_add_changes(task->exec, counts);
    buf_clear(&step->events);
    buf_clear(&step->changes);
    if (!is_quiet)
        events_encode_held(&step->request, &step->events);
    events_drop_held(&step->request);
    cache_take_descriptions(task->shard->cache, &step->changes);
    if (c->fails_task)
        buf_free(&step->changes);
    name_limit_of_participant(task);
    if (step->bound.is_exceeded && !step->bound.is_server_limit &&
        (flags & TXN_COMMAND_IN_SCRIPT) != 0) {
        buf_free(&step->reply);
        buf_append(&step->reply, BYTES_LITERAL("-" SCRIPT_REPLY_TOO_BIG "\r\n"));
        step->bound.is_exceeded = false;
    }
    if ((step->bound.is_exceeded && !step->bound.is_server_limit) ||
        step->results.size + step->reply.size + step->events.size + step->changes.size >
            RESULTS_SIZE_MAX) {
        refuse_step(step, TXN_TOO_LARGE "the reply of one shard exceeds 936 MiB");
        return;
    }
    if (step->bound.is_exceeded || step->reply.size > find_reply_size_left(step)) {
        refuse_step(step, CALL_NO_MEMORY);
        return;
    }
    uint64_t cost = measure_cost(task);
    txn_result_append(&step->results, &(struct txn_result){.flags = result_flags_of(c),
                                                           .hits = is_quiet ? 0 : counts.hits,
                                                           .misses = is_quiet ? 0 : counts.misses,
                                                           .checked_keys = c->checked_keys,
                                                           .changed_keys = c->changes,
                                                           .cost = cost,
                                                           .busy_us = take_busy_us(task),
                                                           .reply = buf_bytes(&step->reply),
                                                           .events = buf_bytes(&step->events),
                                                           .changes = buf_bytes(&step->changes)});
    if (step->reply.capacity > REPLY_KEPT_MAX)
        buf_free(&step->reply);
    if (step->changes.capacity > REPLY_KEPT_MAX)
        buf_free(&step->changes);
    if (c->block.is_blocked)
        leave_waiter(step->participant, c);
    step->participant->gap_size = c->gap_size;
    step->participant->budget =
        (struct call_budget){.used = c->budget.used, .loaded = c->budget.loaded};
    step->participant->has_failed = c->fails_task;
}

static bool is_described(const struct step *step)
{
    return (step->input.flags & TXN_DESCRIBED) != 0;
}

static void send_results(struct step *step)
{
    struct participant *participant = step->participant;
    const struct object_cache *cache = shard_of_participant(participant)->cache;
    participant->has_changes = participant->held.is_whole ? cache_has_changes(cache)
                                                          : held_has_objects(&participant->held) ||
                                                                participant->position.size > 0;
    participant->active_us = participant->participants->exec->now.boot_us;
    step->is_open = false;
    if ((step->input.flags & TXN_ANNOUNCES) != 0)
        shard_announce_new_commit(step->es->shard, participant->active_us);
    participant->wakes = cache_has_awaited_changes(cache, &participant->held);
    participant_send(
        participant,
        (struct txn_message){.kind = TXN_RESULT,
                             .flags = (uint16_t)((participant->has_changes ? TXN_HAS_CHANGES : 0) |
                                                 (participant->wakes ? TXN_WAKES : 0) |
                                                 (is_described(step) ? TXN_DESCRIBED : 0)),
                             .term = participant->term,
                             .index = shard_applied_index(step->es->shard),
                             .time_us = step->input.locked_us,
                             .expiry_ms = (uint64_t)cache_take_noted_expiry(&participant->held),
                             .payload = buf_bytes(&step->results)});
    buf_free(&step->results);
    if (NODE_MUTANT(txn_reader_unlocks_early) && !participant->has_changes &&
        !participant->held.is_whole)
        locking_release(&participant->locks);
}

/* Lets other shards continue after each slice of a long step. */
static bool may_run_command(struct task *task, int at)
{
    struct step *step = step_of(task->request);
    if (at > 0 && (uint64_t)at % task->exec->env.long_work_min == 0 && !task->is_aborted) {
        schedule_turn_now(task->exec);
        (void)task_wait_for_next_turn(task, TASK_KEEPS_NOTHING);
    }
    return !task->is_aborted && step->is_open && !step->participant->has_failed;
}

/* Admission has examined only the first shard of the request, and a full sync deletes the data of
 * the shards one after the other. A whole participant may be that of a FLUSHALL, which
 * ends the mode ABANDONED. */
static void refuse_if_data_are_incomplete(struct step *step)
{
    enum upstream_mode mode = catalog_upstream_mode(step->es->catalog);
    bool may_flush = mode == UPSTREAM_ABANDONED && step->traits.is_whole;
    if (upstream_is_incomplete(mode) && !may_flush && step->is_open &&
        (step->input.flags & TXN_IMPORTED) == 0 && !NODE_MUTANT(import_shows_incomplete_shards))
        refuse_step(step, following_loading_error(step->es->exec));
}

/* After an abort of the task, the participant may be freed, and the object cache must not be
 * used. */
static void execute_commands(struct task *task)
{
    struct step *step = step_of(task->request);
    cache_describe_held_changes(task->shard->cache, is_described(step));
    refuse_if_data_are_incomplete(step);
    for (int at = 0; at < step->input.count && may_run_command(task, at); at++) {
        run_command(task, at);
        if (!task->is_aborted && step->is_open)
            append_result(task, step->input.encoded[at].flags);
    }
    if (!task->is_aborted && step->is_open)
        send_results(step);
}

/* The task must end without a reply, a gate, a block or events: the coordinator has them. */
static void clear_call(struct task *task)
{
    struct step *step = step_of(task->request);
    buf_clear(&step->reply);
    events_drop_held(&step->request);
    call_init(&task->call, &(struct call_setup){.argv = &STEP_NAME,
                                                .argc = 1,
                                                .command = &STEP_COMMAND,
                                                .reply = step->request.reply,
                                                .env = &task->exec->env});
}

static void execute_step(struct task *task)
{
    struct step *step = step_of(task->request);
    cache_begin_holding(task->shard->cache, &step->participant->held);
    execute_commands(task);
    clear_call(task);
    if (task->is_aborted)
        return;
    (void)cache_end_holding(task->shard->cache);
    leave_participant(step);
}

/* ---- whole participants ---- */

/* The changes of a whole participant are undone by a return to the applied state. A stall is
 * reported by participants_continue, which closes the step. Returns false if the task was
 * aborted. */
static bool wait_until_all_is_applied(struct task *task)
{
    struct exec_shard *es = task->shard;
    open_entry_close(es);
    while (step_of(task->request)->is_open &&
           (shard_applied_index(es->shard) < shard_last_index(es->shard) ||
            cache_has_applied_changes(es->cache) || es->large.entry != NULL)) {
        if (task_wait_for_next_turn(task, TASK_KEEPS_NOTHING) == TASK_ABORTED)
            return false;
    }
    open_entry_begin(es);
    return true;
}

/* The later steps of a whole participant pass no admission, because their task holds the shard. */
static void refuse_if_writes_are_refused(struct step *step)
{
    const struct exec *exec = step->es->exec;
    for (int i = 0; i < step->input.count && step->is_open && exec->refusal.error != NULL; i++) {
        const struct command *command = step->input.commands[i].command;
        if (request_command_writes(command) && (command->runs & RUN_MAKES_ROOM) == 0)
            refuse_step(step, exec->refusal.error);
    }
}

static void execute_steps_of_whole_participant(struct task *task)
{
    struct step *step = step_of(task->request);
    clear_call(task);
    if (!wait_until_all_is_applied(task))
        return;
    if (!step->is_open) {
        leave_participant(step);
        return;
    }
    cache_begin_holding(task->shard->cache, &step->participant->held);
    watch_hold_notifications(task->shard->watches);
    while (step->participant != NULL && !task->is_aborted) {
        refuse_if_writes_are_refused(step);
        execute_commands(task);
        clear_call(task);
        step->is_idle = !task->is_aborted;
        if (step->is_idle)
            (void)task_suspend(task, TASK_KEEPS_NOTHING);
    }
}

/* ---- starting ---- */

static uint64_t find_change_index(const struct object_cache *cache, struct txn_lock lock)
{
    uint64_t newest = 0;
    CACHE_FOR_EACH(database, cache) {
        const struct keyspace *keyspace = database->keyspace;
        if (keyspace->table.count == 0 ||
            lock.keyspace != (keyspace_is_internal(keyspace) ? database->number : 0))
            continue;
        uint16_t slot = database->number == KEYSPACE_TOKENS
                            ? TOKEN_SLOT
                            : keyspace_slot_of_key(cache, keyspace, lock.key);
        const struct object *object =
            table_find(&keyspace->table, cache_key_order(cache, slot, lock.key), lock.key);
        uint64_t index = cache_object_change_index(cache, keyspace, object);
        newest = index > newest ? index : newest;
    }
    return newest;
}

/* The participant must not show or keep a change that another leader may replace: its transaction
 * commits in another log. A lock of a service covers several keys, so it waits for all earlier
 * changes, and for later conversions of locked keys. Its actions also read the definitions. */
static bool has_unapplied_keys(struct step *step, const struct object_cache *cache)
{
    struct txn_lock lock;
    if (step->input.last_change_index == 0)
        step->input.last_change_index = cache_last_change_index(cache) + 1;
    if (catalog_definition_index(cache->catalog) > cache->released)
        return true;
    if (cache_last_change_index(cache) == 0)
        return false;
    uint64_t earlier = step->input.last_change_index - 1;
    uint64_t converted = step->es->locks.converted_index;
    uint64_t service_index = converted > earlier ? converted : earlier;
    for (struct bytes rest = buf_bytes(&step->input.locks); txn_lock_next(&rest, &lock);) {
        uint64_t index =
            keyspace_is_of_service(lock.keyspace) ? service_index : find_change_index(cache, lock);
        bool is_ignored = NODE_MUTANT(txn_participant_reads_uncommitted) && !lock.is_exclusive;
        if (index > cache->released && !is_ignored)
            return true;
    }
    return cache->map_index > cache->released;
}

/* A series of whole participants would never leave the shard to expiry, eviction, the deletion of D
 * rows and the other background work. So each of them first waits until that work has run once. */
static bool awaits_background_work(struct step *step)
{
    uint64_t count = step->participant->participants->background_count;
    if (step->input.background_count == 0)
        step->input.background_count = count + 1;
    return count < step->input.background_count;
}

static void load_keys(struct exec_shard *es, struct step *step, int at)
{
    const struct queued *queued = &step->input.commands[at];
    int database = command_keyspace(queued->command, step->input.encoded[at].database);
    struct keyspace *keyspace = cache_keyspace(es->cache, database);
    if (keyspace->is_complete)
        return;
    bool needs_value = batch_preload_needs_values(queued);
    struct command_key_list list;
    command_key_list_init(&list, queued->command, queued->argv, queued->argc);
    for (int i = 0; i < list.count; i++) {
        struct bytes key = queued->argv[list.keys[i].position];
        uint64_t order;
        struct object *object;
        if (!loader_has_room(es->exec) ||
            !batch_preload_needs_key(es, keyspace, key, needs_value, &order, &object))
            continue;
        struct load *load = loader_load_key(es, keyspace, order, key, object, needs_value);
        if (load != NULL)
            loader_join(load, &step->request);
    }
    command_key_list_fini(&list);
}

/* Returns whether the step has a batch preload, which this function begins if one is needed. */
static bool begin_batch_preload(struct exec_shard *es, struct step *step)
{
    struct request *request = &step->request;
    if (request->wait.batch_preload != NULL ||
        !batch_preload_is_needed(step->input.commands, step->input.count))
        return request->wait.batch_preload != NULL;
    for (int at = 0; at < step->input.count; at++) {
        int database = step->input.encoded[at].database;
        if (cache_keyspace(es->cache, database)->is_complete &&
            !command_is_service(step->input.commands[at].command))
            continue;
        if (request->wait.batch_preload == NULL)
            batch_preload_begin(es, request);
        batch_preload_add(request, &step->input.commands[at], database);
    }
    return request->wait.batch_preload != NULL;
}

static enum exec_result start_task(struct exec_shard *es, struct step *step)
{
    struct participant *participant = step->participant;
    open_entry_begin(es);
    if (cache_has_change_stream(es->cache))
        step->input.flags |= TXN_DESCRIBED;
    if (step->input.count == 0 && !participant->held.is_whole) {
        send_results(step);
        leave_participant(step);
        return gate_complete_request(es->exec, &step->request, 0);
    }
    return task_resume(
        task_new(es->exec, &step->request, es, false,
                 participant->held.is_whole ? execute_steps_of_whole_participant : execute_step));
}

enum exec_result step_start_task(struct exec_shard *es, struct request *request)
{
    struct step *step = step_of(request);
    ASSERT(step->is_open && step->input.has_locks);
    if (step->traits.is_whole && awaits_background_work(step)) {
        schedule_turn_now(es->exec);
        return schedule_in_shard_queue(es, request);
    }
    if (has_unapplied_keys(step, es->cache) || staging_is_unapplied(step->participant))
        return schedule_in_shard_queue(es, request);
    if (cache_has_frozen_value(es->cache) && paging_would_disturb_conversion(es, request))
        loader_join(loader_await_conversion(es), request);
    bool is_bulk = begin_batch_preload(es, step);
    if (is_bulk && batch_preload_continue(request))
        return EXEC_WAITING;
    bool preloads = !is_bulk && request->wait.load_rounds < LOAD_ROUNDS_MAX;
    for (int at = 0; at < step->input.count && preloads; at++)
        load_keys(es, step, at);
    return request->wait.loads_left > 0 ? schedule_after_loads(request) : start_task(es, step);
}
