/* The switch of the change stream. The data of its catalog entry is version:le64 until_us:le64. */
#include "exec/state/change_stream.h"

#include "base/util/endian.h"
#include "data/keyspace/cache_held.h"
#include "data/keyspace/catalog.h"
#include "exec/state/state.h"

enum { DATA_SIZE = 16 };

void change_stream_set(struct exec *exec, struct change_stream_setting setting)
{
    if (setting.version <= exec->change_stream.version)
        return;
    exec->change_stream = setting;
    active_set_request_turn_of_all(exec->replicas->active_set);
    schedule_turn_now(exec);
}

/* A leader that may execute has applied all entries of earlier terms, so from then on only
 * change_stream_store changes the catalog entry. A damaged catalog entry counts as none (L11). */
static void read_catalog_entry(struct exec_shard *es)
{
    struct bytes data;
    es->change_stream = (struct shard_change_stream){0};
    if (shard_may_execute(es->shard))
        es->change_stream.term = es->leadership.term;
    if (catalog_find(es->catalog, CATALOG_CHANGE_STREAM, bytes_of(NULL, 0), &data) &&
        data.size == DATA_SIZE)
        es->change_stream.setting = (struct change_stream_setting){
            .version = get_le64(data.data), .until_us = get_le64(data.data + 8)};
}

static const struct change_stream_setting *find_setting(struct exec_shard *es)
{
    if (es->change_stream.term != es->leadership.term)
        read_catalog_entry(es);
    return &es->change_stream.setting;
}

void change_stream_update(struct exec_shard *es)
{
    bool is_on = es->now_us < find_setting(es)->until_us;
    /* A suspended step has its own descriptions in the object cache, which its flags decide. */
    if (is_on != cache_has_change_stream(es->cache) && !cache_is_holding(es->cache))
        cache_set_change_stream(es->cache, is_on);
}

bool change_stream_must_be_stored(struct exec_shard *es)
{
    return find_setting(es)->version < es->exec->change_stream.version;
}

void change_stream_store(struct exec_shard *es)
{
    ASSERT(!es->cache->is_open && es->change_stream.term == es->leadership.term);
    uint8_t data[DATA_SIZE];
    es->change_stream.setting = es->exec->change_stream;
    put_le64(data, es->change_stream.setting.version);
    put_le64(data + 8, es->change_stream.setting.until_us);
    catalog_put(es->catalog, shard_next_index(es->shard), CATALOG_CHANGE_STREAM, bytes_of(NULL, 0),
                bytes_of(data, sizeof(data)));
}
