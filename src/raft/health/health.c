#include "raft/health/health.h"

#include "base/util/mem.h"
#include "base/util/stable_array.h"
#include "raft/health/internal.h"

enum {
    STEP_US = 5000,         /* minimum time between two steps */
    STEP_US_PER_SHARD = 64, /* A step visits all shards, so it is rarer if there are many. */
    /* The loop sleeps for at most 0.1 s. Of a longer time between two steps, only this counts. */
    PAUSE_MAX_US = 250000,
};

struct health *health_new(const struct health_options *options)
{
    struct health *health = mem_zero(sizeof(*health));
    health->options = *options;
    health->limits = options->limits;
    ballast_find_file(health);
    return health;
}

void health_free(struct health *health)
{
    if (health == NULL)
        return;
    mem_free(health->ballast.path);
    stable_array_free(health->shards);
    mem_free(health);
}

bool health_found_full_disk(const struct health *health)
{
    return health->started_full;
}

void health_begin_watching(struct health *health, const struct health_subjects *subjects)
{
    ASSERT(health->subjects.replicas == NULL && subjects->replicas->shard_count > 0);
    health->subjects = *subjects;
    health->shards = stable_array_new(SHARD_SET_MAX, sizeof(*health->shards));
    REPLICAS_FOR_EACH(subjects->replicas, id)
        health_add_shard(health, id);
    broken_link_register(health);
    voter_space_register(health);
    ballast_reserve(health);
}

void health_add_shard(struct health *health, uint32_t shard)
{
    health->shards[shard].level.users_fit_us = health->now_us;
    if (health->log_stall.is_stalled)
        shard_set_electable(replicas_get(health->subjects.replicas, shard), false);
}

bool health_step(struct health *health, uint64_t boot_us)
{
    ASSERT(health->shards != NULL && boot_us >= health->boot_us);
    uint64_t passed_us = boot_us - health->boot_us;
    uint64_t shards_us = (uint64_t)health->subjects.replicas->shard_count * STEP_US_PER_SHARD;
    if ((passed_us < STEP_US || passed_us < shards_us) && !health->is_step_due)
        return false;
    health->is_step_due = false;
    health->boot_us = boot_us;
    health->now_us += passed_us < PAUSE_MAX_US ? passed_us : PAUSE_MAX_US;
    stall_step(health);
    damage_step(health);
    contact_step(health);
    voter_space_step(health);
    level_step(health);
    commits_step(health);
    return true;
}

const char *health_write_error(const struct health *health)
{
    if (health->refusal[0] != 0)
        return health->refusal;
    return health->lacks_quorum_space ? health->quorum_error : NULL;
}
