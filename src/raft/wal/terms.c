/* wal_append needs the term of an index to distinguish a copy from a replacement (wal.c). */
#include "raft/wal/terms.h"

#include <string.h>

#include "base/util/assert.h"
#include "base/util/mem.h"

enum { RANGES_AT_START = 4 };

void wal_terms_free(struct wal_terms *terms)
{
    mem_free(terms->items);
    *terms = (struct wal_terms){0};
}

void wal_terms_clear(struct wal_terms *terms)
{
    terms->count = 0;
}

/* Removes the ranges that the new entry replaces: an entry with another term truncates the log. */
void wal_terms_set(struct wal_terms *terms, uint64_t first, uint64_t term)
{
    ASSERT(first > 0);
    while (terms->count > 0 && terms->items[terms->count - 1].first >= first)
        terms->count--;
    if (terms->count > 0 && terms->items[terms->count - 1].term == term)
        return;
    if (terms->count == terms->capacity) {
        terms->capacity = terms->capacity == 0 ? RANGES_AT_START : terms->capacity * 2;
        terms->items = mem_realloc(terms->items, terms->capacity * sizeof(*terms->items));
    }
    terms->items[terms->count++] = (struct wal_term_range){first, term};
}

/* Searches from the newest range, because copies and conflicts are usually close to the end of the
 * log. */
uint64_t wal_terms_at(const struct wal_terms *terms, uint64_t index)
{
    size_t i = terms->count;
    while (i > 0 && terms->items[i - 1].first > index)
        i--;
    ASSERT(i > 0);
    return terms->items[i - 1].term;
}

/* Deletes the ranges up to `base`. The range that contains base + 1 is kept, even if it begins
 * below `base`. */
void wal_terms_compact(struct wal_terms *terms, uint64_t base)
{
    size_t gone = 0;
    while (gone + 1 < terms->count && terms->items[gone + 1].first <= base + 1)
        gone++;
    if (gone == 0)
        return;
    terms->count -= gone;
    memmove(terms->items, terms->items + gone, terms->count * sizeof(*terms->items));
    ASSERT(terms->count > 0 && terms->items[0].first <= base + 1);
}
