/* The term of each index in the log of one group, as ranges of equal terms: terms change rarely. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct wal_term_range {
    uint64_t first; /* the first index with this term; the range ends where the next one begins */
    uint64_t term;
};

/* All zero is valid and empty. */
struct wal_terms {
    struct wal_term_range *items; /* ascending by first */
    size_t count;
    size_t capacity;
};

void wal_terms_free(struct wal_terms *terms);
void wal_terms_clear(struct wal_terms *terms);

/* Sets the term of all indexes from `first` on. */
void wal_terms_set(struct wal_terms *terms, uint64_t first, uint64_t term);

/* Returns the term of the entry at index. REQUIRES: index is not below the first range. The search
 * begins at the newest range: O(ranges). */
uint64_t wal_terms_at(const struct wal_terms *terms, uint64_t index);

/* Deletes the ranges that end at or below base. */
void wal_terms_compact(struct wal_terms *terms, uint64_t base);
