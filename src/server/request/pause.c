/* CLIENT PAUSE. With the mode WRITE, a transaction is delayed if any of its commands may change
 * data. */
#include "server/request/pause.h"

#include "server/state.h"
#include "server/commands/transaction_commands.h"

static bool may_change_data(const struct server *server, const struct command *command,
                            const struct bytes *argv)
{
    if ((command->flags & (CMD_WRITE | CMD_MAY_REPLICATE)) == 0)
        return false;
    return (command->runs & RUN_SCRIPT) == 0 ||
           !exec_script_is_readonly(server->exec, command, argv);
}

static bool transaction_may_change_data(const struct server *server,
                                        struct transaction *transaction)
{
    if ((transaction->flags & (CMD_WRITE | CMD_MAY_REPLICATE)) == 0)
        return false;
    const struct queued *queue = transaction_finish_queue(transaction);
    for (int i = 0; i < transaction->count; i++) {
        if (may_change_data(server, queue[i].command, queue[i].argv))
            return true;
    }
    return false;
}

static const struct wait_kind paused = {.is_blocked = wait_is_always_blocked};

bool pause_delay_if_needed(struct session *session, const struct command *command)
{
    struct server *server = session->server;
    ASSERT(server_is_paused(server) && session->request_state == REQUEST_READY);
    bool runs_transaction = (command->runs & RUN_QUEUE) != 0 && transaction_can_run(session);
    const struct request *request = &session->request;
    if ((command->runs & RUN_INTERNAL) != 0)
        return false;
    if (!server->pause.is_all && request->token == NULL &&
        !may_change_data(server, command, request->argv) &&
        !(runs_transaction && transaction_may_change_data(server, session->transaction)))
        return false;
    session_delay(session, &paused, WAIT_NO_DEADLINE);
    return true;
}

void pause_begin(struct server *server, uint64_t until_us, bool is_all)
{
    ASSERT(until_us >= server->now.boot_us);
    if (until_us > server->pause.until_us)
        server->pause.until_us = until_us;
    server->pause.is_all |= is_all;
    exec_keep_expired_keys(server->exec, true);
}

void pause_end(struct server *server)
{
    server->pause = (struct pause){0};
    exec_keep_expired_keys(server->exec, false);
    waits_end_all(&server->waits, &paused);
}
