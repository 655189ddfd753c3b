/* SLOWLOG, and COMMANDLOG of Valkey, which also shows large requests and replies. command_stats.c
 * adds the entries. */
#include "server/commands/register.h"

#include "commands/core/call.h"
#include "commands/core/help.h"
#include "server/stats/command_logs.h"

enum { SLOWLOG_GET_DEFAULT = 10 };

static struct command_logs *logs_of(const struct call *c)
{
    return call_context(c);
}

static void slowlog_get(struct call *c)
{
    int64_t max = SLOWLOG_GET_DEFAULT;
    if (c->argc > 3) {
        call_error(c,
                   "ERR unknown subcommand or wrong number of arguments for '%.*s'. Try SLOWLOG "
                   "HELP.",
                   (int)c->argv[1].size, (const char *)c->argv[1].data);
        return;
    }
    if (c->argc == 3 && !call_parse_int_range(c, 2, -1, INT64_MAX, &max,
                                              "ERR count should be greater than or equal to -1"))
        return;
    slowlog_reply_entries(&logs_of(c)->slow, &c->reply, max < 0 ? SIZE_MAX : (size_t)max);
}

/* ---- COMMANDLOG ---- */

/* Returns the log that the argument names. Replies an error and returns NULL if there is none. */
static struct slowlog *find_log(struct call *c, int at)
{
    struct command_logs *logs = logs_of(c);
    if (call_is_word(c, at, "slow"))
        return &logs->slow;
    if (call_is_word(c, at, "large-request"))
        return &logs->large_requests;
    if (call_is_word(c, at, "large-reply"))
        return &logs->large_replies;
    call_error(c, "ERR type should be one of the following: slow, large-request, large-reply");
    return NULL;
}

static void commandlog_get(struct call *c)
{
    int64_t max;
    if (!call_parse_int_range(c, 2, -1, INT64_MAX, &max,
                              "ERR count should be greater than or equal to -1"))
        return;
    const struct slowlog *log = find_log(c, 3);
    if (log != NULL)
        slowlog_reply_entries(log, &c->reply, max < 0 ? SIZE_MAX : (size_t)max);
}

static void commandlog_len(struct call *c)
{
    const struct slowlog *log = find_log(c, 2);
    if (log != NULL)
        reply_int(&c->reply, (int64_t)log->count);
}

static void commandlog_reset(struct call *c)
{
    struct slowlog *log = find_log(c, 2);
    if (log == NULL)
        return;
    slowlog_reset(log);
    reply_ok(&c->reply);
}

static void commandlog_help(struct call *c)
{
    static const char *const lines[] = {
        "GET <count> <type>",
        "    Return the newest <count> entries of a log (-1: all). An entry consists of: id, time,",
        "    duration in microseconds or size in bytes, arguments, client address, client name.",
        "    The <type> is: slow, large-request or large-reply.",
        "LEN <type>",
        "    Return the number of entries.",
        "RESET <type>",
        "    Delete all entries.",
        NULL,
    };
    help_reply(c, "COMMANDLOG", lines);
}

/* ---- SLOWLOG ---- */

static void slowlog_len(struct call *c)
{
    reply_int(&c->reply, (int64_t)logs_of(c)->slow.count);
}

static void slowlog_reset_all(struct call *c)
{
    slowlog_reset(&logs_of(c)->slow);
    reply_ok(&c->reply);
}

static void slowlog_help(struct call *c)
{
    static const char *const lines[] = {
        "GET [<count>]",
        "    Return the newest <count> entries (default 10, -1: all). An entry consists of: id,",
        "    time, duration in microseconds, arguments, client address, client name.",
        "LEN",
        "    Return the number of entries.",
        "RESET",
        "    Delete all entries.",
        NULL,
    };
    help_reply(c, "SLOWLOG", lines);
}

static const struct command_history get_history[] = {
    {"4.0.0", "Added client IP address, port and name to the reply."},
    {0},
};

static const char *const get_tips[] = {"request_policy:all_nodes", "nondeterministic_output", NULL};
static const char *const len_tips[] = {"request_policy:all_nodes", "response_policy:agg_sum",
                                       "nondeterministic_output", NULL};
static const char *const reset_tips[] = {"request_policy:all_nodes",
                                         "response_policy:all_succeeded", NULL};

static const struct command slowlog_subcommands[] = {
    {
        .name = "get",
        .summary = "Returns the newest entries of the slow log.",
        .complexity = "O(N) where N is the number of entries returned",
        .since = "2.2.12",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = slowlog_get,
        .syntax = "[count]",
        .history = get_history,
        .tips = get_tips,
    },
    {
        .name = "len",
        .summary = "Returns the number of entries in the slow log.",
        .complexity = "O(1)",
        .since = "2.2.12",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = slowlog_len,
        .tips = len_tips,
    },
    {
        .name = "reset",
        .summary = "Deletes all entries of the slow log.",
        .complexity = "O(N) where N is the number of entries in the slowlog",
        .since = "2.2.12",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = slowlog_reset_all,
        .tips = reset_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "6.2.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = slowlog_help,
    },
    {0},
};

static const struct command commandlog_subcommands[] = {
    {
        .name = "get",
        .summary = "Returns the newest entries of a command log.",
        .complexity = "O(N) where N is the number of entries returned",
        .since = "8.1.0",
        .group = GROUP_SERVER,
        .arity = 4,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = commandlog_get,
        .syntax = "count <SLOW | LARGE-REQUEST | LARGE-REPLY>",
        .tips = get_tips,
    },
    {
        .name = "len",
        .summary = "Returns the number of entries in a command log.",
        .complexity = "O(1)",
        .since = "8.1.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = commandlog_len,
        .syntax = "<SLOW | LARGE-REQUEST | LARGE-REPLY>",
        .tips = len_tips,
    },
    {
        .name = "reset",
        .summary = "Deletes all entries of a command log.",
        .complexity = "O(N) where N is the number of entries in the commandlog",
        .since = "8.1.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = commandlog_reset,
        .syntax = "<SLOW | LARGE-REQUEST | LARGE-REPLY>",
        .tips = reset_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "8.1.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = commandlog_help,
    },
    {0},
};

const struct command slowlog_commands[] = {
    {
        .name = "commandlog",
        .summary = "A container for command log commands.",
        .complexity = "Depends on subcommand.",
        .since = "8.1.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = commandlog_subcommands,
    },
    {
        .name = "slowlog",
        .summary = "A container for slow log commands.",
        .complexity = "Depends on subcommand.",
        .since = "2.2.12",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = slowlog_subcommands,
    },
    {0},
};
