#include "admin/process/shutdown.h"

#include "commands/call.h"
#include "commands/command_rows.h"
#include "server/request/finish.h"
#include "server/session/session.h"

struct shutdown_words {
    bool is_save, is_nosave, is_now, is_abort;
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
        else if (!call_is_word(c, i, "force"))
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

/* As with Redis, the end of the connection shows that the process has ended. */
static const struct wait_kind shutdown_wait = {
    .name = "shutdown", .resume = fail_shutdown, .at_stop = WAIT_STOP_KEEPS};

/* SHUTDOWN. The client gets no reply until the process ends or another client sends
 * SHUTDOWN ABORT. SAVE and NOSAVE have no effect, because all acknowledged writes are
 * already durable. FORCE has none, because the node also stops if LevelDB cannot be written. These
 * words are accepted because existing scripts use them. */
static void shutdown_command(struct call *c)
{
    struct shutdown_request *request = call_context(c);
    struct shutdown_words words;
    if (!parse_shutdown_options(c, &words)) {
        call_error_syntax(c);
        return;
    }
    if (words.is_abort) {
        if (!request->is_requested) {
            call_error(c, "ERR No shutdown in progress.");
            return;
        }
        *request = (struct shutdown_request){0};
        waits_end_all(&c->session->sessions->waits, &shutdown_wait);
        reply_ok(&c->reply);
        return;
    }
    request->is_requested = true;
    request->is_now |= words.is_now;
    session_wait(c->session, &shutdown_wait, NULL, WAIT_NO_DEADLINE);
}

static const struct argument save_parts[] = {
    ARGUMENT_WORD("nosave", "NOSAVE", 0),
    ARGUMENT_WORD("save", "SAVE", 0),
    ARGUMENTS_END,
};

static const struct argument shutdown_arguments[] = {
    {.name = "save-selector", .type = ARG_ONEOF, .flags = ARG_OPTIONAL, .parts = save_parts},
    {.name = "now",
     .type = ARG_PURE_TOKEN,
     .token = "NOW",
     .flags = ARG_OPTIONAL,
     .since = "7.0.0"},
    {.name = "force",
     .type = ARG_PURE_TOKEN,
     .token = "FORCE",
     .flags = ARG_OPTIONAL,
     .since = "7.0.0"},
    {.name = "abort",
     .type = ARG_PURE_TOKEN,
     .token = "ABORT",
     .flags = ARG_OPTIONAL,
     .since = "7.0.0"},
    ARGUMENTS_END,
};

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
        .arguments = shutdown_arguments,
        .history = shutdown_history,
    },
    {0},
};
