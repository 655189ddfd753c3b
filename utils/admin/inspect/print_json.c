/* Prints the report for programs: one JSON object. Ids are hexadecimal strings, because many JSON
 * parsers cannot represent 64-bit integers. */
#include <inttypes.h>

#include "report.h"

/* The output, and whether the next member needs a comma before it. */
struct json {
    FILE *to;
    bool is_first;
};

static void put_string(FILE *to, struct bytes text)
{
    (void)fputc('"', to);
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == '"' || byte == '\\')
            (void)fprintf(to, "\\%c", byte);
        else if (byte < 0x20 || byte >= 0x7f)
            (void)fprintf(to, "\\u%04x", byte);
        else
            (void)fputc(byte, to);
    }
    (void)fputc('"', to);
}

/* Writes a comma if one is needed, and then the name of the next member. `text` is NULL in an
 * array. */
static void put_name(struct json *json, const char *text)
{
    if (!json->is_first)
        (void)fputc(',', json->to);
    json->is_first = false;
    if (text == NULL)
        return;
    put_string(json->to, bytes_of_string(text));
    (void)fputc(':', json->to);
}

/* Begins an object or an array. The bracket determines which of them. */
static void begin_container(struct json *json, const char *text, char bracket)
{
    put_name(json, text);
    (void)fputc(bracket, json->to);
    json->is_first = true;
}

static void end_container(struct json *json, char bracket)
{
    (void)fputc(bracket, json->to);
    json->is_first = false;
}

static void put_number(struct json *json, const char *text, uint64_t value)
{
    put_name(json, text);
    (void)fprintf(json->to, "%" PRIu64, value);
}

static void put_boolean(struct json *json, const char *text, bool value)
{
    put_name(json, text);
    (void)fputs(value ? "true" : "false", json->to);
}

static void put_text(struct json *json, const char *text, struct bytes value)
{
    put_name(json, text);
    put_string(json->to, value);
}

static void put_hex(struct json *json, const char *text, uint64_t value)
{
    put_name(json, text);
    (void)fprintf(json->to, "\"%016" PRIx64 "\"", value);
}

static void put_position(struct json *json, const char *text, struct wal_position value)
{
    begin_container(json, text, '{');
    put_number(json, "index", value.index);
    put_number(json, "term", value.term);
    end_container(json, '}');
}

static void put_identity(struct json *json, const struct report *report)
{
    begin_container(json, "identity", '{');
    put_text(json, "error", buf_bytes(&report->identity_error));
    if (report->shard_count > 0) {
        put_hex(json, "store", report->identity.store_id);
        put_hex(json, "cluster", report->identity.cluster_id);
        put_number(json, "node", report->identity.node_id);
        put_number(json, "shards", report->identity.shards);
    }
    end_container(json, '}');
}

static void put_log(struct json *json, const struct log_report *log)
{
    begin_container(json, "log", '{');
    put_boolean(json, "is_there", log->exists);
    put_number(json, "spares", log->spare_count);
    put_number(json, "torn_bytes", log->torn_bytes);
    put_text(json, "error", buf_bytes(&log->error));
    begin_container(json, "segments", '[');
    for (size_t i = 0; i < log->segment_count; i++) {
        const struct segment_report *segment = &log->segments[i];
        begin_container(json, NULL, '{');
        put_hex(json, "number", segment->number);
        put_number(json, "size", segment->size);
        put_number(json, "batches", segment->batches);
        put_number(json, "first", segment->first);
        put_number(json, "last", segment->last);
        put_number(json, "end", segment->end);
        end_container(json, '}');
    }
    end_container(json, ']');
    end_container(json, '}');
}

static void put_group(struct json *json, const struct group_report *group)
{
    put_number(json, "term", group->hard.term);
    put_number(json, "vote", group->hard.vote);
    put_position(json, "base", group->base);
    put_position(json, "mark", group->mark);
    put_number(json, "entries", group->entry_count);
    put_number(json, "entry_bytes", group->entry_bytes);
    put_number(json, "bad_entries", group->bad_entries);
    begin_container(json, "records", '{');
    for (size_t kind = WAL_RECORD_ENTRY; kind < WAL_RECORD_STORE; kind++)
        put_number(json, record_kind_name(kind), group->records[kind]);
    end_container(json, '}');
}

static void put_generation(struct json *json, const struct generation_report *generation)
{
    begin_container(json, NULL, '{');
    put_text(json, "name", bytes_of_string(generation->name));
    put_boolean(json, "is_current", generation->is_current);
    put_text(json, "error", buf_bytes(&generation->error));
    if (generation->has_meta) {
        put_number(json, "applied", generation->applied_index);
        put_number(json, "applied_term", generation->applied_term);
        put_number(json, "stamp_us", generation->stamp_us);
        put_number(json, "members_size", generation->members_size);
    }
    begin_container(json, "rows", '{');
    for (size_t kind = 0; kind < ROW_KINDS; kind++) {
        const char letter[2] = {row_kind_letter(kind), 0};
        put_number(json, letter, generation->rows[kind]);
    }
    end_container(json, '}');
    put_number(json, "bytes", generation->bytes);
    end_container(json, '}');
}

static void put_shard(struct json *json, const struct report *report, uint32_t shard)
{
    const struct rows_report *rows = &report->rows[shard];
    begin_container(json, NULL, '{');
    put_number(json, "shard", shard);
    put_group(json, &report->log.groups[shard]);
    begin_container(json, "generations", '[');
    for (size_t i = 0; i < rows->generation_count; i++)
        put_generation(json, &rows->generations[i]);
    end_container(json, ']');
    put_text(json, "rows_error", buf_bytes(&rows->error));
    if (report->restart.starts) {
        const struct shard_status *status = &report->restart.shards[shard];
        put_text(json, "start", bytes_of_string(shard_start_text(status->start)));
        put_number(json, "replay", status->start_replayed);
    }
    end_container(json, '}');
}

void print_json(const struct report *report, FILE *to)
{
    struct json json = {.to = to, .is_first = true};
    struct buf verdict = {0};
    begin_container(&json, NULL, '{');
    put_text(&json, "dir", bytes_of_string(report->dir));
    put_boolean(&json, "is_empty", report->is_empty);
    put_identity(&json, report);
    put_log(&json, &report->log);
    begin_container(&json, "shards", '[');
    for (uint32_t shard = 0; shard < report->shard_count; shard++)
        put_shard(&json, report, shard);
    end_container(&json, ']');
    put_boolean(&json, "starts", report->restart.starts);
    put_text(&json, "refusal", buf_bytes(&report->restart.error));
    put_boolean(&json, "is_consistent", report_append_verdict(report, &verdict));
    put_text(&json, "verdict", buf_bytes(&verdict));
    end_container(&json, '}');
    (void)fputc('\n', to);
    buf_free(&verdict);
}
