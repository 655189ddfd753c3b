#include "exec/multikey/services.h"

#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "commands/service/operation.h"
#include "commands/service/step.h"
#include "exec/state/state.h"

#define INVALID_RESULT BYTES_LITERAL("ERR a shard has sent an invalid result of an action")

struct action_run {
    struct txn *txn;
    struct call *c;
    struct buf answers;
    size_t copied; /* into `answers` since the last pause */
};

static struct txn_call make_call(const struct action_run *run, const struct service_action *action,
                                 uint8_t flags)
{
    const struct exec *exec = txn_exec(run->txn);
    int argc = SERVICE_STEP_ACTION_AT + action->argc;
    struct bytes *argv = txn_allocate(run->txn, (size_t)argc * sizeof(*argv));
    service_make_step(action, argv);
    uint16_t slot = service_slot_of_key(exec->slot_map->rules, action->command->service->keyspace,
                                        argv[SERVICE_STEP_SUBJECT_AT]);
    return (struct txn_call){.shard = slot_map_shard_of_slot(exec->slot_map, slot),
                             .flags = flags | TXN_COMMAND_INTERNAL,
                             .argv = argv,
                             .argc = argc};
}

static bool fail(const struct action_run *run, struct bytes reply)
{
    struct bytes error = resp_error_text(reply);
    txn_fail(run->txn, error.size > 0 ? error : INVALID_RESULT);
    return false;
}

/* ---- operations ---- */

struct operation {
    struct bytes encoded;
    struct bytes argv[SERVICE_OPERATION_ARGC];
    bool is_in_all_shards;
    size_t call_count;
};

static bool read_operation(struct fields *fields, struct operation *operation)
{
    *operation = (struct operation){.encoded = fields->rest};
    for (int i = 1; i < SERVICE_OPERATION_ARGC; i++)
        operation->argv[i] = read_sized(fields);
    operation->encoded.size -= fields->rest.size;
    struct bytes *name = &operation->argv[1];
    operation->is_in_all_shards = name->size > 0 && name->data[0] == SERVICE_ALL_SHARDS_MARK;
    if (operation->is_in_all_shards)
        *name = bytes_skip(*name, 1);
    return !fields->is_short;
}

static void add_answer(struct action_run *run, const struct operation *query, struct bytes answer)
{
    put_sized(&run->answers, query->encoded);
    put_sized(&run->answers, answer);
    run->copied += answer.size;
}

static bool is_operation(const struct operation *operation, const struct service_operation *kind)
{
    return bytes_equal(operation->argv[1], bytes_of_string(kind->name));
}

static bool answer_if_local(struct action_run *run, const struct operation *query)
{
    bool is_permission = is_operation(query, &service_permission_query);
    if (!is_permission && !is_operation(query, &service_large_read_query))
        return false;
    struct buf answer = {0};
    if (is_permission)
        service_permission_query.function(run->c, query->argv[2], query->argv[3], &answer);
    add_answer(run, query, buf_bytes(&answer));
    buf_free(&answer);
    return true;
}

/* A split ends the attempt at a participant that knows more shards than this node (L14). */
static void add_calls(const struct action_run *run, const struct command *command,
                      struct operation *operation, struct buf *calls)
{
    const struct service_action action = {.command = command,
                                          .argv = operation->argv,
                                          .argc = SERVICE_OPERATION_ARGC,
                                          .is_in_all_shards = operation->is_in_all_shards,
                                          .precedes_changes =
                                              (run->c->command->flags & CMD_WRITE) != 0};
    struct txn_call call = make_call(run, &action, 0);
    const struct exec *exec = txn_exec(run->txn);
    bool is_spread = operation->is_in_all_shards && slot_spreads_services(exec->slot_map->rules);
    operation->call_count = is_spread ? exec->shard_count : 1;
    for (uint32_t shard = 0; shard < operation->call_count; shard++) {
        if (is_spread)
            call.shard = shard;
        buf_append(calls, bytes_of(&call, sizeof(call)));
    }
}

static bool read_answer(const struct action_run *run, const struct txn_call *call,
                        struct bytes *answer)
{
    struct service_result result;
    if (!service_decode_result(call->result.reply, &result))
        return fail(run, call->result.reply);
    return resp_read_bulk(&result.reply, answer) || fail(run, result.reply);
}

static bool read_answers(struct action_run *run, const struct operation *operation,
                         const struct txn_call *calls, bool is_query)
{
    struct buf joined = {0};
    struct bytes answer = {0};
    bool is_valid = true;
    for (size_t i = 0; i < operation->call_count && is_valid; i++) {
        is_valid = read_answer(run, &calls[i], &answer);
        if (is_valid && operation->is_in_all_shards)
            put_sized(&joined, answer);
    }
    if (is_valid && is_query)
        add_answer(run, operation, operation->is_in_all_shards ? buf_bytes(&joined) : answer);
    buf_free(&joined);
    return is_valid;
}

/* Executes the queries or the orders of a step. They cause no further ones. */
static bool execute_operations(struct action_run *run, const struct command *command,
                               struct bytes encoded)
{
    bool is_query = command == &command->service->query;
    struct operation next;
    size_t count = 0;
    for (struct fields fields = fields_of(encoded); fields.rest.size > 0; count++) {
        if (!read_operation(&fields, &next))
            return fail(run, (struct bytes){0});
        if (next.is_in_all_shards && !is_query && !txn_require_scope(run->txn, TXN_SCOPE_CLUSTER))
            return false;
        if (is_operation(&next, &service_large_read_query) && !service_begin_large_read(run->c))
            return false;
    }
    struct operation *operations = txn_allocate(run->txn, (count + 1) * sizeof(*operations));
    struct buf list = {0};
    count = 0;
    for (struct fields fields = fields_of(encoded); read_operation(&fields, &operations[count]);) {
        if (!answer_if_local(run, &operations[count]))
            add_calls(run, command, &operations[count++], &list);
    }
    struct txn_call *calls = (void *)list.data;
    bool is_running = count == 0 || txn_execute(run->txn, calls, list.size / sizeof(*calls));
    for (size_t i = 0; i < count && is_running; calls += operations[i++].call_count)
        is_running = read_answers(run, &operations[i], calls, is_query) &&
                     txn_pause_after_copy(run->txn, &run->copied);
    buf_free(&list);
    return is_running;
}

/* ---- the action ---- */

static bool may_use_all_keys(const struct action_run *run)
{
    return run->c->session == NULL ||
           txn_exec(run->txn)->sessions.permissions->digest(run->c->session) == 0;
}

static bool repeat_until_answered(struct action_run *run, struct service_result *result)
{
    const struct call *c = run->c;
    struct service_action action = {.command = c->command,
                                    .argv = c->argv,
                                    .argc = c->argc,
                                    .permits_all = may_use_all_keys(run)};
    do {
        action.answers = buf_bytes(&run->answers);
        struct txn_call call = make_call(run, &action, txn_reply_flags(c));
        if (!txn_execute(run->txn, &call, 1))
            return false;
        if (!service_decode_result(call.result.reply, result))
            return fail(run, call.result.reply);
        if (!execute_operations(run, &c->command->service->order, result->orders) ||
            !execute_operations(run, &c->command->service->query, result->queries))
            return false;
    } while (result->queries.size > 0);
    return true;
}

/* An action that would wait continues at once as a request of one shard, which then waits in the
 * usual way. */
static bool block_action(struct call *c, int64_t wait_ms)
{
    call_retry_after(c, 1);
    call_await_service_key(c);
    return call_block(c, wait_ms, bytes_of(NULL, 0));
}

bool multikey_run_service_action(struct txn *txn, struct call *c)
{
    struct action_run run = {.txn = txn, .c = c};
    struct service_result result;
    bool is_running = repeat_until_answered(&run, &result);
    buf_free(&run.answers);
    if (is_running &&
        (result.has_failed || result.wait_ms <= 0 || !block_action(c, result.wait_ms)))
        txn_pass_reply(c, &(struct txn_result){.flags = result.has_failed ? TXN_RESULT_FAILED : 0,
                                               .reply = result.reply});
    return is_running;
}
