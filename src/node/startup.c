#include "node/startup.h"

#include <math.h>
#include <stdio.h>

#include "base/codec/slot_rules.h"
#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "data/value/keyspaces.h"
#include "exec/state/counters.h"
#include "raft/group/split.h"

struct startup {
    struct startup_options options;
    bool is_ready;
    uint64_t open_us;        /* microseconds from start_us until the node was ready */
    uint64_t *shard_open_us; /* see startup_record_open */
    struct shard_set opened; /* A shard that is added later says nothing about the start. */
};

struct startup *startup_new(const struct startup_options *options)
{
    struct startup *startup = mem_zero(sizeof(*startup));
    startup->shard_open_us = stable_array_new(SHARD_SET_MAX, sizeof(*startup->shard_open_us));
    startup->options = *options;
    return startup;
}

void startup_free(struct startup *startup)
{
    if (startup == NULL)
        return;
    stable_array_free(startup->shard_open_us);
    mem_free(startup);
}

void startup_record_open(struct startup *startup, uint32_t shard, uint64_t duration_us)
{
    startup->shard_open_us[shard] = duration_us;
    shard_set_add(&startup->opened, shard);
}

/* ---- the server log ---- */

/* Appends what the start of a shard found, and how the shard recovered. */
static void append_recovery_text(struct buf *out, const struct shard_status *status)
{
    switch (status->start) {
    case SHARD_START_FRESH:
    case SHARD_START_SKIPPED:
        buf_append_string(out, "nothing to replay");
        return;
    case SHARD_START_REPLAYED:
        buf_printf(out, "%s %llu log entries above index %llu",
                   status->replay_us == 0 ? "replaying" : "replayed",
                   (unsigned long long)status->start_replayed,
                   (unsigned long long)status->start_applied);
        if (status->replay_us > 0)
            buf_printf(out, " in %llu ms", (unsigned long long)status->replay_us / 1000);
        return;
    case SHARD_START_INSTALLED:
        buf_append_string(out, "completed the installation of a snapshot");
        return;
    case SHARD_START_REINSTALLED:
        buf_printf(out, "rows were lost, and a snapshot has replaced them after %llu ms",
                   (unsigned long long)status->reinstall_us / 1000);
        return;
    case SHARD_START_ROWS_LOST:
        buf_append_string(out, "rows are lost, waiting for a snapshot from another member");
        return;
    }
    UNREACHABLE();
}

/* Logs how one shard has recovered. This happens when the node becomes ready, and not when the
 * shard is opened: the replay of the log ends only after a leader has committed an entry of its
 * term. */
static void log_shard_start(const struct startup *startup, uint32_t id,
                            const struct shard_status *status)
{
    struct buf line = {0};
    append_recovery_text(&line, status);
    log_write(startup->options.log, LOG_LEVEL_NOTICE,
              "Shard %u: start: %.*s; opening LevelDB took %llu ms", id, (int)line.size,
              (const char *)line.data, (unsigned long long)startup->shard_open_us[id] / 1000);
    buf_free(&line);
}

/* Logs the recovery of all shards: one line for each shard that had something to recover, and one
 * line for all others. */
static void log_recovery(const struct startup *startup)
{
    uint32_t quiet = 0;
    REPLICAS_FOR_EACH(startup->options.replicas, id) {
        const struct shard *shard = replicas_get(startup->options.replicas, id);
        struct shard_status status = shard_status(shard);
        if (!shard_should_have_rows(shard))
            continue;
        if (status.start == SHARD_START_FRESH || status.start == SHARD_START_SKIPPED)
            quiet++;
        else
            log_shard_start(startup, id, &status);
    }
    if (quiet > 0)
        log_write(startup->options.log, LOG_LEVEL_NOTICE,
                  "Start: %u of %u shards were up to date on disk and needed no log replay", quiet,
                  startup->options.replicas->shard_count);
}

static void log_key_groups(const struct startup_options *options)
{
    struct buf groups = {0};
    slot_rules_append_groups(&groups, options->slot_rules);
    log_write(options->log, LOG_LEVEL_NOTICE, "Start: the cluster has key-group %.*s",
              (int)groups.size, (const char *)groups.data);
    buf_free(&groups);
}

/* True if every shard has a leader, which is either this node or a node to which clients can be
 * redirected. */
static bool all_shards_have_leaders(const struct startup *startup)
{
    REPLICAS_FOR_EACH(startup->options.replicas, id) {
        uint64_t leader = shard_leader(replicas_get(startup->options.replicas, id));
        bool is_us = leader == startup->options.node_id;
        if (leader == 0 || shard_has_lost_memory(replicas_get(startup->options.replicas, id)) ||
            (is_us && !shard_may_execute(replicas_get(startup->options.replicas, id))))
            return false;
    }
    return true;
}

bool startup_is_ready(const struct startup *startup)
{
    return startup->is_ready;
}

static void log_hidden_databases(const struct startup_options *options, const struct exec *exec)
{
    int hidden = 0;
    for (int at = counters_next_database(exec, (int)options->config->databases); at < DATABASE_MAX;
         at = counters_next_database(exec, at + 1))
        hidden = counters_of_database(exec, at).keys > 0 ? at : hidden;
    if (hidden != 0)
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Start: database %d has keys, but no client can select it. Set databases to at "
                  "least %d",
                  hidden, hidden + 1);
}

void startup_check_ready(struct startup *startup, const struct exec *exec, uint64_t now_us)
{
    if (startup->is_ready || !all_shards_have_leaders(startup))
        return;
    startup->is_ready = true;
    startup->open_us = now_us - startup->options.start_us;
    if (!startup->options.config->memory_only)
        log_recovery(startup);
    if (startup->options.slot_rules->group_count > 0)
        log_key_groups(&startup->options);
    log_hidden_databases(&startup->options, exec);
    char tls[32] = "";
    if (startup->options.config->tls_port != 0)
        (void)snprintf(tls, sizeof(tls), " and TLS port %lld",
                       (long long)startup->options.config->tls_port);
    log_write(startup->options.log, LOG_LEVEL_NOTICE,
              "Ready to accept connections on port %lld%s, %.3f s after the start",
              (long long)startup->options.config->port, tls, (double)startup->open_us / 1e6);
}

/* ---- metrics ---- */

/* Appends a text and its terminator. Commas and '=' are replaced, because clients split the lines
 * of INFO at these characters. */
static void append_reason(struct buf *out, const char *text)
{
    for (; *text != 0; text++) {
        bool is_separator = *text == ',' || *text == '=';
        buf_append_u8(out, is_separator ? ';' : (uint8_t)*text < ' ' ? ' ' : (uint8_t)*text);
    }
    buf_append_u8(out, 0);
}

struct start_values {
    const char *result;
    uint64_t open_us;
};

#define AT(member) METRIC_AT(struct start_values, member)
static const struct metric start_rows[] = {
    {"cold_start", METRIC_TEXT, UNIT_NONE, AT(result),
     "The most severe recovery that a shard needed at the start."},
    {"cold_start_us", METRIC_GAUGE, UNIT_MICROSECONDS, AT(open_us),
     "Time from the start until every shard had a leader."},
    {0},
};
#undef AT

static void collect_start(void *context, struct metric_output *out)
{
    const struct startup *startup = context;
    struct buf text = {0};
    uint64_t replayed = 0;
    struct shard_status most = shard_status(replicas_get(startup->options.replicas, 0));
    REPLICAS_FOR_EACH(startup->options.replicas, id) {
        struct shard_status status = shard_status(replicas_get(startup->options.replicas, id));
        replayed += status.start_replayed;
        if (status.start > most.start && shard_set_has(&startup->opened, id))
            most = status;
    }
    buf_append_string(&text, shard_start_text(most.start));
    if (most.start == SHARD_START_REPLAYED)
        buf_printf(&text, " %llu", (unsigned long long)replayed);
    if (most.start_reason[0] != 0)
        buf_append_u8(&text, ' ');
    append_reason(&text, most.start_reason);
    metrics_put(out, &(struct start_values){(const char *)text.data, startup->open_us});
    buf_free(&text);
}

struct shard_start_values {
    const char *start, *reason;
    uint64_t applied, gap;
    double reinstall_ms, open_ms, replay_ms;
};

#define MS_AT(member) METRIC_ROUNDED_AT(struct shard_start_values, member, 3)
#define AT(member)    METRIC_AT(struct shard_start_values, member)
static const struct metric shard_rows[] = {
    {"start", METRIC_TEXT, UNIT_NONE, AT(start),
     "The recovery that the shard needed at the start."},
    {"reason", METRIC_TEXT, UNIT_NONE, AT(reason), "Why the rows of the shard were lost."},
    {"reinstall_ms", METRIC_GAUGE, UNIT_MILLISECONDS, MS_AT(reinstall_ms),
     "Time until a snapshot had replaced the lost rows."},
    {"applied", METRIC_GAUGE, UNIT_NONE, AT(applied),
     "The index of the last entry whose rows were in LevelDB at the start."},
    {"gap", METRIC_GAUGE, UNIT_COUNT, AT(gap), "Entries that the start had to replay."},
    {"open_ms", METRIC_GAUGE, UNIT_MILLISECONDS, MS_AT(open_ms), "Time for opening LevelDB."},
    {"replay_ms", METRIC_GAUGE, UNIT_MILLISECONDS, MS_AT(replay_ms), "Time for replaying the log."},
    {0},
};
#undef AT

static void collect_shards(void *context, struct metric_output *out)
{
    const struct startup *startup = context;
    struct buf reason = {0};
    REPLICAS_FOR_EACH(startup->options.replicas, id) {
        struct shard_status status = shard_status(replicas_get(startup->options.replicas, id));
        bool were_rows_lost = status.start_reason[0] != 0;
        buf_clear(&reason);
        append_reason(&reason, status.start_reason);
        struct shard_start_values values = {
            .start = shard_start_text(status.start),
            .reason = were_rows_lost ? (const char *)reason.data : NULL,
            .reinstall_ms = were_rows_lost ? (double)status.reinstall_us / 1000 : NAN,
            .applied = status.start_applied,
            .gap = status.start_replayed,
            .open_ms = (double)startup->shard_open_us[id] / 1000,
            .replay_ms = (double)status.replay_us / 1000,
        };
        metrics_put_object(out, metric_number(id).text, NULL, &values);
    }
    buf_free(&reason);
}

void startup_add_metrics(struct startup *startup, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_RAFT, .rows = start_rows, .collect = collect_start},
        {.section = SECTION_RAFT,
         .rows = shard_rows,
         .collect = collect_shards,
         .object = "shard_start",
         .labels = {{.name = "shard", .prefix = "cold_start_shard"}}},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), startup);
}
