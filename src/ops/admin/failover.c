/* FAILOVER of Redis: the leader transfers its leadership to another voter. The transfer waits until
 * that voter has the complete log, so no write is lost, and FORCE has no effect. */
#include "ops/admin/failover.h"

#include "ops/admin/raft_changes.h"

struct failover {
    bool is_abort, is_force, has_timeout;
    struct bytes host; /* empty: any voter */
    int64_t port;
};

/* Parses FAILOVER [TO host port [FORCE]] [ABORT] [TIMEOUT milliseconds]. Returns false after an
 * error reply. A transfer of leadership has its own timeout, so the number of milliseconds has no
 * effect. */
static bool parse_failover(struct call *c, struct failover *failover)
{
    int64_t timeout_ms;
    *failover = (struct failover){0};
    for (int at = 1; at < c->argc; at++) {
        if (call_is_word(c, at, "timeout") && at + 1 < c->argc && !failover->has_timeout) {
            if (!call_parse_int_range(c, ++at, 1, INT64_MAX, &timeout_ms,
                                      "ERR FAILOVER timeout must be greater than 0"))
                return false;
            failover->has_timeout = true;
        } else if (call_is_word(c, at, "abort") && c->argc == 2) {
            failover->is_abort = true;
        } else if (call_is_word(c, at, "to") && at + 2 < c->argc && failover->host.size == 0) {
            failover->host = c->argv[at + 1];
            at += 2;
            if (!call_parse_int(c, at, &failover->port))
                return false;
        } else if (call_is_word(c, at, "force") && !failover->is_force) {
            failover->is_force = true;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

static bool is_better(const struct raft_peer_status *a, const struct raft_peer_status *b)
{
    return a->health_level != b->health_level ? a->health_level < b->health_level
                                              : a->match > b->match;
}

/* Finds the voter that becomes the leader: the one at the given address, or the healthiest
 * reachable one that has most of the log. Returns 0 if there is none. */
static uint64_t find_successor(const struct cluster_state *cluster, const struct failover *failover)
{
    ASSERT(
        shard_may_execute(cluster_shard(cluster, 0))); /* Only a leader knows the other members. */
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    const struct raft_peer_status *best = NULL;
    size_t count = shard_peers(cluster_shard(cluster, 0), peers);
    for (size_t i = 0; i < count; i++) {
        const struct member *member = members_find(cluster_members(cluster), peers[i].id);
        bool is_named =
            failover->host.size == 0 || (member != NULL && member->port == failover->port &&
                                         bytes_is_word(failover->host, member->host));
        if (is_named && peers[i].is_voter && (best == NULL || is_better(&peers[i], best)) &&
            membership_can_reach(cluster->membership, cluster->now->boot_us, peers[i].id))
            best = &peers[i];
    }
    ASSERT(best == NULL || best->id != cluster->identity->node_id);
    return best == NULL ? 0 : best->id;
}

static void fail_over(const struct cluster_state *cluster, struct call *c,
                      const struct failover *failover)
{
    uint64_t successor = find_successor(cluster, failover);
    if (successor != 0)
        raft_transfer_leaderships(cluster, c, successor);
    else if (failover->host.size > 0)
        call_error(c, "ERR FAILOVER target HOST and PORT is not a replica.");
    else
        call_error(c, "ERR FAILOVER requires connected replicas.");
}

/* With several shards, each node leads some of them, and the nodes balance their leaderships. */
void failover_command(struct call *c)
{
    const struct cluster_state *cluster = call_context(c);
    struct failover failover;
    if (cluster->config->cluster_enabled) {
        call_error(c, "ERR FAILOVER not allowed in cluster mode.");
        return;
    }
    if (!parse_failover(c, &failover))
        return;
    if (failover.is_abort)
        call_error(c, "ERR No failover in progress.");
    else if (cluster_members(cluster)->count == 1)
        call_error(c, "ERR FAILOVER requires connected replicas.");
    else if (failover.is_force && (!failover.has_timeout || failover.host.size == 0))
        call_error(c, "ERR FAILOVER with force option requires both a timeout and target HOST and "
                      "IP.");
    else if (cluster->replicas->shard_count > 1)
        call_error(c, "ERR FAILOVER is not possible with several shards; use RAFT TRANSFER");
    else if (raft_runs_here(cluster, c, 0))
        fail_over(cluster, c, &failover);
}
