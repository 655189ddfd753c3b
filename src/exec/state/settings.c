#include "exec/state/settings.h"

#include "commands/lua/engine.h"
#include "exec/state/loan.h"
#include "exec/state/state.h"
#include "router/forward/origin.h"

enum { DELETES_SIZE_MIN = 512 << 10 };

/* ---- time ---- */

void exec_set_time(struct exec *exec, struct turn_time now)
{
    ASSERT(now.boot_us >= exec->now.boot_us);
    exec->now = now;
}

uint64_t exec_causal_time_us(const struct exec *exec)
{
    return exec->causal_us;
}

void exec_advance_causal_time(struct exec *exec, uint64_t time_us)
{
    if (time_us > exec->causal_us)
        exec->causal_us = time_us;
}

/* ---- settings ---- */

void exec_set_origin(struct exec *exec, struct origin *origin)
{
    ASSERT(exec->origin == NULL);
    exec->origin = origin;
    for (uint32_t id = 0; id < exec->shard_count; id++)
        origin_handle_snapshot(origin, id, exec->shards[id].cache->released);
}

const char *exec_get_write_refusal(const struct exec *exec)
{
    return exec->refusal.error;
}

/* The guide allows the process a quarter of maxmemory and 96 MB beyond its objects. Some of this
 * memory is always in use. No node has more objects than there are data, so the room that the data
 * leave is free on all nodes; half of it remains for the requests of other shards. */
void exec_update_env_for_data_size(struct exec *exec)
{
    uint64_t memory_max = exec->limits.memory_max;
    uint64_t data_size = counters_data_size_before_turn(exec);
    uint64_t unused = memory_max > data_size ? memory_max - data_size : 0;
    exec->env.limits.request_memory_max = exec_least_request_budget(memory_max) + unused / 2;
    uint64_t data_max = exec->limits.data_max;
    exec->env.is_room_scarce = data_max != 0 && data_size > data_max / 8 * 7;
}

uint64_t exec_request_memory_max(const struct exec *exec)
{
    return exec->env.limits.request_memory_max;
}

size_t exec_script_memory_max(const struct exec *exec)
{
    uint64_t max = exec->env.limits.request_memory_max / 2;
    return max < SCRIPT_MEMORY_MAX ? (size_t)max : SCRIPT_MEMORY_MAX;
}

void exec_set_limits(struct exec *exec, struct exec_limits limits)
{
    ASSERT(limits.entry_size_max > 0 && limits.commands.string_size_max > 0);
    ASSERT(limits.databases > 0 && limits.databases <= DATABASE_MAX);
    exec->limits = limits;
    if (limits.long_work_min != 0 || exec->env.long_work_min == 0)
        exec->env.long_work_min = limits.long_work_min == 0 ? CALL_LONG_WORK : limits.long_work_min;
    exec->env.limits = limits.commands;
    exec->env.databases = limits.databases;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        loan_take_back(&exec->shards[id]);

        cache_set_encoding_limits(exec->shards[id].cache, &limits.types);
        cache_set_policy(exec->shards[id].cache, &limits.policy);
    }
    exec_update_env_for_data_size(exec);
    active_set_request_turn_of_all(exec->replicas->active_set);
}

/* If the rows are in memory, each object is a second copy, which only saves time. Both copies
 * together may have half of the limit, so all objects fit until the data have a quarter. */
uint64_t exec_object_memory_max(const struct exec *exec)
{
    enum { LEAST_SHARE = 32 };
    uint64_t max = exec->limits.memory_max;
    if (!exec->limits.has_rows_in_memory)
        return max;
    uint64_t data_size = counters_data_size(exec), both_max = max / 2;
    return max / LEAST_SHARE + (data_size < both_max ? both_max - data_size : 0);
}

bool exec_has_transactions(const struct exec *exec)
{
    return exec->shard_count > 1 && !exec->limits.is_cluster;
}

void exec_refuse_writes(struct exec *exec, const char *error, size_t deletes_max)
{
    ASSERT(error == NULL || error[0] != 0);
    if ((error == NULL) != (exec->refusal.error == NULL)) {
        active_set_request_turn_of_all(exec->replicas->active_set);
        for (uint32_t id = 0; id < exec->shard_count; id++)
            exec->shards[id].refusal_index = shard_last_index(exec->shards[id].shard);
    }
    exec->refusal.error = error;
    exec->refusal.deletes_left = deletes_max;
    exec->env.write_refusal = error;
    /* A request that has begun may still make a few deletes. */
    exec_limit_changes(exec, error == NULL                    ? 0
                             : deletes_max > DELETES_SIZE_MIN ? deletes_max
                                                              : DELETES_SIZE_MIN);
}

void exec_limit_changes(struct exec *exec, size_t size_max)
{
    exec->env.change_size_max = size_max;
    exec->env.turn_cost = 0;
}

/* The rows of a step are logged twice, and the cost of such a row is about four times its size or
 * more. While writes are refused, the admission of each step takes its room. */
bool exec_lacks_room_for_steps(const struct exec *exec, uint64_t cost)
{
    size_t max = exec->env.change_size_max;
    return exec->refusal.error == NULL && max != 0 && cost / 2 > max;
}

bool exec_has_admitted_deletes(struct exec *exec)
{
    bool took = exec->refusal.took_deletes;
    exec->refusal.took_deletes = false;
    return took;
}

void exec_connect_sessions(struct exec *exec, struct exec_sessions sessions)
{
    ASSERT(sessions.permissions != NULL && sessions.report != NULL);
    exec->sessions = sessions;
}

struct outbox *exec_outbox(struct exec *exec)
{
    return &exec->outbox;
}

void exec_set_clock_confirmed(struct exec *exec, bool is_known)
{
    ASSERT(exec->env.context == NULL);
    exec->clock_unknown = !is_known;
}

void exec_keep_expired_keys(struct exec *exec, bool is_on)
{
    exec->env.keeps_expired = is_on;
}

struct exec *exec_of_call(const struct call *c)
{
    return CONTAINER_OF(c->env, struct exec, env);
}

struct catalog *exec_catalog(const struct exec *exec)
{
    return exec->shards[0].catalog;
}

static uint64_t unflushed_size_above(const struct shard *shard, uint64_t index)
{
    uint64_t flushed = shard_flushed_index(shard);
    index = flushed > index ? flushed : index;
    return index < shard_last_index(shard) ? shard_log_bytes_above(shard, index) : 0;
}

/* A compaction may take half of the room at any moment. */
bool exec_disk_needs_flush(const struct exec *exec, uint32_t shard)
{
    size_t max = exec->env.change_size_max;
    return max != 0 && exec->refusal.error == NULL &&
           unflushed_size_above(exec->shards[shard].shard, 0) >= max / 2;
}

/* These deletes wait for their flushes, so that no flush becomes too large for the disk. Earlier
 * writes do not count, because the node makes room for their flush only when it sees deletes. */
bool exec_accepts_deletes(const struct exec_shard *es)
{
    enum { UNFLUSHED_SIZE_MAX = 1 << 20 };
    if (es->exec->refusal.error == NULL)
        return !exec_disk_needs_flush(es->exec, es->id);
    return es->exec->refusal.deletes_left > 0 &&
           unflushed_size_above(es->shard, es->refusal_index) < UNFLUSHED_SIZE_MAX;
}

/* A key has a K row and may have a T row. */
size_t exec_log_size_of_deletes(const struct bytes *argv, int argc)
{
    enum { ROWS_OVERHEAD = 64 };
    size_t size = 0;
    for (int i = 0; i < argc; i++)
        size += 2 * argv[i].size + ROWS_OVERHEAD;
    return size;
}

bool exec_take_room_for_deletes(struct exec *exec, size_t size)
{
    if (size > exec->refusal.deletes_left)
        return false;
    exec->refusal.deletes_left -= size;
    exec->refusal.took_deletes = true;
    return true;
}

size_t exec_reply_size_max(const struct exec *exec)
{
    uint64_t memory_max = exec->limits.memory_max;
    return (size_t)(memory_max < SIZE_MAX / 4 ? memory_max : SIZE_MAX / 4) +
           EXEC_REQUEST_MEMORY_MIN;
}
