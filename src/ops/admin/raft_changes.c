/* The subcommands of RAFT that change members and leaders.
 *
 * While a command runs, its shard may have an open entry, which already has the next log index. So
 * these functions only request a change of members. raft/membership/ proposes it later, when there
 * is no open entry.
 *
 * Only a leader can change members and leaders, so any other node forwards these commands. */
#include "ops/admin/raft_changes.h"

#include "exec/catalog/changes.h"
#include "exec/catalog/following.h"
#include "exec/catalog/owner.h"
#include "exec/exec.h"
#include "ops/admin/internal.h"
#include "ops/placement/placement.h"
#include "raft/group/remote.h"
#include "raft/membership/cluster_list.h"
#include "server/access/stale_users.h"
#include "server/request/catalog_wait.h"
#include "server/request/forwarding.h"
#include "server/request/requests.h"

typedef unsigned long long ull;

/* ---- arguments ---- */

/* Parses a node number. The directives `node` and `cluster` accept only 31 bits, although Raft ids
 * have 64. */
static bool parse_node_argument(struct call *c, int at, uint64_t *id)
{
    int64_t number;
    if (!call_parse_int_range(c, at, 1, INT32_MAX, &number,
                              "ERR node must be a number from 1 to 2147483647"))
        return false;
    *id = (uint64_t)number;
    return true;
}

bool raft_parse_shard(const struct cluster_state *cluster, struct call *c, int at, uint32_t *id)
{
    int64_t number;
    if (!call_parse_int(c, at, &number))
        return false;
    if (number < 0 || number >= cluster->replicas->shard_count) {
        call_error(c, "ERR shard must be a number from 0 to %u",
                   cluster->replicas->shard_count - 1);
        return false;
    }
    *id = (uint32_t)number;
    return true;
}

bool raft_check_argument_count(struct call *c, int argc_max)
{
    if (c->argc <= argc_max)
        return true;
    call_error(c, "ERR wrong number of arguments for 'raft|%s' command", c->command->name);
    return false;
}

/* ---- leadership ---- */

/* Replies with an error that names the address of the leader, because only the leader can execute
 * the command. */
static void reply_not_leader(const struct cluster_state *cluster, struct call *c, uint32_t id)
{
    ASSERT(id < cluster->replicas->shard_count && !shard_may_execute(cluster_shard(cluster, id)));
    uint64_t leader = shard_leader(cluster_shard(cluster, id));
    const struct member *member = members_find(shard_members(cluster_shard(cluster, id)), leader);
    if (leader == cluster->identity->node_id)
        call_error(c, "ERR this node is becoming the leader of shard %u, try again", id);
    else if (member != NULL && member->host[0] != 0)
        call_error(c, "ERR this node does not lead shard %u, send the command to %s:%u", id,
                   member->host, member->port);
    else
        call_error(c, "ERR no leader of shard %u is known here, try again", id);
}

bool raft_runs_here(const struct cluster_state *cluster, struct call *c, uint32_t shard)
{
    if (shard_may_execute(cluster_shard(cluster, shard)))
        return true;
    /* A transaction cannot wait for another node in the middle. */
    if (c->in_transaction || !forwarding_accepts_local_command(c->session))
        reply_not_leader(cluster, c, shard);
    else if (stale_users_prevent_forwarding(requests_of(c->session)->logins, c->session))
        call_error(c, STALE_USERS_ERROR);
    else
        forwarding_send_local_command(c->session, shard);
    return false;
}

/* ---- members ---- */

/* Replies with OK, or with the reason why raft/membership/ has refused the request. Frees
 * `error`. */
static void reply_ok_or_error(struct call *c, bool is_done, struct buf *error)
{
    ASSERT(is_done || error->size > 0);
    if (is_done)
        reply_ok(&c->reply);
    else
        call_error(c, "ERR %.*s", (int)error->size, (const char *)error->data);
    buf_free(error);
}

static void set_drained(const struct cluster_state *cluster, struct call *c, uint64_t id,
                        bool is_drained)
{
    struct buf error = {0};
    if (!catalog_wait_may_change_cluster(c, is_drained ? "RAFT REMOVE" : "RAFT ADD"))
        return;
    if (is_drained && !placement_may_drain(cluster->placement, id, &error)) {
        reply_ok_or_error(c, false, &error);
        return;
    }
    struct catalog_author author = catalog_wait_get_author(c, "raft");
    catalog_wait_for_write(c, placement_submit_drain(cluster->placement, id, is_drained, &author),
                           (struct write_wait_options){.skips_late_nodes = true});
}

static bool is_placed_member(const struct cluster_state *cluster, uint64_t id)
{
    return placement_is_on(cluster->placement) &&
           members_find(cluster_members(cluster), id) != NULL;
}

/* RAFT ADD node host:port[@peer-port]. The node need not run yet: it joins as soon as there is a
 * link to it. */
void raft_add_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    struct member member = {0};
    struct buf error = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id))
        return;
    if (!cluster_address_parse(c->argv[3], &member)) {
        call_error(c, "ERR address must be host:port or host:port@peer-port");
        return;
    }
    if (is_placed_member(cluster, id) && placement_is_drained(cluster->placement, id)) {
        set_drained(cluster, c, id, false);
        return;
    }
    /* The leader of shard 0 decides about members. The other shards then change theirs to match. */
    if (!raft_runs_here(cluster, c, 0))
        return;
    member.node = id;
    bool is_done = membership_add_node(cluster->membership, cluster->now->boot_us, &member, &error);
    reply_ok_or_error(c, is_done, &error);
}

/* RAFT REMOVE node. OK means that the removal has begun; RAFT MEMBERS shows when it is complete. */
void raft_remove_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    struct buf error = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id))
        return;
    if (is_placed_member(cluster, id)) {
        set_drained(cluster, c, id, true);
        return;
    }
    if (!raft_runs_here(cluster, c, 0))
        return;
    bool is_done = membership_remove_node(cluster->membership, cluster->now->boot_us, id, &error);
    reply_ok_or_error(c, is_done, &error);
}

/* Finds another member of a shard that this node leads. Returns false if there is no such
 * member. */
static bool find_other_member(const struct cluster_state *cluster, uint32_t shard, uint64_t id,
                              struct raft_peer_status *out)
{
    ASSERT(shard < cluster->replicas->shard_count && id != cluster->identity->node_id);
    ASSERT(shard_may_execute(
        cluster_shard(cluster, shard))); /* a follower would find no other member */
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(cluster_shard(cluster, shard), peers);
    for (size_t i = 0; i < count; i++) {
        if (peers[i].id != id)
            continue;
        *out = peers[i];
        return true;
    }
    return false;
}

/* RAFT PROMOTE node. Learners are also promoted automatically. This command promotes a learner
 * immediately, or reports why a learner cannot become a voter yet. */
void raft_promote_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    struct raft_peer_status peer = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id) || !raft_runs_here(cluster, c, 0))
        return;
    bool is_us = id == cluster->identity->node_id;
    if (!is_us && !find_other_member(cluster, 0, id, &peer)) {
        call_error(c, "ERR node %llu is not a member", (ull)id);
    } else if (is_us || peer.is_voter) {
        call_error(c, "ERR node %llu is already a voter", (ull)id);
    } else if (membership_is_leaving(cluster->membership, id)) {
        call_error(c, "ERR node %llu is being removed", (ull)id);
    } else if (!peer.is_caught_up) {
        call_error(c, "ERR node %llu has not caught up; it becomes a voter as soon as it has",
                   (ull)id);
    } else {
        membership_propose_soon(cluster->membership);
        reply_ok(&c->reply);
    }
}

/* ---- RAFT TRANSFER ---- */

static const char IS_SICK[] = "is sick";

/* Begins to transfer the leadership of a shard to the node `to`. Returns NULL, or the reason why
 * this is impossible. */
static const char *begin_leadership_transfer(const struct cluster_state *cluster, uint32_t shard,
                                             uint64_t to)
{
    ASSERT(to != 0 && shard_may_execute(cluster_shard(cluster, shard)));
    struct raft_peer_status peer;
    if (to == cluster->identity->node_id)
        return "is already the leader";
    if (!find_other_member(cluster, shard, to, &peer))
        return "is not a member";
    if (!peer.is_voter)
        return "is a learner and cannot lead";
    if (!membership_can_reach(cluster->membership, cluster->now->boot_us, to))
        return "is not reachable";
    if (peer.health_level != HEALTH_OK)
        return IS_SICK;
    switch (shard_transfer_leadership(cluster_shard(cluster, shard), cluster->now->boot_us, to)) {
    case RAFT_OK:
        log_write(cluster->log, LOG_LEVEL_NOTICE,
                  "Shard %u: transferring leadership to node %llu after RAFT TRANSFER", shard,
                  (ull)to);
        return NULL;
    case RAFT_NOT_YET:
        return "cannot take over now: another transfer is in progress";
    case RAFT_NOT_LEADER:
        return "cannot take over: this node does not lead the shard any more";
    case RAFT_UNKNOWN:
    case RAFT_BEHIND:
    case RAFT_KNOWN:
    case RAFT_LAST_VOTER:
    case RAFT_FULL:
        return "is not a voter";
    }
    UNREACHABLE();
}

/* Replies to RAFT TRANSFER. OK means only that the leadership transfer has begun: the other node
 * still has to win an election. */
static void reply_transfer(const struct cluster_state *cluster, struct call *c, uint32_t shard,
                           uint64_t to, const char *error)
{
    struct raft_peer_status peer;
    if (error == NULL)
        reply_ok(&c->reply);
    else if (error == IS_SICK && find_other_member(cluster, shard, to, &peer))
        call_error(c, "ERR shard %u: node %llu %s: %s", shard, (ull)to, error,
                   health_level_text(peer.health_level));
    else
        call_error(c, "ERR shard %u: node %llu %s", shard, (ull)to, error);
}

void raft_transfer_leaderships(const struct cluster_state *cluster, struct call *c, uint64_t to)
{
    uint32_t begun = 0, failed_shard = 0;
    const char *failed = NULL;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        if (!shard_may_execute(cluster_shard(cluster, id)) ||
            (shard_is_placed(cluster_shard(cluster, id)) &&
             members_find(shard_members(cluster_shard(cluster, id)), to) == NULL))
            continue;
        const char *error = begin_leadership_transfer(cluster, id, to);
        begun += error == NULL;
        if (error != NULL && failed == NULL) {
            failed = error;
            failed_shard = id;
        }
    }
    bool leads_any = begun > 0 || failed != NULL;
    if (leads_any || raft_runs_here(cluster, c, 0))
        reply_transfer(cluster, c, failed_shard, to, begun > 0 ? NULL : failed);
}

/* RAFT TRANSFER [shard] node. */
void raft_transfer_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    uint32_t shard = 0;
    uint64_t to;
    /* The node is the last argument, with or without a shard before it. */
    if (!raft_check_argument_count(c, 4) || !parse_node_argument(c, c->argc - 1, &to))
        return;
    if (c->argc == 3) {
        raft_transfer_leaderships(cluster, c, to);
        return;
    }
    if (raft_parse_shard(cluster, c, 2, &shard) && raft_runs_here(cluster, c, shard))
        reply_transfer(cluster, c, shard, to, begin_leadership_transfer(cluster, shard, to));
}

/* Returns why no shard can split now, or NULL. */
static const char *find_obstacle_to_split(const struct cluster_state *cluster)
{
    if (cluster->config->memory_only)
        return "ERR A shard cannot split with memory-only";
    if (cluster->replicas->shard_count == SLOT_TABLE_SHARDS_MAX)
        return "ERR The cluster has the highest number of shards";
    if (following_is_on(&cluster->exec->shards[0]))
        return "ERR A shard cannot split during an import (REPLICAOF)";
    return NULL;
}

/* RAFT SPLIT shard [slot]. The reply confirms the order, which the leader of the shard executes. */
void raft_split_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    struct split_order order = {.child = cluster->replicas->shard_count};
    if (!raft_check_argument_count(c, 4) || !raft_parse_shard(cluster, c, 2, &order.parent) ||
        !catalog_wait_may_change_cluster(c, "RAFT SPLIT"))
        return;
    struct slot_range slots = slot_map_range(cluster->slot_map, order.parent);
    const char *obstacle = slots.first == slots.last ? "ERR The shard has only one slot"
                                                     : find_obstacle_to_split(cluster);
    int64_t slot = (slots.first + slots.last + 1) / 2;
    if (obstacle != NULL) {
        reply_error(&c->reply, "%s", obstacle);
        return;
    }
    if (c->argc == 4 &&
        !call_parse_int_range(c, 3, slots.first + 1, slots.last, &slot,
                              "ERR The slot must be one of the shard, except its first"))
        return;
    order.slot = (uint16_t)slot;
    struct buf argument = {0};
    struct catalog_author author = catalog_wait_get_author(c, "raft");
    split_order_append(&argument, order);
    struct catalog_write *write = catalog_writer_submit(
        catalog_owner_writer(exec_catalog_owner(cluster->exec)), CATALOG_CHANGE_SPLIT,
        bytes_of(NULL, 0), buf_bytes(&argument), &author);
    buf_free(&argument);
    catalog_wait_for_write(c, write, (struct write_wait_options){.skips_late_nodes = true});
}

/* RAFT GROW [replicas]. INFO shows the progress. */
void raft_grow_command(struct call *c)
{
    const struct cluster_state *cluster = admin_cluster_of(c);
    if (!raft_check_argument_count(c, 3) || !catalog_wait_may_change_cluster(c, "RAFT GROW"))
        return;
    if (c->argc == 3 && !call_is_word(c, 2, "3") && !call_is_word(c, 2, "5")) {
        call_error(c, "ERR The number of replicas must be 3 or 5");
        return;
    }
    if (cluster->config->memory_only) {
        call_error(c, "ERR A cluster cannot place its shards with memory-only");
        return;
    }
    struct catalog_author author = catalog_wait_get_author(c, "raft");
    uint8_t replicas = c->argc == 3 && call_is_word(c, 2, "5") ? 5 : 3;
    catalog_wait_for_write(c, placement_submit_replicas(cluster->placement, replicas, &author),
                           (struct write_wait_options){.skips_late_nodes = true});
}
