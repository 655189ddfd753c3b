/* Decodes the rows that describe the databases of a shard (fsm/store/FORMAT.md):
 *
 *   M "databases" -> next_id:le32 id:le32{16}
 *   N ksid        -> keys:le64 expiring:le64 size:le64    */
#pragma once

#include "data/keyspace/cache.h"

enum {
    DATABASE_MAP_SIZE = 4 + 4 * DATABASE_COUNT,
    DATABASE_COUNTS_SIZE = 24,
};

/* Decodes the value of the M row. Returns false, without any change, if the row is damaged. */
MUST_USE bool database_decode_map(struct bytes value, uint32_t *next_id,
                                  uint32_t ids[static DATABASE_COUNT]);

/* Decodes the value of an N row. Returns false if no leader can have written the row. */
MUST_USE bool database_decode_counts(struct bytes value, int64_t *keys, int64_t *expiring,
                                     int64_t *size);
