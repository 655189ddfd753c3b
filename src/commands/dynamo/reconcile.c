/* Each change of the definitions is made in all shards, and raises their version. So the shards
 * have states of one history, and equal versions have equal definitions. The queries answer:
 *
 *   version     := version:le64 last_slot:le16
 *   definitions := (name:text data:text)*
 */
#include "commands/dynamo/reconcile.h"

#include <stdlib.h>

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "commands/dynamo/maintenance.h"
#include "commands/dynamo/operations.h"
#include "commands/service/indexes.h"
#include "data/table/terms.h"

struct shard_version {
    uint64_t version;
    uint16_t last_slot;
};

struct definition {
    struct bytes name, data;
    struct buf changed; /* has the data, if they were changed */
};

struct reconciliation {
    struct dynamo_request r;
    struct definition *newest; /* sorted */
    size_t count;
    struct buf changes;
};

/* ---- queries ---- */

static void report_version(struct call *c, struct bytes key, struct bytes data, struct buf *answer)
{
    (void)key;
    (void)data;
    const struct definitions definitions = service_definitions(c);
    put_u64(answer, definitions_version(&definitions));
    put_u16(answer, service_last_slot(c));
}

const struct service_operation dynamo_version_query = {"version", report_version};

static void report_definitions(struct call *c, struct bytes key, struct bytes data,
                               struct buf *answer)
{
    (void)key;
    const struct definitions definitions = service_definitions(c);
    struct bytes name;
    for (const void *at = NULL; definitions.next(&definitions, &at, &name, &data);) {
        if (name.size == 0)
            continue;
        put_sized(answer, name);
        put_sized(answer, data);
    }
}

/* Versions differ only if there are several shards, so this query is always a step. */
const struct service_operation dynamo_definitions_query = {"definitions", report_definitions};

static int compare_versions(const void *a, const void *b)
{
    uint64_t first = ((const struct shard_version *)a)->version,
             second = ((const struct shard_version *)b)->version;
    return (first < second) - (first > second);
}

/* Finds one shard for each version, the newest first. Returns their number, or 0. */
static size_t find_versions(struct call *c, struct buf *out)
{
    struct buf answers = {0};
    bool is_known = service_query_all_shards(c, &dynamo_version_query, (struct bytes){0}, &answers);
    for (struct fields all = fields_of(buf_bytes(&answers));
         is_known && all.rest.size > 0 && !all.is_short;) {
        struct fields fields = fields_of(read_sized(&all));
        struct shard_version shard = {.version = read_u64(&fields)};
        shard.last_slot = read_u16(&fields);
        buf_append(out, bytes_of(&shard, sizeof(shard)));
    }
    buf_free(&answers);
    struct shard_version *shards = (void *)out->data;
    size_t count = out->size / sizeof(*shards), distinct = 0;
    if (count > 0)
        qsort(shards, count, sizeof(*shards), compare_versions);
    for (size_t i = 0; i < count; i++) {
        if (distinct == 0 || shards[i].version != shards[distinct - 1].version)
            shards[distinct++] = shards[i];
    }
    return distinct;
}

static bool query_definitions(struct call *c, uint16_t slot, struct buf *answer)
{
    struct buf key = {0};
    table_append_note(&key, NOTE_RANGE, slot, (struct bytes){0});
    bool is_known =
        service_query(c, &dynamo_definitions_query, buf_bytes(&key), (struct bytes){0}, answer);
    buf_free(&key);
    return is_known;
}

/* ---- comparing ---- */

static bool next_definition(struct fields *fields, struct definition *out)
{
    *out = (struct definition){.name = read_sized(fields)};
    out->data = read_sized(fields);
    return !fields->is_short && out->name.size > 0;
}

static int compare_names(const void *a, const void *b)
{
    return bytes_compare(((const struct definition *)a)->name,
                         ((const struct definition *)b)->name);
}

static void sort_newest(struct reconciliation *own, struct bytes answer)
{
    struct definition next;
    for (struct fields fields = fields_of(answer); next_definition(&fields, &next);)
        own->count++;
    own->newest = mem_zero((own->count + 1) * sizeof(*own->newest));
    struct fields fields = fields_of(answer);
    for (size_t i = 0; i < own->count; i++)
        (void)next_definition(&fields, &own->newest[i]);
    qsort(own->newest, own->count, sizeof(*own->newest), compare_names);
}

/* The items in the older shard remain, so the table is deleted again. */
static void delete_table(struct reconciliation *own, struct dynamo_table *old)
{
    old->is_deleted = true;
    old->stream_view = STREAM_OFF;
    while (old->index_count > 1)
        changes_drop_index(&own->changes, old->indexes[--old->index_count].id);
    changes_put_table(&own->changes, old);
}

static void update_table(struct reconciliation *own, const struct dynamo_table *old,
                         struct definition *newest)
{
    struct dynamo_table table;
    if (!table_decode(&table, newest->data))
        return;
    for (size_t i = 1; i < old->index_count; i++) {
        if (table_find_index_by_id(&table, old->indexes[i].id) == NULL)
            changes_drop_index(&own->changes, old->indexes[i].id);
    }
    for (size_t i = 1; i < table.index_count; i++) {
        const struct table_index *index = table_find_index_by_id(old, table.indexes[i].id);
        table.indexes[i].is_filling |= index == NULL || index->is_filling;
    }
    struct buf data = {0};
    table_encode(&table, &data);
    buf_free(&newest->changed);
    newest->changed = data;
    newest->data = buf_bytes(&data);
}

/* A shard that lacks a table has none of its items, so such a table only needs its definitions. */
static void compare_older(struct reconciliation *own, struct bytes answer)
{
    struct definition old;
    struct dynamo_table table;
    for (struct fields fields = fields_of(answer); next_definition(&fields, &old);) {
        struct definition *newest =
            bsearch(&old, own->newest, own->count, sizeof(old), compare_names);
        bool is_table = old.name.data[0] == DEFINITION_TABLE && table_decode(&table, old.data);
        if (newest == NULL && is_table)
            delete_table(own, &table);
        else if (newest == NULL)
            changes_put_named(&own->changes, old.name, (struct bytes){0});
        else if (is_table && !bytes_equal(old.data, newest->data))
            update_table(own, &table, newest);
    }
}

/* ---- the order ---- */

static bool compare_shards(struct reconciliation *own, const struct shard_version *shards,
                           size_t count)
{
    struct buf *answers = mem_zero(count * sizeof(*answers));
    bool is_known = true;
    for (size_t i = 0; i < count; i++)
        is_known &= query_definitions(own->r.c, shards[i].last_slot, &answers[i]);
    if (is_known) {
        sort_newest(own, buf_bytes(&answers[0]));
        for (size_t i = 1; i < count; i++)
            compare_older(own, buf_bytes(&answers[i]));
    }
    for (size_t i = 0; i < own->count; i++) {
        changes_put_named(&own->changes, own->newest[i].name, own->newest[i].data);
        buf_free(&own->newest[i].changed);
    }
    changes_put_version(&own->changes, shards[0].version + 1);
    for (size_t i = 0; i < count; i++)
        buf_free(&answers[i]);
    mem_free(own->newest);
    mem_free(answers);
    return is_known;
}

/* A cursor is in the first shard, and may have passed items whose changes another shard has lost.
 */
static void delete_cursors(struct reconciliation *own)
{
    const struct definitions definitions = service_definitions(own->r.c);
    struct buf ids = {0}, key = {0};
    struct bytes name, data;
    struct dynamo_table table;
    for (const void *at = NULL; definitions.next(&definitions, &at, &name, &data);) {
        if (name.size > 0 && name.data[0] == DEFINITION_TABLE && table_decode(&table, data) &&
            dynamo_has_unfinished_change(&table))
            put_u32(&ids, table_id(&table));
    }
    for (struct fields fields = fields_of(buf_bytes(&ids)); fields.rest.size > 0;) {
        buf_clear(&key);
        table_append_note_of_table(&key, NOTE_CURSOR, read_u32(&fields));
        dynamo_store_note(&own->r, buf_bytes(&key), (struct bytes){0}, CALL_NO_EXPIRE);
    }
    buf_free(&ids);
    buf_free(&key);
}

static void reconcile(struct call *c, struct bytes key, struct bytes data, struct buf *answer)
{
    (void)key;
    (void)data;
    (void)answer;
    struct reconciliation own = {0};
    struct buf shards = {0};
    request_init(&own.r, c);
    size_t count = find_versions(c, &shards);
    if (count == 1 || (count > 1 && compare_shards(&own, (void *)shards.data, count))) {
        delete_cursors(&own);
        changes_put_named(&own.changes, DEFINITIONS_MAY_DIFFER, (struct bytes){0});
        service_order_all_shards(c, &dynamo_define_order, buf_bytes(&own.changes));
    }
    buf_free(&own.changes);
    buf_free(&shards);
    request_fini(&own.r);
}

const struct service_operation dynamo_reconcile_order = {"reconcile", reconcile};
