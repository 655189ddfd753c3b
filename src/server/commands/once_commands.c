#include "server/commands/once_commands.h"

#include "commands/command_rows.h"
#include "exec/request/once.h"
#include "server/session/session.h"
#include "server/state.h"
#include "server/session/transaction.h"

bool once_ends_transaction(const struct session *session)
{
    const struct request *request = &session->request;
    if (session->transaction == NULL || request->argc != ONCE_ARGUMENTS + 1)
        return false;
    const struct command *inner =
        command_table_find(session->server->table, request->argv[ONCE_ARGUMENTS]);
    return inner != NULL && (inner->runs & RUN_QUEUE) != 0;
}

void once_unwrap_request(struct session *session)
{
    struct request *request = &session->request;
    ASSERT(request->argc >= ONCE_ARGUMENTS + 1 && request->token == NULL);
    request->token = &request->argv[1];
    request->argv += ONCE_ARGUMENTS;
    request->argc -= ONCE_ARGUMENTS;
}

bool once_accepts_command(const struct command *command)
{
    enum { REFUSED = RUN_LOCAL | RUN_ALL_SHARDS | RUN_INTERLEAVED | RUN_CHANGES_RECORDS };
    return (command->runs & RUN_QUEUE) != 0 || (command->runs & REFUSED) == 0;
}

static bool may_run_in_transaction(const struct command *command)
{
    return (command->runs & (RUN_LOCAL | RUN_ALL_SHARDS)) == 0 ||
           command_has_trait(command, TRAIT_ANY_NODE);
}

const struct command *once_find_refused_command(const struct transaction *transaction)
{
    const struct queued *queue = (const struct queued *)(const void *)transaction->queue.data;
    for (int i = 0; i < transaction->count; i++) {
        if (!may_run_in_transaction(queue[i].command))
            return queue[i].command;
    }
    return NULL;
}

/* Never called: the server executes the command inside of ONCE instead. */
static void once(struct call *c)
{
    (void)c;
    UNREACHABLE();
}

static const struct argument once_arguments[] = {
    ARGUMENT("token", ARG_STRING),
    ARGUMENT("command", ARG_STRING),
    {.name = "arg", .type = ARG_STRING, .flags = ARG_OPTIONAL | ARG_MULTIPLE},
    ARGUMENTS_END,
};

const struct command once_commands[] = {
    {
        .name = "once",
        .summary = "Executes a command once for each token. Repeated requests get the same reply.",
        .complexity = "Depends on the command.",
        .since = "7.2.0",
        .group = GROUP_TRANSACTIONS,
        .arity = -3,
        .flags = CMD_WRITE | CMD_NOSCRIPT,
        .runs = RUN_LOCAL | RUN_WRAPS | RUN_UNQUEUED,
        .function = once,
        .key_specs = {{.begin = KEY_BEGIN_UNKNOWN,
                       .find = KEY_FIND_UNKNOWN,
                       .flags = KEY_RW | KEY_INCOMPLETE,
                       .notes = "The keys are those of the inner command."}},
        .arguments = once_arguments,
    },
    {.name = NULL},
};
