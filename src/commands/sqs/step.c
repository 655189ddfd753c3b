#include "commands/sqs/step.h"

#include "commands/core/command_rows.h"
#include "commands/core/call_run.h"
#include "commands/sqs/move.h"
#include "commands/sqs/overview.h"
#include "commands/sqs/queue_commands.h"
#include "commands/sqs/redrive.h"
#include "commands/sqs/tasks.h"

/* ---- operations ---- */

static void run_operation(struct call *c, const struct sqs_operation *const *operations)
{
    while (*operations != NULL && !bytes_equal(c->argv[1], bytes_of_string((*operations)->name)))
        operations++;
    if (*operations == NULL) {
        call_error_syntax(c);
        return;
    }
    struct buf answer = {0};
    (*operations)->function(c, c->argv[SQS_QUEUE_AT], c->argv[SQS_QUEUE_AT + 1], &answer);
    if (!c->has_failed)
        reply_bulk(&c->reply, buf_bytes(&answer));
    buf_free(&answer);
}

static void run_query(struct call *c)
{
    static const struct sqs_operation *const queries[] = {
        &catalog_page_query, &redrive_objection_query, &sqs_depths_query, &sqs_target_query, NULL};
    run_operation(c, queries);
}

static void run_order(struct call *c)
{
    static const struct sqs_operation *const orders[] = {&catalog_add_order, &catalog_remove_order,
                                                         &move_tasks_step_order,
                                                         &sqs_add_message_order, NULL};
    run_operation(c, orders);
}

const struct command sqs_query_command = {.name = "sqs-query",
                                          .arity = SQS_OPERATION_ARGC,
                                          .flags = CMD_READONLY,
                                          .runs = RUN_SQS | RUN_SUSPENDS | RUN_NO_TOUCH,
                                          .function = run_query};

const struct command sqs_order_command = {.name = "sqs-order",
                                          .arity = SQS_OPERATION_ARGC,
                                          .flags = CMD_WRITE,
                                          .runs = RUN_SQS | RUN_SUSPENDS,
                                          .function = run_order};

bool sqs_unwrap_reply(struct bytes reply, struct bytes *bytes)
{
    const uint8_t *end = reply.size == 0 ? NULL : memchr(reply.data, '\n', reply.size);
    size_t rest = end == NULL ? 0 : reply.size - (size_t)(end + 1 - reply.data);
    if (rest < 2 || reply.data[0] != '$')
        return false;
    *bytes = bytes_of(end + 1, rest - 2);
    return true;
}

/* ---- running a step ---- */

static const struct command *find_action(struct bytes name)
{
    if (bytes_is_word(name, sqs_query_command.name))
        return &sqs_query_command;
    if (bytes_is_word(name, sqs_order_command.name))
        return &sqs_order_command;
    for (const struct command *at = sqs_actions; at->name != NULL; at++) {
        if (bytes_is_word(name, at->name))
            return at;
    }
    return NULL;
}

static bool decode_step(const struct call *c, struct sqs_action *action)
{
    *action = (struct sqs_action){.permits_all = c->argv[2].size > 0,
                                  .answers = c->argv[3],
                                  .command = find_action(c->argv[4]),
                                  .argv = c->argv + SQS_STEP_ACTION_AT,
                                  .argc = c->argc - SQS_STEP_ACTION_AT};
    return action->command != NULL && command_uses_queues(action->command) &&
           command_arity_fits(action->command, action->argc) &&
           (action->command->flags & CMD_WRITE & ~c->command->flags) == 0;
}

static void reply_result(struct call *c, const struct sqs_remote *remote, bool has_failed,
                         struct bytes reply)
{
    struct buf result = {0};
    put_u8(&result, has_failed);
    put_u64(&result, (uint64_t)remote->wait_ms);
    sqs_put_text(&result, buf_bytes(&remote->queries));
    sqs_put_text(&result, buf_bytes(&remote->orders));
    sqs_put_text(&result, reply);
    reply_bulk(&c->reply, buf_bytes(&result));
    buf_free(&result);
}

static void run_step(struct call *c)
{
    struct sqs_action action;
    if (!decode_step(c, &action)) {
        call_error_syntax(c);
        return;
    }
    struct sqs_remote remote;
    struct buf reply = {0};
    sqs_remote_init(&remote, c->argv[SQS_STEP_SUBJECT_AT], action.permits_all, action.answers);
    bool has_failed =
        call_run_queue_action(c, &remote, action.command, action.argv, action.argc, &reply);
    if (c->fails_run)
        reply_append(&c->reply, buf_bytes(&reply));
    else
        reply_result(c, &remote, has_failed, buf_bytes(&reply));
    sqs_remote_fini(&remote);
    buf_free(&reply);
}

bool sqs_decode_result(struct bytes reply, struct sqs_result *result)
{
    struct bytes bytes = {0};
    bool is_bulk = sqs_unwrap_reply(reply, &bytes);
    struct fields fields = fields_of(bytes);
    result->has_failed = read_u8(&fields) != 0;
    result->wait_ms = (int64_t)read_u64(&fields);
    result->queries = sqs_read_text(&fields);
    result->orders = sqs_read_text(&fields);
    result->reply = sqs_read_text(&fields);
    return is_bulk && fields_are_complete(&fields);
}

/* Indexed by whether the step may write. */
static const struct command step_commands[] = {
    {.name = "sqs-read-step",
     .arity = -SQS_STEP_ACTION_AT - 1,
     .flags = CMD_READONLY,
     .runs = RUN_SQS | RUN_SUSPENDS,
     .key_specs = {KEY_AT(SQS_STEP_SUBJECT_AT, KEY_NOT_KEY | KEY_RO)},
     .function = run_step},
    {.name = "sqs-write-step",
     .arity = -SQS_STEP_ACTION_AT - 1,
     .flags = CMD_WRITE,
     .runs = RUN_SQS | RUN_SUSPENDS | RUN_MAKES_ROOM,
     .key_specs = {KEY_AT(SQS_STEP_SUBJECT_AT, KEY_NOT_KEY | KEY_RW)},
     .function = run_step},
};

const struct command *sqs_find_step_command(struct bytes name)
{
    for (size_t i = 0; i < COUNT_OF(step_commands); i++) {
        if (bytes_is_word(name, step_commands[i].name))
            return &step_commands[i];
    }
    return NULL;
}

/* ---- making a step ---- */

static struct bytes find_subject(const struct sqs_action *action)
{
    const struct command *command = action->command;
    struct bytes source;
    if (command == &sqs_query_command || command == &sqs_order_command ||
        command->key_specs[0].begin != KEY_BEGIN_NONE)
        return action->argv[SQS_QUEUE_AT];
    bool lists_queues =
        command->function == sqs_list_queues || command->function == sqs_describe_queues;
    return !lists_queues && move_tasks_find_source(action->argv, action->argc, &source)
               ? source
               : CATALOG_QUEUES_KEY;
}

void sqs_make_step(const struct sqs_action *action, struct bytes *argv)
{
    argv[0] = bytes_of_string(step_commands[(action->command->flags & CMD_WRITE) != 0].name);
    argv[SQS_STEP_SUBJECT_AT] = find_subject(action);
    argv[2] = bytes_of_string(action->permits_all ? "1" : "");
    argv[3] = action->answers;
    argv[4] = bytes_of_string(action->command->name);
    memcpy(argv + SQS_STEP_ACTION_AT, action->argv, (size_t)action->argc * sizeof(*argv));
}
