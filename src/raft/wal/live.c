/* Spans of live entries. A group has few spans, one for each segment that it still needs, so every
 * function walks the whole array. */
#include "raft/wal/live.h"

#include "base/util/assert.h"
#include "base/util/mem.h"

void wal_spans_free(struct wal_spans *spans)
{
    mem_free(spans->items);
    *spans = (struct wal_spans){0};
}

void wal_spans_clear(struct wal_spans *spans)
{
    spans->count = 0;
}

/* Removes the spans that have become empty, and keeps the order of the others. */
static void remove_empty_spans(struct wal_spans *spans)
{
    size_t kept = 0;
    for (size_t i = 0; i < spans->count; i++)
        if (spans->items[i].first <= spans->items[i].last)
            spans->items[kept++] = spans->items[i];
    spans->count = kept;
}

static void append_span(struct wal_spans *spans, struct wal_span span)
{
    ASSERT(span.first <= span.last);
    if (spans->count == spans->capacity) {
        spans->capacity = spans->capacity == 0 ? 4 : spans->capacity * 2;
        spans->items = mem_realloc(spans->items, spans->capacity * sizeof(*spans->items));
    }
    spans->items[spans->count++] = span;
}

/* Extends the span of the newest segment, or adds one. */
static void extend_newest_span(struct wal_spans *spans, uint64_t segment, uint64_t first,
                               uint64_t last)
{
    struct wal_span *newest = spans->count == 0 ? NULL : &spans->items[spans->count - 1];
    ASSERT(newest == NULL || newest->segment <= segment);
    if (newest == NULL || newest->segment != segment) {
        append_span(spans, (struct wal_span){segment, first, last});
        return;
    }
    newest->first = first < newest->first ? first : newest->first;
    newest->last = last > newest->last ? last : newest->last;
}

/* Records new entries in a segment. They replace all entries at and above `first`, also those in
 * older segments (FORMAT.md, ENTRY). */
void wal_spans_add(struct wal_spans *spans, uint64_t segment, uint64_t first, uint64_t last)
{
    ASSERT(0 < first && first <= last);
    for (size_t i = 0; i < spans->count; i++)
        if (spans->items[i].last >= first)
            spans->items[i].last = first - 1;
    remove_empty_spans(spans);
    extend_newest_span(spans, segment, first, last);
    ASSERT(spans->items[spans->count - 1].last == last);
}

void wal_spans_add_copies(struct wal_spans *spans, uint64_t segment, uint64_t first, uint64_t last)
{
    ASSERT(0 < first && first <= last);
    /* A copy in the middle of a span leaves the span as it is: only its ends can move. So a span
     * may be larger than needed, which delays deletion of the segment but never loses an entry. */
    for (size_t i = 0; i < spans->count; i++) {
        struct wal_span *span = &spans->items[i];
        if (span->segment == segment)
            continue;
        if (first <= span->first && span->first <= last)
            span->first = last + 1;
        if (first <= span->last && span->last <= last)
            span->last = first - 1;
    }
    remove_empty_spans(spans);
    extend_newest_span(spans, segment, first, last);
}

/* Entries up to the log start are not needed. A segment without spans can then be deleted. */
void wal_spans_compact(struct wal_spans *spans, uint64_t base)
{
    for (size_t i = 0; i < spans->count; i++)
        if (spans->items[i].first <= base)
            spans->items[i].first = base + 1;
    remove_empty_spans(spans);
    ASSERT(spans->count == 0 || spans->items[0].first > base);
}
