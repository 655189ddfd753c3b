/* The statistics of commands are in a hash table with open addressing. The key is the address of
 * the struct command. */
#include "server/stats/stats.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { SLOTS_MIN = 256 };

void stats_init(struct stats *stats)
{
    *stats = (struct stats){.command_capacity = SLOTS_MIN};
    list_init(&stats->commands_used);
    stats->command_slots = mem_zero(SLOTS_MIN * sizeof(struct command_stats *));
}

void stats_fini(struct stats *stats)
{
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &stats->commands_used) {
        struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        mem_free(entry->latency);
        mem_free(entry);
    }
    mem_free(stats->command_slots);
    *stats = (struct stats){0};
}

void stats_reset(struct stats *stats)
{
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &stats->commands_used) {
        struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        entry->calls = entry->usec = entry->rejected = entry->failed = 0;
        mem_free(entry->latency);
        entry->latency = NULL;
    }
    struct stats fresh = {.commands_used = stats->commands_used,
                          .command_slots = stats->command_slots,
                          .command_capacity = stats->command_capacity,
                          .command_count = stats->command_count,
                          .sampled = {.us = stats->sampled.us}};
    /* The head of the list commands_used keeps its address, so the elements that point to it remain
     * valid. */
    *stats = fresh;
}

static size_t find_command_slot(const struct stats *stats, const struct command *command)
{
    ASSERT(stats->command_count < stats->command_capacity);
    uint64_t mixed = (uint64_t)(uintptr_t)command * 0x9e3779b97f4a7c15ULL;
    size_t slot = (size_t)(mixed >> 32) & (stats->command_capacity - 1);
    while (stats->command_slots[slot] != NULL && stats->command_slots[slot]->command != command)
        slot = (slot + 1) & (stats->command_capacity - 1);
    return slot;
}

static void grow_command_table(struct stats *stats)
{
    mem_free(stats->command_slots);
    stats->command_capacity *= 2;
    stats->command_slots = mem_zero(stats->command_capacity * sizeof(struct command_stats *));
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &stats->commands_used) {
        struct command_stats *entry = CONTAINER_OF(node, struct command_stats, link);
        stats->command_slots[find_command_slot(stats, entry->command)] = entry;
    }
}

struct command_stats *stats_find_or_add_command(struct stats *stats, const struct command *command,
                                                const struct command *container)
{
    size_t slot = find_command_slot(stats, command);
    if (stats->command_slots[slot] != NULL)
        return stats->command_slots[slot];
    if ((stats->command_count + 1) * 2 > stats->command_capacity) {
        grow_command_table(stats);
        slot = find_command_slot(stats, command);
    }
    struct command_stats *entry = mem_zero(sizeof(*entry));
    entry->command = command;
    entry->container = container;
    list_push_back(&stats->commands_used, &entry->link);
    stats->command_slots[slot] = entry;
    stats->command_count++;
    return entry;
}

void stats_add_latency(struct command_stats *entry, uint64_t duration_us, uint64_t count)
{
    if (entry->latency == NULL)
        entry->latency = mem_zero(sizeof(*entry->latency));
    latency_add(entry->latency, duration_us, count);
}

/* Returns the error code, which is the first word of the text: "WRONGTYPE Operation against…". */
static struct bytes parse_error_code(struct bytes text)
{
    size_t size = 0;
    while (size < text.size && size < STATS_ERROR_CODE_SIZE - 1 && text.data[size] > ' ')
        size++;
    return bytes_of(text.data, size);
}

void stats_count_error(struct stats *stats, struct bytes text)
{
    stats_count_errors(stats, text, 1);
}

void stats_count_errors(struct stats *stats, struct bytes text, uint64_t count)
{
    ASSERT(stats->error_count <= STATS_ERRORS_MAX);
    stats->error_replies += count;
    struct bytes code = parse_error_code(text);
    size_t i = 0;
    while (i < stats->error_count && !bytes_equal(bytes_of_string(stats->errors[i].code), code))
        i++;
    if (i == STATS_ERRORS_MAX)
        return;
    struct error_stats *error = &stats->errors[i];
    if (i == stats->error_count) {
        stats->error_count++;
        *error = (struct error_stats){0};
        memcpy(error->code, code.data, code.size);
    }
    error->count += count;
}

void stats_add_sample(struct stats *stats, uint64_t boot_us)
{
    ASSERT(boot_us >= stats->sampled.us);
    struct stats_sample now = {.us = boot_us,
                               .commands = stats->commands,
                               .bytes_in = stats->counters[STAT_BYTES_IN],
                               .bytes_out = stats->counters[STAT_BYTES_OUT],
                               .turns = stats->turns,
                               .turns_us = stats->turns_us};
    const struct stats_sample *then = &stats->sampled;
    stats->samples[stats->sample_next] =
        (struct stats_sample){.us = then->us == 0 ? 0 : now.us - then->us,
                              .commands = now.commands - then->commands,
                              .bytes_in = now.bytes_in - then->bytes_in,
                              .bytes_out = now.bytes_out - then->bytes_out,
                              .turns = now.turns - then->turns,
                              .turns_us = now.turns_us - then->turns_us};
    stats->sample_next = (stats->sample_next + 1) % STATS_SAMPLES;
    stats->sampled = now;
}

struct stats_rates stats_rates(const struct stats *stats)
{
    struct stats_sample sum = {0};
    for (size_t i = 0; i < STATS_SAMPLES; i++) {
        sum.us += stats->samples[i].us;
        sum.commands += stats->samples[i].commands;
        sum.bytes_in += stats->samples[i].bytes_in;
        sum.bytes_out += stats->samples[i].bytes_out;
        sum.turns += stats->samples[i].turns;
        sum.turns_us += stats->samples[i].turns_us;
    }
    if (sum.us == 0)
        return (struct stats_rates){0};
    double seconds = (double)sum.us / 1e6;
    return (struct stats_rates){.commands = (uint64_t)((double)sum.commands / seconds),
                                .kilobytes_in = (double)sum.bytes_in / 1024 / seconds,
                                .kilobytes_out = (double)sum.bytes_out / 1024 / seconds,
                                .turns = (uint64_t)((double)sum.turns / seconds),
                                .turn_us = sum.turns == 0 ? 0 : sum.turns_us / sum.turns};
}

void stats_record_turn(struct stats *stats, uint64_t duration_us, uint64_t cpu_us)
{
    stats->turns++;
    stats->turns_us += duration_us;
    histogram_add(&stats->turn_durations, duration_us);
    if (duration_us > stats->turn_us_max)
        stats->turn_us_max = duration_us;
    if (cpu_us > stats->turn_cpu_us_max)
        stats->turn_cpu_us_max = cpu_us;
}
