/* Keeps the resident memory near maxmemory.
 *
 * exec/ limits the memory of objects to maxmemory. In addition there are log entries, and rows that
 * are not in LevelDB yet. Their limits, which are also in this file, depend on maxmemory. Finally
 * there is memory that is free, but still belongs to the process:
 *
 *   - Unused pages. The allocator returns them to the kernel after about ten seconds. If the
 *     process is too large, this file returns them at once.
 *   - Places between objects, which can only be used for objects of the same size. If there are
 *     many, objects are moved together (exec/background/defragment.h). */
#include "node/internal.h"
#include "os/memory.h"
#include "store/kv/kv_values.h"

enum {
    /* If maxmemory is 0, objects may use this percentage of the machine's memory. */
    MEMORY_SHARE_PERCENT = 60,
    /* maxmemory does not include the following memory, so it has at most one of these parts of
     * maxmemory: the log entries for slow followers, and the unflushed rows. */
    LOG_TAIL_SHARE = 16,
    BACKLOG_SHARE = 8,
    /* Writes wait when the unflushed bytes exceed the flush size by this factor. */
    BACKLOG_FLUSHES = 3,
    BACKLOG_MIN = 64 << 20,

    CHECK_PERIOD_US = 100000,
    GAPS_PERIOD_US = 250000, /* reading the statistics of the allocator takes longer */
    /* Minimum time between two passes of defragmentation, unless there are new places between
     * objects. A pass leaves those between objects that cannot move. */
    PASS_PERIOD_US = 10000000,
    /* Pages are returned if the process is larger than maxmemory by this part plus this size. */
    RESIDENT_SHARE = 4,
    RESIDENT_SPARE = 24 << 20,
    /* Objects are moved if the places between them exceed this part of maxmemory plus this size. */
    GAPS_SHARE = 8,
    GAPS_SPARE = 4 << 20,
    /* The largest part of maxmemory for the positions of large values. An entry has 24 bytes. */
    POSITIONS_SHARE = 4,
};

/* ---- limits that depend on maxmemory ---- */

uint64_t node_object_memory_max(const struct node *node)
{
    if (node->config->maxmemory != 0)
        return node->config->maxmemory;
    return memory_usable_bytes() / 100 * MEMORY_SHARE_PERCENT;
}

uint64_t node_flush_bytes(const struct node *node)
{
    return config_flush_bytes(node->config, node->disk_size, node->memory_max);
}

uint64_t node_disk_reserve(const struct node *node)
{
    return config_disk_reserve(node->config, node->disk_size, node->memory_max);
}

/* Returns the size of the old log entries that all shards keep for slow followers. */
uint64_t node_log_tail(const struct node *node)
{
    uint64_t part = node_object_memory_max(node) / LOG_TAIL_SHARE;
    return node->config->log_tail < part ? node->config->log_tail : part;
}

static uint64_t max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The limit is divided among the shards, so that a full row buffer of one shard does not delay the
 * writes of the others. But writes must not wait before a flush is due, because only a flush ends
 * their wait. With many shards, a flush may have more rows than the shard's part of the limit. */
uint64_t node_backlog_max(const struct node *node)
{
    ASSERT(node->shard_count > 0);
    uint64_t flushes = node_flush_bytes(node) * BACKLOG_FLUSHES / node->shard_count;
    uint64_t part = node_object_memory_max(node) / BACKLOG_SHARE / node->shard_count;
    uint64_t flush = node_flush_bytes_of_shard(node), least = max(part, 2 * flush);
    return max(max(flushes, flush + flush / 2), least < BACKLOG_MIN ? least : BACKLOG_MIN);
}

/* ---- the resident memory ---- */

/* Runs on a helper thread, because returning many pages takes several milliseconds. */
static void return_unused_pages(struct job *job)
{
    (void)job;
    (void)memory_purge();
}

static void end_purge(struct job *job)
{
    CONTAINER_OF(job, struct node, purge)->is_purging = false;
}

static void check_unused_pages(struct node *node, uint64_t memory_max)
{
    if (node->is_purging)
        return;
    /* The key filters grow with the data on disk, and not with maxmemory. */
    uint64_t filters = exec_key_filter_state(node->exec).memory;
    uint64_t resident_max = memory_max + memory_max / RESIDENT_SHARE + RESIDENT_SPARE + filters;
    if (memory_anonymous_bytes() < resident_max)
        return;
    node->purge = (struct job){.run = return_unused_pages, .done = end_purge};
    node->is_purging = worker_submit(node->freer, &node->purge);
}

static void check_fragmentation(struct node *node, uint64_t memory_max)
{
    struct memory_allocator usage;
    uint64_t now_us = node->now.boot_us, gaps_max = memory_max / GAPS_SHARE + GAPS_SPARE;
    if (exec_is_defragmenting(node->exec) || now_us - node->gaps_checked_us < GAPS_PERIOD_US)
        return;
    node->gaps_checked_us = now_us;
    if (!memory_read_allocator_usage(&usage) || usage.active < usage.allocated)
        return;
    uint64_t gaps = usage.active - usage.allocated;
    if (gaps < node->gaps_left)
        node->gaps_left = gaps;
    bool is_due = now_us - node->defragmented_us >= PASS_PERIOD_US;
    bool has_grown = gaps - node->gaps_left >= gaps_max / 2;
    if (gaps < gaps_max || (!is_due && !has_grown))
        return;
    /* The places that the last pass has left may belong to objects that cannot move. */
    exec_begin_defragmentation(node->exec, has_grown && gaps >= 2 * gaps_max);
    node->defragmented_us = now_us;
    node->gaps_left = UINT64_MAX;
}

static uint64_t node_positions_memory(const struct node *node)
{
    return node->own_kv == NULL ? 0 : kv_values_positions_memory(node->own_kv);
}

/* The positions of large values make reads of cold keys cheaper. They are a part of maxmemory, so
 * the objects get less. */
static void limit_positions(struct node *node)
{
    if (node->own_kv == NULL)
        return;
    bool is_useful = exec_expects_cold_keys(node->exec);
    kv_values_set_positions_size_max(node->own_kv,
                                     is_useful ? node->memory_max / POSITIONS_SHARE : 0);
    exec_reserve_memory(node->exec, node_positions_memory(node));
}

void node_limit_resident_memory(struct node *node)
{
    ASSERT(node->exec != NULL && node->freer != NULL);
    if (!node->options.has_threads || node->now.boot_us - node->memory_checked_us < CHECK_PERIOD_US)
        return;
    node->memory_checked_us = node->now.boot_us;
    limit_positions(node);
    check_unused_pages(node, node->memory_max);
    check_fragmentation(node, node->memory_max);
}

/* ---- metrics ---- */

struct budget_values {
    uint64_t objects_max, positions, disk_reserve;
};

#define AT(member) METRIC_AT(struct budget_values, member)
static const struct metric memory_rows[] = {
    {"hot_memory_budget", METRIC_GAUGE, UNIT_BYTES, AT(objects_max),
     "Memory that keys and values may use before they are paged out."},
    {"value_positions_memory", METRIC_GAUGE, UNIT_BYTES, AT(positions),
     "Memory of the positions of large values on disk."},
    {0},
};
#undef AT

#define AT(member) METRIC_AT(struct budget_values, member)
static const struct metric disk_rows[] = {
    {"disk_reserve", METRIC_GAUGE, UNIT_BYTES, AT(disk_reserve),
     "Writes are refused when less disk space is free."},
    {0},
};
#undef AT

static void collect_budget(void *node, struct metric_output *out)
{
    metrics_put(out, &(struct budget_values){.objects_max = node_object_memory_max(node),
                                             .positions = node_positions_memory(node),
                                             .disk_reserve = node_disk_reserve(node)});
}

void node_add_budget_metrics(struct node *node)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_MEMORY, .rows = memory_rows, .collect = collect_budget},
        {.section = SECTION_PERSISTENCE, .rows = disk_rows, .collect = collect_budget},
    };
    metrics_add_all(node->metrics, tables, COUNT_OF(tables), node);
}
