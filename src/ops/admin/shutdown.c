#include "ops/admin/shutdown.h"

#include "commands/core/call.h"
#include "ops/export/saves.h"
#include "server/request/finish.h"
#include "server/session/session.h"

struct shutdown_words {
    bool is_save, is_nosave, is_now, is_force, is_abort;
};

static bool parse_shutdown_options(struct call *c, struct shutdown_words *words)
{
    *words = (struct shutdown_words){0};
    for (int i = 1; i < c->argc; i++) {
        if (call_is_word(c, i, "save"))
            words->is_save = true;
        else if (call_is_word(c, i, "nosave"))
            words->is_nosave = true;
        else if (call_is_word(c, i, "now"))
            words->is_now = true;
        else if (call_is_word(c, i, "abort"))
            words->is_abort = true;
        else if (call_is_word(c, i, "force"))
            words->is_force = true;
        else
            return false;
    }
    if (words->is_abort)
        return c->argc == 2;
    return !(words->is_save && words->is_nosave);
}

static void fail_shutdown(struct session *session, void *state)
{
    (void)state;
    session_fail_waiting_request(session, "ERR Errors trying to SHUTDOWN. Check logs.");
}

static bool is_cancelled(struct session *session, void *state)
{
    const struct shutdown *shutdown = state;
    (void)session;
    return !shutdown->request.is_requested && shutdown->save_number == 0;
}

/* As with Redis, the end of the connection shows that the process has ended. */
static const struct wait_kind shutdown_wait = {.name = "shutdown",
                                               .is_over = is_cancelled,
                                               .resume = fail_shutdown,
                                               .at_stop = WAIT_STOP_KEEPS};

void shutdown_init(struct shutdown *shutdown, struct saves *saves)
{
    *shutdown = (struct shutdown){.saves = saves};
}

void shutdown_update(struct shutdown *shutdown)
{
    if (shutdown->save_number == 0 || saves_ended_count(shutdown->saves) < shutdown->save_number)
        return;
    shutdown->save_number = 0;
    if (!shutdown->request.is_requested &&
        (shutdown->is_forced || saves_last_error(shutdown->saves) == NULL))
        shutdown->request = shutdown->after_save;
}

static void abort_shutdown(struct call *c, struct shutdown *shutdown)
{
    if (is_cancelled(c->session, shutdown)) {
        call_error(c, "ERR No shutdown in progress.");
        return;
    }
    shutdown_init(shutdown, shutdown->saves);
    waits_end_all(&c->session->sessions->waits, &shutdown_wait);
    reply_ok(&c->reply);
}

/* SHUTDOWN. The client gets no reply until the process ends, its save fails, or another client
 * sends SHUTDOWN ABORT. Only SAVE writes an RDB file, because all acknowledged writes are already
 * durable. So NOSAVE has no effect. */
static void shutdown_command(struct call *c)
{
    struct shutdown *shutdown = call_context(c);
    struct shutdown_words words;
    if (!parse_shutdown_options(c, &words)) {
        call_error_syntax(c);
        return;
    }
    if (words.is_abort) {
        abort_shutdown(c, shutdown);
        return;
    }
    struct shutdown_request request = {true, words.is_now || shutdown->request.is_now};
    if (words.is_save) {
        shutdown->save_number = saves_request(shutdown->saves);
        shutdown->after_save = request;
        shutdown->is_forced = words.is_force;
    } else {
        shutdown->request = request;
    }
    session_wait(c->session, &shutdown_wait, shutdown, WAIT_NO_DEADLINE);
}

static const struct command_history shutdown_history[] = {
    {"7.0.0", "Added the `NOW`, `FORCE` and `ABORT` modifiers."},
    {0},
};

const struct command shutdown_commands[] = {
    {
        .name = "shutdown",
        .summary = "Stops the server.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_NO_MULTI | CMD_SENTINEL |
                 CMD_ALLOW_BUSY,
        .runs = RUN_LOCAL,
        .function = shutdown_command,
        .syntax = "[NOSAVE | SAVE] [NOW]@7.0.0 [FORCE]@7.0.0 [ABORT]@7.0.0",
        .history = shutdown_history,
    },
    {0},
};
