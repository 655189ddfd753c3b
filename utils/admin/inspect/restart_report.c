/* Starts a server on the data directory, without sockets, threads or a lock. The file system
 * discards changes (dry_run_disk.h), and LevelDB works on copies (scratch.h). So the report is the
 * result of the same code that a real start runs. */
#include <stdio.h>

#include "base/config/config.h"
#include "base/util/mem.h"
#include "report.h"
#include "scratch.h"
#include "base/os/clock.h"
#include "node/internal.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"

static struct turn_time read_clocks(void *context)
{
    (void)context;
    return (struct turn_time){.boot_us = clock_boot_us(), .wall_us = clock_wall_us()};
}

static bool load_config(const struct report *report, struct config *config, struct buf *error)
{
    char program[] = "quoin-admin", dir[] = "--dir", shards[] = "--shards";
    char count[16];
    uint32_t shard_count = report->shard_count > 0 ? (uint32_t)report->identity.shards : 1;
    (void)snprintf(count, sizeof(count), "%u", shard_count);
    char *const words[] = {program, dir, (char *)(size_t)report->dir, shards, count, NULL};
    struct config_messages messages = {0};
    enum config_err err = config_load_args(config, COUNT_OF(words) - 1, words, &messages);
    if (err != CONFIG_OK)
        buf_append(error, buf_bytes(&messages.error));
    config_messages_free(&messages);
    return err == CONFIG_OK;
}

/* A node has no log for a shard that was never placed on it. */
static bool is_on_other_nodes(const struct node *node, uint32_t id)
{
    const struct shard *shard = node_shard(node, id);
    return shard_is_remote(shard) &&
           (shard_last_index(shard) == 0 || !shard_misses_own_rows(shard));
}

/* A child with a log has had rows, and gets no second clone. */
static bool is_split_again(const struct node *node, uint32_t id)
{
    return replicas_find(&node->replicas, id) == NULL ||
           (shard_awaits_clone(&node->replicas, id) && shard_last_index(node_shard(node, id)) == 0);
}

static void copy_shard_states(struct report *report, const struct node *node)
{
    struct restart_report *restart = &report->restart;
    restart->shard_count = report->shard_count > 0 ? report->shard_count : 1;
    restart->shards = mem_zero((size_t)restart->shard_count * sizeof(*restart->shards));
    restart->reasons = mem_zero((size_t)restart->shard_count * sizeof(*restart->reasons));
    for (uint32_t id = 0; id < restart->shard_count; id++) {
        if (is_split_again(node, id) || is_on_other_nodes(node, id))
            continue;
        restart->shards[id] = shard_status(node_shard(node, id));
        buf_append_string(&restart->reasons[id], restart->shards[id].start_reason);
        scratch_strip_root(report->scratch, &restart->reasons[id]);
        buf_append_u8(&restart->reasons[id], 0);
        restart->shards[id].start_reason = (const char *)restart->reasons[id].data;
    }
}

static void start_node(struct report *report, struct config *config, struct log *log)
{
    struct restart_report *restart = &report->restart;
    struct node_options options = {
        .config = config,
        .log = log,
        .disk = report->disk,
        .kv = report->env,
        .is_decrypted = true,
        .stop_fd = -1,
        .seed = 1,
        .read_clocks = read_clocks,
        .measure_us = clock_boot_us,
    };
    struct node *node = NULL;
    restart->starts = node_open(&node, &options, &restart->error);
    if (restart->starts)
        copy_shard_states(report, node);
    node_close(node);
}

void report_fill_restart(struct report *report)
{
    struct config config;
    struct log log;
    config_init(&config);
    if (!log_init(&log, LOG_LEVEL_NOTHING, "/dev/null"))
        buf_append_string(&report->restart.error, "cannot open /dev/null");
    else if (report->waits_for_cluster)
        /* A real server would connect to other nodes now, which this program must not do. */
        report->restart.starts = true;
    else if (load_config(report, &config, &report->restart.error))
        start_node(report, &config, &log);
    scratch_strip_root(report->scratch, &report->restart.error);
    config_fini(&config);
    log_fini(&log);
}
