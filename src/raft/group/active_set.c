/* The sets of shards that a turn visits, and the conditions under which a shard may be idle. */
#include "raft/group/active_set.h"

#include "base/util/mem.h"
#include "raft/group/internal.h"

static void activate_all(struct active_set *active_set)
{
    REPLICAS_FOR_EACH(active_set->replicas, id)
        active_set_activate(active_set, id);
    active_set->deadline_us = UINT64_MAX;
}

void active_set_attach(struct replicas *replicas)
{
    if (replicas->active_set == NULL)
        replicas->active_set = mem_zero(sizeof(*replicas->active_set));
    struct active_set *active_set = replicas->active_set;
    active_set->replicas = replicas;
    REPLICAS_FOR_EACH(replicas, id)
        replicas_get(replicas, id)->active_set = active_set;
    activate_all(active_set);
}

void active_set_detach(struct replicas *replicas)
{
    REPLICAS_FOR_EACH(replicas, id)
        replicas_get(replicas, id)->active_set = NULL;
    mem_free(replicas->active_set);
    replicas->active_set = NULL;
}

/* ---- the beginning of a turn ---- */

/* All heartbeats are due at the same time, and so this scan is rare. */
static void wake_due_cores(struct active_set *active_set, uint64_t boot_us)
{
    active_set->deadline_us = UINT64_MAX;
    REPLICAS_FOR_EACH(active_set->replicas, id) {
        uint64_t deadline_us = shard_deadline_us(replicas_get(active_set->replicas, id));
        if (deadline_us <= boot_us)
            shard_set_add(&active_set->ticking, id);
        else if (deadline_us < active_set->deadline_us)
            active_set->deadline_us = deadline_us;
    }
}

void active_set_begin_turn(struct active_set *active_set, uint64_t boot_us, uint64_t synced_batch)
{
    for (uint32_t word = 0; word * 64 < active_set->replicas->shard_count; word++) {
        active_set->requested.words[word] = 0;
        if (synced_batch == active_set->synced_batch)
            continue;
        active_set->active.words[word] |= active_set->unsynced.words[word];
        active_set->ticking.words[word] |= active_set->unsynced.words[word];
        active_set->unsynced.words[word] = 0;
    }
    active_set->synced_batch = synced_batch;
    if (boot_us >= active_set->scan_us) {
        active_set->scan_us = active_set_next_scan_us(boot_us);
        activate_all(active_set);
    } else if (boot_us >= active_set->deadline_us) {
        wake_due_cores(active_set, boot_us);
    }
}

/* ---- the end of a turn ---- */

static bool awaits_sync(const struct shard *shard)
{
    return shard->pending_from < shard->pending_to || shard->compaction.state != COMPACTION_NONE;
}

/* The completion of a job activates no shard, so a shard is active until its jobs have ended. A
 * shard that awaits a leader or its rows is always active, because many components poll it then. */
bool active_set_needs_visit(const struct active_set *active_set, uint32_t id)
{
    const struct shard *shard = replicas_get(active_set->replicas, id);
    return shard_set_has(&active_set->requested, id) || shard->promised_to < shard->pending_to ||
           shard_applied_index(shard) < shard_commit_index(shard) || shard_leader(shard) == 0 ||
           shard->is_frozen || (shard->has_lost_rows && !shard_is_elsewhere(shard)) ||
           fsm_is_busy(&shard->fsm) || shard->fsm.flush_state != FSM_FLUSH_IDLE ||
           shard_has_due_compaction(shard);
}

void active_set_deactivate(struct active_set *active_set, uint32_t id)
{
    shard_set_remove(&active_set->active, id);
    if (awaits_sync(replicas_get(active_set->replicas, id)))
        shard_set_add(&active_set->unsynced, id);
}

void active_set_end_turn(struct active_set *active_set)
{
    ACTIVE_SET_FOR_EACH_TICKING(active_set->replicas, id) {
        if (shard_set_has(&active_set->active, id))
            continue;
        uint64_t deadline_us = shard_deadline_us(replicas_get(active_set->replicas, id));
        if (deadline_us < active_set->deadline_us)
            active_set->deadline_us = deadline_us;
        shard_set_remove(&active_set->ticking, id);
    }
    active_set->first = (active_set->first + 1) % active_set->replicas->shard_count;
}

void active_set_check_idle(const struct active_set *active_set, uint32_t id)
{
    const struct shard *shard = replicas_get(active_set->replicas, id);
    ASSERT(!active_set_needs_visit(active_set, id));
    ASSERT(shard_set_has(&active_set->ticking, id) ||
           shard_deadline_us(shard) >= active_set->deadline_us);
    ASSERT(shard_set_has(&active_set->unsynced, id) || !awaits_sync(shard));
}
