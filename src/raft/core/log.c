/* What the Raft core stores of the log: the term of each index, without payloads.
 *
 * All entries of one leadership are adjacent and have the same term. Such a sequence is a term
 * range. The log is a table with the first index and the term of each range. A lookup is a binary
 * search over the ranges, and the table stays small however long the log is. Three positions follow
 * an entry to the disk:
 *
 *   base_index <= stored <= submitted <= last
 *
 * `last` grows when an entry is appended, `submitted` when raft_ready reports it, `stored` when
 * raft_note_stored confirms it. When the end of the log is removed, all three move back and
 * `generation` increases. So if a batch with removed entries becomes durable later, these entries
 * do not count as stored. */
#include "raft/core/internal.h"

#include <string.h>

#include "base/util/mem.h"

enum { RANGES_START = 4 };

void raft_log_init(struct raft_log *log, const struct raft_restored *restored)
{
    *log = (struct raft_log){
        .base_index = restored->base_index,
        .base_term = restored->base_term,
        .last = restored->base_index,
        .ranges = mem_alloc(sizeof(*log->ranges) * RANGES_START),
        .range_capacity = RANGES_START,
    };
    for (size_t i = 0; i < restored->term_count; i++) {
        ASSERT(restored->terms[i] <= restored->hard.term);
        raft_log_append(log, restored->terms[i]);
    }
    log->submitted = log->stored = log->last;
}

void raft_log_fini(struct raft_log *log)
{
    mem_free(log->ranges);
}

/* Returns the number of ranges that begin at or before `index`, by a binary search. */
static uint32_t count_ranges_until(const struct raft_log *log, raft_index index)
{
    uint32_t low = 0, high = log->range_count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (log->ranges[middle].first <= index)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Returns the term of an entry, or 0 if the log does not have it. The entry at the log start is
 * compacted, but its term is known, because the first append after it contains this term. */
raft_term raft_log_term(const struct raft_log *log, raft_index index)
{
    if (index == log->base_index)
        return log->base_term;
    if (index < log->base_index || index > log->last)
        return 0;
    uint32_t range = count_ranges_until(log, index);
    ASSERT(range > 0);
    return log->ranges[range - 1].term;
}

/* Returns the term of the last entry. If the log is empty, this is the term at the log start. */
raft_term raft_log_last_term(const struct raft_log *log)
{
    return log->range_count == 0 ? log->base_term : log->ranges[log->range_count - 1].term;
}

/* Appends an entry of `term`. Terms never decrease in the log: a leader appends only entries of its
 * own term, and followers copy its log.
 *
 * The table has no limit of its own: it has at most one range for each entry, and the caller limits
 * the entries (L12). Any number of leaders in a row may fail to commit their no-op. If these filled
 * the table, no later no-op could be appended, and nothing would ever be committed or compacted. */
void raft_log_append(struct raft_log *log, raft_term term)
{
    ASSERT(term > 0 && term >= raft_log_last_term(log));
    log->last++;
    if (log->range_count > 0 && log->ranges[log->range_count - 1].term == term)
        return;
    if (log->range_count == log->range_capacity) {
        log->range_capacity *= 2;
        log->ranges = mem_realloc(log->ranges, sizeof(*log->ranges) * log->range_capacity);
    }
    log->ranges[log->range_count++] = (struct raft_term_range){log->last, term};
}

/* Removes the entries from `first` on. If no raft_ready has reported these entries, no batch
 * contains them, and `generation` need not change. */
void raft_log_remove_from(struct raft_log *log, raft_index first)
{
    ASSERT(first > log->base_index && first <= log->last);
    log->range_count = count_ranges_until(log, first - 1);
    log->last = first - 1;
    if (first > log->submitted)
        return;
    log->generation++; /* earlier batches may contain the removed entries */
    log->submitted = first - 1;
    if (log->stored > log->submitted)
        log->stored = log->submitted;
}

/* Removes the terms of the entries up to `index`, which the caller has applied and deleted. Only
 * the term at `index` itself is kept. */
void raft_log_compact(struct raft_log *log, raft_index index)
{
    ASSERT(index > log->base_index && index <= log->submitted);
    log->base_term = raft_log_term(log, index);
    log->base_index = index;
    uint32_t through = count_ranges_until(log, index);
    ASSERT(through > 0);
    /* The range that contains `index` is deleted if it ends there. Otherwise it continues after
     * `index` and is shortened. */
    bool ends = index == log->last ||
                (through < log->range_count && log->ranges[through].first == index + 1);
    uint32_t gone = ends ? through : through - 1;
    log->range_count -= gone;
    memmove(log->ranges, log->ranges + gone, sizeof(*log->ranges) * log->range_count);
    if (!ends)
        log->ranges[0].first = index + 1;
}

/* Empties the log after a snapshot was installed. The log start becomes the index of the snapshot.
 * `generation` changes because batches of the old log may still be on their way to the disk. */
void raft_log_reset(struct raft_log *log, raft_index index, raft_term term)
{
    ASSERT(index > 0 && term > 0);
    log->base_index = log->last = log->submitted = index;
    log->base_term = term;
    log->range_count = 0;
    log->stored = 0; /* until the reset is durable, a crash would restore the old log */
    log->generation++;
    log->was_reset = true;
}

raft_index raft_log_find_match(const struct raft_log *log, raft_index index, raft_term term)
{
    if (index > log->last)
        index = log->last;
    /* each step skips a whole range, so the time does not depend on the number of entries */
    while (index > log->base_index && raft_log_term(log, index) > term)
        index = log->ranges[count_ranges_until(log, index) - 1].first - 1;
    return index;
}

/* The log with the later last term is more up-to-date. If the last terms are equal, the longer log
 * is more up-to-date (thesis 3.6.1). */
bool raft_log_is_up_to_date(const struct raft_log *log, raft_index last_index, raft_term last_term)
{
    raft_term own_term = raft_log_last_term(log);
    return last_term > own_term || (last_term == own_term && last_index >= log->last);
}

void raft_log_check(const struct raft_log *log)
{
    ASSERT(log->last >= log->base_index && log->submitted <= log->last);
    ASSERT(log->stored <= log->submitted);
    ASSERT(log->range_count <= log->range_capacity);
    ASSERT((log->range_count == 0) == (log->last == log->base_index));
    for (uint32_t i = 0; i < log->range_count; i++) {
        const struct raft_term_range *range = &log->ranges[i];
        ASSERT(range->first <= log->last && range->term >= log->base_term && range->term > 0);
        if (i == 0)
            ASSERT(range->first == log->base_index + 1);
        else
            ASSERT(range->first > range[-1].first && range->term > range[-1].term);
    }
}
