#include "exec/state/state.h"

#include "base/util/mem.h"
#include "base/codec/slot.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/large_entry.h"
#include "exec/state/loan.h"
#include "exec/state/queue.h"
#include "router/slots/router.h"

static void init_shard(struct exec *exec, const struct exec_options *options, uint32_t id)
{
    struct exec_shard *es = &exec->shards[id];
    *es = (struct exec_shard){.exec = exec, .shard = options->shards[id], .id = id};
    es->activity.turn = exec->activity.turn; /* There is no time before the first turn. */
    es->hot = hot_new(options->hash_seed);
    es->records = es->hot->records;
    es->watches = es->hot->signals.watches;
    es->waiters = es->hot->signals.waiters;
    struct slot_range slots = slot_map_range(exec->slot_map, id);
    hot_set_shard(es->hot, (struct hot_shard){.slot_rules = exec->slot_map->rules,
                                              .first_slot = slots.first,
                                              .last_slot = slots.last,
                                              .applied_index = shard_applied_index(es->shard),
                                              .is_memory_only = options->is_memory_only});
    exec_init_locks(es);
    list_init(&es->queue);
}

struct exec *exec_state_new(const struct exec_options *options, struct call_env env)
{
    ASSERT(options->shard_count > 0 && options->shard_count <= EXEC_SHARDS_MAX);
    struct exec *exec = mem_zero(sizeof(*exec));
    exec->shard_count = options->shard_count;
    exec->shards = mem_zero(options->shard_count * sizeof(*exec->shards));
    exec->gates = mem_zero(options->shard_count * sizeof(*exec->gates));
    exec->activity = (struct exec_activity){.agenda = shard_agenda(options->shards[0]), .turn = 1};
    exec->table = options->table;
    exec->readers = options->readers;
    exec->freer = options->freer;
    exec->migrate_workers = options->migrate_workers;
    exec->log = options->log;
    exec->slot_map = options->slot_map;
    exec->hash_seed = options->hash_seed;
    exec->is_memory_only = options->is_memory_only;
    exec->measure_us = options->measure_us;
    exec->prng = prng_init(options->seed);
    exec->env = env;
    exec->env.has_many_shards = options->shard_count > 1;
    request_queues_init(&exec->queues);
    list_init(&exec->blocked.all);
    list_init(&exec->locking.waiting);
    for (uint32_t id = 0; id < exec->shard_count; id++)
        init_shard(exec, options, id);
    exec_set_limits(exec, options->limits);
    return exec;
}

static void free_shard(struct exec_shard *es)
{
    ASSERT(es->holder == NULL);
    exec_forget_large_entry(es);
    hash_index_fini(&es->blocking.tokens);
    buf_free(&es->blocking.postponed);
    hot_free(es->hot);
    exec_free_locks(es);
    exec_free_events(es);
    exec_drop_effects(es);
}

void exec_state_free(struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++)
        free_shard(&exec->shards[id]);
    buf_free(&exec->locking.scratch);
    buf_free(&exec->outbox.items);
    mem_free(exec->blocked.deadlines);
    mem_free(exec->shards);
    mem_free(exec->gates);
    mem_free(exec);
}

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

void exec_pass_entries_to(struct exec *exec, struct home *home)
{
    ASSERT(exec->home == NULL);
    exec->home = home;
    for (uint32_t id = 0; id < exec->shard_count; id++)
        home_handle_snapshot(home, id, exec->shards[id].hot->released);
}

const char *exec_get_write_refusal(const struct exec *exec)
{
    return exec->refusal.error;
}

void exec_set_limits(struct exec *exec, struct exec_limits limits)
{
    ASSERT(limits.entry_size_max > 0 && limits.commands.string_size_max > 0);
    ASSERT(limits.databases > 0 && limits.databases <= DATABASE_COUNT);
    exec->limits = limits;
    if (limits.long_work_min != 0 || exec->env.long_work_min == 0)
        exec->env.long_work_min = limits.long_work_min == 0 ? CALL_LONG_WORK : limits.long_work_min;
    exec->env.limits = limits.commands;
    exec->env.databases = limits.databases;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        exec_take_shard_back(&exec->shards[id]);

        hot_set_encoding_limits(exec->shards[id].hot, &limits.types);
        hot_set_policy(exec->shards[id].hot, &limits.policy);
    }
    agenda_request_turn_of_all(exec->activity.agenda);
}

bool exec_has_transactions(const struct exec *exec)
{
    return exec->shard_count > 1 && !exec->limits.is_cluster && !exec->is_memory_only;
}

void exec_refuse_writes(struct exec *exec, const char *error, size_t deletes_max)
{
    ASSERT(error == NULL || error[0] != 0);
    if ((error == NULL) != (exec->refusal.error == NULL))
        agenda_request_turn_of_all(exec->activity.agenda);
    exec->refusal.error = error;
    exec->refusal.deletes_left = deletes_max;
    exec->env.refuses_writes = error != NULL;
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

struct records *exec_records(const struct exec *exec)
{
    return exec->shards[0].records;
}

bool exec_take_room_for_deletes(struct exec *exec, size_t size)
{
    if (size > exec->refusal.deletes_left)
        return false;
    exec->refusal.deletes_left -= size;
    exec->refusal.took_deletes = true;
    return true;
}
