/* A sick node steps aside. This file finds the worst problem of each shard (enum health_level). The
 * Raft core reports it to the leader, and campaigns later than healthier voters. A leader gives no
 * shard to a node that reports a health problem.
 *
 * A sick leader transfers its leadership, but only to a voter that is less sick. So each transfer
 * improves the service, and nothing moves if all nodes have the same problem. */
#include "raft/group/remote.h"
#include "raft/group/split.h"
#include "raft/health/internal.h"

enum {
    /* A problem that may come and go is still reported for this long after it has ended. Otherwise
     * the shards would move back and forth with it. */
    RECOVERY_US = 2000000,
    /* Minimum time between two transfers of a shard. During a transfer the shard executes no
     * commands. */
    TRANSFER_AGAIN_US = 2000000,
    /* A leader with a stalled disk steps down if no transfer has succeeded within this time. */
    RESIGN_US = 3000000,
    /* A dead connection makes the nodes at both ends sick. The leader waits this long for the
     * report of the other one, so that it does not choose this node as its successor. */
    REPORT_US = 250000,
    /* After a start or an outage, the first shard may get its leader later than the others. So
     * users may be old for this long, or for the longest election timeout if that is longer. */
    OLD_USERS_US = 1500000,
    /* On a full disk, writes wait this long for a healthier voter that cannot lead yet. */
    SUCCESSOR_US = 2000000,
    CONTACT_US = 500000, /* an answer of a voter that is older than this says nothing */
};

static const struct {
    const char *name, *text;
    bool may_return; /* see RECOVERY_US */
} SICKNESSES[] = {
    [HEALTH_OK] = {"none", "it is healthy", false},
    [HEALTH_CONNECTION] = {"dead-connection", "a connection to another node is dead", true},
    [HEALTH_OLD_USERS] = {"old-users", "it lags in shard 0, which has the users", true},
    [HEALTH_DAMAGE] = {"damaged-rows", "its rows are damaged or lost", false},
    [HEALTH_RESERVE] = {"disk-reserve", "its disk has less than disk-reserve free", false},
    [HEALTH_FLUSH] = {"failing-flushes", "its flushes to LevelDB fail or do not end", true},
    [HEALTH_FULL] = {"disk-full", "its disk is full", false},
    [HEALTH_CUT_OFF] = {"cut-off", "its connections to the majority are dead", true},
    [HEALTH_STALL] = {"disk-stalled", "its disk is stalled", true},
};
_Static_assert(COUNT_OF(SICKNESSES) <= RAFT_HEALTH_LEVEL_MAX + 1,
               "answers have room for all numbers");

const char *health_level_name(unsigned level)
{
    return level < COUNT_OF(SICKNESSES) ? SICKNESSES[level].name : "unknown";
}

const char *health_level_text(unsigned level)
{
    return level < COUNT_OF(SICKNESSES) ? SICKNESSES[level].text : "the reason is unknown";
}

enum health_level health_level_of_shard(const struct health *health, uint32_t shard)
{
    ASSERT(shard < health->subjects.replicas->shard_count);
    return health->shards[shard].level.reported;
}

bool health_awaits_successor(const struct health *health, uint32_t shard)
{
    return health->shards[shard].level.awaits_successor;
}

enum health_level health_level_of_node(const struct health *health)
{
    return health->level;
}

/* ---- finding the health level ---- */

static enum health_level worse_of(enum health_level a, enum health_level b)
{
    return a > b ? a : b;
}

void health_set_users_old(struct health *health, bool are_old)
{
    health->are_users_old = are_old;
}

/* A leader with stale users executes no requests. Time without a leader does not count, because the
 * users of all nodes become old while there is no majority. */
static bool has_old_users(struct health *health, uint32_t id)
{
    struct shard_level *level = &health->shards[id].level;
    if (id == 0 || !health->are_users_old ||
        shard_leader(replicas_get(health->subjects.replicas, id)) == 0)
        level->users_fit_us = health->now_us;
    uint64_t old_us = health->now_us - level->users_fit_us;
    return old_us > OLD_USERS_US && old_us > 2 * health->limits.election_timeout_us;
}

static enum health_level find_cause(struct health *health, uint32_t id)
{
    const struct shard *shard = replicas_get(health->subjects.replicas, id);
    enum health_level cause = worse_of(health->space_level, health->contact.level);
    if (has_old_users(health, id))
        cause = worse_of(cause, HEALTH_OLD_USERS);
    if ((shard_damage_text(shard) != NULL || shard_has_lost_rows(shard)) &&
        (!shard_is_remote(shard) || shard_has_own_vote(shard)) && !shard_awaits_first_rows(shard) &&
        !shard_awaits_clone(health->subjects.replicas, id))
        cause = worse_of(cause, HEALTH_DAMAGE);
    if (stall_blocks_flushes(health, id))
        cause = worse_of(cause, HEALTH_FLUSH);
    return health->log_stall.is_stalled ? HEALTH_STALL : cause;
}

static void update_shard(struct health *health, uint32_t id)
{
    struct shard_level *level = &health->shards[id].level;
    enum health_level cause = find_cause(health, id);
    if (cause != level->cause)
        level->began_us = health->now_us;
    level->cause = cause;
    bool is_recovering = cause < level->reported && SICKNESSES[level->reported].may_return &&
                         health->now_us - level->began_us < RECOVERY_US;
    if (is_recovering || cause == level->reported)
        return;
    level->reported = cause;
    shard_set_health_level(replicas_get(health->subjects.replicas, id), (uint8_t)cause);
}

static void log_change(const struct health *health)
{
    if (health->level == HEALTH_OK)
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_NOTICE,
                          "Health: this node is healthy again");
    else
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_WARNING,
                          "Health: this node is sick: %s%s", health_level_text(health->level),
                          shard_has_other_voters(replicas_get(health->subjects.replicas, 0))
                              ? ". It leads shards only if no healthier node can"
                              : "");
}

/* ---- stepping aside ---- */

/* True if the voters that are less sick than this leader can elect one of them. */
static bool are_healthier_voters_a_quorum(const struct health *health, const struct shard *shard,
                                          enum health_level cause)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard, peers), voters = 1, healthier = 0;
    for (size_t i = 0; i < count; i++) {
        voters += peers[i].is_voter;
        healthier += peers[i].is_voter && peers[i].health_level < cause &&
                     peers[i].contact_us + CONTACT_US > health->boot_us;
    }
    return healthier > voters / 2;
}

/* A voter may be unable to lead for a moment, for instance after a split or an election. */
static void update_wait_for_successor(struct health *health, struct shard *shard)
{
    struct shard_level *level = &health->shards[shard_id(shard)].level;
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    level->awaits_successor = health->space_level != HEALTH_OK;
    if (!level->awaits_successor || shard_leader(shard) != health_node_id(health)) {
        level->wait_end_us = health->now_us + SUCCESSOR_US;
        return;
    }
    bool has_healthier = false;
    for (size_t i = shard_peers(shard, peers); i > 0; i--)
        has_healthier |= peers[i - 1].is_voter && peers[i - 1].health_level < health->space_level;
    level->awaits_successor = has_healthier && health->now_us < level->wait_end_us;
}

/* True if the leader should step down without a successor. A leader that is cut off cannot complete
 * the log of a successor. If its disk is stalled, it steps down only if the others commit entries
 * without it. Otherwise their disks may be stalled as well, and this node can still serve reads. */
static bool must_resign(const struct health *health, const struct shard *shard,
                        const struct shard_level *level)
{
    if (level->cause == HEALTH_CUT_OFF)
        return shard_may_execute(shard) &&
               are_healthier_voters_a_quorum(health, shard, level->cause);
    return level->cause == HEALTH_STALL && health->now_us - level->began_us > RESIGN_US &&
           shard_commits_without_this_node(shard);
}

static void give_up_leadership(struct health *health, struct shard *shard)
{
    struct shard_level *level = &health->shards[shard_id(shard)].level;
    ASSERT(level->cause != HEALTH_OK && shard_leader(shard) == health_node_id(health));
    const char *text = health_level_text(level->cause);
    if (level->cause == health->contact.level && health->now_us - level->began_us < REPORT_US)
        return;
    if (must_resign(health, shard, level)) {
        log_write(health->options.log, LOG_LEVEL_NOTICE,
                  "Shard %u: stepping down because this node is sick: %s", shard_id(shard), text);
        shard_resign(shard);
        return;
    }
    if (health->now_us < level->retry_us || !shard_may_execute(shard) ||
        level->cause == HEALTH_CUT_OFF)
        return;
    uint64_t successor =
        shard_transfer_leadership_to_healthier(shard, health->boot_us, (uint8_t)level->cause);
    if (successor == 0)
        return;
    level->retry_us = health->now_us + TRANSFER_AGAIN_US;
    log_write_limited(
        health->options.log, health->boot_us, LOG_LEVEL_NOTICE,
        "Shard %u: transferring leadership to node %llu because this node is sick: %s",
        shard_id(shard), (unsigned long long)successor, text);
}

void level_step(struct health *health)
{
    enum health_level worst = HEALTH_OK;
    for (uint32_t id = 0; id < health->subjects.replicas->shard_count; id++) {
        update_shard(health, id);
        update_wait_for_successor(health, replicas_get(health->subjects.replicas, id));
        /* Otherwise each split would make all nodes sick for a moment. */
        if (!shard_awaits_first_rows(replicas_get(health->subjects.replicas, id)))
            worst = worse_of(worst, health_level_of_shard(health, id));
    }
    if (worst != health->level) {
        health->level = worst;
        log_change(health);
    }
    for (uint32_t id = 0; worst != HEALTH_OK && id < health->subjects.replicas->shard_count; id++) {
        struct shard *shard = replicas_get(health->subjects.replicas, id);
        if (health->shards[id].level.cause != HEALTH_OK &&
            shard_leader(shard) == health_node_id(health) && !shard_is_transferring(shard))
            give_up_leadership(health, shard);
    }
}
