#include "exec/state/leader.h"

#include <stdio.h>

#include "keyspace/slot.h"
#include "placement/router.h"

/* Requests wait this long for a new leader, unless forward-timeout is shorter. An election takes
 * one or two seconds. */
enum { LEADER_WAIT_US = 5000000 };

/* Returns whether this node is the only member, and will therefore lead as soon as it can. Returns
 * false for a removed node, whose list may contain one other member, and for a node that has not
 * joined yet, whose list is empty. */
static bool is_only_member(const struct exec_shard *es)
{
    const struct members *members = shard_members(es->shard);
    return members->count == 1 && members->at[0].node == shard_own_node_id(es->shard);
}

bool exec_is_single_node(const struct exec *exec)
{
    return is_only_member(&exec->shards[0]);
}

bool exec_leads_no_shard(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (exec_leads(&exec->shards[id]))
            return false;
    }
    return true;
}

/* The first call without a leader sets leaderless_since_us. Later calls without a leader do not
 * change it. */
void exec_set_leader(struct exec *exec, uint32_t shard, const char *address)
{
    ASSERT(shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[shard];
    int size = snprintf(es->leader, sizeof(es->leader), "%s", address);
    ASSERT(size >= 0 && (size_t)size < sizeof(es->leader));
    bool is_known = size > 0 || exec_leads(es);
    if (is_known)
        es->leaderless_since_us = 0;
    else if (es->leaderless_since_us == 0)
        es->leaderless_since_us = exec->now.boot_us;
}

void exec_enable_forwarding(struct exec *exec)
{
    exec->has_forwarding = true;
}

uint32_t exec_shard_count(const struct exec *exec)
{
    return exec->shard_count;
}

bool exec_leads_shard(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return exec_leads(&exec->shards[shard]);
}

uint64_t exec_lost_leaderships(const struct exec *exec)
{
    return exec->lost_leaderships;
}

/* A new leader has no answers yet, and contact_us is the beginning of its leadership. In its first
 * second all followers count, so that a change of the leader causes no errors. */
static int count_good_replicas(const struct exec_shard *es)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(es->shard, peers);
    uint64_t now_us = es->exec->now.boot_us;
    int good = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t lag_s =
            now_us > peers[i].contact_us ? (now_us - peers[i].contact_us) / 1000000 : 0;
        good += !peers[i].is_installing && !peers[i].has_lost_rows &&
                lag_s <= (peers[i].match == 0 ? 0 : es->exec->limits.replica_lag_max_s);
    }
    return good;
}

bool exec_lacks_replicas(const struct exec_shard *es)
{
    int needed = es->exec->limits.replicas_min;
    return needed > 0 && exec_leads(es) && count_good_replicas(es) < needed;
}

int exec_count_good_replicas(const struct exec *exec)
{
    int fewest = -1;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        int count = exec_leads(&exec->shards[id]) ? count_good_replicas(&exec->shards[id]) : -1;
        if (count >= 0 && (fewest < 0 || count < fewest))
            fewest = count;
    }
    return fewest;
}

bool exec_waits_for_leader(const struct exec_shard *es)
{
    if (exec_leads(es) || es->leader[0] != 0)
        return false;
    ASSERT(es->leaderless_since_us <= es->exec->now.boot_us);
    uint64_t wait_us = es->exec->limits.outcome_wait_us;
    if (wait_us == 0 || wait_us > LEADER_WAIT_US)
        wait_us = LEADER_WAIT_US;
    return is_only_member(es) || es->leaderless_since_us == 0 ||
           es->exec->now.boot_us - es->leaderless_since_us < wait_us;
}

bool exec_shard_waits_for_leader(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return exec_waits_for_leader(&exec->shards[shard]);
}

struct exec_redirect exec_get_leader_redirect(const struct exec_shard *es, int slot)
{
    ASSERT(slot < SLOT_COUNT);
    uint16_t first = router_first_slot(es->exec->shard_count, es->id);
    return (struct exec_redirect){.reason = EXEC_REDIRECT_LEADER,
                                  .shard = es->id,
                                  .slot = slot < 0 ? first : (uint16_t)slot,
                                  .leader = es->leader};
}

struct exec_redirect exec_get_redirect_to_all(const struct exec_shard *es,
                                              const struct request *request)
{
    const struct exec *exec = es->exec;
    struct exec_redirect to = exec_get_leader_redirect(es, -1);
    if (exec->has_forwarding && request_only_shard(request) == SHARD_ALL && exec->shard_count > 1)
        to.shard = SHARD_ALL;
    return to;
}
