#include "server/request/once.h"

#include "exec/request/once.h"
#include "server/session/session.h"

bool once_ends_transaction(const struct session *session)
{
    const struct request *request = session->request;
    if (session->transaction == NULL || request->argc != ONCE_ARGUMENTS + 1)
        return false;
    const struct command *inner =
        command_table_find(session->sessions->table, request->argv[ONCE_ARGUMENTS]);
    return inner != NULL && (inner->runs & RUN_QUEUE) != 0;
}

void once_unwrap_request(struct session *session)
{
    struct request *request = session->request;
    ASSERT(request->argc >= ONCE_ARGUMENTS + 1 && request->token == NULL);
    request->token = &request->argv[1];
    request->argv += ONCE_ARGUMENTS;
    request->argc -= ONCE_ARGUMENTS;
}

bool once_accepts_command(const struct command *command)
{
    enum { REFUSED = RUN_LOCAL | RUN_ALL_SHARDS | RUN_INTERLEAVED | RUN_CHANGES_CATALOG };
    return (command->runs & RUN_QUEUE) != 0 || (command->runs & REFUSED) == 0;
}

bool once_is_for_service(const struct command_table *table, const struct bytes *argv, int argc)
{
    const struct command *outer = argc > ONCE_ARGUMENTS ? command_table_find(table, argv[0]) : NULL;
    if (outer == NULL || (outer->runs & RUN_WRAPS) == 0)
        return false;
    const struct command *container;
    const struct command *inner =
        command_table_resolve(table, argv + ONCE_ARGUMENTS, argc - ONCE_ARGUMENTS, &container);
    return inner != NULL && command_is_service_write(inner);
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
