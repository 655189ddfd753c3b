#include "exec/catalog/following.h"

#define NO_NAME BYTES_LITERAL("")

const char *exec_find_following_error(const struct exec_shard *es, const struct request *request)
{
    enum upstream_mode mode = records_upstream_mode(es->records);
    const struct command *command = request->command;
    if (mode == UPSTREAM_OFF || (command->runs & RUN_INTERNAL) != 0 ||
        (mode == UPSTREAM_ABANDONED && command_flushes(command)))
        return NULL;
    if (upstream_is_incomplete(mode) &&
        (request->queue != NULL || (command->flags & CMD_LOADING) == 0))
        return exec_get_loading_error(es->exec);
    return request->token != NULL || exec_has_flagged_write(request) ? EXEC_READ_ONLY : NULL;
}

bool exec_is_end_of_import(const struct exec *exec, const struct request *request)
{
    struct upstream_target target;
    struct upstream_batch batch;
    if (!command_is_upstream_batch(request->command))
        return false;
    exec_get_upstream_target(exec, &target);
    return target.kind == UPSTREAM_NONE &&
           (request->argv[2].size == 0 ||
            (upstream_batch_parse(request->argv[2], &batch) && batch.items.size == 0));
}

static const char *find_loading_error(const struct exec *exec, bool ignores_locked_shards)
{
    const char *error = NULL;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        enum upstream_mode mode = records_upstream_mode(exec->shards[id].records);
        if (mode == UPSTREAM_LOADING)
            return EXEC_LOADING;
        if (mode == UPSTREAM_ABANDONED &&
            !(ignores_locked_shards && exec_is_whole_shard_locked(&exec->shards[id])))
            error = "LOADING The import was ended before it was complete. Begin it again with "
                    "REPLICAOF, or delete its data with FLUSHALL";
    }
    return error;
}

const char *exec_get_loading_error(const struct exec *exec)
{
    return find_loading_error(exec, false);
}

const char *exec_get_early_loading_error(const struct exec *exec)
{
    return find_loading_error(exec, true);
}

bool exec_active_shard_has_upstream(const struct exec *exec)
{
    AGENDA_FOR_EACH(exec->activity.agenda, id, exec->shard_count)
    {
        if (records_upstream_mode(exec->shards[id].records) != UPSTREAM_OFF)
            return true;
    }
    return false;
}

struct upstream_position exec_newest_position(const struct exec_shard *es)
{
    struct upstream_position position = {0};
    struct bytes data;
    if (records_find(es->records, RECORD_UPSTREAM_POSITION, NO_NAME, &data))
        (void)upstream_position_parse(data, &position);
    return position;
}

void exec_get_upstream_position(const struct exec *exec, uint32_t shard,
                                struct upstream_position *position)
{
    struct bytes data = {0};
    (void)records_find_applied(exec->shards[shard].records, RECORD_UPSTREAM_POSITION, NO_NAME,
                               &data);
    (void)upstream_position_parse(data, position);
}

void exec_get_upstream_target(const struct exec *exec, struct upstream_target *target)
{
    struct bytes data = {0};
    (void)records_find_applied(exec->shards[0].records, RECORD_UPSTREAM, NO_NAME, &data);
    (void)upstream_target_parse(data, target);
}

bool exec_may_replace_position(const struct exec_shard *es, const struct upstream_position *next)
{
    struct upstream_position stored = exec_newest_position(es);
    return next->version == stored.version && next->epoch >= stored.epoch;
}

/* The version is random, because a counter could repeat after an entry was lost. */
void exec_encode_new_position(const struct exec_shard *es, struct upstream_position *position,
                              struct buf *out)
{
    position->version = prng_next(&es->exec->prng) | 1;
    position->time_us = es->now_us;
    upstream_position_append(out, position);
}

void exec_put_encoded_position(struct exec_shard *es, struct bytes data)
{
    ASSERT(es->hot->is_open && !hot_has_savepoint(es->hot));
    records_put(es->records, es->hot->open_index, RECORD_UPSTREAM_POSITION, NO_NAME, data);
    es->hot->open_size += data.size;
}

void exec_put_position(struct exec_shard *es, struct upstream_position *position)
{
    struct buf data = {0};
    exec_encode_new_position(es, position, &data);
    exec_put_encoded_position(es, buf_bytes(&data));
    buf_free(&data);
}

void exec_forget_abandoned_import(struct exec_shard *es)
{
    if (records_upstream_mode(es->records) != UPSTREAM_ABANDONED)
        return;
    struct upstream_position position = {.epoch = exec_newest_position(es).epoch};
    exec_put_position(es, &position);
}
