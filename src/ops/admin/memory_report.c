#include "ops/admin/memory_report.h"

#include "commands/lua/engine.h"
#include "exec/catalog/stored_scripts.h"
#include "exec/commands/eval.h"
#include "exec/exec.h"
#include "exec/state/counters.h"
#include "server/commands/function_commands.h"

static uint64_t min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

double memory_ratio(uint64_t a, uint64_t b)
{
    return b == 0 ? 1 : (double)a / (double)b;
}

/* Returns the memory that the program has allocated, in bytes. Only jemalloc knows this size. With
 * any other allocator, returns `resident`, the resident memory of the process. */
static uint64_t measure_used_memory(struct memory_allocator *allocator, uint64_t resident)
{
    return memory_read_allocator_usage(allocator) ? allocator->allocated : resident;
}

void memory_report_init(struct memory_report *report, const struct cluster_state *cluster,
                        const struct server *server)
{
    struct memory_allocator allocator;
    *report = (struct memory_report){.cluster = cluster, .server = server};
    report->startup = measure_used_memory(&allocator, memory_resident_bytes());
}

struct memory_figures memory_report_measure(struct memory_report *report)
{
    struct memory_figures figures = {.resident = memory_resident_bytes()};
    figures.used = measure_used_memory(&figures.allocator, figures.resident);
    if (figures.used > report->peak)
        report->peak = figures.used;
    figures.peak = report->peak;
    figures.startup = min(report->startup, figures.used);
    figures.dataset = min(counters_object_memory(report->cluster->exec), figures.used);
    return figures;
}

double memory_dataset_percent(const struct memory_figures *figures)
{
    ASSERT(figures->startup <= figures->used);
    uint64_t grown = figures->used - figures->startup;
    return grown == 0 ? 0 : 100 * (double)figures->dataset / (double)grown;
}

/* ---- the process ---- */

/* How much larger one size is than another one. */
struct excess {
    double ratio;
    int64_t size;
};

struct memory_values {
    struct memory_figures figures;
    uint64_t overhead, system, maxmemory, maxdata;
    double peak_percent, dataset_percent;
    struct excess pages, allocator, process, all;
    const char *policy, *allocator_name;
};

#define AT(member) METRIC_AT(struct memory_values, member)
static const struct metric memory_rows[] = {
    {"used_memory", METRIC_GAUGE, UNIT_BYTES, AT(figures.used),
     "Memory that the program has allocated."},
    {"used_memory_human", METRIC_HUMAN, UNIT_BYTES, AT(figures.used), "The same as used_memory."},
    {"used_memory_rss", METRIC_GAUGE, UNIT_BYTES, AT(figures.resident),
     "Resident memory of the process."},
    {"used_memory_rss_human", METRIC_HUMAN, UNIT_BYTES, AT(figures.resident),
     "The same as used_memory_rss."},
    {"used_memory_peak", METRIC_GAUGE, UNIT_BYTES, AT(figures.peak),
     "The largest used_memory that was measured."},
    {"used_memory_peak_human", METRIC_HUMAN, UNIT_BYTES, AT(figures.peak),
     "The same as used_memory_peak."},
    {"used_memory_peak_perc", METRIC_GAUGE, UNIT_PERCENT, AT(peak_percent),
     "The share of used_memory in used_memory_peak."},
    {"used_memory_overhead", METRIC_GAUGE, UNIT_BYTES, AT(overhead),
     "Used memory without keys and values."},
    {"used_memory_startup", METRIC_GAUGE, UNIT_BYTES, AT(figures.startup),
     "Used memory after the start."},
    {"used_memory_dataset", METRIC_GAUGE, UNIT_BYTES, AT(figures.dataset),
     "Memory of the keys and values that are in memory."},
    {"used_memory_dataset_perc", METRIC_GAUGE, UNIT_PERCENT, AT(dataset_percent),
     "The share of keys and values in the memory allocated since the start."},
    {"total_system_memory", METRIC_GAUGE, UNIT_BYTES, AT(system), "Memory of the machine."},
    {"total_system_memory_human", METRIC_HUMAN, UNIT_BYTES, AT(system),
     "The same as total_system_memory."},
    {"maxmemory", METRIC_GAUGE, UNIT_BYTES, AT(maxmemory), "The directive maxmemory."},
    {"maxmemory_human", METRIC_HUMAN, UNIT_BYTES, AT(maxmemory), "The same as maxmemory."},
    {"maxmemory_policy", METRIC_TEXT, UNIT_NONE, AT(policy), "The directive maxmemory-policy."},
    {"maxdata", METRIC_GAUGE, UNIT_BYTES, AT(maxdata), "The directive maxdata."},
    {"mem_not_counted_for_evict", METRIC_GAUGE, UNIT_BYTES, AT(overhead),
     "Used memory that maxmemory does not include."},
    {"allocator_allocated", METRIC_GAUGE, UNIT_BYTES, AT(figures.allocator.allocated),
     "Memory requested from the allocator."},
    {"allocator_active", METRIC_GAUGE, UNIT_BYTES, AT(figures.allocator.active),
     "Pages that contain allocated memory."},
    {"allocator_resident", METRIC_GAUGE, UNIT_BYTES, AT(figures.allocator.resident),
     "Resident pages of the allocator."},
    {"allocator_frag_ratio", METRIC_GAUGE, UNIT_RATIO, AT(pages.ratio),
     "Active pages divided by allocated memory."},
    {"allocator_frag_bytes", METRIC_GAUGE, UNIT_BYTES, AT(pages.size),
     "Active pages minus allocated memory."},
    {"allocator_rss_ratio", METRIC_GAUGE, UNIT_RATIO, AT(allocator.ratio),
     "Resident pages of the allocator divided by its active pages."},
    {"allocator_rss_bytes", METRIC_GAUGE, UNIT_BYTES, AT(allocator.size),
     "Resident pages of the allocator minus its active pages."},
    {"rss_overhead_ratio", METRIC_GAUGE, UNIT_RATIO, AT(process.ratio),
     "Resident memory of the process divided by that of the allocator."},
    {"rss_overhead_bytes", METRIC_GAUGE, UNIT_BYTES, AT(process.size),
     "Resident memory of the process minus that of the allocator."},
    {"mem_fragmentation_ratio", METRIC_GAUGE, UNIT_RATIO, AT(all.ratio),
     "Resident memory of the process divided by allocated memory."},
    {"mem_fragmentation_bytes", METRIC_GAUGE, UNIT_BYTES, AT(all.size),
     "Resident memory of the process minus allocated memory."},
    {"mem_allocator", METRIC_TEXT, UNIT_NONE, AT(allocator_name),
     "The memory allocator: jemalloc or libc."},
    {0},
};
#undef AT

static struct excess excess_of(uint64_t outer, uint64_t inner)
{
    return (struct excess){memory_ratio(outer, inner), (int64_t)outer - (int64_t)inner};
}

static void collect_memory(void *context, struct metric_output *out)
{
    struct memory_report *report = context;
    const struct config *config = report->cluster->config;
    struct memory_figures figures = memory_report_measure(report);
    const struct memory_allocator *allocator = &figures.allocator;
    struct memory_values values = {
        .figures = figures,
        .overhead = figures.used - figures.dataset,
        .system = memory_physical_bytes(),
        .maxmemory = config->maxmemory,
        .maxdata = config->maxdata,
        .peak_percent = 100 * memory_ratio(figures.used, figures.peak),
        .dataset_percent = memory_dataset_percent(&figures),
        .pages = excess_of(allocator->active, allocator->allocated),
        .allocator = excess_of(allocator->resident, allocator->active),
        .process = excess_of(figures.resident, allocator->resident),
        .all = excess_of(figures.resident, allocator->allocated),
        .policy = config_maxmemory_policy_name(config),
        .allocator_name = allocator->allocated > 0 ? "jemalloc" : "libc",
    };
    metrics_put(out, &values);
}

static void reset_peak(void *context)
{
    struct memory_report *report = context;
    report->peak = 0;
}

/* ---- scripts ---- */

struct script_values {
    uint64_t memory, scripts;
    struct function_counts counts;
};

#define AT(member) METRIC_AT(struct script_values, member)
static const struct metric script_rows[] = {
    {"used_memory_lua", METRIC_GAUGE, UNIT_BYTES, AT(memory),
     "Memory of the Lua interpreters, with all compiled scripts."},
    {"used_memory_lua_human", METRIC_HUMAN, UNIT_BYTES, AT(memory), "The same as used_memory_lua."},
    {"used_memory_vm_total", METRIC_GAUGE, UNIT_BYTES, AT(memory), "The same as used_memory_lua."},
    {"used_memory_vm_total_human", METRIC_HUMAN, UNIT_BYTES, AT(memory),
     "The same as used_memory_lua."},
    {"used_memory_vm_eval", METRIC_GAUGE, UNIT_BYTES, AT(memory), "The same as used_memory_lua."},
    {"number_of_cached_scripts", METRIC_GAUGE, UNIT_COUNT, AT(scripts), "Stored scripts."},
    {"number_of_functions", METRIC_GAUGE, UNIT_COUNT, AT(counts.functions),
     "Functions in all libraries."},
    {"number_of_libraries", METRIC_GAUGE, UNIT_COUNT, AT(counts.libraries),
     "Libraries of functions."},
    {0},
};
#undef AT

static void collect_scripts(void *context, struct metric_output *out)
{
    const struct memory_report *report = context;
    struct exec *exec = report->cluster->exec;
    metrics_put(out,
                &(struct script_values){.memory = script_engine_memory(eval_script_engine(exec)),
                                        .scripts = stored_scripts_count(exec_stored_scripts(exec)),
                                        .counts = function_count_all(report->cluster->exec)});
}

void memory_report_add_metrics(struct memory_report *report, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_MEMORY,
         .rows = memory_rows,
         .collect = collect_memory,
         .reset = reset_peak},
        {.section = SECTION_MEMORY, .rows = script_rows, .collect = collect_scripts},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), report);
}
