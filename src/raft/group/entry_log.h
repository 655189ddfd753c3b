/* The log entries of one shard in memory, found by index. The Raft core has only the terms of the
 * entries. The entry log holds one reference to each entry. */
#pragma once

#include <stdint.h>
#include "base/codec/entry.h"

struct entry_slot {
    struct entry *entry;
    uint64_t end;      /* payload bytes of all entries up to this one, since the log was created */
    uint64_t stamp_us; /* see entry_log_stamp_us */
};

struct entry_log {
    struct entry_slot *ring;
    uint64_t mask;
    uint64_t base;    /* the index before the first entry */
    uint64_t last;    /* index of the last entry; equal to base if the log is empty */
    uint64_t start;   /* payload bytes of all entries up to base, since the log was created */
    uint64_t bytes;   /* payload bytes of all entries in the log */
    uint64_t base_us; /* no entry up to base has a later stamp; the owner sets the first value */
    uint64_t base_stamp_us; /* entry_log_stamp_us of base */
};

void entry_log_init(struct entry_log *log, uint64_t base);
void entry_log_fini(struct entry_log *log);

/* Sets the stamp of the newest ROWS entry up to the base; 0: there is none. Without this call, the
 * stamp is unknown. REQUIRES: the log is empty. */
void entry_log_set_base_stamp(struct entry_log *log, uint64_t stamp_us);

/* Returns the stamp of the newest ROWS entry up to `index`, 1 if there is none, or 0 if this is
 * unknown. REQUIRES: base <= index <= last. */
uint64_t entry_log_stamp_us(const struct entry_log *log, uint64_t index);

/* Adds an entry and takes over the caller's reference. REQUIRES: entry->index is last + 1. */
void entry_log_append(struct entry_log *log, struct entry *entry);

/* Returns the entry with this index; the log keeps its reference. REQUIRES: base < index <=
 * last. */
struct entry *entry_log_at(const struct entry_log *log, uint64_t index);

/* Releases the entries up to and including `through`. REQUIRES: through <= last. */
void entry_log_compact(struct entry_log *log, uint64_t through);

/* Returns the payload bytes of the entries in (after, through]. REQUIRES: base <= after <= through
 * <= last. */
uint64_t entry_log_bytes(const struct entry_log *log, uint64_t after, uint64_t through);

/* Returns the lowest index `after` for which the entries in (after, through] have at most bytes_max
 * payload bytes. O(log entries). */
uint64_t entry_log_find_tail(const struct entry_log *log, uint64_t through, uint64_t bytes_max);

/* Releases the entries from `first` on, because a new leader has replaced them. REQUIRES: base <
 * first <= last. */
void entry_log_remove_from(struct entry_log *log, uint64_t first);

static inline uint64_t entry_log_last(const struct entry_log *log)
{
    return log->last;
}
