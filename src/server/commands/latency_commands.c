/* The command LATENCY. latency_monitor.c stores the delays and writes the texts; the histograms are
 * those of the statistics (stats.h). */
#include "server/commands/register.h"

#include "commands/core/call.h"
#include "commands/core/help.h"
#include "server/session/session.h"
#include "server/stats/command_logs.h"

static struct latency_monitor *monitor_of(const struct call *c)
{
    struct command_logs *logs = call_context(c);
    return &logs->latency;
}

static void latency_doctor(struct call *c)
{
    struct buf text = {0};
    latency_append_report(monitor_of(c), c->session->sessions->config->latency_monitor_threshold_ms,
                          &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

static void latency_graph(struct call *c)
{
    enum latency_kind kind = latency_kind_find(c->argv[2]);
    if (kind == LATENCY_KINDS || monitor_of(c)->histories[kind].count == 0) {
        call_error(c, "ERR No samples available for event '%.*s'", (int)c->argv[2].size,
                   (const char *)c->argv[2].data);
        return;
    }
    struct buf text = {0};
    latency_append_graph(monitor_of(c), kind, (uint64_t)c->now_ms / 1000, &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

static void latency_history(struct call *c)
{
    enum latency_kind kind = latency_kind_find(c->argv[2]);
    if (kind == LATENCY_KINDS) {
        reply_array(&c->reply, 0);
        return;
    }
    const struct latency_history *history = &monitor_of(c)->histories[kind];
    reply_array(&c->reply, history->count);
    for (uint32_t i = 0; i < history->count; i++) {
        struct latency_sample sample = latency_history_at(history, i);
        reply_array(&c->reply, 2);
        reply_int(&c->reply, sample.wall_s);
        reply_int(&c->reply, sample.ms);
    }
}

static void latency_latest(struct call *c)
{
    size_t mark = reply_defer(&c->reply), count = 0;
    for (enum latency_kind kind = 0; kind < LATENCY_KINDS; kind++) {
        const struct latency_history *history = &monitor_of(c)->histories[kind];
        if (history->count == 0)
            continue;
        struct latency_sample newest = latency_history_at(history, history->count - 1);
        reply_array(&c->reply, 4);
        reply_bulk_string(&c->reply, latency_kind_name(kind));
        reply_int(&c->reply, newest.wall_s);
        reply_int(&c->reply, newest.ms);
        reply_int(&c->reply, history->longest_ms);
        count++;
    }
    reply_defer_array(&c->reply, mark, count);
}

/* LATENCY RESET replies the number of kinds of delays that had samples and were reset. */
static void latency_reset(struct call *c)
{
    int64_t count = 0;
    for (enum latency_kind kind = 0; kind < LATENCY_KINDS; kind++) {
        struct latency_history *history = &monitor_of(c)->histories[kind];
        bool is_named = c->argc == 2;
        for (int i = 2; i < c->argc; i++)
            is_named |= latency_kind_find(c->argv[i]) == kind;
        if (!is_named || history->count == 0)
            continue;
        latency_history_reset(history);
        count++;
    }
    reply_int(&c->reply, count);
}

/* ---- LATENCY HISTOGRAM ---- */

static void reply_histogram(struct reply *reply, const struct command_stats *entry)
{
    struct latency_step steps[LATENCY_STEPS_MAX];
    size_t count = latency_compute_distribution(entry->latency, steps);
    struct buf name = {0};
    command_append_name(entry->command, entry->container, &name);
    reply_bulk(reply, buf_bytes(&name));
    buf_free(&name);
    reply_map(reply, 2);
    reply_bulk_string(reply, "calls");
    reply_int(reply, (int64_t)entry->latency->count);
    reply_bulk_string(reply, "histogram_usec");
    reply_map(reply, count);
    for (size_t i = 0; i < count; i++) {
        reply_int(reply, (int64_t)steps[i].bound_us);
        reply_int(reply, (int64_t)steps[i].count);
    }
}

/* Returns whether the name means this command. The name of a container command, such as "config",
 * also means its subcommands. */
static bool is_name_of_command(struct bytes name, const struct command_stats *entry)
{
    struct buf full_name = {0};
    command_append_name(entry->command, entry->container, &full_name);
    bool is_same = bytes_equal_nocase(name, buf_bytes(&full_name));
    buf_free(&full_name);
    return is_same || (entry->container != NULL && bytes_is_word(name, entry->container->name));
}

/* Replies the histograms of the commands with this name; without a name, those of all commands. */
static size_t reply_histograms(struct call *c, const struct bytes *name)
{
    size_t count = 0;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &c->session->sessions->stats->commands_used) {
        const struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        if (entry->latency == NULL || (name != NULL && !is_name_of_command(*name, entry)))
            continue;
        reply_histogram(&c->reply, entry);
        count++;
    }
    return count;
}

static void latency_histogram(struct call *c)
{
    size_t mark = reply_defer(&c->reply);
    size_t count = c->argc == 2 ? reply_histograms(c, NULL) : 0;
    for (int i = 2; i < c->argc; i++)
        count += reply_histograms(c, &c->argv[i]);
    reply_defer_map(&c->reply, mark, count);
}

static void latency_help(struct call *c)
{
    static const char *const lines[] = {
        "DOCTOR",
        "    Return a report about the delays that were observed, with advice.",
        "GRAPH <event>",
        "    Return a graph of the delays of <event>.",
        "HISTOGRAM [<command> ...]",
        "    Return how long the given commands took, or all commands, as cumulative numbers.",
        "HISTORY <event>",
        "    Return time and milliseconds of the newest delays of <event>.",
        "LATEST",
        "    Return the newest delay of each event.",
        "RESET [<event> ...]",
        "    Delete the delays of the given events, or all.",
        NULL,
    };
    help_reply(c, "LATENCY", lines);
}

#define LATENCY_FLAGS (CMD_ADMIN | CMD_NOSCRIPT | CMD_LOADING | CMD_STALE)

static const char *const all_nodes_tips[] = {"nondeterministic_output", "request_policy:all_nodes",
                                             "response_policy:special", NULL};
static const char *const reset_tips[] = {"request_policy:all_nodes", "response_policy:agg_sum",
                                         NULL};

static const struct command latency_subcommands[] = {
    {
        .name = "doctor",
        .summary = "Returns a report about delays of the server.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .function = latency_doctor,
        .tips = all_nodes_tips,
    },
    {
        .name = "graph",
        .summary = "Returns a graph of the delays of an event.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .function = latency_graph,
        .syntax = "event",
        .tips = all_nodes_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = latency_help,
    },
    {
        .name = "histogram",
        .summary = "Returns how long commands took, as cumulative numbers.",
        .complexity = "O(N) where N is the number of commands with latency information.",
        .since = "7.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = latency_histogram,
        .syntax = "[command [command ...]]",
        .tips = all_nodes_tips,
    },
    {
        .name = "history",
        .summary = "Returns the delays of an event.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = 3,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = latency_history,
        .syntax = "event",
        .tips = all_nodes_tips,
    },
    {
        .name = "latest",
        .summary = "Returns the newest delay of each event.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = latency_latest,
        .tips = all_nodes_tips,
    },
    {
        .name = "reset",
        .summary = "Deletes the delays of some or all events.",
        .complexity = "O(1)",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = -2,
        .flags = LATENCY_FLAGS,
        .runs = RUN_LOCAL,
        .function = latency_reset,
        .syntax = "[event [event ...]]",
        .tips = reset_tips,
    },
    {0},
};

const struct command latency_commands[] = {
    {
        .name = "latency",
        .summary = "A container for latency diagnostics commands.",
        .complexity = "Depends on subcommand.",
        .since = "2.8.13",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = latency_subcommands,
    },
    {0},
};
