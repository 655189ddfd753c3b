/* The command SCRIPT. Scripts belong to the whole cluster (exec/catalog/stored_scripts.h). Clients
 * may send SCRIPT LOAD and SCRIPT FLUSH to any node. In a transaction, these commands reply before
 * the other nodes have received the change. */
#include "exec/commands/eval.h"
#include "exec/exec.h"
#include "server/commands/register.h"

#include "commands/core/call.h"
#include "commands/core/help.h"
#include "commands/lua/engine.h"
#include "exec/catalog/stored_scripts.h"
#include "server/request/catalog_wait.h"
#include "server/request/requests.h"
#include "server/session/session.h"

/* Applications load many scripts one after the other. */
static const struct write_wait_options wait_options = {.skips_late_nodes = true};

static struct stored_scripts *scripts_of(const struct session *session)
{
    return exec_stored_scripts(session->sessions->exec);
}

/* A command of a transaction cannot report a later failure of its write. So it is refused if this
 * node refuses writes. */
static bool may_submit_write(struct call *c)
{
    const char *error =
        c->in_transaction ? exec_get_write_refusal(c->session->sessions->exec) : NULL;
    if (error != NULL)
        call_error(c, "%s", error);
    return error == NULL;
}

static void script_load(struct call *c)
{
    struct buf error = {0};
    struct stored_scripts *scripts = scripts_of(c->session);
    struct catalog_author author = catalog_wait_get_author(c, "script");
    const struct script *script =
        script_find_or_compile(eval_script_engine(c->session->sessions->exec), c->argv[2], &error);
    if (script == NULL)
        call_error(c, "ERR %.*s", (int)error.size, (const char *)error.data);
    else if (stored_scripts_is_loaded(scripts, bytes_of_string(script_sha(script))))
        reply_bulk_string(&c->reply, script_sha(script));
    else if (may_submit_write(c))
        catalog_wait_for_write(c, stored_scripts_submit_loaded(scripts, script, &author),
                               wait_options);
    buf_free(&error);
}

static bool are_scripts_applied(const struct session *session, const struct bytes *argv, int argc)
{
    for (int i = 2; i < argc; i++) {
        if (!stored_scripts_is_applied(scripts_of(session), argv[i]))
            return false;
    }
    return true;
}

static void reply_which_scripts_exist(const struct session *session, const struct bytes *argv,
                                      int argc, struct reply *reply)
{
    reply_array(reply, (size_t)argc - 2);
    for (int i = 2; i < argc; i++)
        reply_int(reply, stored_scripts_exists(scripts_of(session), argv[i]));
}

/* EVAL replies before its script is stored, and any node may have executed it. So a missing script
 * is reported only after the pending writes of all nodes have ended. */
static void script_exists(struct call *c)
{
    static const struct round_wait_kind kind = {are_scripts_applied, reply_which_scripts_exist};
    catalog_wait_for_round(c, &kind);
}

static void script_flush_all(struct call *c)
{
    bool has_mode = c->argc == 3 && (call_is_word(c, 2, "sync") || call_is_word(c, 2, "async"));
    if (c->argc > 2 && !has_mode) {
        call_error(c, "ERR SCRIPT FLUSH only support SYNC|ASYNC option");
        return;
    }
    struct catalog_author author = catalog_wait_get_author(c, "script");
    catalog_wait_for_write(c, stored_scripts_submit_flush(scripts_of(c->session), &author),
                           wait_options);
}

static void script_show(struct call *c)
{
    const struct script *script = stored_scripts_find(scripts_of(c->session), c->argv[2]);
    if (script == NULL)
        call_error(c, "NOSCRIPT No matching script. Please use EVAL.");
    else
        reply_bulk(&c->reply, script_text(script));
}

static void script_kill(struct call *c)
{
    script_kill_execute(&requests_of(c->session)->script_kills, c, false);
}

static void script_debug(struct call *c)
{
    if (call_is_word(c, 2, "no"))
        reply_ok(&c->reply);
    else if (call_is_word(c, 2, "yes") || call_is_word(c, 2, "sync"))
        call_error(c, "ERR the script debugger is not supported");
    else
        call_error(c, "ERR Use SCRIPT DEBUG YES/SYNC/NO");
}

static void script_help(struct call *c)
{
    static const char *const lines[] = {
        "DEBUG (YES|SYNC|NO)",
        "    Only NO is supported, because there is no debugger.",
        "EXISTS <sha1> [<sha1> ...]",
        "    Return for each script whether it is stored.",
        "FLUSH [ASYNC|SYNC]",
        "    Delete all scripts on all nodes.",
        "KILL",
        "    End the running scripts of all nodes, and undo their changes.",
        "LOAD <script>",
        "    Store a script on all nodes without running it, and return its SHA-1.",
        "SHOW <sha1>",
        "    Return the text of a script.",
        NULL,
    };
    help_reply(c, "SCRIPT", lines);
}

static const struct command_history flush_history[] = {
    {"6.2.0", "Added the `ASYNC` and `SYNC` flushing mode modifiers."},
    {0},
};

static const char *const all_tips[] = {"request_policy:all_nodes", "response_policy:all_succeeded",
                                       NULL};
static const char *const exists_tips[] = {"request_policy:all_shards",
                                          "response_policy:agg_logical_and", NULL};
static const char *const kill_tips[] = {"request_policy:all_shards",
                                        "response_policy:one_succeeded", NULL};

#define SUBCOMMAND(name_, since_, arity_, flags_, function_, complexity_, summary_)                \
    .name = name_, .since = since_, .arity = arity_, .flags = (flags_), .runs = RUN_LOCAL,         \
    .function = function_, .complexity = complexity_, .summary = summary_,                         \
    .group = GROUP_SCRIPTING

static const struct command script_subcommands[] = {
    {SUBCOMMAND("load", "2.6.0", 3, CMD_NOSCRIPT | CMD_STALE, script_load,
                "O(N) with N being the length in bytes of the script body.",
                "Caches a Lua script for EVALSHA."),
     .syntax = "script", .tips = all_tips},
    {SUBCOMMAND("exists", "2.6.0", -3, CMD_NOSCRIPT, script_exists,
                "O(N) with N being the number of scripts to check.",
                "Returns which scripts are cached."),
     .syntax = "sha1 [sha1 ...]", .tips = exists_tips},
    {SUBCOMMAND("flush", "2.6.0", -2, CMD_NOSCRIPT, script_flush_all,
                "O(N) with N being the number of scripts in cache", "Deletes all cached scripts."),
     .syntax = "[ASYNC | SYNC]@6.2.0", .history = flush_history, .tips = all_tips},
    {SUBCOMMAND("kill", "2.6.0", 2, CMD_NOSCRIPT | CMD_ALLOW_BUSY, script_kill, "O(1)",
                "Ends a script that is running."),
     .tips = kill_tips},
    {SUBCOMMAND("show", "8.0.0", 3, CMD_NOSCRIPT, script_show, "O(1)",
                "Returns the text of a script."),
     .syntax = "sha1"},
    {SUBCOMMAND("debug", "3.2.0", 3, CMD_NOSCRIPT, script_debug, "O(1)",
                "Sets the debug mode of scripts."),
     .syntax = "<YES | SYNC | NO>"},
    {SUBCOMMAND("help", "5.0.0", 2, CMD_LOADING | CMD_STALE, script_help, "O(1)",
                "Explains the subcommands.")},
    {0},
};

const struct command script_commands[] = {
    {
        .name = "script",
        .summary = "A container for commands about Lua scripts.",
        .complexity = "Depends on subcommand.",
        .since = "2.6.0",
        .group = GROUP_SCRIPTING,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = script_subcommands,
    },
    {0},
};
