#include "data/keyspace/database_rows.h"

#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "base/util/endian.h"

#define KEYS_MAX (INT64_C(1) << 48) /* No keyspace can have more keys. */

void database_encode_map(const struct object_cache *cache, struct buf *value)
{
    put_u32(value, cache->next_id);
    CACHE_FOR_EACH(database, cache) {
        if (database->keyspace->id == keyspace_initial_id(database->number))
            continue;
        put_u16(value, (uint16_t)database->number);
        put_u32(value, database->keyspace->id);
    }
}

bool database_decode_map(struct bytes value, struct database_map *map)
{
    struct fields fields = fields_of(value);
    struct database_map decoded = {.next_id = read_u32(&fields)};
    decoded.entries = fields.rest;
    if (fields.is_short || decoded.entries.size % DATABASE_MAP_ENTRY_SIZE != 0)
        return false;
    struct database_map rest = decoded;
    uint32_t id;
    for (int database, last = -1; database_map_next(&rest, &database, &id); last = database) {
        if (database <= last || database >= DATABASE_MAX || keyspace_id_is_internal(id))
            return false;
    }
    *map = decoded;
    return true;
}

bool database_map_next(struct database_map *map, int *database, uint32_t *id)
{
    struct fields fields = fields_of(map->entries);
    *database = read_u16(&fields);
    *id = read_u32(&fields);
    return fields_take_rest(&fields, &map->entries);
}

uint32_t database_map_find_id(struct database_map map, int number)
{
    uint32_t id;
    for (int database; database_map_next(&map, &database, &id);) {
        if (database == number)
            return id;
    }
    return keyspace_initial_id(number);
}

int database_map_find_number(struct database_map map, uint32_t id)
{
    int number = keyspace_of_initial_id(id);
    uint32_t other;
    for (int database; database_map_next(&map, &database, &other);) {
        if (other == id)
            return database;
        if (database == number)
            number = KEYSPACE_MAX;
    }
    return number;
}

bool database_decode_counts(struct bytes value, int64_t *keys, int64_t *expiring, int64_t *size)
{
    if (value.size != DATABASE_COUNTS_SIZE)
        return false;
    *keys = (int64_t)get_le64(value.data);
    *expiring = (int64_t)get_le64(value.data + 8);
    *size = (int64_t)get_le64(value.data + 16);
    return *keys <= KEYS_MAX && *expiring >= 0 && *expiring <= *keys && *size >= 0;
}

void database_append_counts(struct buf *rows, uint32_t ksid, struct key_totals counts)
{
    uint8_t key[5] = {ROW_KIND_KEYSPACE};
    put_be32(key + 1, ksid);
    uint8_t *at =
        rows_append_space(rows, ROW_PUT, bytes_of(key, sizeof(key)), DATABASE_COUNTS_SIZE);
    ASSERT(counts.keys >= 0 && counts.expiring >= 0 && counts.expiring <= counts.keys);
    put_le64(at, (uint64_t)counts.keys);
    put_le64(at + 8, (uint64_t)counts.expiring);
    put_le64(at + 16, (uint64_t)counts.size);
}
