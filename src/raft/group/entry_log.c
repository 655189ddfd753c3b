#include "raft/group/entry_log.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { RING_START = 64 };

void entry_log_init(struct entry_log *log, uint64_t base)
{
    *log = (struct entry_log){
        .ring = mem_zero(RING_START * sizeof(struct entry_slot)),
        .mask = RING_START - 1,
        .base = base,
        .last = base,
    };
}

void entry_log_fini(struct entry_log *log)
{
    entry_log_compact(log, log->last);
    mem_free(log->ring);
    *log = (struct entry_log){0};
}

void entry_log_set_base_stamp(struct entry_log *log, uint64_t stamp_us)
{
    ASSERT(log->last == log->base);
    log->base_us = stamp_us;
    log->base_stamp_us = stamp_us > 0 ? stamp_us : 1;
}

uint64_t entry_log_stamp_us(const struct entry_log *log, uint64_t index)
{
    ASSERT(index >= log->base && index <= log->last);
    return index == log->base ? log->base_stamp_us : log->ring[index & log->mask].stamp_us;
}

static void grow_ring(struct entry_log *log)
{
    uint64_t capacity = (log->mask + 1) * 2;
    struct entry_slot *ring = mem_zero(capacity * sizeof(struct entry_slot));
    for (uint64_t index = log->base + 1; index <= log->last; index++)
        ring[index & (capacity - 1)] = log->ring[index & log->mask];
    mem_free(log->ring);
    log->ring = ring;
    log->mask = capacity - 1;
}

void entry_log_append(struct entry_log *log, struct entry *entry)
{
    ASSERT(entry->index == log->last + 1);
    if (log->last - log->base > log->mask)
        grow_ring(log);
    uint64_t stamp_us =
        entry->kind == ENTRY_ROWS ? entry_stamp_us(entry) : entry_log_stamp_us(log, log->last);
    log->last++;
    log->bytes += entry->size;
    log->ring[log->last & log->mask] =
        (struct entry_slot){entry, log->start + log->bytes, stamp_us};
}

struct entry *entry_log_at(const struct entry_log *log, uint64_t index)
{
    ASSERT(index > log->base && index <= log->last);
    struct entry *entry = log->ring[index & log->mask].entry;
    ASSERT(entry->index == index);
    return entry;
}

static uint64_t total_bytes_up_to(const struct entry_log *log, uint64_t index)
{
    ASSERT(index >= log->base && index <= log->last);
    return index == log->base ? log->start : log->ring[index & log->mask].end;
}

uint64_t entry_log_bytes(const struct entry_log *log, uint64_t after, uint64_t through)
{
    ASSERT(after <= through);
    return total_bytes_up_to(log, through) - total_bytes_up_to(log, after);
}

uint64_t entry_log_find_tail(const struct entry_log *log, uint64_t through, uint64_t bytes_max)
{
    uint64_t low = log->base, high = through;
    ASSERT(through >= log->base && through <= log->last);
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (entry_log_bytes(log, middle, through) <= bytes_max)
            high = middle;
        else
            low = middle + 1;
    }
    ASSERT(entry_log_bytes(log, low, through) <= bytes_max);
    return low;
}

static void release_entry(struct entry_log *log, uint64_t index)
{
    struct entry_slot *slot = &log->ring[index & log->mask];
    ASSERT(slot->entry != NULL && log->bytes >= slot->entry->size);
    log->bytes -= slot->entry->size;
    entry_release(slot->entry);
    *slot = (struct entry_slot){0};
}

void entry_log_compact(struct entry_log *log, uint64_t through)
{
    ASSERT(through <= log->last);
    uint64_t stamp_us = entry_log_stamp_us(log, through > log->base ? through : log->base);
    if (stamp_us != log->base_stamp_us)
        log->base_us = log->base_stamp_us = stamp_us;
    while (log->base < through) {
        uint64_t index = log->base + 1;
        log->start = total_bytes_up_to(log, index);
        release_entry(log, index);
        log->base = index;
    }
    ASSERT(log->base < log->last || log->bytes == 0);
}

void entry_log_remove_from(struct entry_log *log, uint64_t first)
{
    ASSERT(first > log->base && first <= log->last);
    while (log->last >= first) {
        release_entry(log, log->last);
        log->last--;
    }
}
