#include "data/table/table.h"

#include "base/codec/fields.h"

enum {
    FLAG_ON_DEMAND = 1 << 0,
    FLAG_PROTECTED = 1 << 1,
    FLAG_HAS_CLASS = 1 << 2,
    FLAG_INFREQUENT_ACCESS = 1 << 3,
    FLAG_DELETED = 1 << 4,
    FLAG_HAS_PREDECESSOR = 1 << 5,
};

enum { INDEX_FLAG_FILLING = 1 << 0, INDEX_FLAG_HAS_CHANGES = 1 << 1 };

/* ---- encoding ---- */

static void put_throughput(struct buf *out, struct throughput throughput)
{
    put_u64(out, (uint64_t)throughput.read);
    put_u64(out, (uint64_t)throughput.write);
}

static void put_index(struct buf *out, const struct table_index *index)
{
    bool has_changes = index->changes.increased_ms != 0 || index->changes.decreased_ms != 0;
    put_u32(out, index->id);
    put_u8(out, (uint8_t)index->kind);
    put_u8(out, (uint8_t)((index->is_filling ? INDEX_FLAG_FILLING : 0) |
                          (has_changes ? INDEX_FLAG_HAS_CHANGES : 0)));
    put_u8(out, (uint8_t)index->projection);
    put_sized(out, index->name);
    for (size_t role = 0; role < KEY_ROLES; role++) {
        put_u8(out, (uint8_t)index->keys[role].kind);
        put_sized(out, index->keys[role].name);
    }
    put_sized(out, index->included);
    put_throughput(out, index->provisioned);
    put_throughput(out, index->on_demand);
    put_throughput(out, index->warm);
    if (!has_changes)
        return;
    put_u64(out, (uint64_t)index->changes.increased_ms);
    put_u64(out, (uint64_t)index->changes.decreased_ms);
    put_u32(out, index->changes.decrease_count);
}

void table_encode(const struct dynamo_table *table, struct buf *out)
{
    put_sized(out, table->name);
    buf_append(out, bytes_of(table->uuid, UUID_SIZE));
    put_u64(out, (uint64_t)table->created_ms);
    put_u64(out, (uint64_t)table->on_demand_since_ms);
    put_u8(out, (uint8_t)((table->is_on_demand ? FLAG_ON_DEMAND : 0) |
                          (table->is_protected ? FLAG_PROTECTED : 0) |
                          (table->has_class ? FLAG_HAS_CLASS : 0) |
                          (table->is_infrequent_access ? FLAG_INFREQUENT_ACCESS : 0) |
                          (table->is_deleted ? FLAG_DELETED : 0) |
                          (table->has_predecessor ? FLAG_HAS_PREDECESSOR : 0)));
    put_u8(out, (uint8_t)table->stream_view);
    put_u64(out, (uint64_t)table->stream_since_ms);
    for (size_t i = 0; i < table->index_count; i++)
        put_index(out, &table->indexes[i]);
}

/* ---- decoding ---- */

static struct throughput read_throughput(struct fields *fields)
{
    int64_t read = (int64_t)read_u64(fields);
    return (struct throughput){read, (int64_t)read_u64(fields)};
}

static bool read_key(struct fields *fields, struct key_attribute *key, bool may_be_absent)
{
    uint8_t kind = read_u8(fields);
    *key = (struct key_attribute){read_sized(fields), (enum attribute_kind)kind};
    return kind == ATTRIBUTE_S || kind == ATTRIBUTE_N || kind == ATTRIBUTE_B ||
           (kind == ATTRIBUTE_NONE && may_be_absent);
}

static bool read_index(struct fields *fields, struct table_index *index, bool is_first)
{
    index->id = read_u32(fields);
    uint8_t kind = read_u8(fields);
    index->kind = (enum index_kind)kind;
    uint8_t flags = read_u8(fields);
    index->is_filling = (flags & INDEX_FLAG_FILLING) != 0;
    uint8_t projection = read_u8(fields);
    index->projection = (enum index_projection)projection;
    index->name = read_sized(fields);
    if (!read_key(fields, &index->keys[PARTITION_KEY], false) ||
        !read_key(fields, &index->keys[SORT_KEY], true))
        return false;
    index->included = read_sized(fields);
    index->provisioned = read_throughput(fields);
    index->on_demand = read_throughput(fields);
    index->warm = read_throughput(fields);
    index->changes = (struct throughput_changes){0};
    if ((flags & INDEX_FLAG_HAS_CHANGES) != 0) {
        index->changes.increased_ms = (int64_t)read_u64(fields);
        index->changes.decreased_ms = (int64_t)read_u64(fields);
        index->changes.decrease_count = read_u32(fields);
    }
    return index->id != 0 && kind <= INDEX_EXPIRY && (kind == INDEX_PRIMARY) == is_first &&
           projection <= PROJECTION_INCLUDE;
}

bool table_decode(struct dynamo_table *table, struct bytes data)
{
    struct fields fields = fields_of(data);
    table->name = read_sized(&fields);
    struct bytes uuid = read_bytes(&fields, UUID_SIZE);
    table->created_ms = (int64_t)read_u64(&fields);
    table->on_demand_since_ms = (int64_t)read_u64(&fields);
    uint8_t flags = read_u8(&fields), view = read_u8(&fields);
    table->is_on_demand = (flags & FLAG_ON_DEMAND) != 0;
    table->is_protected = (flags & FLAG_PROTECTED) != 0;
    table->has_class = (flags & FLAG_HAS_CLASS) != 0;
    table->is_infrequent_access = (flags & FLAG_INFREQUENT_ACCESS) != 0;
    table->is_deleted = (flags & FLAG_DELETED) != 0;
    table->has_predecessor = (flags & FLAG_HAS_PREDECESSOR) != 0;
    table->stream_view = (enum stream_view)view;
    table->stream_since_ms = (int64_t)read_u64(&fields);
    size_t count = 0;
    for (; fields.rest.size > 0 && count < TABLE_INDEXES_MAX; count++) {
        if (!read_index(&fields, &table->indexes[count], count == 0))
            return false;
    }
    table->index_count = count;
    if (!fields_are_complete(&fields) || count == 0 || view > STREAM_BOTH ||
        table->name.size > TABLE_NAME_MAX)
        return false;
    memcpy(table->uuid, uuid.data, UUID_SIZE);
    return true;
}

/* ---- indexes ---- */

struct table_index *table_find_index(const struct dynamo_table *table, struct bytes name)
{
    for (size_t i = 0; i < table->index_count; i++) {
        if (index_is_secondary(&table->indexes[i]) && bytes_equal(table->indexes[i].name, name))
            return (struct table_index *)&table->indexes[i];
    }
    return NULL;
}

struct table_index *table_find_index_by_id(const struct dynamo_table *table, uint32_t id)
{
    for (size_t i = 0; i < table->index_count; i++) {
        if (table->indexes[i].id == id)
            return (struct table_index *)&table->indexes[i];
    }
    return NULL;
}

struct table_index *table_find_index_of_kind(const struct dynamo_table *table, enum index_kind kind)
{
    for (size_t i = 0; i < table->index_count; i++) {
        if (table->indexes[i].kind == kind)
            return (struct table_index *)&table->indexes[i];
    }
    return NULL;
}

size_t table_count_indexes(const struct dynamo_table *table, enum index_kind kind)
{
    size_t count = 0;
    for (size_t i = 0; i < table->index_count; i++)
        count += table->indexes[i].kind == kind;
    return count;
}

void table_remove_index(struct dynamo_table *table, struct table_index *index)
{
    ASSERT(index > table->indexes && index < table->indexes + table->index_count);
    table->index_count--;
    memmove(index, index + 1,
            (size_t)(table->indexes + table->index_count - index) * sizeof(*index));
}

uint32_t index_count_decreases_today(const struct table_index *index, int64_t now_ms)
{
    enum { DAY_MS = 24 * 60 * 60 * 1000 };
    return index->changes.decreased_ms / DAY_MS == now_ms / DAY_MS ? index->changes.decrease_count
                                                                   : 0;
}

bool index_has_key(const struct table_index *index, struct bytes name)
{
    for (size_t role = 0; role < index_key_count(index); role++) {
        if (bytes_equal(index->keys[role].name, name))
            return true;
    }
    return false;
}

/* ---- projections ---- */

bool table_projects(const struct dynamo_table *table, const struct table_index *index,
                    struct bytes name)
{
    if (index->projection == PROJECTION_ALL || index_has_key(index, name) ||
        index_has_key(&table->indexes[0], name))
        return true;
    for (struct fields fields = fields_of(index->included); fields.rest.size > 0;) {
        if (bytes_equal(read_sized(&fields), name))
            return true;
    }
    return false;
}

void table_project(const struct dynamo_table *table, const struct table_index *index,
                   struct bytes item, struct buf *out)
{
    struct bytes name;
    struct attribute attribute;
    while (item_next(&item, &name, &attribute)) {
        if (table_projects(table, index, name))
            item_append(out, name, attribute);
    }
}

size_t table_projected_size(const struct dynamo_table *table, const struct table_index *index,
                            struct bytes item)
{
    struct bytes name;
    struct attribute attribute;
    size_t size = 0;
    while (item_next(&item, &name, &attribute)) {
        if (table_projects(table, index, name))
            size += name.size + attribute_size(attribute);
    }
    return size;
}

/* ---- definitions ---- */

struct definition_name definition_of_id(enum definition_kind kind, uint32_t id)
{
    struct definition_name name;
    name.data[0] = (uint8_t)kind;
    put_be32(name.data + 1, id);
    name.size = 1 + sizeof(id);
    return name;
}

struct definition_name definition_of_name(struct bytes table)
{
    ASSERT(table.size <= TABLE_NAME_MAX);
    struct definition_name name;
    name.data[0] = DEFINITION_NAME;
    if (table.size > 0)
        memcpy(name.data + 1, table.data, table.size);
    name.size = 1 + table.size;
    return name;
}

struct bytes definitions_find_by_id(const struct definitions *definitions,
                                    enum definition_kind kind, uint32_t id)
{
    struct definition_name name = definition_of_id(kind, id);
    struct bytes data;
    return definitions->find(definitions, definition_bytes(&name), &data) ? data
                                                                          : (struct bytes){0};
}

uint32_t definitions_find_table_id(const struct definitions *definitions, struct bytes table)
{
    if (table.size > TABLE_NAME_MAX)
        return 0;
    struct definition_name name = definition_of_name(table);
    struct bytes id;
    return definitions->find(definitions, definition_bytes(&name), &id) &&
                   id.size == sizeof(uint32_t)
               ? get_be32(id.data)
               : 0;
}
