/* The agenda decides which shards a turn visits, so that a shard without work costs almost nothing.
 *
 *    quiet --a heartbeat, a Raft deadline--> ticking: only its Raft core runs in this turn
 *      ^  \--a request, an entry, a job, the review--> active: all phases of a turn visit it
 *      +------------------ the end of a turn, if no work is left ---------------------+
 *
 * The functions of shard.h that change a shard activate it themselves. Background work with a timer
 * needs no wake-up, because the *review* activates all shards once in each AGENDA_REVIEW_US. The
 * review also limits the delay that a forgotten wake-up can cause. The simulators assert after each
 * turn that no quiet shard has work.
 *
 * Shards without an agenda are always active. A node with one shard has none. */
#pragma once

#include "raft/group/replicas.h"

enum { AGENDA_REVIEW_US = 100000 };

struct agenda {
    const struct replicas *replicas;
    struct shard_set active;
    struct shard_set ticking;   /* includes the active shards */
    struct shard_set requested; /* active shards that the next turn must visit as well */
    struct shard_set unsynced;  /* quiet shards that wait for a sync of the WAL */
    uint64_t synced_batch;      /* of the WAL, at the beginning of this turn */
    uint64_t deadline_us;       /* no shard outside of `ticking` has an earlier Raft deadline */
    uint64_t review_us;
    uint32_t first; /* advances in each turn, for resources that the shards must get in turn */
};

/* Gives the replicas an agenda, in which they are all active at first. agenda_detach frees it, if
 * there is one; the shards must still exist. */
void agenda_attach(struct replicas *replicas);
void agenda_detach(struct replicas *replicas);

/* ---- wake-ups; `agenda` may be NULL ---- */

/* The remaining phases of this turn visit the shard. */
static inline void agenda_activate(struct agenda *agenda, uint32_t id)
{
    if (agenda == NULL)
        return;
    shard_set_add(&agenda->active, id);
    shard_set_add(&agenda->ticking, id);
}

/* All phases of a turn visit the shard after this call. Neither function ends the sleep of the
 * loop. */
void shard_request_turn(struct shard *shard);
void agenda_request_turn_of_all(struct agenda *agenda);

/* ---- visiting ---- */

/* These loops run in the order of the ids. They also visit a shard with a higher id that is woken
 * meanwhile. */
#define AGENDA_FOR_EACH(replicas, id)                                                              \
    for (uint32_t id = agenda_next(replicas, 0); id < (replicas)->shard_count;                     \
         id = agenda_next(replicas, id + 1))
#define AGENDA_FOR_EACH_TICKING(replicas, id)                                                      \
    for (uint32_t id = agenda_next_ticking(replicas, 0); id < (replicas)->shard_count;             \
         id = agenda_next_ticking(replicas, id + 1))

/* These functions return the first such shard from `id` on, or the number of shards. */
static inline uint32_t agenda_next(const struct replicas *replicas, uint32_t id)
{
    const struct agenda *agenda = replicas->agenda;
    return agenda == NULL ? id : shard_set_next(&agenda->active, id, replicas->shard_count);
}

static inline uint32_t agenda_next_ticking(const struct replicas *replicas, uint32_t id)
{
    const struct agenda *agenda = replicas->agenda;
    return agenda == NULL ? id : shard_set_next(&agenda->ticking, id, replicas->shard_count);
}

/* Returns the time of the first review after now_us. A timer that ends then is not late. */
static inline uint64_t agenda_next_review_us(uint64_t now_us)
{
    return now_us - now_us % AGENDA_REVIEW_US + AGENDA_REVIEW_US;
}

/* ---- the phases of a turn ---- */

/* Wakes the shards that are due. To be called after the input of the turn. */
void agenda_begin_turn(struct agenda *agenda, uint64_t boot_us, uint64_t synced_batch);

/* Returns whether raft/group/ has work for the shard in the next turn. */
bool agenda_needs_visit(const struct agenda *agenda, uint32_t id);

/* Makes an active shard quiet. REQUIRES: no component has work for it. */
void agenda_deactivate(struct agenda *agenda, uint32_t id);

/* To be called after the deactivations of the turn. */
void agenda_end_turn(struct agenda *agenda);

/* Asserts that the agenda knows everything that this quiet shard waits for. */
void agenda_check_quiet(const struct agenda *agenda, uint32_t id);
