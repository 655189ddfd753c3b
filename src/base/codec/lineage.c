#include "base/codec/lineage.h"

#include "base/codec/fields.h"

enum {
    STAMP_AT = 8,
    LAST_INDEX_AT = 16, /* The bytes before it identify the run. */
    LINEAGE_SIZE_MAX = LINEAGE_RUNS_MAX * LINEAGE_RUN_SIZE,
};

static uint64_t last_index_of(const uint8_t *run)
{
    return get_le64(run + LAST_INDEX_AT);
}

bool lineage_is_valid(struct bytes lineage)
{
    return lineage.size % LINEAGE_RUN_SIZE == 0 && lineage.size <= LINEAGE_SIZE_MAX;
}

void lineage_add(struct buf *lineage, uint64_t index, uint64_t term, uint64_t stamp_us)
{
    uint8_t *newest = lineage->size == 0 ? NULL : lineage->data + lineage->size - LINEAGE_RUN_SIZE;
    if (newest != NULL && get_le64(newest) == term) {
        put_le64(newest + LAST_INDEX_AT, index);
        return;
    }
    if (lineage->size == LINEAGE_SIZE_MAX)
        buf_consume(lineage, LINEAGE_RUN_SIZE);
    put_u64(lineage, term);
    put_u64(lineage, stamp_us);
    put_u64(lineage, index);
}

bool lineage_lacks(struct bytes lineage, struct bytes earlier)
{
    ASSERT(lineage_is_valid(lineage) && lineage_is_valid(earlier));
    if (earlier.size == 0)
        return false;
    const uint8_t *wanted = earlier.data + earlier.size - LINEAGE_RUN_SIZE;
    for (size_t at = 0; at < lineage.size; at += LINEAGE_RUN_SIZE) {
        if (memcmp(lineage.data + at, wanted, LAST_INDEX_AT) == 0)
            return last_index_of(lineage.data + at) < last_index_of(wanted);
    }
    return lineage.size < LINEAGE_SIZE_MAX || last_index_of(lineage.data) <= last_index_of(wanted);
}

bool lineage_excludes(struct bytes lineage, uint64_t index, uint64_t term, uint64_t stamp_us)
{
    ASSERT(lineage_is_valid(lineage));
    for (size_t at = 0; at < lineage.size; at += LINEAGE_RUN_SIZE) {
        const uint8_t *run = lineage.data + at;
        if (index > last_index_of(run))
            continue;
        if (at == 0 && lineage.size == LINEAGE_SIZE_MAX && term < get_le64(run))
            return false;
        return term != get_le64(run) || stamp_us < get_le64(run + STAMP_AT);
    }
    return true;
}
