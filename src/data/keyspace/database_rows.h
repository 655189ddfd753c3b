/* The rows that describe the databases of a shard (fsm/store/FORMAT.md):
 *
 *   M "databases" -> next_id:le32 (database:le16 id:le32)*
 *   N ksid        -> keys:le64 expiring:le64 size:le64
 *
 * The M row lists the databases that do not have their initial id, in ascending order. */
#pragma once

#include "data/keyspace/cache.h"

enum {
    DATABASE_MAP_ENTRY_SIZE = 6,
    DATABASE_COUNTS_SIZE = 24,
};

struct database_map {
    uint32_t next_id;
    struct bytes entries;
};

/* The map of a shard without the M row. */
#define DATABASE_MAP_INITIAL ((struct database_map){.next_id = KEYSPACE_FIRST_NEW_ID})

/* Appends the value of the M row, with the present keyspaces of the object cache. */
void database_encode_map(const struct object_cache *cache, struct buf *value);

/* Decodes the value of the M row, which the map borrows. Returns false, without any change, if the
 * row is damaged. */
MUST_USE bool database_decode_map(struct bytes value, struct database_map *map);

/* Removes the first entry from the map. Returns false if there is none. */
MUST_USE bool database_map_next(struct database_map *map, int *database, uint32_t *id);

/* Returns the keyspace id of a database or internal keyspace. O(entries). */
uint32_t database_map_find_id(struct database_map map, int number);

/* The reverse. Returns KEYSPACE_MAX if the keyspace was flushed. O(entries). */
int database_map_find_number(struct database_map map, uint32_t id);

/* Decodes the value of an N row. Returns false if no leader can have written the row. */
MUST_USE bool database_decode_counts(struct bytes value, int64_t *keys, int64_t *expiring,
                                     int64_t *size);

/* Appends the put of an N row. */
void database_append_counts(struct buf *rows, uint32_t ksid, struct key_totals counts);
