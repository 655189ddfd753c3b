/* The metrics of a node: every value that INFO shows has a row with its name, type, unit and help.
 *
 * A component keeps its counters in a plain struct, and describes the fields in an array of rows.
 * So counting costs nothing but the increment. A table connects the rows with a section, and with a
 * function that collects the present values. The registry (struct metrics) has the tables of all
 * components. A reader, such as base/metrics/info.h, visits the registry and knows no component.
 *
 * Only the loop thread calls these functions. README.md shows how to add a metric. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/util/bytes.h"
#include "base/util/histogram.h"

/* ---- rows ---- */

enum metric_type {
    METRIC_COUNTER,   /* only grows, until the process ends or CONFIG RESETSTAT resets it */
    METRIC_GAUGE,     /* a number that can rise and fall */
    METRIC_TEXT,      /* a name or a state */
    METRIC_HUMAN,     /* repeats another row for people, such as a size as 1.50M */
    METRIC_FIXED,     /* never changes; exists because tools expect the field of Redis */
    METRIC_HISTOGRAM, /* a struct histogram; only in SECTION_SCRAPED */
};

enum metric_unit {
    UNIT_NONE, /* a text, an id, or a position in the log */
    UNIT_COUNT,
    UNIT_FLAG, /* 0 or 1 */
    UNIT_KEYS,
    UNIT_BYTES,
    UNIT_SECONDS,
    UNIT_MILLISECONDS,
    UNIT_MICROSECONDS,
    UNIT_DAYS,
    UNIT_RATIO,
    UNIT_PERCENT,
    UNIT_PER_SECOND,
    UNIT_KIB_PER_SECOND,
};

enum metric_storage {
    METRIC_U64,
    METRIC_I64,
    METRIC_U32,
    METRIC_INT,
    METRIC_BOOL,
    METRIC_DOUBLE, /* NAN: the metric has no value now */
    METRIC_STRING, /* a const char *; NULL: the metric has no value now */
    METRIC_LITERAL,
    METRIC_BUCKETS, /* a struct histogram */
};

/* Where a row finds its value. Use the macros below. */
struct metric_place {
    enum metric_storage storage;
    size_t offset;       /* in the struct of values */
    int decimals;        /* of METRIC_DOUBLE */
    const char *literal; /* of METRIC_LITERAL */
};

/* clang-format off */
#define METRIC_STORAGE_OF(value)                                                                   \
    _Generic(value, uint64_t: METRIC_U64, int64_t: METRIC_I64, uint32_t: METRIC_U32,               \
             int: METRIC_INT, bool: METRIC_BOOL, double: METRIC_DOUBLE,                            \
             const char *: METRIC_STRING, struct histogram: METRIC_BUCKETS)

/* The value is a member of a struct. A member of an unsupported type does not compile. */
#define METRIC_AT(type, member) METRIC_ROUNDED_AT(type, member, 2)
#define METRIC_ROUNDED_AT(type, member, decimals)                                                  \
    {METRIC_STORAGE_OF(((type *)0)->member), offsetof(type, member), decimals, NULL}
/* The value is this text. */
#define METRIC_IS(text) {METRIC_LITERAL, 0, 0, text}
/* clang-format on */

struct metric {
    const char *name; /* the field of INFO; NULL ends an array of rows */
    enum metric_type type;
    enum metric_unit unit;
    struct metric_place place;
    const char *help; /* a sentence for operators */
};

struct metric_value {
    enum {
        METRIC_IS_ABSENT,
        METRIC_IS_UNSIGNED,
        METRIC_IS_SIGNED,
        METRIC_IS_REAL,
        METRIC_IS_TEXT
    } kind;
    union {
        uint64_t as_unsigned;
        int64_t as_signed;
        double as_real;
        const char *as_text;
    };
};

/* Returns the value of the row. `values` is the struct that the row describes. A histogram is
 * no single value, so metric_read reports it as absent. */
struct metric_value metric_read(const struct metric *row, const void *values);
const struct histogram *metric_read_histogram(const struct metric *row, const void *values);

/* Adds the values of `more` to those of `sum`, such as the counters of a shard to those of the
 * node. REQUIRES: all rows describe members of type uint64_t. Several rows may describe one
 * member. */
void metric_add_values(const struct metric *rows, void *sum, const void *more);

/* ---- tables ---- */

/* The sections of INFO, in their order. */
enum metric_section {
    SECTION_SERVER,
    SECTION_CLIENTS,
    SECTION_MEMORY,
    SECTION_PERSISTENCE,
    SECTION_STATS,
    SECTION_REPLICATION,
    SECTION_CPU,
    SECTION_HOTKEYS,
    SECTION_MODULES,
    SECTION_COMMANDSTATS,
    SECTION_ERRORSTATS,
    SECTION_LATENCYSTATS,
    SECTION_CLUSTER,
    SECTION_KEYSPACE,
    SECTION_QUEUES,
    SECTION_RAFT,
    SECTION_SCRAPED, /* only in /metrics, and not counted by SECTION_COUNT */
};
enum { SECTION_COUNT = SECTION_RAFT + 1, METRIC_LABELS_MAX = 2, METRIC_TABLES_MAX = 96 };

/* A label distinguishes the objects of a table, such as the shards. */
struct metric_label {
    const char *name;   /* "shard"; NULL: the table has no further label */
    const char *prefix; /* INFO writes this before the value of the label: "shard" for "shard0:" */
    /* INFO uses the label as the name of the table's only row, and joins the objects that differ
     * only in this label: "p50=1,p99=2". Only for the last label. */
    bool names_field;
    /* The value is a name that only some users may see (metric_audience). Only for the first
     * label. */
    bool is_protected;
};

struct metric_output;

struct metric_table {
    enum metric_section section;
    const struct metric *rows;
    /* Passes the present values to metrics_put or metrics_put_object, any number of times. NULL:
     * the context is the struct of values. */
    void (*collect)(void *context, struct metric_output *out);
    void (*reset)(void *context); /* for CONFIG RESETSTAT; NULL: nothing is reset */
    /* Only for a table with labels: the kind of its objects, such as "shard". The name of a row is
     * unique among all tables with the same `object`. */
    const char *object;
    struct metric_label labels[METRIC_LABELS_MAX];
};

/* For `collect`. The values and the labels are borrowed only during the call. metrics_put_object is
 * for tables with labels; `second` is NULL if the table has one label. */
void metrics_put(struct metric_output *out, const void *values);
void metrics_put_object(struct metric_output *out, const char *first, const char *second,
                        const void *values);

/* Returns a number as the value of a label. */
struct metric_number {
    char text[24];
};
struct metric_number metric_number(uint64_t number);

/* ---- the registry ---- */

struct metrics;

struct metrics *metrics_new(void);
void metrics_free(struct metrics *metrics); /* NULL is legal */

/* Adds a table, at most METRIC_TABLES_MAX in all. Borrows the table and the context for as long as
 * the registry is visited or reset. */
void metrics_add(struct metrics *metrics, const struct metric_table *table, void *context);
void metrics_add_all(struct metrics *metrics, const struct metric_table *tables, size_t count,
                     void *context);

size_t metrics_table_count(const struct metrics *metrics);
const struct metric_table *metrics_table_at(const struct metrics *metrics, size_t position);

/* The values of all rows of a table, for one object. Valid during the call of the visitor. */
struct metric_sample {
    const struct metric_table *table;
    const char *labels[METRIC_LABELS_MAX]; /* the values of table->labels */
    const void *values;                    /* for metric_read */
};
typedef void metric_visitor_fn(void *context, const struct metric_sample *sample);

/* Decides which objects with a protected label a reader gets. A NULL audience gets none. */
struct metric_audience {
    bool (*may_see)(const void *context, struct bytes name);
    const void *context;
};

/* Collects the tables of a section in the order of metrics_add, and passes each sample to
 * `visit`. */
void metrics_visit(const struct metrics *metrics, enum metric_section section,
                   const struct metric_audience *audience, metric_visitor_fn *visit, void *context);

void metrics_reset(const struct metrics *metrics); /* calls `reset` of all tables */
