#include "data/keyspace/database_rows.h"

#include "base/util/endian.h"

#define KEYS_MAX (INT64_C(1) << 48) /* No keyspace can have more keys. */

bool database_decode_map(struct bytes value, uint32_t *next_id, uint32_t ids[static DATABASE_COUNT])
{
    if (value.size != DATABASE_MAP_SIZE)
        return false;
    for (int i = 0; i < DATABASE_COUNT; i++) {
        if (keyspace_id_is_internal(get_le32(value.data + 4 + 4 * i)))
            return false;
    }
    *next_id = get_le32(value.data);
    for (int i = 0; i < DATABASE_COUNT; i++)
        ids[i] = get_le32(value.data + 4 + 4 * i);
    return true;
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
