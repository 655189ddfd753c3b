#include "exec/state/remote_shard.h"

#include "base/codec/fields.h"
#include "data/value/keyspaces.h"

#define COUNT_MAX (INT64_C(1) << 50) /* The sum of all shards does not overflow (L11). */

void remote_shard_fini(struct remote_shard *remote)
{
    buf_free(&remote->position);
    buf_free(&remote->databases);
}

bool remote_shard_read_summary(struct remote_shard *remote, struct bytes summary)
{
    struct fields fields = fields_of(summary);
    uint64_t term = read_u64(&fields), index = read_u64(&fields);
    uint32_t slots_version = read_u32(&fields);
    uint64_t data_size = read_u64(&fields);
    struct bytes position = read_sized(&fields);
    if (fields.is_short || data_size > COUNT_MAX)
        return false;
    remote->term = term;
    remote->index = index;
    remote->slots_version = slots_version;
    remote->data_size = data_size;
    buf_clear(&remote->position);
    buf_append(&remote->position, position);
    buf_clear(&remote->databases);
    for (uint32_t first = 0; fields.rest.size > 0;) {
        uint32_t number = read_u32(&fields);
        uint64_t keys = read_u64(&fields), expiring = read_u64(&fields);
        uint64_t ttl_ms = read_u64(&fields);
        if (fields.is_short || number < first || number >= DATABASE_MAX || keys > COUNT_MAX ||
            expiring > COUNT_MAX || ttl_ms > INT64_MAX)
            return false;
        struct remote_database database = {(int)number, (int64_t)keys, (int64_t)expiring,
                                           (int64_t)ttl_ms};
        buf_append(&remote->databases, bytes_of(&database, sizeof(database)));
        first = number + 1;
    }
    return true;
}

struct remote_database remote_shard_find_database(const struct remote_shard *remote, int from)
{
    const struct remote_database *all = (const void *)remote->databases.data;
    size_t count = remote->databases.size / sizeof(*all), low = 0;
    for (size_t high = count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (all[middle].number < from)
            low = middle + 1;
        else
            high = middle;
    }
    return low < count ? all[low] : (struct remote_database){.number = DATABASE_MAX};
}
