#include "base/metrics/metrics.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>

#include "base/util/assert.h"
#include "base/util/mem.h"

struct metrics {
    struct source {
        const struct metric_table *table;
        void *context;
    } sources[METRIC_TABLES_MAX];
    size_t count;
};

struct metric_output {
    const struct metric_table *table;
    const struct metric_audience *audience;
    metric_visitor_fn *visit;
    void *context;
};

/* ---- rows ---- */

static struct metric_value unsigned_value(uint64_t number)
{
    return (struct metric_value){.kind = METRIC_IS_UNSIGNED, .as_unsigned = number};
}

static struct metric_value signed_value(int64_t number)
{
    return (struct metric_value){.kind = METRIC_IS_SIGNED, .as_signed = number};
}

static struct metric_value real_value(double number)
{
    return (struct metric_value){.kind = isnan(number) ? METRIC_IS_ABSENT : METRIC_IS_REAL,
                                 .as_real = number};
}

static struct metric_value text_value(const char *text)
{
    return (struct metric_value){.kind = text == NULL ? METRIC_IS_ABSENT : METRIC_IS_TEXT,
                                 .as_text = text};
}

static const void *member_of(const struct metric *row, const void *values)
{
    return (const char *)values + row->place.offset;
}

struct metric_value metric_read(const struct metric *row, const void *values)
{
    switch (row->place.storage) {
    case METRIC_U64:
        return unsigned_value(*(const uint64_t *)member_of(row, values));
    case METRIC_I64:
        return signed_value(*(const int64_t *)member_of(row, values));
    case METRIC_U32:
        return unsigned_value(*(const uint32_t *)member_of(row, values));
    case METRIC_INT:
        return signed_value(*(const int *)member_of(row, values));
    case METRIC_BOOL:
        return unsigned_value(*(const bool *)member_of(row, values));
    case METRIC_DOUBLE:
        return real_value(*(const double *)member_of(row, values));
    case METRIC_STRING:
        return text_value(*(const char *const *)member_of(row, values));
    case METRIC_LITERAL:
        return text_value(row->place.literal);
    case METRIC_BUCKETS:
        return (struct metric_value){.kind = METRIC_IS_ABSENT};
    }
    UNREACHABLE();
}

const struct histogram *metric_read_histogram(const struct metric *row, const void *values)
{
    ASSERT(row->place.storage == METRIC_BUCKETS);
    return member_of(row, values);
}

void metric_add_values(const struct metric *rows, void *sum, const void *more)
{
    for (const struct metric *row = rows; row->name != NULL; row++) {
        ASSERT(row->place.storage == METRIC_U64);
        const struct metric *first = rows;
        while (first->place.offset != row->place.offset)
            first++;
        uint64_t *total = (void *)((char *)sum + row->place.offset);
        if (first == row)
            *total += metric_read(row, more).as_unsigned;
    }
}

/* ---- tables ---- */

void metrics_put(struct metric_output *out, const void *values)
{
    metrics_put_object(out, NULL, NULL, values);
}

void metrics_put_object(struct metric_output *out, const char *first, const char *second,
                        const void *values)
{
    const struct metric_label *labels = out->table->labels;
    ASSERT((first == NULL) == (labels[0].name == NULL));
    ASSERT((second == NULL) == (labels[1].name == NULL));
    const struct metric_audience *audience = out->audience;
    if (labels[0].is_protected &&
        (audience == NULL || !audience->may_see(audience->context, bytes_of_string(first))))
        return;
    out->visit(out->context, &(struct metric_sample){out->table, {first, second}, values});
}

struct metric_number metric_number(uint64_t number)
{
    struct metric_number result;
    (void)snprintf(result.text, sizeof(result.text), "%" PRIu64, number);
    return result;
}

/* ---- the registry ---- */

struct metrics *metrics_new(void)
{
    return mem_zero(sizeof(struct metrics));
}

void metrics_free(struct metrics *metrics)
{
    mem_free(metrics);
}

void metrics_add(struct metrics *metrics, const struct metric_table *table, void *context)
{
    ASSERT(metrics->count < METRIC_TABLES_MAX);
    ASSERT((table->object == NULL) == (table->labels[0].name == NULL));
    metrics->sources[metrics->count++] = (struct source){table, context};
}

void metrics_add_all(struct metrics *metrics, const struct metric_table *tables, size_t count,
                     void *context)
{
    for (size_t i = 0; i < count; i++)
        metrics_add(metrics, &tables[i], context);
}

size_t metrics_table_count(const struct metrics *metrics)
{
    return metrics->count;
}

const struct metric_table *metrics_table_at(const struct metrics *metrics, size_t position)
{
    ASSERT(position < metrics->count);
    return metrics->sources[position].table;
}

void metrics_visit(const struct metrics *metrics, enum metric_section section,
                   const struct metric_audience *audience, metric_visitor_fn *visit, void *context)
{
    for (size_t i = 0; i < metrics->count; i++) {
        const struct source *source = &metrics->sources[i];
        struct metric_output out = {source->table, audience, visit, context};
        if (source->table->section != section)
            continue;
        if (source->table->collect == NULL)
            metrics_put(&out, source->context);
        else
            source->table->collect(source->context, &out);
    }
}

void metrics_reset(const struct metrics *metrics)
{
    for (size_t i = 0; i < metrics->count; i++) {
        const struct source *source = &metrics->sources[i];
        if (source->table->reset != NULL)
            source->table->reset(source->context);
    }
}
