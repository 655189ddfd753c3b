#include "base/codec/lineage.h"

#include "base/codec/fields.h"

enum {
    STAMP_AT = 8,
    LAST_INDEX_AT = 16,
    LINEAGE_SIZE_MAX = LINEAGE_RUNS_MAX * LINEAGE_RUN_SIZE,
};

static uint64_t last_index_of(const uint8_t *run)
{
    return get_le64(run + LAST_INDEX_AT);
}

void lineage_run_append(struct buf *out, struct lineage_run run)
{
    put_u64(out, run.term);
    put_u64(out, run.stamp_us);
    put_u64(out, run.last_index);
}

struct lineage_run lineage_run_read(struct fields *fields)
{
    uint64_t term = read_u64(fields), stamp_us = read_u64(fields);
    return (struct lineage_run){term, stamp_us, read_u64(fields)};
}

static struct lineage_run run_at(struct bytes lineage, size_t at)
{
    struct fields fields = fields_of(bytes_of(lineage.data + at, LINEAGE_RUN_SIZE));
    return lineage_run_read(&fields);
}

struct lineage_run lineage_run_up_to(struct bytes lineage, uint64_t index)
{
    for (size_t at = 0; index > 0 && at < lineage.size; at += LINEAGE_RUN_SIZE) {
        struct lineage_run run = run_at(lineage, at);
        if (index <= run.last_index)
            return (struct lineage_run){run.term, run.stamp_us, index};
    }
    return (struct lineage_run){0};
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
    lineage_run_append(lineage, (struct lineage_run){term, stamp_us, index});
}

bool lineage_lacks(struct bytes lineage, struct bytes earlier)
{
    ASSERT(lineage_is_valid(lineage) && lineage_is_valid(earlier));
    return earlier.size > 0 &&
           lineage_lacks_run(lineage, run_at(earlier, earlier.size - LINEAGE_RUN_SIZE));
}

bool lineage_lacks_run(struct bytes lineage, struct lineage_run wanted)
{
    for (size_t end = lineage.size; end > 0; end -= LINEAGE_RUN_SIZE) {
        struct lineage_run run = run_at(lineage, end - LINEAGE_RUN_SIZE);
        if (lineage_is_same_run(run, wanted))
            return run.last_index < wanted.last_index;
    }
    return lineage.size < LINEAGE_SIZE_MAX || last_index_of(lineage.data) <= wanted.last_index;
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
