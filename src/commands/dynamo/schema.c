#include "commands/dynamo/schema.h"

#include "base/codec/fields.h"
#include "commands/dynamo/operations.h"
#include "commands/dynamo/streams.h"
#include "commands/service/indexes.h"

enum { INCLUDED_MAX = 100 }; /* NonKeyAttributes of all indexes together */

#define FAIL(schema, ...)        dynamo_fail_validation(&(schema)->r->failure, __VA_ARGS__)
#define FAIL_VALUES(schema, ...) FAIL(schema, DYNAMO_INVALID_VALUES __VA_ARGS__)

const char *schema_stream_view_name(enum stream_view view)
{
    static const char *const NAMES[] = {NULL, "KEYS_ONLY", "NEW_IMAGE", "OLD_IMAGE",
                                        "NEW_AND_OLD_IMAGES"};
    return NAMES[view];
}

const char *schema_projection_name(enum index_projection projection)
{
    static const char *const NAMES[] = {"ALL", "KEYS_ONLY", "INCLUDE"};
    return NAMES[projection];
}

void schema_free(struct schema *schema)
{
    for (size_t i = 0; i < schema->included_count; i++)
        buf_free(&schema->included[i]);
}

struct table_index *schema_add_index(struct schema *schema, enum index_kind kind)
{
    ASSERT(schema->table->index_count < TABLE_INDEXES_MAX);
    if (schema->last_id == 0) {
        const struct definitions definitions = service_definitions(schema->r->c);
        struct bytes last = definitions_find_by_id(&definitions, DEFINITION_LAST_ID, 0);
        schema->last_id = last.size == sizeof(uint32_t) ? get_be32(last.data) : 0;
    }
    struct table_index *index = &schema->table->indexes[schema->table->index_count++];
    *index = (struct table_index){.id = ++schema->last_id, .kind = kind};
    return index;
}

void schema_put_changes(const struct schema *schema, struct buf *changes)
{
    uint8_t last[sizeof(uint32_t)];
    put_be32(last, schema->last_id);
    if (schema->last_id != 0)
        changes_put(changes, definition_of_id(DEFINITION_LAST_ID, 0), bytes_of(last, sizeof(last)));
    changes_put_table(changes, schema->table);
    stream_put_changes(schema->r, schema->table, changes);
}

/* ---- attributes ---- */

static const struct json_value *definitions_of(const struct schema *schema)
{
    return member(schema->r, schema->r->root, "AttributeDefinitions");
}

static struct key_attribute read_definition(const struct dynamo_request *r,
                                            const struct json_value *definition)
{
    return (struct key_attribute){
        member_text(r, definition, "AttributeName"),
        attribute_kind_of_name(member_text(r, definition, "AttributeType"))};
}

static const struct json_value *find_definition(const struct schema *schema, struct bytes name)
{
    FOR_EACH_ELEMENT(at, schema->r, definitions_of(schema)) {
        if (bytes_equal(member_text(schema->r, at, "AttributeName"), name))
            return at;
    }
    return NULL;
}

static const struct key_attribute *find_key(const struct dynamo_table *table, struct bytes name)
{
    for (const struct table_index *at = table->indexes; at < table->indexes + table->index_count;
         at++) {
        for (size_t role = 0; at->kind != INDEX_EXPIRY && role < index_key_count(at); role++) {
            if (bytes_equal(at->keys[role].name, name))
                return &at->keys[role];
        }
    }
    return NULL;
}

static void append_name(struct buf *list, struct bytes name)
{
    buf_printf(list, "%s%.*s", list->size == 0 ? "" : ", ", DYNAMO_SHOW(name));
}

/* With `table`, lists only the names that are its keys. */
static struct buf list_names(const struct dynamo_request *r, const struct json_value *elements,
                             const struct dynamo_table *table)
{
    struct buf list = {0};
    FOR_EACH_ELEMENT(at, r, elements) {
        struct bytes name = member_text(r, at, "AttributeName");
        if (table == NULL || find_key(table, name) != NULL)
            append_name(&list, name);
    }
    return list;
}

static bool fail_unused(const struct schema *schema)
{
    if (schema->table->index_count == 1)
        return FAIL_VALUES(schema, "Number of attributes in KeySchema does not exactly match "
                                   "number of attributes defined in AttributeDefinitions");
    struct buf all = list_names(schema->r, definitions_of(schema), NULL),
               used = list_names(schema->r, definitions_of(schema), schema->table);
    (void)FAIL_VALUES(schema,
                      "Some AttributeDefinitions are not used. AttributeDefinitions: [%.*s], keys "
                      "used: [%.*s]",
                      DYNAMO_SHOW(buf_bytes(&all)), DYNAMO_SHOW(buf_bytes(&used)));
    buf_free(&all);
    buf_free(&used);
    return false;
}

static bool fail_undefined(const struct schema *schema, const struct json_value *key_schema)
{
    struct buf keys = list_names(schema->r, key_schema, NULL),
               all = list_names(schema->r, definitions_of(schema), NULL);
    (void)FAIL_VALUES(schema,
                      "Some index key attributes are not defined in AttributeDefinitions. Keys: "
                      "[%.*s], AttributeDefinitions: [%.*s]",
                      DYNAMO_SHOW(buf_bytes(&keys)), DYNAMO_SHOW(buf_bytes(&all)));
    buf_free(&keys);
    buf_free(&all);
    return false;
}

bool schema_check_attributes(const struct schema *schema, bool are_all_used)
{
    FOR_EACH_ELEMENT(at, schema->r, definitions_of(schema)) {
        struct key_attribute defined = read_definition(schema->r, at);
        const struct key_attribute *key = find_key(schema->table, defined.name);
        if (find_definition(schema, defined.name) != at)
            return FAIL(schema, "Cannot have two attributes with the same name");
        if (key == NULL && are_all_used)
            return fail_unused(schema);
        if (key != NULL && key->kind != defined.kind)
            return FAIL_VALUES(schema, "Attributes cannot be redefined. Attribute: %.*s, type: %s",
                               DYNAMO_SHOW(key->name), attribute_kind_name(key->kind));
    }
    return true;
}

/* ---- indexes ---- */

static bool read_keys(const struct schema *schema, struct table_index *index,
                      const struct json_value *key_schema)
{
    const struct dynamo_request *r = schema->r;
    const struct json_value *first = first_element(r, key_schema),
                            *second = json_next_sibling(r->document, first);
    if (index->kind == INDEX_PRIMARY &&
        count_elements(r, key_schema) > count_elements(r, definitions_of(schema)))
        return FAIL(schema, "Invalid KeySchema: Some index key attribute have no definition");
    if (!member_is(r, first, "KeyType", "HASH"))
        return FAIL(schema, "Invalid KeySchema: The first KeySchemaElement is not a HASH key type");
    if (index->kind == INDEX_GLOBAL &&
        (count_elements(r, key_schema) > KEY_ROLES || member_is(r, second, "KeyType", "HASH")))
        return FAIL(schema, "This server does not support multi-attribute keys. IndexName: %.*s",
                    DYNAMO_SHOW(index->name));
    if (second != NULL && !member_is(r, second, "KeyType", "RANGE"))
        return FAIL(schema,
                    "Invalid KeySchema: The second KeySchemaElement is not a RANGE key type");
    if (bytes_equal(member_text(r, first, "AttributeName"),
                    member_text(r, second, "AttributeName")))
        return FAIL(schema, "Both the Hash Key and the Range Key element in the KeySchema have the "
                            "same name");
    struct key_attribute *key = index->keys;
    FOR_EACH_ELEMENT(at, r, key_schema) {
        const struct json_value *definition =
            find_definition(schema, member_text(r, at, "AttributeName"));
        if (definition == NULL)
            return fail_undefined(schema, key_schema);
        *key++ = read_definition(r, definition);
    }
    return true;
}

static bool check_local_keys(const struct schema *schema, const struct table_index *index)
{
    struct bytes own = index->keys[PARTITION_KEY].name,
                 of_table = schema->table->indexes[0].keys[PARTITION_KEY].name;
    if (index_key_count(&schema->table->indexes[0]) == 1)
        return FAIL_VALUES(schema, "Table KeySchema does not have a range key, which is required "
                                   "when specifying a LocalSecondaryIndex");
    if (index_key_count(index) == 1)
        return FAIL_VALUES(schema, "Index KeySchema does not have a range key for index: %.*s",
                           DYNAMO_SHOW(index->name));
    return bytes_equal(own, of_table) ||
           FAIL_VALUES(schema,
                       "Index KeySchema does not have the same leading hash key as table KeySchema "
                       "for index: %.*s. index hash key: %.*s, table hash key: %.*s",
                       DYNAMO_SHOW(index->name), DYNAMO_SHOW(own), DYNAMO_SHOW(of_table));
}

static size_t count_included(const struct dynamo_table *table)
{
    size_t count = 0;
    for (size_t i = 0; i < table->index_count; i++) {
        for (struct fields names = fields_of(table->indexes[i].included); names.rest.size > 0;
             count++)
            (void)read_sized(&names);
    }
    return count;
}

static bool read_projection(struct schema *schema, struct table_index *index,
                            const struct json_value *projection)
{
    const struct dynamo_request *r = schema->r;
    const struct json_value *names = member(r, projection, "NonKeyAttributes");
    if (member(r, projection, "ProjectionType") == NULL)
        return FAIL_VALUES(schema, "Unknown ProjectionType: null");
    while (!member_is(r, projection, "ProjectionType", schema_projection_name(index->projection)))
        index->projection++;
    if ((index->projection == PROJECTION_INCLUDE) != (names != NULL))
        return FAIL_VALUES(schema, "ProjectionType is %s, but NonKeyAttributes is %sspecified",
                           schema_projection_name(index->projection), names == NULL ? "not " : "");
    struct buf *included = &schema->included[schema->included_count++];
    FOR_EACH_ELEMENT(name, r, names)
        put_sized(included, name->text);
    index->included = buf_bytes(included);
    return count_included(schema->table) <= INCLUDED_MAX ||
           FAIL_VALUES(schema,
                       "Number of projected attributes in all indexes exceeds limit of %d, number "
                       "of projected attributes: %zu",
                       INCLUDED_MAX, count_included(schema->table));
}

static bool check_room(const struct schema *schema, enum index_kind kind, struct bytes name)
{
    size_t count = table_count_indexes(schema->table, kind);
    if (kind == INDEX_LOCAL && count == TABLE_LOCAL_INDEXES_MAX)
        return FAIL_VALUES(schema, "Number of LocalSecondaryIndexes exceeds per-table limit of %d",
                           TABLE_LOCAL_INDEXES_MAX);
    if (kind == INDEX_GLOBAL && count == TABLE_GLOBAL_INDEXES_MAX)
        return FAIL_VALUES(schema, "GlobalSecondaryIndex count exceeds the per-table limit of %d",
                           TABLE_GLOBAL_INDEXES_MAX);
    return table_find_index(schema->table, name) == NULL ||
           FAIL_VALUES(schema, "Duplicate index name: %.*s", DYNAMO_SHOW(name));
}

struct table_index *schema_read_index(struct schema *schema, enum index_kind kind,
                                      const struct json_value *members)
{
    const struct dynamo_request *r = schema->r;
    struct bytes name =
        kind == INDEX_PRIMARY ? (struct bytes){0} : member_text(r, members, "IndexName");
    if (!check_room(schema, kind, name))
        return NULL;
    struct table_index *index = schema_add_index(schema, kind);
    index->name = name;
    bool is_valid =
        read_keys(schema, index, member(r, members, "KeySchema")) &&
        (kind == INDEX_LOCAL ? check_local_keys(schema, index)
                             : schema_read_throughput(schema, index, members)) &&
        (kind == INDEX_PRIMARY || read_projection(schema, index, member(r, members, "Projection")));
    return is_valid ? index : NULL;
}

/* ---- settings ---- */

static void read_pair(const struct dynamo_request *r, const struct json_value *pair,
                      const char *read, const char *write, struct throughput *throughput)
{
    throughput->read = member_integer(r, pair, read, throughput->read);
    throughput->write = member_integer(r, pair, write, throughput->write);
}

static bool fail_throughput(const struct schema *schema, const struct table_index *index)
{
    if (index->kind == INDEX_PRIMARY && schema->table->is_on_demand)
        return FAIL_VALUES(schema, "Neither ReadCapacityUnits nor WriteCapacityUnits can be "
                                   "specified when BillingMode is PAY_PER_REQUEST");
    if (index->kind == INDEX_PRIMARY)
        return FAIL_VALUES(schema, "ReadCapacityUnits and WriteCapacityUnits must both be "
                                   "specified when BillingMode is PROVISIONED");
    if (schema->table->is_on_demand)
        return FAIL_VALUES(schema,
                           "ProvisionedThroughput should not be specified for index: %.*s when "
                           "BillingMode is PAY_PER_REQUEST",
                           DYNAMO_SHOW(index->name));
    return FAIL_VALUES(schema, "ProvisionedThroughput must be specified for index: %.*s",
                       DYNAMO_SHOW(index->name));
}

/* The warm throughput is the highest that the index has had so far. */
static void raise_warm_throughput(const struct dynamo_table *table, struct table_index *index)
{
    static const struct throughput ON_DEMAND = {.read = 12000, .write = 4000};
    const struct throughput *present = table->is_on_demand ? &ON_DEMAND : &index->provisioned;
    if (index->warm.read < present->read)
        index->warm.read = present->read;
    if (index->warm.write < present->write)
        index->warm.write = present->write;
}

/* A new index, or another billing mode, is neither an increase nor a decrease. */
static void note_changes(struct table_index *index, struct throughput old, int64_t now_ms)
{
    const struct throughput *present = &index->provisioned;
    if (old.read == 0 || present->read == 0)
        return;
    if (present->read > old.read || present->write > old.write)
        index->changes.increased_ms = now_ms;
    if (present->read < old.read || present->write < old.write) {
        index->changes.decrease_count = index_count_decreases_today(index, now_ms) + 1;
        index->changes.decreased_ms = now_ms;
    }
}

bool schema_read_throughput(const struct schema *schema, struct table_index *index,
                            const struct json_value *members)
{
    const struct dynamo_request *r = schema->r;
    const struct json_value *maximum = member(r, members, "OnDemandThroughput");
    const struct throughput old = index->provisioned;
    if (schema->table->is_on_demand)
        index->provisioned = (struct throughput){0};
    else
        index->on_demand = (struct throughput){0};
    read_pair(r, member(r, members, "ProvisionedThroughput"), "ReadCapacityUnits",
              "WriteCapacityUnits", &index->provisioned);
    read_pair(r, maximum, "MaxReadRequestUnits", "MaxWriteRequestUnits", &index->on_demand);
    read_pair(r, member(r, members, "WarmThroughput"), "ReadUnitsPerSecond", "WriteUnitsPerSecond",
              &index->warm);
    raise_warm_throughput(schema->table, index);
    note_changes(index, old, r->c->now_ms);
    if (schema->table->is_on_demand != (index->provisioned.read == 0))
        return fail_throughput(schema, index);
    return maximum == NULL || schema->table->is_on_demand ||
           FAIL_VALUES(schema, "OnDemandThroughput cannot be specified when BillingMode is "
                               "PROVISIONED");
}

static bool read_stream(const struct schema *schema, const struct json_value *stream)
{
    const struct dynamo_request *r = schema->r;
    struct dynamo_table *table = schema->table;
    bool is_enabled = member_is(r, stream, "StreamEnabled", "true"),
         has_view = member(r, stream, "StreamViewType") != NULL;
    if (is_enabled != has_view)
        return FAIL_VALUES(schema, "%s",
                           is_enabled
                               ? "If stream is being enabled, then UpdateViewType is required"
                               : "Cannot specify a StreamViewType when StreamEnabled is false");
    if (is_enabled && table->stream_view != STREAM_OFF)
        return FAIL(schema, "Table already has an enabled stream: TableName: %.*s",
                    DYNAMO_SHOW(table->name));
    if (!is_enabled && table->stream_view == STREAM_OFF && table->index_count > 0)
        return FAIL(schema, "Table has no stream to disable: TableName: %.*s",
                    DYNAMO_SHOW(table->name));
    table->stream_view = STREAM_OFF;
    for (enum stream_view view = STREAM_KEYS_ONLY; view <= STREAM_BOTH; view++) {
        if (member_is(r, stream, "StreamViewType", schema_stream_view_name(view)))
            table->stream_view = view;
    }
    return !is_enabled || stream_choose_id(schema->r, table);
}

bool schema_read_settings(const struct schema *schema)
{
    const struct dynamo_request *r = schema->r;
    struct dynamo_table *table = schema->table;
    if (member_is(r, member(r, r->root, "SSESpecification"), "Enabled", "true"))
        return FAIL(schema, "This server does not support SSESpecification with keys of KMS. The "
                            "directive encryption-key-file encrypts all tables");
    if (member_is(r, r->root, "BillingMode", "PAY_PER_REQUEST") && !table->is_on_demand)
        table->on_demand_since_ms = r->c->now_ms;
    if (member(r, r->root, "BillingMode") != NULL)
        table->is_on_demand = member_is(r, r->root, "BillingMode", "PAY_PER_REQUEST");
    if (member(r, r->root, "DeletionProtectionEnabled") != NULL)
        table->is_protected = member_is(r, r->root, "DeletionProtectionEnabled", "true");
    if (member(r, r->root, "TableClass") != NULL) {
        table->has_class = true;
        table->is_infrequent_access = !member_is(r, r->root, "TableClass", "STANDARD");
    }
    const struct json_value *stream = member(r, r->root, "StreamSpecification");
    return stream == NULL || read_stream(schema, stream);
}
