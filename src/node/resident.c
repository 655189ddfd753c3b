#include "node/resident.h"

#include "base/os/memory.h"
#include "base/util/mem.h"
#include "exec/background/budget.h"
#include "exec/background/defragment.h"
#include "fsm/blob/kv_values.h"

enum {
    CHECK_PERIOD_US = 100000,
    LONG_TURN_US = 5000,     /* enough to fill about 10 MB */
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

struct resident {
    struct exec *exec;
    struct worker *freer;
    struct kv_env *values;
    struct job purge; /* returns unused pages to the kernel */
    bool is_purging;
    uint64_t long_commands;   /* counters_long_commands in the last turn */
    uint64_t checked_us;      /* last check of the resident memory, in microseconds since boot */
    uint64_t gaps_checked_us; /* last check of the memory between objects */
    uint64_t gaps_left;       /* bytes between objects after the last pass of defragmentation */
    uint64_t defragmented_us; /* begin of this pass */
};

struct resident *resident_new(struct exec *exec, struct worker *freer, struct kv_env *values)
{
    struct resident *resident = mem_alloc(sizeof(*resident));
    *resident = (struct resident){.exec = exec, .freer = freer, .values = values};
    return resident;
}

void resident_free(struct resident *resident)
{
    mem_free(resident);
}

/* Runs on a helper thread, because returning many pages takes several milliseconds. */
static void return_unused_pages(struct job *job)
{
    (void)job;
    (void)memory_purge();
}

static void end_purge(struct job *job)
{
    CONTAINER_OF(job, struct resident, purge)->is_purging = false;
}

static bool is_too_large(const struct resident *resident, uint64_t memory_max)
{
    /* The key filters grow with the data on disk, and not with maxmemory. They are measured only if
     * they matter, because that visits all shards. */
    uint64_t size = memory_anonymous_bytes();
    uint64_t size_max = memory_max + memory_max / RESIDENT_SHARE + RESIDENT_SPARE;
    return size >= size_max && size >= size_max + counters_key_filters(resident->exec).memory;
}

/* A long request may free as much as its budget, and the next one may need as much again in other
 * pages. So the loop returns these pages itself, before it executes further requests. */
static void check_after_long_work(struct resident *resident, uint64_t turn_us, uint64_t memory_max)
{
    uint64_t long_commands = counters_long_commands(resident->exec);
    bool was_long = turn_us >= LONG_TURN_US || long_commands != resident->long_commands;
    resident->long_commands = long_commands;
    struct memory_allocator usage;
    if (!was_long || !is_too_large(resident, memory_max) || !memory_read_allocator_usage(&usage))
        return;
    if (usage.resident >= usage.active + usage.metadata + RESIDENT_SPARE / 2)
        (void)memory_purge();
}

static void check_unused_pages(struct resident *resident, uint64_t memory_max)
{
    if (resident->is_purging || !is_too_large(resident, memory_max))
        return;
    resident->purge = (struct job){.run = return_unused_pages, .done = end_purge};
    resident->is_purging = worker_submit(resident->freer, &resident->purge);
}

static void check_fragmentation(struct resident *resident, uint64_t memory_max)
{
    struct memory_allocator usage;
    uint64_t now_us = resident->checked_us, gaps_max = memory_max / GAPS_SHARE + GAPS_SPARE;
    if (defragment_is_active(resident->exec) || now_us - resident->gaps_checked_us < GAPS_PERIOD_US)
        return;
    resident->gaps_checked_us = now_us;
    if (!memory_read_allocator_usage(&usage) || usage.active < usage.allocated)
        return;
    uint64_t gaps = usage.active - usage.allocated + defragment_unused_memory(resident->exec);
    if (gaps < resident->gaps_left)
        resident->gaps_left = gaps;
    bool is_due = now_us - resident->defragmented_us >= PASS_PERIOD_US;
    bool has_grown = gaps - resident->gaps_left >= gaps_max / 2;
    if (gaps < gaps_max || (!is_due && !has_grown))
        return;
    /* The places that the last pass has left may belong to objects that cannot move. */
    defragment_begin(resident->exec, has_grown && gaps >= 2 * gaps_max);
    resident->defragmented_us = now_us;
    resident->gaps_left = UINT64_MAX;
}

static uint64_t positions_memory(const struct resident *resident)
{
    return resident->values == NULL ? 0 : kv_values_positions_memory(resident->values);
}

/* The positions of large values make reads of cold keys cheaper. They are a part of maxmemory, so
 * the objects get less. */
static void limit_positions(struct resident *resident, uint64_t memory_max)
{
    if (resident->values == NULL)
        return;
    bool is_useful = budget_expects_cold_keys(resident->exec);
    kv_values_set_positions_size_max(resident->values,
                                     is_useful ? memory_max / POSITIONS_SHARE : 0);
    budget_reserve(resident->exec, positions_memory(resident));
}

void resident_limit(struct resident *resident, uint64_t now_us, uint64_t turn_us,
                    uint64_t memory_max)
{
    check_after_long_work(resident, turn_us, memory_max);
    if (now_us - resident->checked_us < CHECK_PERIOD_US)
        return;
    resident->checked_us = now_us;
    limit_positions(resident, memory_max);
    check_unused_pages(resident, memory_max);
    check_fragmentation(resident, memory_max);
}

/* ---- metrics ---- */

struct positions {
    uint64_t memory;
};

#define AT(member) METRIC_AT(struct positions, member)
static const struct metric rows[] = {
    {"value_positions_memory", METRIC_GAUGE, UNIT_BYTES, AT(memory),
     "Memory of the positions of large values on disk."},
    {0},
};
#undef AT

static void collect(void *resident, struct metric_output *out)
{
    metrics_put(out, &(struct positions){positions_memory(resident)});
}

void resident_add_metrics(struct resident *resident, struct metrics *metrics)
{
    static const struct metric_table table = {
        .section = SECTION_MEMORY, .rows = rows, .collect = collect};
    metrics_add(metrics, &table, resident);
}
