#include "ops/repair/txn_survey.h"

#include <stdlib.h>

#include "base/codec/txn_history.h"
#include "base/util/mem.h"

/* One struct txn_change that a shard has. */
struct trace {
    struct txn_id id; /* the first field, for compare_ids */
    uint64_t time_us;
    size_t positions_at, positions_size; /* in survey->positions */
    uint32_t shard;
    enum txn_change_kind kind;
};

/* The traces of one transaction. */
struct traces {
    const struct trace *begin, *end;
};

struct txn_survey {
    struct buf traces, positions;
    struct buf committed; /* struct txn_id, sorted */
    struct buf gaps;
    uint32_t shard_count;
    struct txn_unseen unseen[];
};

enum {
    SHOWS_COMMIT =
        1 << TXN_DECISION_MADE | 1 << TXN_PARTICIPANT_COMMITTED | 1 << TXN_DECISION_DELETED,
    SHOWS_ABORT = 1 << TXN_PARTICIPANT_ABORTED,
};

#define ANY_SHARD UINT32_MAX

struct txn_survey *txn_survey_new(uint32_t shard_count)
{
    struct txn_survey *survey = mem_zero(sizeof(*survey) + shard_count * sizeof(survey->unseen[0]));
    survey->shard_count = shard_count;
    return survey;
}

void txn_survey_free(struct txn_survey *survey)
{
    if (survey == NULL)
        return;
    buf_free(&survey->traces);
    buf_free(&survey->positions);
    buf_free(&survey->committed);
    buf_free(&survey->gaps);
    mem_free(survey);
}

void txn_survey_add_rows(struct txn_survey *survey, uint32_t shard, uint64_t time_us,
                         struct bytes rows)
{
    for (struct txn_change change; txn_change_next(&rows, &change);) {
        struct trace trace = {.id = change.id,
                              .time_us = time_us,
                              .positions_at = survey->positions.size,
                              .positions_size = change.positions.size,
                              .shard = shard,
                              .kind = change.kind};
        buf_append(&survey->positions, change.positions);
        if (change.id.shard < survey->shard_count) /* L11 */
            buf_append(&survey->traces, bytes_of(&trace, sizeof(trace)));
    }
}

void txn_survey_set_shard(struct txn_survey *survey, uint32_t shard, struct txn_unseen unseen)
{
    ASSERT(shard < survey->shard_count);
    survey->unseen[shard] = unseen;
}

/* ---- one transaction ---- */

/* Returns one bit for each kind of trace that the shard has. */
static unsigned find_kinds(struct traces traces, uint32_t shard)
{
    unsigned kinds = 0;
    for (const struct trace *at = traces.begin; at < traces.end; at++) {
        if (shard == ANY_SHARD || at->shard == shard)
            kinds |= 1U << at->kind;
    }
    return kinds;
}

static uint64_t find_first_time_us(struct traces traces)
{
    uint64_t time_us = 0;
    for (const struct trace *at = traces.begin; at < traces.end; at++) {
        if (at->time_us != 0 && (time_us == 0 || at->time_us < time_us))
            time_us = at->time_us;
    }
    return time_us;
}

static void add_gap(struct txn_survey *survey, struct traces traces, uint32_t shard,
                    bool is_certain)
{
    struct txn_gap gap = {traces.begin->id, find_first_time_us(traces), shard, is_certain};
    buf_append(&survey->gaps, bytes_of(&gap, sizeof(gap)));
}

/* An F row names one entry more than a D row. A participant can be aborted although there is a D
 * row, if the entry with this D row was never committed. */
static void find_missing_participants(struct txn_survey *survey, struct traces traces)
{
    const struct trace *longest = traces.begin;
    for (const struct trace *at = traces.begin; at < traces.end; at++)
        longest = at->positions_size > longest->positions_size ? at : longest;
    if (longest->positions_size == 0)
        return;
    struct bytes rest =
        bytes_of(survey->positions.data + longest->positions_at, longest->positions_size);
    for (struct txn_position at; txn_position_next(&rest, &at) && at.shard < survey->shard_count;) {
        unsigned kinds = find_kinds(traces, at.shard);
        if ((kinds & SHOWS_ABORT) != 0 || (kinds == 0 && at.index > survey->unseen[at.shard].index))
            add_gap(survey, traces, at.shard, true);
    }
}

/* A decision is later than each P row (L15). So if the survey has seen all entries of the first
 * shard from the time of a P row on, this shard does not have the transaction either. */
static void find_doubtful_participants(struct txn_survey *survey, struct traces traces)
{
    if (survey->unseen[traces.begin->id.shard].time_us <= find_first_time_us(traces))
        return;
    for (const struct trace *at = traces.begin; at < traces.end; at++) {
        if (at == traces.begin || at[-1].shard != at->shard)
            add_gap(survey, traces, at->shard, false);
    }
}

static void judge(struct txn_survey *survey, struct traces traces)
{
    unsigned kinds = find_kinds(traces, ANY_SHARD);
    if ((kinds & SHOWS_COMMIT) != 0) {
        buf_append(&survey->committed, bytes_of(&traces.begin->id, sizeof(struct txn_id)));
        find_missing_participants(survey, traces);
    } else if ((kinds & SHOWS_ABORT) == 0) {
        find_doubtful_participants(survey, traces);
    }
}

/* ---- all transactions ---- */

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_ids(const void *left, const void *right)
{
    const struct txn_id *a = left, *b = right;
    return a->shard != b->shard ? compare_numbers(a->shard, b->shard)
           : a->term != b->term ? compare_numbers(a->term, b->term)
                                : compare_numbers(a->number, b->number);
}

static int compare_traces(const void *left, const void *right)
{
    const struct trace *a = left, *b = right;
    int order = compare_ids(a, b);
    return order != 0 ? order : compare_numbers(a->shard, b->shard);
}

void txn_survey_finish(struct txn_survey *survey)
{
    struct trace *all = (struct trace *)(void *)survey->traces.data;
    size_t count = survey->traces.size / sizeof(*all);
    if (count > 0)
        qsort(all, count, sizeof(*all), compare_traces);
    for (size_t begin = 0, end = 0; begin < count; begin = end) {
        while (end < count && txn_id_equal(all[end].id, all[begin].id))
            end++;
        judge(survey, (struct traces){all + begin, all + end});
    }
    buf_free(&survey->traces);
    buf_free(&survey->positions);
}

bool txn_survey_is_committed(const struct txn_survey *survey, struct txn_id id)
{
    size_t count = survey->committed.size / sizeof(id);
    return count > 0 &&
           bsearch(&id, survey->committed.data, count, sizeof(id), compare_ids) != NULL;
}

const struct txn_gap *txn_survey_gaps(const struct txn_survey *survey, size_t *count)
{
    *count = survey->gaps.size / sizeof(struct txn_gap);
    return (const struct txn_gap *)(const void *)survey->gaps.data;
}
