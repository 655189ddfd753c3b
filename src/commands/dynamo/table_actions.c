/* The actions that change the definition of a table. Each of them does so in all shards at once. */
#include <inttypes.h>

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "commands/dynamo/actions.h"
#include "commands/dynamo/description.h"
#include "commands/dynamo/operations.h"
#include "commands/dynamo/predecessors.h"
#include "commands/dynamo/response.h"
#include "commands/dynamo/schema.h"
#include "commands/dynamo/shape.h"
#include "commands/dynamo/streams.h"
#include "commands/dynamo/tags.h"
#include "commands/service/definition_changes.h"
#include "commands/service/indexes.h"

enum { TABLES_MAX = 2500 };

#define LIMIT_EXCEEDED "LimitExceededException"

static struct dynamo_table *find_table(struct dynamo_request *r)
{
    struct used_table *used = request_table(r, member_text(r, r->root, "TableName"), KEY_UPDATE);
    return used == NULL ? NULL : &used->table;
}

static void drop_index(struct dynamo_table *table, struct table_index *index, struct buf *changes)
{
    changes_drop_index(changes, index->id);
    table_remove_index(table, index);
}

static uint32_t count_tables(struct dynamo_request *r)
{
    const struct definitions definitions = service_definitions(r->c);
    struct bytes count = definitions_find_by_id(&definitions, DEFINITION_COUNT, 0);
    return count.size == sizeof(uint32_t) ? get_be32(count.data) : 0;
}

static void put_table_count(struct buf *changes, uint32_t count)
{
    uint8_t data[sizeof(count)];
    put_be32(data, count);
    changes_put(changes, definition_of_id(DEFINITION_COUNT, 0), bytes_of(data, sizeof(data)));
}

/* ---- CreateTable ---- */

static bool read_indexes(struct schema *schema, const char *name, enum index_kind kind)
{
    struct dynamo_request *r = schema->r;
    const struct json_value *list = member(r, r->root, name);
    if (list != NULL && first_element(r, list) == NULL)
        return dynamo_fail_validation(&r->failure, DYNAMO_INVALID_VALUES "List of %s is empty",
                                      name);
    FOR_EACH_ELEMENT(members, r, list) {
        if (schema_read_index(schema, kind, members) == NULL)
            return false;
    }
    return true;
}

static bool check_name_is_free(struct dynamo_request *r, struct bytes table)
{
    const struct definitions definitions = service_definitions(r->c);
    if (definitions_find_table_id(&definitions, table) != 0)
        return dynamo_fail(&r->failure, "ResourceInUseException", "Table already exists: %.*s",
                           DYNAMO_SHOW(table));
    return count_tables(r) < TABLES_MAX ||
           dynamo_fail(&r->failure, LIMIT_EXCEEDED,
                       "Subscriber limit exceeded: There is a limit of %d tables per subscriber",
                       TABLES_MAX);
}

/* The id does not reveal c->random. */
static void draw_uuid(const struct call *c, struct dynamo_table *table)
{
    put_le64(table->uuid, hash_bytes(table->name, c->random));
    put_le64(table->uuid + 8, hash_bytes(table->name, (uint64_t)c->now_us));
    uuid_mark_random(table->uuid);
}

static void define_new_table(const struct schema *schema, struct bytes tags)
{
    struct buf changes = {0};
    uint8_t id[sizeof(uint32_t)];
    put_be32(id, table_id(schema->table));
    predecessors_note_creation(schema->r->c, schema->table, &changes);
    schema_put_changes(schema, &changes);
    changes_put(&changes, definition_of_name(schema->table->name), bytes_of(id, sizeof(id)));
    changes_put(&changes, definition_of_id(DEFINITION_TAGS, table_id(schema->table)), tags);
    put_table_count(&changes, count_tables(schema->r) + 1);
    service_define(schema->r->c, &changes);
}

bool dynamo_create_table(struct dynamo_request *r)
{
    struct dynamo_table table = {.name =
                                     shape_strip_table_arn(member_text(r, r->root, "TableName")),
                                 .created_ms = r->c->now_ms};
    struct schema schema = {.r = r, .table = &table};
    struct buf tags = {0};
    draw_uuid(r->c, &table);
    bool is_created = request_check_permission(r, table.name, KEY_UPDATE) &&
                      schema_read_settings(&schema) &&
                      schema_read_index(&schema, INDEX_PRIMARY, r->root) != NULL &&
                      read_indexes(&schema, "LocalSecondaryIndexes", INDEX_LOCAL) &&
                      read_indexes(&schema, "GlobalSecondaryIndexes", INDEX_GLOBAL) &&
                      schema_check_attributes(&schema, true) && tags_add(r, &tags) &&
                      check_name_is_free(r, table.name) &&
                      description_report(r, "TableDescription", &table,
                                         (struct table_status){.of_table = "CREATING"});
    if (is_created)
        define_new_table(&schema, buf_bytes(&tags));
    schema_free(&schema);
    buf_free(&tags);
    return is_created;
}

/* ---- UpdateTable ---- */

struct update {
    struct schema schema;
    struct table_status status;
    uint32_t deleted_index; /* 0: none */
    bool has_created_index;
};

static bool check_has_changes(struct dynamo_request *r)
{
    static const char *const NAMES[] = {"ProvisionedThroughput",
                                        "BillingMode",
                                        "StreamSpecification",
                                        "SSESpecification",
                                        "TableClass",
                                        "WarmThroughput",
                                        "OnDemandThroughput",
                                        "DeletionProtectionEnabled"};
    bool has_changes = first_element(r, member(r, r->root, "GlobalSecondaryIndexUpdates")) != NULL;
    for (size_t i = 0; i < COUNT_OF(NAMES); i++)
        has_changes |= member(r, r->root, NAMES[i]) != NULL;
    return has_changes || dynamo_fail_validation(
                              &r->failure, "At least one of ProvisionedThroughput, BillingMode, "
                                           "UpdateStreamEnabled, GlobalSecondaryIndexUpdates or "
                                           "SSESpecification or ReplicaUpdates is required");
}

static bool creates_or_deletes_index(const struct dynamo_request *r)
{
    FOR_EACH_ELEMENT(at, r, member(r, r->root, "GlobalSecondaryIndexUpdates")) {
        if (member(r, at, "Create") != NULL || member(r, at, "Delete") != NULL)
            return true;
    }
    return false;
}

static bool update_throughput(const struct schema *schema)
{
    struct dynamo_request *r = schema->r;
    struct table_index *index = schema->table->indexes;
    struct throughput old = index->provisioned;
    if (!schema_read_throughput(schema, index, r->root))
        return false;
    if (member(r, r->root, "ProvisionedThroughput") == NULL)
        return true;
    if (old.read != index->provisioned.read || old.write != index->provisioned.write)
        return !creates_or_deletes_index(r) ||
               dynamo_fail_validation(&r->failure,
                                      "The provisioned throughput of a table cannot be changed "
                                      "while a global secondary index is created or deleted by "
                                      "the same request");
    if (member(r, r->root, "GlobalSecondaryIndexUpdates") != NULL)
        return true;
    return dynamo_fail_validation(
        &r->failure,
        "The provisioned throughput for the table will not change. The requested value equals the "
        "current value. Current ReadCapacityUnits provisioned for the table: %" PRId64
        ". Requested "
        "ReadCapacityUnits: %" PRId64 ". Current WriteCapacityUnits provisioned for the table: "
        "%" PRId64 ". Requested WriteCapacityUnits: %" PRId64 ". Refer to the Amazon DynamoDB "
        "Developer Guide for current limits and how to request higher limits.",
        old.read, old.read, old.write, old.write);
}

static struct table_index *find_global_index(const struct update *update,
                                             const struct json_value *members)
{
    struct dynamo_request *r = update->schema.r;
    struct bytes name = member_text(r, members, "IndexName");
    struct table_index *index = table_find_index(update->schema.table, name);
    if (index != NULL && index->kind == INDEX_GLOBAL)
        return index;
    (void)dynamo_fail(&r->failure, DYNAMO_NOT_FOUND,
                      "Requested resource not found: Index %.*s for table %.*s", DYNAMO_SHOW(name),
                      DYNAMO_SHOW(update->schema.table->name));
    return NULL;
}

static bool create_index(struct update *update, const struct json_value *members)
{
    struct dynamo_request *r = update->schema.r;
    if (member(r, r->root, "AttributeDefinitions") == NULL)
        return dynamo_fail_validation(&r->failure,
                                      DYNAMO_INVALID_VALUES
                                      "AttributeDefinitions is not specified for index: %.*s",
                                      DYNAMO_SHOW(member_text(r, members, "IndexName")));
    if (table_find_index(update->schema.table, member_text(r, members, "IndexName")) != NULL)
        return dynamo_fail_validation(&r->failure,
                                      "Attempting to create an index which already exists");
    struct table_index *index = schema_read_index(&update->schema, INDEX_GLOBAL, members);
    if (index == NULL)
        return false;
    index->is_filling = update->has_created_index = true;
    update->status = (struct table_status){"UPDATING", index->id, "CREATING"};
    return true;
}

static struct bytes name_of_update(const struct dynamo_request *r, const struct json_value *element)
{
    static const char *const KINDS[] = {"Create", "Update", "Delete"};
    struct bytes name = {0};
    for (size_t i = 0; i < COUNT_OF(KINDS) && name.size == 0; i++)
        name = member_text(r, member(r, element, KINDS[i]), "IndexName");
    return name;
}

static bool check_index_is_named_once(struct dynamo_request *r, const struct json_value *element)
{
    struct bytes name = name_of_update(r, element);
    FOR_EACH_ELEMENT(at, r, member(r, r->root, "GlobalSecondaryIndexUpdates")) {
        if (at < element && bytes_equal(name_of_update(r, at), name))
            return dynamo_fail_validation(&r->failure,
                                          DYNAMO_INVALID_VALUES
                                          "Only one global secondary index update per index is "
                                          "allowed simultaneously. Index: %.*s",
                                          DYNAMO_SHOW(name));
    }
    return true;
}

static bool update_index(struct update *update, const struct json_value *element)
{
    struct dynamo_request *r = update->schema.r;
    const struct json_value *creation = member(r, element, "Create"),
                            *change = member(r, element, "Update"),
                            *deletion = member(r, element, "Delete");
    if ((creation != NULL) + (change != NULL) + (deletion != NULL) != 1)
        return dynamo_fail_validation(&r->failure, DYNAMO_INVALID_VALUES
                                      "One of GlobalSecondaryIndexUpdate.Update, "
                                      "GlobalSecondaryIndexUpdate.Create, "
                                      "GlobalSecondaryIndexUpdate.Delete must not be null");
    if (change == NULL && (update->has_created_index || update->deleted_index != 0))
        return dynamo_fail(&r->failure, LIMIT_EXCEEDED,
                           "Subscriber limit exceeded: Only 1 online index can be created or "
                           "deleted simultaneously per table");
    if (creation != NULL)
        return create_index(update, creation);
    struct table_index *index = find_global_index(update, change != NULL ? change : deletion);
    if (index == NULL)
        return false;
    if (change != NULL)
        return schema_read_throughput(&update->schema, index, change);
    update->deleted_index = index->id;
    update->status = (struct table_status){"UPDATING", index->id, "DELETING"};
    return true;
}

/* A change of the billing mode also concerns the indexes that the request does not name. */
static bool update_indexes(struct update *update)
{
    struct dynamo_request *r = update->schema.r;
    struct dynamo_table *table = update->schema.table;
    FOR_EACH_ELEMENT(element, r, member(r, r->root, "GlobalSecondaryIndexUpdates")) {
        if (!check_index_is_named_once(r, element) || !update_index(update, element))
            return false;
    }
    for (struct table_index *at = table->indexes; at < table->indexes + table->index_count; at++) {
        if (at->kind == INDEX_GLOBAL && at->id != update->deleted_index &&
            !schema_read_throughput(&update->schema, at, NULL))
            return false;
    }
    return true;
}

/* A full disk refuses only a further one of these. Its user may have to drop an index, or to end
 * the stream or the protection of a table before deleting. */
static size_t count_growing_features(const struct dynamo_table *table)
{
    return table->index_count + (table->stream_view != STREAM_OFF);
}

bool dynamo_update_table(struct dynamo_request *r)
{
    struct dynamo_table *table = check_has_changes(r) ? find_table(r) : NULL;
    if (table == NULL)
        return false;
    struct update update = {.schema = {.r = r, .table = table}, .status.of_table = "UPDATING"};
    size_t feature_count = count_growing_features(table);
    bool is_updated = schema_read_settings(&update.schema) && update_throughput(&update.schema) &&
                      schema_check_attributes(&update.schema, false) && update_indexes(&update) &&
                      call_check_disk_room(r->c, count_growing_features(table) <= feature_count) &&
                      description_report(r, "TableDescription", table, update.status);
    if (is_updated) {
        struct buf changes = {0};
        if (update.deleted_index != 0)
            drop_index(table, table_find_index_by_id(table, update.deleted_index), &changes);
        schema_put_changes(&update.schema, &changes);
        service_define(r->c, &changes);
    }
    schema_free(&update.schema);
    return is_updated;
}

/* ---- DeleteTable ---- */

/* The primary index stays until the items are deleted (maintenance.h). */
bool dynamo_delete_table(struct dynamo_request *r)
{
    struct dynamo_table *table = find_table(r);
    if (table == NULL)
        return false;
    if (table->is_protected)
        return dynamo_fail_validation(&r->failure,
                                      "Resource cannot be deleted as it is currently protected "
                                      "against deletion. Disable deletion protection first.");
    if (!description_report(r, "TableDescription", table,
                            (struct table_status){.of_table = "DELETING"}))
        return false;
    struct buf changes = {0};
    table->is_deleted = true;
    table->stream_view = STREAM_OFF;
    while (table->index_count > 1)
        drop_index(table, &table->indexes[1], &changes);
    changes_put_table(&changes, table);
    stream_put_changes(r, table, &changes);
    put_table_count(&changes, count_tables(r) - 1);
    predecessors_note_deletion(r->c, table, &changes);
    changes_put(&changes, definition_of_name(table->name), (struct bytes){0});
    changes_put(&changes, definition_of_id(DEFINITION_TAGS, table_id(table)), (struct bytes){0});
    service_define(r->c, &changes);
    return true;
}

/* ---- UpdateTimeToLive ---- */

bool dynamo_update_time_to_live(struct dynamo_request *r)
{
    const struct json_value *wanted = member(r, r->root, "TimeToLiveSpecification");
    struct bytes name = member_text(r, wanted, "AttributeName");
    bool is_enabled = member_is(r, wanted, "Enabled", "true");
    struct schema schema = {.r = r, .table = find_table(r)};
    if (schema.table == NULL)
        return false;
    struct table_index *index = table_find_index_of_kind(schema.table, INDEX_EXPIRY);
    if (index != NULL && !bytes_equal(index->keys[0].name, name))
        return dynamo_fail_validation(&r->failure,
                                      "TimeToLive is active on a different AttributeName: current "
                                      "AttributeName is %.*s",
                                      DYNAMO_SHOW(index->keys[0].name));
    if (is_enabled == (index != NULL))
        return dynamo_fail_validation(&r->failure, "TimeToLive is already %s",
                                      is_enabled ? "enabled" : "disabled");
    struct buf changes = {0};
    if (is_enabled) {
        index = schema_add_index(&schema, INDEX_EXPIRY);
        index->keys[0] = (struct key_attribute){name, ATTRIBUTE_N};
        index->projection = PROJECTION_KEYS_ONLY;
        index->is_filling = true;
    } else {
        drop_index(schema.table, index, &changes);
    }
    schema_put_changes(&schema, &changes);
    service_define(r->c, &changes);
    response_open(&r->out, "TimeToLiveSpecification", '{');
    response_text(&r->out, "AttributeName", name);
    response_boolean(&r->out, "Enabled", is_enabled);
    response_close(&r->out, '}');
    return true;
}
