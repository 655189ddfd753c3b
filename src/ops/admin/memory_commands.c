/* The command MEMORY. All subcommands except USAGE describe the whole process. */
#include "ops/admin/memory_commands.h"

#include <stdio.h>

#include "commands/core/call.h"
#include "commands/core/command_rows.h"
#include "commands/core/help.h"
#include "commands/generic/generic_commands.h"
#include "commands/lua/engine.h"
#include "data/keyspace/cache.h"
#include "exec/commands/eval.h"
#include "exec/state/counters.h"
#include "ops/admin/memory_report.h"
#include "server/server.h"

typedef unsigned long long ull; /* the type for %llu in printf */

/* ---- MEMORY STATS ---- */

/* Writes fields of a map and counts them. */
struct fields {
    struct reply *reply;
    size_t count;
};

static void add_number(struct fields *fields, const char *name, uint64_t value)
{
    reply_bulk_string(fields->reply, name);
    reply_int(fields->reply, (int64_t)value);
    fields->count++;
}

static void add_double(struct fields *fields, const char *name, double value)
{
    reply_bulk_string(fields->reply, name);
    reply_double(fields->reply, value);
    fields->count++;
}

/* Adds a ratio of two sizes and their difference, such as "rss-overhead.ratio" and
 * "rss-overhead.bytes". The difference may be negative. */
static void add_overhead(struct fields *fields, const char *name, const char *ratio_suffix,
                         uint64_t outer, uint64_t inner)
{
    char text[64];
    (void)snprintf(text, sizeof(text), "%s%s", name, ratio_suffix);
    add_double(fields, text, memory_ratio(outer, inner));
    (void)snprintf(text, sizeof(text), "%s.bytes", name);
    add_number(fields, text, outer - inner);
}

/* Adds a map for each database that has keys. Sets *keys to the number of all keys, and returns the
 * number of keys in memory. */
static uint64_t add_databases(struct fields *fields, const struct exec *exec, uint64_t *keys)
{
    uint64_t in_memory = 0;
    *keys = 0;
    for (int i = 0; i < DATABASE_MAX; i = counters_next_database(exec, i + 1)) {
        struct exec_database_counts counts = counters_of_database(exec, i);
        char name[16];
        if (counts.keys == 0)
            continue;
        (void)snprintf(name, sizeof(name), "db.%d", i);
        reply_bulk_string(fields->reply, name);
        reply_map(fields->reply, 3);
        fields->count++;
        struct fields inner = {.reply = fields->reply};
        add_number(&inner, "overhead.hashtable.main", counts.table_memory);
        /* There is no separate table of expiry times. */
        add_number(&inner, "overhead.hashtable.expires", 0);
        add_number(&inner, "overhead.hashtable.slot-to-keys", 0);
        *keys += (uint64_t)counts.keys;
        in_memory += (uint64_t)counts.in_memory;
    }
    return in_memory;
}

static void add_allocator(struct fields *fields, const struct memory_figures *figures)
{
    const struct memory_allocator *allocator = &figures->allocator;
    add_number(fields, "allocator.allocated", allocator->allocated);
    add_number(fields, "allocator.active", allocator->active);
    add_number(fields, "allocator.resident", allocator->resident);
    add_overhead(fields, "allocator-fragmentation", ".ratio", allocator->active,
                 allocator->allocated);
    add_overhead(fields, "allocator-rss", ".ratio", allocator->resident, allocator->active);
    add_overhead(fields, "rss-overhead", ".ratio", figures->resident, allocator->resident);
    add_overhead(fields, "fragmentation", "", figures->resident, figures->used);
}

static void memory_stats(struct call *c)
{
    struct memory_report *report = call_context(c);
    struct memory_figures figures = memory_report_measure(report);
    size_t mark = reply_defer(&c->reply);
    struct fields fields = {.reply = &c->reply};
    uint64_t keys;
    add_number(&fields, "peak.allocated", figures.peak);
    add_number(&fields, "total.allocated", figures.used);
    add_number(&fields, "startup.allocated", figures.startup);
    add_number(&fields, "replication.backlog", 0);
    add_number(&fields, "clients.slaves", 0);
    add_number(&fields, "clients.normal", server_clients_memory(report->server));
    add_number(&fields, "cluster.links", 0);
    add_number(&fields, "aof.buffer", 0);
    add_number(&fields, "lua.caches",
               script_engine_memory(eval_script_engine(report->cluster->exec)));
    add_number(&fields, "functions.caches", 0);
    uint64_t in_memory = add_databases(&fields, report->cluster->exec, &keys);
    add_number(&fields, "overhead.total", figures.used - figures.dataset);
    add_number(&fields, "keys.count", keys);
    add_number(&fields, "keys.bytes-per-key", in_memory == 0 ? 0 : figures.dataset / in_memory);
    add_number(&fields, "dataset.bytes", figures.dataset);
    add_double(&fields, "dataset.percentage", memory_dataset_percent(&figures));
    add_double(&fields, "peak.percentage", 100 * memory_ratio(figures.used, figures.peak));
    add_allocator(&fields, &figures);
    reply_defer_map(&c->reply, mark, fields.count);
}

/* ---- MEMORY DOCTOR ---- */

enum {
    SMALL_BYTES = 64 << 20, /* below this size, the ratios are meaningless */
    CLIENT_SHARE = 4,       /* clients with more than a quarter of the memory are reported */
};

/* Appends a paragraph for each unusual figure, with what an operator can do. */
static void append_problems(const struct memory_report *report,
                            const struct memory_figures *figures, struct buf *out)
{
    const struct memory_allocator *allocator = &figures->allocator;
    uint64_t clients = server_clients_memory(report->server);
    if (figures->peak > figures->used + figures->used / 2)
        buf_printf(out,
                   "* Peak: the server once used %llu bytes, and now %llu. MEMORY PURGE returns "
                   "unused pages to the kernel.\n",
                   (ull)figures->peak, (ull)figures->used);
    if (memory_ratio(allocator->active, allocator->allocated) > 1.4)
        buf_printf(out,
                   "* Fragmentation: %llu bytes are in pages that are only partly used. A restart "
                   "frees them.\n",
                   (ull)(allocator->active - allocator->allocated));
    if (clients > figures->used / CLIENT_SHARE)
        buf_printf(out,
                   "* Clients: their buffers have %llu bytes. CLIENT LIST shows large buffers "
                   "(omem, qbuf); see client-output-buffer-limit.\n",
                   (ull)clients);
    if (figures->resident > memory_usable_bytes() / 10 * 9)
        buf_append_string(out, "* Limit: the process uses more than 90 % of the memory of the "
                               "machine or control group. Reduce maxmemory.\n");
}

static void memory_doctor(struct call *c)
{
    struct memory_report *report = call_context(c);
    struct memory_figures figures = memory_report_measure(report);
    struct buf text = {0};
    if (figures.peak >= SMALL_BYTES)
        append_problems(report, &figures, &text);
    if (text.size == 0)
        buf_printf(&text, "The server uses %llu bytes of memory; no problem was found.\n",
                   (ull)figures.used);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* ---- the allocator ---- */

static void memory_malloc_stats(struct call *c)
{
    struct buf text = {0};
    if (!memory_append_statistics(&text))
        buf_append_string(&text, "Stats not supported for the current allocator");
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* As in Redis, the reply is OK with each allocator. */
static void memory_purge_pages(struct call *c)
{
    (void)memory_purge();
    reply_ok(&c->reply);
}

static void memory_help(struct call *c)
{
    static const char *const lines[] = {
        "DOCTOR",
        "    Return a report about problems with memory.",
        "MALLOC-STATS",
        "    Return the statistics of the memory allocator.",
        "PURGE",
        "    Return unused memory to the operating system.",
        "STATS",
        "    Return how the memory of the server is used.",
        "USAGE <key> [SAMPLES <count>]",
        "    Return the memory of <key> and its value in bytes. SAMPLES has no effect.",
        NULL,
    };
    help_reply(c, "MEMORY", lines);
}

static const char *const all_shards_tips[] = {
    "nondeterministic_output", "request_policy:all_shards", "response_policy:special", NULL};
static const char *const purge_tips[] = {"request_policy:all_shards",
                                         "response_policy:all_succeeded", NULL};

static const struct command memory_subcommands[] = {
    {
        .name = "usage",
        .summary = "Returns the memory of a key and its value.",
        .complexity = "O(N) where N is the number of samples.",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = -3,
        .flags = CMD_READONLY,
        .runs = RUN_NO_TOUCH,
        .function = memory_usage,
        .key_specs = {KEY_AT(2, KEY_RO)},
        .syntax = "key [SAMPLES count]",
    },
    {
        .name = "doctor",
        .summary = "Returns a report about problems with memory.",
        .complexity = "O(1)",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .runs = RUN_LOCAL,
        .function = memory_doctor,
        .tips = all_shards_tips,
    },
    {
        .name = "malloc-stats",
        .summary = "Returns the statistics of the memory allocator.",
        .complexity = "Depends on how much memory is allocated, could be slow",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .runs = RUN_LOCAL,
        .function = memory_malloc_stats,
        .tips = all_shards_tips,
    },
    {
        .name = "purge",
        .summary = "Returns unused memory to the operating system.",
        .complexity = "Depends on how much memory is allocated, could be slow",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .runs = RUN_LOCAL,
        .function = memory_purge_pages,
        .tips = purge_tips,
    },
    {
        .name = "stats",
        .summary = "Returns how the memory of the server is used.",
        .complexity = "O(1)",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS | TRAIT_USES_APPLIED,
        .function = memory_stats,
        .tips = all_shards_tips,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = memory_help,
    },
    {0},
};

const struct command memory_commands[] = {
    {
        .name = "memory",
        .summary = "A container for memory diagnostics commands.",
        .complexity = "Depends on subcommand.",
        .since = "4.0.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .subcommands = memory_subcommands,
    },
    {0},
};
