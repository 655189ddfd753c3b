#include "base/metrics/info.h"

#include <inttypes.h>
#include <string.h>

#include "base/util/assert.h"

static const struct {
    const char *name, *heading;
    bool is_on_request; /* only returned if requested by name, or by "all" or "everything" */
} sections[SECTION_COUNT] = {
    [SECTION_SERVER] = {"server", "Server", false},
    [SECTION_CLIENTS] = {"clients", "Clients", false},
    [SECTION_MEMORY] = {"memory", "Memory", false},
    [SECTION_PERSISTENCE] = {"persistence", "Persistence", false},
    [SECTION_STATS] = {"stats", "Stats", false},
    [SECTION_REPLICATION] = {"replication", "Replication", false},
    [SECTION_CPU] = {"cpu", "CPU", false},
    [SECTION_HOTKEYS] = {"hotkeys", "Hotkeys", false},
    [SECTION_MODULES] = {"modules", "Modules", false},
    [SECTION_COMMANDSTATS] = {"commandstats", "Commandstats", true},
    [SECTION_ERRORSTATS] = {"errorstats", "Errorstats", false},
    [SECTION_LATENCYSTATS] = {"latencystats", "Latencystats", true},
    [SECTION_CLUSTER] = {"cluster", "Cluster", false},
    [SECTION_KEYSPACE] = {"keyspace", "Keyspace", false},
    [SECTION_QUEUES] = {"queues", "Queues", true},
    [SECTION_RAFT] = {"raft", "Raft", false},
};

struct writer {
    struct buf *out;
    const char *label, *value; /* the filter of metrics_append_section */
    struct buf last_key;       /* of the last line with labels, such as "shard0:" */
};

/* ---- values ---- */

static void append_human_size(struct buf *out, uint64_t size)
{
    static const char units[] = "KMGTP";
    if (size < 1024) {
        buf_printf(out, "%" PRIu64 "B", size);
        return;
    }
    double value = (double)size / 1024;
    size_t unit = 0;
    while (value >= 1024 && unit + 2 < sizeof(units)) {
        value /= 1024;
        unit++;
    }
    buf_printf(out, "%.2f%c", value, units[unit]);
}

static void append_value(struct buf *out, const struct metric *row, struct metric_value value)
{
    switch (value.kind) {
    case METRIC_IS_ABSENT:
        UNREACHABLE();
    case METRIC_IS_UNSIGNED:
        if (row->type == METRIC_HUMAN && row->unit == UNIT_BYTES)
            append_human_size(out, value.as_unsigned);
        else
            buf_printf(out, "%" PRIu64, value.as_unsigned);
        break;
    case METRIC_IS_SIGNED:
        buf_printf(out, "%" PRId64, value.as_signed);
        break;
    case METRIC_IS_REAL:
        buf_printf(out, "%.*f%s", row->place.decimals, value.as_real,
                   row->unit == UNIT_PERCENT ? "%" : "");
        break;
    case METRIC_IS_TEXT:
        buf_append_string(out, value.as_text);
        break;
    }
}

/* ---- lines ---- */

static void append_fields(struct buf *out, const struct metric_sample *sample)
{
    for (const struct metric *row = sample->table->rows; row->name != NULL; row++) {
        struct metric_value value = metric_read(row, sample->values);
        if (value.kind == METRIC_IS_ABSENT)
            continue;
        buf_append_string(out, row->name);
        buf_append_u8(out, ':');
        append_value(out, row, value);
        buf_append_string(out, "\r\n");
    }
}

/* Begins the line of an object, or continues the last line (metric_label.names_field). */
static void begin_line(struct writer *writer, const struct metric_sample *sample)
{
    const struct metric_label *labels = sample->table->labels;
    struct buf *out = writer->out;
    size_t start = out->size;
    for (int i = 0; i < METRIC_LABELS_MAX && labels[i].name != NULL && !labels[i].names_field; i++)
        buf_printf(out, "%s%s", labels[i].prefix, sample->labels[i]);
    buf_append_u8(out, ':');
    if (!labels[1].names_field)
        return;
    struct bytes key = bytes_of(out->data + start, out->size - start);
    if (bytes_equal(key, buf_bytes(&writer->last_key))) {
        out->size = start - strlen("\r\n");
        buf_append_u8(out, ',');
    } else {
        buf_clear(&writer->last_key);
        buf_append(&writer->last_key, key);
    }
}

static void append_object(struct writer *writer, const struct metric_sample *sample)
{
    const struct metric_label *last = &sample->table->labels[1];
    const char *separator = "";
    begin_line(writer, sample);
    for (const struct metric *row = sample->table->rows; row->name != NULL; row++) {
        struct metric_value value = metric_read(row, sample->values);
        if (value.kind == METRIC_IS_ABSENT)
            continue;
        if (last->names_field)
            buf_printf(writer->out, "%s%s=", last->prefix, sample->labels[1]);
        else
            buf_printf(writer->out, "%s%s=", separator, row->name);
        append_value(writer->out, row, value);
        separator = ",";
    }
    buf_append_string(writer->out, "\r\n");
}

static void append_sample(void *context, const struct metric_sample *sample)
{
    struct writer *writer = context;
    const char *label = sample->table->labels[0].name;
    if (writer->label != NULL && (label == NULL || strcmp(label, writer->label) != 0 ||
                                  strcmp(sample->labels[0], writer->value) != 0))
        return;
    if (label == NULL)
        append_fields(writer->out, sample);
    else
        append_object(writer, sample);
}

/* ---- sections ---- */

static void write_section(const struct metrics *metrics, enum metric_section section,
                          const struct metric_audience *audience, struct writer writer)
{
    metrics_visit(metrics, section, audience, append_sample, &writer);
    buf_free(&writer.last_key);
}

void metrics_append_section(const struct metrics *metrics, enum metric_section section,
                            const char *label, const char *value, struct buf *out)
{
    write_section(metrics, section, NULL,
                  (struct writer){.out = out, .label = label, .value = value});
}

bool metrics_is_requested(enum metric_section section, const struct bytes *words, int count)
{
    bool is_default = !sections[section].is_on_request;
    for (int i = 0; i < count; i++) {
        if (bytes_is_word(words[i], sections[section].name) || bytes_is_word(words[i], "all") ||
            bytes_is_word(words[i], "everything") ||
            (is_default && bytes_is_word(words[i], "default")))
            return true;
    }
    return count == 0 && is_default;
}

void metrics_append_info(const struct metrics *metrics, const struct metric_audience *audience,
                         const struct bytes *words, int count, struct buf *out)
{
    for (enum metric_section section = 0; (int)section < SECTION_COUNT; section++) {
        if (!metrics_is_requested(section, words, count))
            continue;
        buf_printf(out, "%s# %s\r\n", out->size > 0 ? "\r\n" : "", sections[section].heading);
        write_section(metrics, section, audience, (struct writer){.out = out});
    }
}

struct bytes metrics_find_section(struct bytes info, enum metric_section section)
{
    struct buf heading = {0};
    struct bytes found = {0};
    buf_printf(&heading, "# %s\r\n", sections[section].heading);
    while (info.size > 0 && found.size == 0) {
        const uint8_t *gap = memmem(info.data, info.size, "\r\n\r\n", 4);
        size_t size = gap == NULL ? info.size : (size_t)(gap - info.data) + 2;
        if (bytes_start_with(info, buf_bytes(&heading)))
            found = bytes_of(info.data, size);
        info = gap == NULL ? (struct bytes){0} : bytes_of(gap + 4, info.size - size - 2);
    }
    buf_free(&heading);
    return found;
}
