#include "ops/observe/commands.h"

#include "commands/core/help.h"
#include "ops/observe/events.h"
#include "ops/observe/health_command.h"
#include "ops/observe/history.h"
#include "ops/observe/internal.h"
#include "ops/observe/key_commands.h"
#include "ops/observe/node_command.h"
#include "ops/observe/reply_fields.h"
#include "server/access/audit.h"
#include "server/session/session.h"

/* Parses [SINCE number] after the subcommand. Otherwise replies an error and returns false. */
static bool parse_since(struct call *c, int64_t *since)
{
    *since = 0;
    if (c->argc == 4 && call_is_word(c, 2, "since"))
        return call_parse_int_range(c, 3, 0, INT64_MAX, since,
                                    "ERR SINCE needs a number that is not negative");
    if (c->argc != 2)
        call_error_syntax(c);
    return c->argc == 2;
}

static void observe_events(struct call *c)
{
    const struct observe *observe = call_context(c);
    int64_t since;
    if (!parse_since(c, &since))
        return;
    reply_map(&c->reply, 4);
    field_number(&c->reply, "node", observe->cluster.identity->node_id);
    field_number(&c->reply, "started", observe->started_ms);
    events_reply_fields(observe->events, (uint64_t)since, &c->reply);
}

static void observe_audit(struct call *c)
{
    const struct observe *observe = call_context(c);
    int64_t since;
    if (!parse_since(c, &since))
        return;
    uint64_t last = audit_last_id(observe->sessions->audit);
    uint64_t count = (uint64_t)since < last ? last - (uint64_t)since : 0;
    count = count < AUDIT_LINES_KEPT ? count : AUDIT_LINES_KEPT;
    reply_map(&c->reply, 3);
    field_number(&c->reply, "started", observe->started_ms);
    field_number(&c->reply, "last", last);
    reply_bulk_string(&c->reply, "lines");
    reply_array(&c->reply, count);
    for (uint64_t id = last - count + 1; id <= last; id++)
        reply_bulk(&c->reply, audit_line(observe->sessions->audit, id));
}

static void observe_history(struct call *c)
{
    const struct observe *observe = call_context(c);
    int64_t since;
    if (!parse_since(c, &since))
        return;
    reply_map(&c->reply, 4);
    field_number(&c->reply, "node", observe->cluster.identity->node_id);
    history_reply_fields(observe->history, (uint64_t)since, &c->reply);
}

static void observe_slots(struct call *c)
{
    int64_t since;
    if (parse_since(c, &since))
        observe_reply_slots(c, (uint64_t)since);
}

static void observe_help(struct call *c)
{
    static const char *const lines[] = {
        "HEALTH [LOCAL]",
        "    Return the problems of the cluster and what to do, its nodes, shards, snapshots,",
        "    import and last backup. With LOCAL, no other node is queried.",
        "EVENTS [SINCE <id>]",
        "    Return the recent events of this node, such as elections.",
        "AUDIT [SINCE <id>]",
        "    Return the recent lines of the audit log of this node.",
        "HISTORY [SINCE <unix-time-milliseconds>]",
        "    Return throughput, latency, memory and disk of this node in the last hour.",
        "HOTKEYS",
        "    Return the keys that the clients of this node use most. Samples for a minute.",
        "SLOTS [SINCE <unix-time-milliseconds>]",
        "    Return how often they have used each range of slots. Samples for a minute.",
        "BIGKEYS",
        "    Return the biggest keys that were found so far. Searches for a minute.",
        "CONFLICTS",
        "    Return the keys at which requests over several shards had to start again.",
        "KEYSHARD <key>",
        "    Return the number of the shard that has the key, or would have it.",
        "NODE <node> <command> [<argument> ...]",
        "    Run a command that shows the state of a node, such as INFO, on that node.",
        NULL,
    };
    help_reply(c, "OBSERVE", lines);
}

static const char *const varying_tips[] = {"nondeterministic_output", NULL};

/* These subcommands lack CMD_ADMIN, like INFO, so that they work while the users are stale: they
 * are needed most when there is no majority. OBSERVE NODE checks its inner command itself. */
#define SHOWING_ROW(name_, arity_, function_)                                                      \
    .name = (name_), .arity = (arity_), .function = (function_), .since = "7.2.0",                 \
    .group = GROUP_SERVER, .runs = RUN_LOCAL, .tips = varying_tips, .acl_extra = "@dangerous",     \
    .flags = CMD_LOADING | CMD_STALE | CMD_NOSCRIPT | CMD_NO_MULTI | CMD_SKIP_MONITOR

/* These subcommands show what other clients do with keys. */
#define KEYS_ROW(name_, arity_, function_)                                                         \
    .name = (name_), .arity = (arity_), .function = (function_), .since = "7.2.0",                 \
    .group = GROUP_SERVER, .runs = RUN_LOCAL, .tips = varying_tips,                                \
    .traits = TRAIT_REPORTS | TRAIT_REVEALS,                                                       \
    .flags = CMD_ADMIN | CMD_LOADING | CMD_STALE | CMD_NOSCRIPT | CMD_NO_MULTI

static const struct command observe_subcommands[] = {
    {KEYS_ROW("audit", -2, observe_audit), .syntax = "[SINCE id:integer]",
     .complexity = "O(N) where N is the number of lines returned",
     .summary = "Returns the recent lines of the audit log of this node."},
    {KEYS_ROW("bigkeys", 2, observe_bigkeys_command), .complexity = "O(1)",
     .summary = "Returns the biggest keys, which a search in the background finds."},
    {KEYS_ROW("conflicts", 2, observe_conflicts_command), .complexity = "O(1)",
     .summary = "Returns the keys at which requests over several shards had to start again."},
    {KEYS_ROW("hotkeys", 2, observe_hotkeys_command), .complexity = "O(1)",
     .summary = "Returns the keys that the clients of this node use most."},
    {KEYS_ROW("slots", -2, observe_slots), .syntax = "[SINCE unix-time-milliseconds]",
     .complexity = "O(N) where N is the number of samples returned",
     .summary = "Returns how often the clients of this node have used each range of slots."},
    {SHOWING_ROW("events", -2, observe_events), .traits = TRAIT_REPORTS,
     .syntax = "[SINCE id:integer]", .complexity = "O(N) where N is the number of events returned",
     .summary = "Returns the recent events of this node."},
    {SHOWING_ROW("health", -2, observe_health_command), .syntax = "[LOCAL]",
     .complexity = "O(N) where N is the number of shards times that of members",
     .summary = "Returns the state and the problems of the cluster."},
    {SHOWING_ROW("history", -2, observe_history), .traits = TRAIT_REPORTS,
     .syntax = "[SINCE unix-time-milliseconds]",
     .complexity = "O(N) where N is the number of samples returned",
     .summary = "Returns samples of the metrics of this node from the last hour."},
    {SHOWING_ROW("node", -4, observe_node_command), .traits = TRAIT_RUNS_REPORT,
     .secrets = SECRETS_ARGUMENTS, .secrets_at = COMMAND_REPORT_AT + 1,
     .syntax = "node:integer command [argument [argument ...]]",
     .complexity = "That of the command",
     .summary = "Runs a command that shows the state of a node on any member."},
    {
        .name = "keyshard",
        .summary = "Returns the shard of a key.",
        .complexity = "O(N) where N is the size of the key",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = observe_keyshard_command,
        .syntax = "key:string",
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = observe_help,
    },
    {0},
};

const struct command observe_commands[] = {
    {
        .name = "observe",
        .summary = "A container for commands that show the state and the past of the cluster.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = observe_subcommands,
    },
    {0},
};
