/* The commands INFO, TIME, ROLE, LOLWUT and SHUTDOWN. info.c writes the text of INFO, and
 * replication.c the reply of ROLE. */
#include "server/commands/server_commands.h"

#include "commands/call.h"
#include "commands/command_rows.h"
#include "commands/help.h"
#include "codec/redis_version.h"
#include "server/commands/connection_commands.h"
#include "server/push/monitor.h"
#include "server/request/run.h"
#include "server/state.h"

static void admin_info(struct call *c)
{
    struct buf text = {0};
    info_write(&c->session->server->info, c->argv + 1, c->argc - 1, &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* TIME. All commands of a transaction or script return the same time. The expiry of keys is
 * compared with this time, too. */
static void admin_time(struct call *c)
{
    reply_array(&c->reply, 2);
    reply_bulk_int(&c->reply, c->now_us / 1000000);
    reply_bulk_int(&c->reply, c->now_us % 1000000);
}

static void admin_lolwut(struct call *c)
{
    static const char text[] =
        "  __ _ _   _  ___ (_)_ __\n"
        " / _` | | | |/ _ \\| | '_ \\\n"
        "| (_| | |_| | (_) | | | | |\n"
        " \\__, |\\__,_|\\___/|_|_| |_|\n"
        "    |_|\n"
        "Quoin ver. " SERVER_QUOIN_VERSION ", Redis ver. " REDIS_VERSION "\n";
    reply_verbatim(&c->reply, "txt", bytes_of_string(text));
}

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
static const struct wait_kind shutdown_wait = {.resume = fail_shutdown, .at_stop = WAIT_STOP_KEEPS};

void server_cancel_shutdown(struct server *server)
{
    server->shutdown = (struct server_shutdown){0};
    waits_end_all(&server->waits, &shutdown_wait);
}

/* SHUTDOWN. The client gets no reply until the process ends or the node calls
 * server_cancel_shutdown. SAVE and NOSAVE have no effect, because all acknowledged writes are
 * already durable. FORCE has none, because the node also stops if LevelDB cannot be written. These
 * words are accepted because existing scripts use them. */
static void admin_shutdown(struct call *c)
{
    struct server *server = c->session->server;
    struct shutdown_words words;
    if (!parse_shutdown_options(c, &words)) {
        call_error_syntax(c);
        return;
    }
    if (words.is_abort) {
        if (!server->shutdown.is_requested) {
            call_error(c, "ERR No shutdown in progress.");
            return;
        }
        server_cancel_shutdown(server);
        reply_ok(&c->reply);
        return;
    }
    server->shutdown.is_requested = true;
    server->shutdown.is_now |= words.is_now;
    session_wait(c->session, &shutdown_wait, NULL, WAIT_NO_DEADLINE);
}

static const struct argument info_arguments[] = {
    {.name = "section", .type = ARG_STRING, .flags = ARG_OPTIONAL | ARG_MULTIPLE},
    ARGUMENTS_END,
};

static const struct argument lolwut_arguments[] = {
    {.name = "version", .type = ARG_INTEGER, .token = "VERSION", .flags = ARG_OPTIONAL},
    ARGUMENTS_END,
};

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

static const struct command_history info_history[] = {
    {"7.0.0", "Added support for taking multiple section arguments."},
    {0},
};

static const struct command_history shutdown_history[] = {
    {"7.0.0", "Added the `NOW`, `FORCE` and `ABORT` modifiers."},
    {0},
};

/* There are no modules. Client libraries request the list when they connect. */
static void module_list(struct call *c)
{
    reply_array(&c->reply, 0);
}

static void module_help(struct call *c)
{
    static const char *const lines[] = {
        "LIST",
        "    Return the loaded modules; always none, because modules are not supported.",
        NULL,
    };
    help_reply(c, "MODULE", lines);
}

static const char *const module_tips[] = {"nondeterministic_output_order", NULL};

static const struct command module_subcommands[] = {
    {
        .name = "list",
        .summary = "Returns the loaded modules.",
        .complexity = "O(N) where N is the number of loaded modules.",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_ADMIN | CMD_NOSCRIPT,
        .runs = RUN_LOCAL,
        .function = module_list,
        .tips = module_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "5.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = module_help,
    },
    {0},
};

static const char *const info_tips[] = {"nondeterministic_output", "request_policy:all_shards",
                                        "response_policy:special", NULL};
static const char *const time_tips[] = {"nondeterministic_output", NULL};

const struct command admin_commands[] = {
    {
        .name = "monitor",
        .summary = "Shows all commands that the server executes.",
        .complexity = "O(N) where N is the size of the commands",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REVEALS,
        .function = monitor_command,
    },
    {
        .name = "module",
        .summary = "A container for module commands.",
        .complexity = "Depends on subcommand.",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = module_subcommands,
    },
    {
        .name = "info",
        .summary = "Returns information and statistics about the server.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_LOADING | CMD_STALE | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .function = admin_info,
        .arguments = info_arguments,
        .history = info_history,
        .tips = info_tips,
        .acl_extra = "@dangerous",
    },
    {
        .name = "time",
        .summary = "Returns the server's time in seconds and microseconds.",
        .complexity = "O(1)",
        .since = "2.6.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_LOADING | CMD_STALE | CMD_FAST,
        .runs = RUN_LOCAL | RUN_UNORDERED,
        .traits = TRAIT_ANY_NODE,
        .function = admin_time,
        .tips = time_tips,
    },
    {
        .name = "role",
        .summary = "Returns the server's role in replication.",
        .complexity = "O(1)",
        .since = "2.8.12",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .function = replication_reply_role,
        .acl_extra = "@admin @dangerous",
    },
    {
        .name = "lolwut",
        .summary = "Shows a picture and the version.",
        .complexity = "O(1)",
        .since = "5.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_READONLY | CMD_FAST,
        .runs = RUN_LOCAL,
        .function = admin_lolwut,
        .arguments = lolwut_arguments,
    },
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
        .function = admin_shutdown,
        .arguments = shutdown_arguments,
        .history = shutdown_history,
    },
    {0},
};
