/* The switch of the change stream. The data of its record is version:le64 until_us:le64. */
#include "exec/state/change_stream.h"

#include "base/util/endian.h"
#include "data/keyspace/hot_held.h"
#include "data/keyspace/records.h"
#include "exec/state/state.h"

enum { RECORD_SIZE = 16 };

void change_stream_set(struct exec *exec, struct change_stream_setting setting)
{
    if (exec->is_memory_only || setting.version <= exec->change_stream.version)
        return;
    exec->change_stream = setting;
    agenda_request_turn_of_all(exec->replicas->agenda);
    schedule_turn_now(exec);
}

/* A leader that may execute has applied all entries of earlier terms, so from then on only
 * change_stream_store changes the record. A damaged record counts as none (L11). */
static void read_record(struct exec_shard *es)
{
    struct bytes data;
    es->change_stream = (struct shard_change_stream){0};
    if (shard_may_execute(es->shard))
        es->change_stream.term = es->leadership.term;
    if (records_find(es->records, RECORD_CHANGE_STREAM, bytes_of(NULL, 0), &data) &&
        data.size == RECORD_SIZE)
        es->change_stream.setting = (struct change_stream_setting){
            .version = get_le64(data.data), .until_us = get_le64(data.data + 8)};
}

static const struct change_stream_setting *find_setting(struct exec_shard *es)
{
    if (es->change_stream.term != es->leadership.term)
        read_record(es);
    return &es->change_stream.setting;
}

void change_stream_update(struct exec_shard *es)
{
    bool is_on = es->now_us < find_setting(es)->until_us;
    /* A suspended step has its own descriptions in hot memory, which its flags decide. */
    if (is_on != hot_has_change_stream(es->hot) && !hot_is_holding(es->hot))
        hot_set_change_stream(es->hot, is_on);
}

bool change_stream_must_be_stored(struct exec_shard *es)
{
    return find_setting(es)->version < es->exec->change_stream.version;
}

void change_stream_store(struct exec_shard *es)
{
    ASSERT(!es->hot->is_open && es->change_stream.term == es->leadership.term);
    uint8_t data[RECORD_SIZE];
    es->change_stream.setting = es->exec->change_stream;
    put_le64(data, es->change_stream.setting.version);
    put_le64(data + 8, es->change_stream.setting.until_us);
    records_put(es->records, shard_next_index(es->shard), RECORD_CHANGE_STREAM, bytes_of(NULL, 0),
                bytes_of(data, sizeof(data)));
}
