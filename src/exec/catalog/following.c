#include "exec/catalog/following.h"

#include "exec/catalog/upstream_entries.h"
#include "exec/state/block.h"
#include "raft/group/remote.h"

#define NO_NAME BYTES_LITERAL("")

const char *following_find_error(const struct exec_shard *es, const struct request *request)
{
    enum upstream_mode mode = catalog_upstream_mode(es->catalog);
    const struct command *command = request->command;
    if (mode == UPSTREAM_OFF || (command->runs & RUN_INTERNAL) != 0 ||
        (mode == UPSTREAM_ABANDONED && command_flushes(command)))
        return NULL;
    if (request->wait.block.is_waiting &&
        (upstream_is_incomplete(mode) || request_has_flagged_write(request)))
        return EXEC_BECAME_REPLICA;
    if (upstream_is_incomplete(mode) &&
        (request->queue != NULL || (command->flags & CMD_LOADING) == 0))
        return following_loading_error(es->exec);
    return request->token != NULL || request_has_flagged_write(request) ? EXEC_READ_ONLY : NULL;
}

bool following_is_full_sync(const struct exec_shard *es)
{
    return catalog_upstream_mode(es->catalog) == UPSTREAM_LOADING &&
           following_newest_position(es).history[0] == 0;
}

bool following_is_end_of_import(const struct exec *exec, const struct request *request)
{
    struct upstream_target target;
    struct upstream_batch batch;
    if (!command_is_upstream_batch(request->command))
        return false;
    following_get_target(exec, &target);
    return target.kind == UPSTREAM_NONE &&
           (request->argv[2].size == 0 ||
            (upstream_batch_parse(request->argv[2], &batch) && batch.items.size == 0));
}

static enum upstream_mode find_mode(const struct exec_shard *es)
{
    struct upstream_position position;
    if (!shard_is_remote(es->shard))
        return catalog_upstream_mode(es->catalog);
    following_get_position(es->exec, es->id, &position);
    return position.mode;
}

static const char *find_loading_error(const struct exec *exec, bool ignores_locked_shards)
{
    const char *error = NULL;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        enum upstream_mode mode = find_mode(&exec->shards[id]);
        if (mode == UPSTREAM_LOADING)
            return EXEC_LOADING;
        if (mode == UPSTREAM_ABANDONED &&
            !(ignores_locked_shards && locking_is_whole_shard_locked(&exec->shards[id])))
            error = "LOADING The import was ended before it was complete. Begin it again with "
                    "REPLICAOF, or delete its data with FLUSHALL";
    }
    return error;
}

const char *following_loading_error(const struct exec *exec)
{
    return find_loading_error(exec, false);
}

const char *following_early_loading_error(const struct exec *exec)
{
    return find_loading_error(exec, true);
}

bool following_in_active_shard(const struct exec *exec)
{
    ACTIVE_SET_FOR_EACH(exec->replicas, id) {
        if (find_mode(&exec->shards[id]) != UPSTREAM_OFF)
            return true;
    }
    return false;
}

struct upstream_position following_newest_position(const struct exec_shard *es)
{
    struct upstream_position position = {0};
    struct bytes data;
    if (catalog_find(es->catalog, CATALOG_UPSTREAM_POSITION, NO_NAME, &data))
        (void)upstream_position_parse(data, &position);
    return position;
}

void following_get_position(const struct exec *exec, uint32_t shard,
                            struct upstream_position *position)
{
    const struct exec_shard *es = &exec->shards[shard];
    struct bytes data = {0};
    if (shard_is_remote(es->shard))
        data = buf_bytes(&es->remote.position);
    else
        (void)catalog_find_applied(es->catalog, CATALOG_UPSTREAM_POSITION, NO_NAME, &data);
    (void)upstream_position_parse(data, position);
}

void following_get_target(const struct exec *exec, struct upstream_target *target)
{
    struct bytes data = {0};
    (void)catalog_find_applied(exec->shards[0].catalog, CATALOG_UPSTREAM, NO_NAME, &data);
    (void)upstream_target_parse(data, target);
}

bool following_may_replace_position(const struct exec_shard *es,
                                    const struct upstream_position *next)
{
    struct upstream_position stored = following_newest_position(es);
    return next->version == stored.version && next->epoch >= stored.epoch;
}

/* The version is random, because a counter could repeat after an entry was lost. */
void following_encode_new_position(const struct exec_shard *es, struct upstream_position *position,
                                   struct buf *out)
{
    position->version = prng_next(&es->exec->prng) | 1;
    position->time_us = es->now_us;
    upstream_position_append(out, position);
}

void following_put_encoded_position(struct exec_shard *es, struct bytes data)
{
    ASSERT(es->cache->is_open && !cache_has_savepoint(es->cache));
    enum upstream_mode before = catalog_upstream_mode(es->catalog);
    catalog_put(es->catalog, es->cache->open_index, CATALOG_UPSTREAM_POSITION, NO_NAME, data);
    /* Blocked writes end with EXEC_BECAME_REPLICA, and blocked reads when the data are replaced. */
    if (following_is_on(es) && catalog_upstream_mode(es->catalog) != before)
        block_wake_all(es);
    es->cache->open_size += data.size;
}

void following_put_position(struct exec_shard *es, struct upstream_position *position)
{
    struct buf data = {0};
    following_encode_new_position(es, position, &data);
    following_put_encoded_position(es, buf_bytes(&data));
    buf_free(&data);
}

void following_forget_abandoned_import(struct exec_shard *es)
{
    if (catalog_upstream_mode(es->catalog) != UPSTREAM_ABANDONED)
        return;
    struct upstream_position position = {.epoch = following_newest_position(es).epoch};
    following_put_position(es, &position);
}
