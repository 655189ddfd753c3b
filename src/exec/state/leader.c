#include "exec/state/leader.h"

#include <string.h>

#include "base/codec/slot.h"
#include "base/util/mutants.h"
#include "exec/state/events.h"
#include "exec/state/state.h"
#include "router/slots/slot_map.h"

/* Requests wait this long for a new leader, unless forward-timeout is shorter. With the default
 * election-timeout, an election takes one or two seconds. */
enum { LEADER_WAIT_US = 5000000 };

/* Returns whether this node is the only member, and will therefore lead as soon as it can. Returns
 * false for a removed node, whose list may contain one other member, and for a node that has not
 * joined yet, whose list is empty. */
static bool is_only_member(const struct exec_shard *es)
{
    const struct members *members = shard_members(es->shard);
    return members->count == 1 && members->at[0].node == shard_own_node_id(es->shard);
}

bool leader_is_single_node(const struct exec *exec)
{
    return is_only_member(&exec->shards[0]);
}

bool leader_of_no_shard(const struct exec *exec)
{
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        if (exec_leads(&exec->shards[id]))
            return false;
    }
    return true;
}

/* The first call without a leader sets leaderless_since_us. Later calls without a leader do not
 * change it. */
void leader_set_address(struct exec *exec, uint32_t shard, const char *address)
{
    ASSERT(shard < exec->shard_count);
    struct exec_shard *es = &exec->shards[shard];
    size_t size = strlen(address);
    ASSERT(size < sizeof(es->leadership.leader));
    memcpy(es->leadership.leader, address, size + 1);
    bool is_known = size > 0 || exec_leads(es);
    if (is_known)
        es->leadership.leaderless_since_us = 0;
    else if (es->leadership.leaderless_since_us == 0)
        es->leadership.leaderless_since_us = exec->now.boot_us;
}

void leader_enable_forwarding(struct exec *exec)
{
    exec->has_forwarding = true;
}

uint32_t exec_shard_count(const struct exec *exec)
{
    return exec->shard_count;
}

uint32_t exec_find_shard_of_key(const struct exec *exec, struct bytes key)
{
    return exec_shard_of_key(exec, key);
}

bool leader_is_here(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return exec_leads(&exec->shards[shard]);
}

uint64_t leader_count_losses(const struct exec *exec)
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

bool leader_lacks_replicas(const struct exec_shard *es)
{
    int needed = es->exec->limits.replicas_min;
    return needed > 0 && exec_leads(es) && count_good_replicas(es) < needed;
}

int leader_count_good_replicas(const struct exec *exec)
{
    int fewest = -1;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        int count = exec_leads(&exec->shards[id]) ? count_good_replicas(&exec->shards[id]) : -1;
        if (count >= 0 && (fewest < 0 || count < fewest))
            fewest = count;
    }
    return fewest;
}

bool leader_is_awaited(const struct exec_shard *es)
{
    if (exec_leads(es) || es->leadership.leader[0] != 0)
        return false;
    ASSERT(es->leadership.leaderless_since_us <= es->exec->now.boot_us);
    uint64_t wait_us = es->exec->limits.outcome_wait_us;
    if (wait_us == 0 || wait_us > LEADER_WAIT_US)
        wait_us = LEADER_WAIT_US;
    return is_only_member(es) || es->leadership.leaderless_since_us == 0 ||
           es->exec->now.boot_us - es->leadership.leaderless_since_us < wait_us;
}

bool leader_is_awaited_for(const struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    return leader_is_awaited(&exec->shards[shard]);
}

struct exec_redirect leader_get_redirect(const struct exec_shard *es, int slot)
{
    ASSERT(slot < SLOT_COUNT);
    uint16_t first = slot_map_range(es->exec->slot_map, es->id).first;
    return (struct exec_redirect){.reason = EXEC_REDIRECT_LEADER,
                                  .shard = es->id,
                                  .slot = slot < 0 ? first : (uint16_t)slot,
                                  .leader = es->leadership.leader};
}

bool leader_can_forward(const struct exec *exec, const struct request *request)
{
    return exec->has_forwarding || request->can_be_forwarded;
}

struct exec_redirect leader_get_redirect_to_all(const struct exec_shard *es,
                                                const struct request *request)
{
    const struct exec *exec = es->exec;
    struct exec_redirect to = leader_get_redirect(es, -1);
    if (leader_can_forward(exec, request) && request_only_shard(request) == SHARD_ALL &&
        exec->shard_count > 1)
        to.shard = SHARD_ALL;
    return to;
}

/* ---- changes of the leadership ---- */

void leader_note_loss(struct exec_shard *es)
{
    ASSERT(es->leadership.term != 0 && !exec_leads(es));
    es->leadership.is_loss_noted = true;
    es->leadership.lost_at_us = es->exec->now.boot_us;
    es->exec->lost_leaderships++;
    events_report_all_keys(es);
}

void leader_set_term(struct exec_shard *es, uint64_t term)
{
    es->leadership.term = term;
    es->leadership.is_loss_noted = false;
    leader_forget_lease(es);
}

/* ---- leases and heartbeat rounds ---- */

/* Returns whether commands may change the shard now. A leader that is transferring its leadership
 * must not propose entries, because the next leader would not have them. */
bool leader_may_change_shard(const struct exec_shard *es)
{
    ASSERT(exec_is_lent(es) || !exec_leads(es) || !es->cache->is_replica);
    return (es->holder == NULL || NODE_MUTANT(holder_is_ignored)) && leader_may_propose(es);
}

bool leader_may_change_catalog(const struct exec *exec)
{
    return leader_may_change_shard(&exec->shards[0]);
}

bool leader_may_propose(const struct exec_shard *es)
{
    return exec_leads(es) && !es->exec->clock_unknown && shard_may_execute(es->shard) &&
           !shard_is_transferring(es->shard);
}

/* Returns whether the lease of this leader allows reads now (L9). The result is computed once per
 * turn, because the clock is read only once per turn. */
static bool has_lease(struct exec_shard *es)
{
    ASSERT(exec_leads(es));
    exec_activate(es); /* forgets the result of an earlier turn */
    if (!es->leadership.is_lease_checked) {
        struct raft_read read = shard_confirm_read(es->shard, es->exec->now.boot_us, true);
        es->leadership.has_lease = read.verdict == RAFT_READ_NOW;
        es->leadership.is_lease_checked = true;
    }
    return es->leadership.has_lease;
}

/* Returns whether a quorum has confirmed the leadership of this node since the request arrived.
 * Starts a heartbeat round for the request if it has none. After a failed transfer of leadership,
 * only such rounds can confirm reads, because the leader has no lease until its term ends. */
static bool has_quorum_confirmed_leadership(const struct exec_shard *es, struct read_round *round)
{
    ASSERT(exec_leads(es));
    bool has_round = round->number != 0 && round->term == es->leadership.term;
    if (has_round)
        return shard_confirmed_read_round(es->shard) >= round->number;
    struct raft_read read = shard_confirm_read(es->shard, es->exec->now.boot_us, false);
    round->term = es->leadership.term;
    round->number = read.verdict == RAFT_READ_WAIT ? read.round : 0;
    return read.verdict == RAFT_READ_NOW;
}

/* If the node is the only voter, its lease is always valid once the first entry of its term is
 * applied. */
bool leader_confirm(struct exec_shard *es, struct read_round *round)
{
    ASSERT(shard_may_execute(es->shard));
    bool uses_lease = !es->exec->limits.reads_need_quorum;
    return (uses_lease && has_lease(es)) || has_quorum_confirmed_leadership(es, round);
}

bool leader_confirm_read(struct exec_shard *es, struct request *request)
{
    return leader_confirm(es, &request->wait.read_round);
}

bool leader_confirm_read_of_next_shard(struct exec_shard *es, struct request *request)
{
    if (es->id < request->wait.confirmed_shards)
        return true;
    if (!leader_confirm_read(es, request))
        return false;
    request->wait.confirmed_shards = es->id + 1;
    request->wait.read_round.number = 0;
    return true;
}

bool leader_may_confirm_reads(struct exec_shard *es)
{
    uint64_t confirmed = shard_confirmed_read_round(es->shard);
    bool is_round_over = confirmed != es->leadership.round_seen;
    es->leadership.round_seen = confirmed;
    return is_round_over || has_lease(es);
}

void leader_forget_lease(struct exec_shard *es)
{
    es->leadership.is_lease_checked = false;
}

/* Starts a heartbeat round, although no read needs it: heartbeats send the commit index to the
 * other nodes. */
void leader_announce_commit(struct exec *exec, uint32_t shard)
{
    ASSERT(shard < exec->shard_count);
    const struct exec_shard *es = &exec->shards[shard];
    if (!exec_leads(es))
        return;
    struct raft_read unused = shard_confirm_read(es->shard, exec->now.boot_us, false);
    (void)unused;
}
