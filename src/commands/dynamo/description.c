#include "commands/dynamo/description.h"

#include <stdlib.h>

#include "base/codec/fields.h"
#include "commands/dynamo/operations.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/schema.h"
#include "commands/dynamo/streams.h"
#include "data/table/terms.h"

struct description {
    struct buf *out;
    const struct dynamo_table *table;
    struct table_status status;
    int64_t now_ms;
    struct buf sizes; /* the value of NOTE_SIZES */
};

static void put_arn(const struct description *d, const char *name, const char *part,
                    struct bytes id)
{
    response_begin_member(d->out, name);
    buf_printf(d->out, "\"" DYNAMO_ARN_PREFIX "%.*s%s%.*s\"", DYNAMO_SHOW(d->table->name), part,
               DYNAMO_SHOW(id));
}

static int compare_keys(const void *a, const void *b)
{
    return bytes_compare(((const struct key_attribute *)a)->name,
                         ((const struct key_attribute *)b)->name);
}

static void put_attribute_definitions(const struct description *d)
{
    struct key_attribute keys[TABLE_INDEXES_MAX * KEY_ROLES];
    size_t count = 0;
    for (size_t i = 0; i < d->table->index_count; i++) {
        const struct table_index *index = &d->table->indexes[i];
        for (size_t role = 0; index->kind != INDEX_EXPIRY && role < index_key_count(index); role++)
            keys[count++] = index->keys[role];
    }
    qsort(keys, count, sizeof(keys[0]), compare_keys);
    response_open(d->out, "AttributeDefinitions", '[');
    for (size_t i = 0; i < count; i++) {
        if (i > 0 && bytes_equal(keys[i].name, keys[i - 1].name))
            continue;
        response_open(d->out, NULL, '{');
        response_text(d->out, "AttributeName", keys[i].name);
        response_string(d->out, "AttributeType", attribute_kind_name(keys[i].kind));
        response_close(d->out, '}');
    }
    response_close(d->out, ']');
}

/* ---- what a table and its indexes have in common ---- */

static void put_key_schema(struct buf *out, const struct table_index *index)
{
    response_open(out, "KeySchema", '[');
    for (size_t role = 0; role < index_key_count(index); role++) {
        response_open(out, NULL, '{');
        response_text(out, "AttributeName", index->keys[role].name);
        response_string(out, "KeyType", role == PARTITION_KEY ? "HASH" : "RANGE");
        response_close(out, '}');
    }
    response_close(out, ']');
}

static void put_sizes(const struct description *d, const struct table_index *index)
{
    int64_t count = 0, size = 0;
    for (struct fields fields = fields_of(buf_bytes(&d->sizes)); fields.rest.size > 0;) {
        bool is_own = read_u32(&fields) == index->id;
        int64_t its_count = (int64_t)read_u64(&fields), its_size = (int64_t)read_u64(&fields);
        count = is_own ? its_count : count;
        size = is_own ? its_size : size;
    }
    response_integer(d->out, index->kind == INDEX_PRIMARY ? "TableSizeBytes" : "IndexSizeBytes",
                     size);
    response_integer(d->out, "ItemCount", count);
}

/* Terraform waits for WarmThroughput, and needs ProvisionedThroughput in both billing modes. */
static void put_throughput(const struct description *d, const struct table_index *index)
{
    struct buf *out = d->out;
    response_open(out, "ProvisionedThroughput", '{');
    if (index->changes.increased_ms != 0)
        response_time(out, "LastIncreaseDateTime", index->changes.increased_ms);
    if (index->changes.decreased_ms != 0)
        response_time(out, "LastDecreaseDateTime", index->changes.decreased_ms);
    response_integer(out, "NumberOfDecreasesToday", index_count_decreases_today(index, d->now_ms));
    response_integer(out, "ReadCapacityUnits", index->provisioned.read);
    response_integer(out, "WriteCapacityUnits", index->provisioned.write);
    response_close(out, '}');
    if (index->on_demand.read > 0 || index->on_demand.write > 0) {
        response_open(out, "OnDemandThroughput", '{');
        if (index->on_demand.read != 0)
            response_integer(out, "MaxReadRequestUnits", index->on_demand.read);
        if (index->on_demand.write != 0)
            response_integer(out, "MaxWriteRequestUnits", index->on_demand.write);
        response_close(out, '}');
    }
    response_open(out, "WarmThroughput", '{');
    response_integer(out, "ReadUnitsPerSecond", index->warm.read);
    response_integer(out, "WriteUnitsPerSecond", index->warm.write);
    response_string(out, "Status", "ACTIVE");
    response_close(out, '}');
}

/* ---- indexes ---- */

static void put_projection(struct buf *out, const struct table_index *index)
{
    response_open(out, "Projection", '{');
    response_string(out, "ProjectionType", schema_projection_name(index->projection));
    if (index->included.size > 0) {
        response_open(out, "NonKeyAttributes", '[');
        for (struct fields names = fields_of(index->included); names.rest.size > 0;)
            response_text(out, NULL, read_sized(&names));
        response_close(out, ']');
    }
    response_close(out, '}');
}

static void put_index_status(const struct description *d, const struct table_index *index)
{
    bool is_changed = index->id == d->status.changed_index;
    const char *status = index->is_filling ? "CREATING" : "ACTIVE";
    if (is_changed)
        status = d->status.of_changed_index;
    else if (strcmp(d->status.of_table, "CREATING") == 0)
        status = d->status.of_table;
    response_string(d->out, "IndexStatus", status);
    if (index->is_filling)
        response_boolean(d->out, "Backfilling", !is_changed);
}

static void put_indexes(const struct description *d, const char *name, enum index_kind kind)
{
    if (table_count_indexes(d->table, kind) == 0)
        return;
    response_open(d->out, name, '[');
    for (size_t i = 0; i < d->table->index_count; i++) {
        const struct table_index *index = &d->table->indexes[i];
        if (index->kind != kind)
            continue;
        response_open(d->out, NULL, '{');
        response_text(d->out, "IndexName", index->name);
        put_key_schema(d->out, index);
        put_projection(d->out, index);
        if (kind == INDEX_GLOBAL) {
            put_index_status(d, index);
            put_throughput(d, index);
        }
        put_sizes(d, index);
        put_arn(d, "IndexArn", "/index/", index->name);
        response_close(d->out, '}');
    }
    response_close(d->out, ']');
}

/* ---- the table ---- */

static void put_stream(const struct description *d)
{
    const struct dynamo_table *table = d->table;
    if (table->stream_since_ms <= 0)
        return;
    if (table->stream_view != STREAM_OFF) {
        response_open(d->out, "StreamSpecification", '{');
        response_boolean(d->out, "StreamEnabled", true);
        response_string(d->out, "StreamViewType", schema_stream_view_name(table->stream_view));
        response_close(d->out, '}');
    }
    struct buf label = {0};
    stream_append_label(&label, table->stream_since_ms);
    response_text(d->out, "LatestStreamLabel", buf_bytes(&label));
    put_arn(d, "LatestStreamArn", "/stream/", buf_bytes(&label));
    buf_free(&label);
}

static void put_settings(struct buf *out, const struct dynamo_table *table)
{
    if (table->on_demand_since_ms != 0) {
        response_open(out, "BillingModeSummary", '{');
        response_string(out, "BillingMode",
                        table->is_on_demand ? "PAY_PER_REQUEST" : "PROVISIONED");
        response_time(out, "LastUpdateToPayPerRequestDateTime", table->on_demand_since_ms);
        response_close(out, '}');
    }
    if (table->has_class) {
        response_open(out, "TableClassSummary", '{');
        response_string(out, "TableClass",
                        table->is_infrequent_access ? "STANDARD_INFREQUENT_ACCESS" : "STANDARD");
        response_close(out, '}');
    }
    response_boolean(out, "DeletionProtectionEnabled", table->is_protected);
}

static void put_table(const struct description *d)
{
    const struct dynamo_table *table = d->table;
    char uuid[UUID_TEXT_SIZE];
    uuid_format(table->uuid, uuid);
    put_attribute_definitions(d);
    response_text(d->out, "TableName", table->name);
    put_key_schema(d->out, table->indexes);
    response_string(d->out, "TableStatus", d->status.of_table);
    response_time(d->out, "CreationDateTime", table->created_ms);
    put_throughput(d, table->indexes);
    put_sizes(d, table->indexes);
    put_arn(d, "TableArn", "", (struct bytes){0});
    response_text(d->out, "TableId", bytes_of(uuid, sizeof(uuid)));
    put_indexes(d, "LocalSecondaryIndexes", INDEX_LOCAL);
    put_indexes(d, "GlobalSecondaryIndexes", INDEX_GLOBAL);
    put_stream(d);
    put_settings(d->out, table);
}

bool description_report(struct dynamo_request *r, const char *name,
                        const struct dynamo_table *table, struct table_status status)
{
    struct description description = {
        .out = &r->out, .table = table, .status = status, .now_ms = r->c->now_ms};
    struct buf key = {0};
    table_append_note_of_table(&key, NOTE_SIZES, table_id(table));
    bool is_known = dynamo_get(r, buf_bytes(&key), &description.sizes);
    if (is_known) {
        response_open(&r->out, name, '{');
        put_table(&description);
        response_close(&r->out, '}');
    }
    buf_free(&key);
    buf_free(&description.sizes);
    return is_known;
}
