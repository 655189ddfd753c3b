/* The section "memory" of INFO. */
#include "admin/memory_report.h"

#include <stdio.h>

#include "exec/records/script_changes.h"
#include "script/engine.h"
#include "server/commands/function_commands.h"
#include "server/metrics.h"
#include "server/state.h"

typedef unsigned long long ull; /* the type for %llu in printf */

enum { HUMAN_SIZE = 32 };

/* Formats a size like the fields of INFO that end in "_human", such as "1.50M". */
static const char *format_human_size(uint64_t size, char out[static HUMAN_SIZE])
{
    static const char units[] = "KMGTP";
    if (size < 1024) {
        (void)snprintf(out, HUMAN_SIZE, "%lluB", (ull)size);
        return out;
    }
    double value = (double)size / 1024;
    size_t unit = 0;
    while (value >= 1024 && unit + 2 < sizeof(units)) {
        value /= 1024;
        unit++;
    }
    (void)snprintf(out, HUMAN_SIZE, "%.2f%c", value, units[unit]);
    return out;
}

static void append_size_fields(struct buf *out, const char *name, uint64_t size)
{
    char text[HUMAN_SIZE];
    buf_printf(out, "%s:%llu\r\n%s_human:%s\r\n", name, (ull)size, name,
               format_human_size(size, text));
}

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static double ratio(uint64_t a, uint64_t b)
{
    return b == 0 ? 1 : (double)a / (double)b;
}

/* Returns the memory that the program has allocated, in bytes. Only jemalloc knows this size. With
 * any other allocator, returns `resident`, the resident memory of the process. */
static uint64_t measure_used_memory(struct memory_allocator *allocator, uint64_t resident)
{
    return memory_read_allocator_usage(allocator) ? allocator->allocated : resident;
}

struct memory_figures info_measure_memory(struct server *server)
{
    struct memory_figures figures = {.resident = memory_resident_bytes()};
    figures.used = measure_used_memory(&figures.allocator, figures.resident);
    if (figures.used > server->memory_peak)
        server->memory_peak = figures.used;
    figures.peak = server->memory_peak;
    figures.startup = min(server->memory_startup, figures.used);
    figures.dataset = min(exec_hot_memory(server->exec), figures.used);
    return figures;
}

void info_record_start(struct server *server, struct turn_time now)
{
    ASSERT(server->started_us == 0);
    struct memory_allocator allocator;
    server->started_us = now.boot_us;
    server->memory_startup = measure_used_memory(&allocator, memory_resident_bytes());
}

double info_dataset_percent(const struct memory_figures *figures)
{
    ASSERT(figures->startup <= figures->used);
    uint64_t grown = figures->used - figures->startup;
    return grown == 0 ? 0 : 100 * (double)figures->dataset / (double)grown;
}

/* Appends the fields about the dataset, which is the memory of hot objects. All other memory counts
 * as overhead. */
static void append_dataset_fields(struct buf *out, const struct memory_figures *figures)
{
    buf_printf(out,
               "used_memory_overhead:%llu\r\nused_memory_startup:%llu\r\n"
               "used_memory_dataset:%llu\r\nused_memory_dataset_perc:%.2f%%\r\n",
               (ull)(figures->used - figures->dataset), (ull)figures->startup,
               (ull)figures->dataset, info_dataset_percent(figures));
}

static void append_fragmentation_fields(struct buf *out, const struct memory_allocator *allocator,
                                        uint64_t resident)
{
    buf_printf(out,
               "allocator_allocated:%llu\r\nallocator_active:%llu\r\nallocator_resident:%llu\r\n"
               "allocator_frag_ratio:%.2f\r\nallocator_frag_bytes:%llu\r\n"
               "allocator_rss_ratio:%.2f\r\nallocator_rss_bytes:%lld\r\n"
               "rss_overhead_ratio:%.2f\r\nrss_overhead_bytes:%lld\r\n"
               "mem_fragmentation_ratio:%.2f\r\nmem_fragmentation_bytes:%lld\r\n",
               (ull)allocator->allocated, (ull)allocator->active, (ull)allocator->resident,
               ratio(allocator->active, allocator->allocated),
               (ull)(allocator->active - allocator->allocated),
               ratio(allocator->resident, allocator->active),
               (long long)allocator->resident - (long long)allocator->active,
               ratio(resident, allocator->resident),
               (long long)resident - (long long)allocator->resident,
               ratio(resident, allocator->allocated),
               (long long)resident - (long long)allocator->allocated);
}

/* Appends the fields about scripts. Cached scripts have no memory of their own, because their
 * compiled code is part of the memory of the interpreters. */
static void append_script_fields(struct buf *out, const struct server *server)
{
    const struct script_engine *scripts = exec_script_engine(server->exec);
    struct function_counts counts = function_count_all(server);
    uint64_t memory = script_engine_memory(scripts);
    append_size_fields(out, "used_memory_lua", memory);
    append_size_fields(out, "used_memory_vm_total", memory);
    append_size_fields(out, "used_memory_scripts", 0);
    buf_printf(out,
               "used_memory_vm_eval:%llu\r\nused_memory_vm_functions:0\r\n"
               "used_memory_scripts_eval:0\r\nused_memory_functions:0\r\n"
               "number_of_cached_scripts:%llu\r\nnumber_of_functions:%llu\r\n"
               "number_of_libraries:%llu\r\n",
               (ull)memory, (ull)exec_stored_script_count(server->exec), (ull)counts.functions,
               (ull)counts.libraries);
}

void info_memory_append_section(struct buf *out, void *ctx)
{
    struct server *server = ctx;
    struct memory_figures figures = info_measure_memory(server);
    append_size_fields(out, "used_memory", figures.used);
    append_size_fields(out, "used_memory_rss", figures.resident);
    append_size_fields(out, "used_memory_peak", figures.peak);
    buf_printf(out, "used_memory_peak_perc:%.2f%%\r\n", 100 * ratio(figures.used, figures.peak));
    append_dataset_fields(out, &figures);
    append_size_fields(out, "total_system_memory", memory_physical_bytes());
    append_size_fields(out, "maxmemory", server->config->maxmemory);
    buf_printf(out, "maxmemory_policy:%s\r\nmem_not_counted_for_evict:%llu\r\n",
               config_maxmemory_policy_name(server->config), (ull)(figures.used - figures.dataset));
    append_script_fields(out, server);
    append_fragmentation_fields(out, &figures.allocator, figures.resident);
    buf_printf(out,
               "mem_replication_backlog:0\r\nmem_total_replication_buffers:0\r\n"
               "mem_clients_normal:%llu\r\nmem_clients_slaves:0\r\nmem_cluster_links:0\r\n"
               "mem_aof_buffer:0\r\nmem_allocator:%s\r\n",
               (ull)info_clients_memory(server),
               figures.allocator.allocated > 0 ? "jemalloc" : "libc");
}
