/* The sets of shards that a turn visits, and the conditions under which a shard may be quiet. */
#include "raft/group/agenda.h"

#include "base/util/mem.h"
#include "raft/group/internal.h"

static void activate_all(struct agenda *agenda)
{
    REPLICAS_FOR_EACH(agenda->replicas, id)
        agenda_activate(agenda, id);
    agenda->deadline_us = UINT64_MAX;
}

void agenda_attach(struct replicas *replicas)
{
    struct agenda *agenda = replicas->agenda = mem_zero(sizeof(*agenda));
    agenda->replicas = replicas;
    REPLICAS_FOR_EACH(replicas, id)
        replicas_get(replicas, id)->agenda = agenda;
    activate_all(agenda);
}

void agenda_detach(struct replicas *replicas)
{
    REPLICAS_FOR_EACH(replicas, id)
        replicas_get(replicas, id)->agenda = NULL;
    mem_free(replicas->agenda);
    replicas->agenda = NULL;
}

/* ---- the beginning of a turn ---- */

/* All heartbeats are due at the same time, and so this scan is rare. */
static void wake_due_cores(struct agenda *agenda, uint64_t boot_us)
{
    agenda->deadline_us = UINT64_MAX;
    REPLICAS_FOR_EACH(agenda->replicas, id) {
        uint64_t deadline_us = shard_deadline_us(replicas_get(agenda->replicas, id));
        if (deadline_us <= boot_us)
            shard_set_add(&agenda->ticking, id);
        else if (deadline_us < agenda->deadline_us)
            agenda->deadline_us = deadline_us;
    }
}

void agenda_begin_turn(struct agenda *agenda, uint64_t boot_us, uint64_t synced_batch)
{
    for (uint32_t word = 0; word * 64 < agenda->replicas->shard_count; word++) {
        agenda->requested.words[word] = 0;
        if (synced_batch == agenda->synced_batch)
            continue;
        agenda->active.words[word] |= agenda->unsynced.words[word];
        agenda->ticking.words[word] |= agenda->unsynced.words[word];
        agenda->unsynced.words[word] = 0;
    }
    agenda->synced_batch = synced_batch;
    if (boot_us >= agenda->review_us) {
        agenda->review_us = agenda_next_review_us(boot_us);
        activate_all(agenda);
    } else if (boot_us >= agenda->deadline_us) {
        wake_due_cores(agenda, boot_us);
    }
}

/* ---- the end of a turn ---- */

static bool awaits_sync(const struct shard *shard)
{
    return shard->pending_from < shard->pending_to || shard->compaction.state != SHARD_MARK_NONE;
}

/* The completion of a job activates no shard, so a shard is active until its jobs have ended. A
 * shard without a leader or without rows is always active, because many components poll it then. */
bool agenda_needs_visit(const struct agenda *agenda, uint32_t id)
{
    const struct shard *shard = replicas_get(agenda->replicas, id);
    return shard_set_has(&agenda->requested, id) || shard->promised_to < shard->pending_to ||
           shard_applied_index(shard) < shard_commit_index(shard) || shard_leader(shard) == 0 ||
           shard->is_frozen || shard->has_lost_rows || fsm_is_busy(&shard->fsm) ||
           shard->fsm.flush_state != FSM_FLUSH_IDLE || shard_has_due_compaction(shard);
}

void agenda_deactivate(struct agenda *agenda, uint32_t id)
{
    shard_set_remove(&agenda->active, id);
    if (awaits_sync(replicas_get(agenda->replicas, id)))
        shard_set_add(&agenda->unsynced, id);
}

void agenda_end_turn(struct agenda *agenda)
{
    AGENDA_FOR_EACH_TICKING(agenda->replicas, id) {
        if (shard_set_has(&agenda->active, id))
            continue;
        uint64_t deadline_us = shard_deadline_us(replicas_get(agenda->replicas, id));
        if (deadline_us < agenda->deadline_us)
            agenda->deadline_us = deadline_us;
        shard_set_remove(&agenda->ticking, id);
    }
    agenda->first = (agenda->first + 1) % agenda->replicas->shard_count;
}

void agenda_check_quiet(const struct agenda *agenda, uint32_t id)
{
    const struct shard *shard = replicas_get(agenda->replicas, id);
    ASSERT(!agenda_needs_visit(agenda, id));
    ASSERT(shard_set_has(&agenda->ticking, id) || shard_deadline_us(shard) >= agenda->deadline_us);
    ASSERT(shard_set_has(&agenda->unsynced, id) || !awaits_sync(shard));
}
