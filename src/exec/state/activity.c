/* Begins and ends the visits of shards, sets their time, and keeps the sizes of the idle ones. */
#include "exec/state/activity.h"

#include "base/util/mutants.h"
#include "exec/state/state.h"

void activity_count_turn(struct exec *exec)
{
    exec->activity.turn++;
}

void activity_update_time(struct exec_shard *es)
{
    struct turn_time now = es->exec->now;
    bool may_move =
        (exec_leads(es) && !es->exec->clock_unknown) || NODE_MUTANT(time_moves_anywhere);
    es->now_us = may_move ? shard_advance_log_time_us(es->shard, now.boot_us, now.wall_us)
                          : shard_log_time_us(es->shard, now.boot_us);
    /* On a follower, log time advances only with new entries. Replica reads also need the current
     * time, because they must hide keys that have expired since the last entry. */
    uint64_t read_us =
        es->exec->clock_unknown || now.wall_us < es->now_us ? es->now_us : now.wall_us;
    es->read_us = read_us > es->read_us ? read_us : es->read_us;
    ASSERT(es->read_us >= es->now_us);
}

void activity_begin_visit(struct exec_shard *es)
{
    struct exec *exec = es->exec;
    es->activity.turn = exec->activity.turn;
    exec->activity.visits++;
    active_set_activate(exec->replicas->active_set, es->id);
    activity_update_time(es);
    if (!exec_is_lent(es))
        cache_set_clock(es->cache, exec->now.boot_us);
    leader_forget_lease(es);
}

void activity_end_visit(struct exec_shard *es, struct shard_sizes sizes)
{
    struct exec_activity *all = &es->exec->activity;
    for (int kind = 0; kind < SHARD_SIZE_COUNT; kind++)
        all->sums.of[kind] += sizes.of[kind] - es->activity.sizes.of[kind];
    es->activity = (struct shard_activity){.sizes = sizes};
    active_set_deactivate(es->exec->replicas->active_set, es->id);
}

uint64_t activity_sum_of_sizes(const struct exec *exec, enum shard_size kind,
                               uint64_t (*measure)(const struct exec_shard *es))
{
    uint64_t sum = exec->activity.sums.of[kind];
    ACTIVE_SET_FOR_EACH(exec->replicas, id)
        sum += measure(&exec->shards[id]) - exec->shards[id].activity.sizes.of[kind];
    return sum;
}
