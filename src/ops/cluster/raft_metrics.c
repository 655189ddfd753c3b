/* The section "raft" of INFO, and the reply to RAFT INFO. Its objects are:
 *
 *   link2:linked=4,…            the links to another node
 *   shard0:role=leader,…        this node's copy of a shard
 *   shard0_peer2:state=…        another member of a shard that this node leads */
#include <inttypes.h>
#include <stdio.h>

#include "exec/state/counters.h"
#include "ops/cluster/cluster_metrics.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"
#include "raft/membership/upgrade.h"
#include "router/forward/origin.h"

/* Returns how many milliseconds have passed since the time boot_us. Returns -1 if boot_us is 0,
 * which means "never". */
static int64_t ms_ago(const struct cluster_state *cluster, uint64_t boot_us)
{
    if (boot_us == 0)
        return -1;
    return cluster->now->boot_us > boot_us ? (int64_t)((cluster->now->boot_us - boot_us) / 1000)
                                           : 0;
}

/* ---- the node ---- */

struct node_values {
    const char *role, *cluster_id, *store_id, *health_level;
    uint64_t node, joining, refused_entries;
    uint32_t members, shards;
    bool has_majority;
    struct raft_counters raft; /* summed over all shards */
};

#define AT(member) METRIC_AT(struct node_values, member)
static const struct metric node_rows[] = {
    {"raft_role", METRIC_TEXT, UNIT_NONE, AT(role),
     "Whether this node leads all shards (leader), none (follower) or some (mixed)."},
    {"node", METRIC_GAUGE, UNIT_NONE, AT(node), "The number of this node."},
    {"members", METRIC_GAUGE, UNIT_COUNT, AT(members),
     "Members of the cluster, including learners."},
    {"joining", METRIC_GAUGE, UNIT_COUNT, AT(joining),
     "Nodes that RAFT ADD has named and that are not members yet."},
    {"shards", METRIC_GAUGE, UNIT_COUNT, AT(shards), "Shards of the cluster."},
    {"cluster_id", METRIC_TEXT, UNIT_NONE, AT(cluster_id), "The random id of the cluster."},
    {"store_id", METRIC_TEXT, UNIT_NONE, AT(store_id), "The random id of the data directory."},
    {"sick", METRIC_TEXT, UNIT_NONE, AT(health_level),
     "The worst problem that makes this node a bad leader."},
    {"has_majority", METRIC_GAUGE, UNIT_FLAG, AT(has_majority),
     "Whether this node has contact to a majority of the voters of each shard."},
    {"campaigns", METRIC_COUNTER, UNIT_COUNT, AT(raft.campaigns),
     "Elections that this node has begun. Many are a sign of a slow network or disk."},
    {"elections_won", METRIC_COUNTER, UNIT_COUNT, AT(raft.elections_won),
     "Elections that this node has won."},
    {"step_downs", METRIC_COUNTER, UNIT_COUNT, AT(raft.step_downs),
     "Times that this node has given up a leadership."},
    {"refused_entries", METRIC_COUNTER, UNIT_COUNT, AT(refused_entries),
     "Append messages dropped because they were malformed or the log was full."},
    {0},
};
#undef AT

/* Returns "leader", "follower", or "mixed" if the node leads only some of the shards. */
static const char *role_name(const struct cluster_state *cluster)
{
    uint32_t leads = 0;
    REPLICAS_FOR_EACH(cluster->replicas, id)
        leads += shard_lead_term(cluster_shard(cluster, id)) != 0;
    return leads == 0 ? "follower" : leads == cluster->replicas->shard_count ? "leader" : "mixed";
}

static void collect_node(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    char cluster_id[17], store_id[17];
    (void)snprintf(cluster_id, sizeof(cluster_id), "%016" PRIx64, cluster->identity->cluster_id);
    (void)snprintf(store_id, sizeof(store_id), "%016" PRIx64, cluster->identity->store_id);
    struct node_values values = {
        .role = role_name(cluster),
        .node = cluster->identity->node_id,
        .members = cluster_members(cluster)->count,
        .joining = membership_joining_count(cluster->membership),
        .shards = cluster->replicas->shard_count,
        .cluster_id = cluster_id,
        .store_id = store_id,
        .health_level = health_level_name(health_level_of_node(cluster->health)),
        .has_majority = health_has_majority_in_all_shards(cluster->health),
    };
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct shard_status status = shard_status(cluster_shard(cluster, id));
        values.raft.campaigns += status.raft.campaigns;
        values.raft.elections_won += status.raft.elections_won;
        values.raft.step_downs += status.raft.step_downs;
        values.refused_entries += status.refused_entries;
    }
    metrics_put(out, &values);
}

/* ---- the version ---- */

struct version_values {
    const char *used, *required, *state;
    uint64_t node;
};

#define AT(member) METRIC_AT(struct version_values, member)
static const struct metric version_rows[] = {
    {"cluster_version", METRIC_TEXT, UNIT_NONE, AT(used),
     "The release whose formats the cluster uses."},
    {"cluster_version_required", METRIC_TEXT, UNIT_NONE, AT(required),
     "The oldest release that this node accepts, for its directory and for other nodes."},
    {"upgrade_state", METRIC_TEXT, UNIT_NONE, AT(state),
     "Why the version of the cluster does not rise: complete, held, old-node, no-link or rising."},
    {"upgrade_waits_for", METRIC_GAUGE, UNIT_NONE, AT(node),
     "The number of the node that keeps the version from rising; 0: none does."},
    {0},
};
#undef AT

static void collect_version(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    struct cluster_version version = cluster->identity->version;
    struct upgrade_progress progress = upgrade_progress(cluster->upgrade);
    char used[8], required[8];
    (void)snprintf(used, sizeof(used), VERSION_FORMAT, VERSION_PARTS(version.used));
    (void)snprintf(required, sizeof(required), VERSION_FORMAT, VERSION_PARTS(version.required));
    struct version_values values = {used, required, upgrade_state_name(progress.state),
                                    progress.node};
    metrics_put(out, &values);
}

/* ---- links ---- */

struct forwarded_values {
    uint64_t open, all;
};

#define AT(member) METRIC_AT(struct forwarded_values, member)
static const struct metric forwarded_rows[] = {
    {"forwarded_requests_open", METRIC_GAUGE, UNIT_COUNT, AT(open),
     "Requests that this node has forwarded and that have no result yet."},
    {"forwarded_requests", METRIC_COUNTER, UNIT_COUNT, AT(all),
     "Requests that this node has forwarded. A transaction or a batch of reads counts once."},
    {0},
};
#undef AT

static void collect_forwarded(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    if (cluster->origin != NULL)
        metrics_put(out, &(struct forwarded_values){origin_open_count(cluster->origin),
                                                    origin_request_count(cluster->origin)});
}

struct link_values {
    struct peers_status status;
    uint64_t linked, queued;
    int64_t silent_ms;
    const char *error;
};

#define AT(member) METRIC_AT(struct link_values, member)
static const struct metric link_rows[] = {
    {"linked", METRIC_GAUGE, UNIT_COUNT, AT(linked), "Connected channels to the node, at most 4."},
    {"rtt_us", METRIC_GAUGE, UNIT_MICROSECONDS, AT(status.rtt_us),
     "Round-trip time of heartbeats; 0 if unknown."},
    {"heard_ms_ago", METRIC_GAUGE, UNIT_MILLISECONDS, AT(silent_ms),
     "Time since the last message of the node; -1 if there was none."},
    {"queued", METRIC_GAUGE, UNIT_BYTES, AT(queued), "Bytes that wait to be sent to the node."},
    {"links_made", METRIC_COUNTER, UNIT_COUNT, AT(status.links),
     "Links established to the node; 4 if none was ever lost."},
    {"dropped", METRIC_COUNTER, UNIT_COUNT, AT(status.dropped),
     "Raft messages dropped without a link or with a full queue."},
    {"refused", METRIC_COUNTER, UNIT_COUNT, AT(status.refused),
     "Refused handshakes, and links closed for violations."},
    {"sent_bytes", METRIC_COUNTER, UNIT_BYTES, AT(status.sent_bytes), "Bytes sent to the node."},
    {"received_bytes", METRIC_COUNTER, UNIT_BYTES, AT(status.received_bytes),
     "Bytes received from the node."},
    {"error", METRIC_TEXT, UNIT_NONE, AT(error), "Why there is no link."},
    {0},
};
#undef AT

static void collect_links(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    for (size_t i = 0; cluster->peers != NULL && i < peers_count(cluster->peers); i++) {
        uint64_t peer = peers_node_at(cluster->peers, i);
        struct link_values values = {0};
        if (!peers_status(cluster->peers, peer, &values.status))
            continue;
        for (int channel = 0; channel < PEERS_CHANNELS; channel++) {
            values.linked += values.status.is_linked[channel];
            values.queued += values.status.queued[channel];
        }
        values.silent_ms = ms_ago(cluster, values.status.contact_us);
        values.error = values.status.error;
        metrics_put_object(out, metric_number(peer).text, NULL, &values);
    }
}

struct traffic_values {
    uint64_t received, sent;
};

#define AT(member) METRIC_AT(struct traffic_values, member)
static const struct metric traffic_rows[] = {
    {"total_net_repl_input_bytes", METRIC_COUNTER, UNIT_BYTES, AT(received),
     "Bytes received from other nodes."},
    {"total_net_repl_output_bytes", METRIC_COUNTER, UNIT_BYTES, AT(sent),
     "Bytes sent to other nodes."},
    {0},
};
#undef AT

static void collect_traffic(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    struct traffic_values values = {0};
    struct peers_status status;
    for (size_t i = 0; cluster->peers != NULL && i < peers_count(cluster->peers); i++) {
        if (!peers_status(cluster->peers, peers_node_at(cluster->peers, i), &status))
            continue;
        values.received += status.received_bytes;
        values.sent += status.sent_bytes;
    }
    metrics_put(out, &values);
}

/* ---- shards ---- */

struct shard_values {
    struct shard_status status;
    const char *role, *writes, *rows;
    uint64_t leader, data_size;
    bool has_lease;
};

#define AT(member) METRIC_AT(struct shard_values, member)
static const struct metric shard_rows[] = {
    {"role", METRIC_TEXT, UNIT_NONE, AT(role),
     "The role of this node in the shard: leader or follower."},
    {"term", METRIC_GAUGE, UNIT_NONE, AT(status.term), "The Raft term."},
    {"last", METRIC_GAUGE, UNIT_NONE, AT(status.last), "The index of the last log entry."},
    {"commit", METRIC_GAUGE, UNIT_NONE, AT(status.commit),
     "The index of the last committed entry."},
    {"applied", METRIC_GAUGE, UNIT_NONE, AT(status.applied),
     "The index of the last applied entry."},
    {"flushed", METRIC_GAUGE, UNIT_NONE, AT(status.flushed),
     "The index of the last entry whose rows are in LevelDB."},
    {"mark", METRIC_GAUGE, UNIT_NONE, AT(status.logged_flushed),
     "The index up to which a start replays nothing."},
    {"base", METRIC_GAUGE, UNIT_NONE, AT(status.base), "The index up to which the log is deleted."},
    {"leader", METRIC_GAUGE, UNIT_NONE, AT(leader), "The number of the leader; 0 if unknown."},
    {"lease", METRIC_GAUGE, UNIT_FLAG, AT(has_lease),
     "Whether this node may answer reads without a heartbeat round."},
    {"campaigns", METRIC_COUNTER, UNIT_COUNT, AT(status.raft.campaigns),
     "Elections that this node has begun."},
    {"elections_won", METRIC_COUNTER, UNIT_COUNT, AT(status.raft.elections_won),
     "Elections that this node has won."},
    {"step_downs", METRIC_COUNTER, UNIT_COUNT, AT(status.raft.step_downs),
     "Times that this node has given up the leadership."},
    {"log_bytes", METRIC_GAUGE, UNIT_BYTES, AT(status.log_bytes),
     "Size of the log entries in memory."},
    {"refused_entries", METRIC_COUNTER, UNIT_COUNT, AT(status.refused_entries),
     "Append messages dropped because they were malformed or the log was full."},
    {"refused_messages", METRIC_COUNTER, UNIT_COUNT, AT(status.raft.messages_refused),
     "Raft messages that no correct member sends."},
    {"writes", METRIC_TEXT, UNIT_NONE, AT(writes), "Whether writes make progress: ok or stalled."},
    {"rows", METRIC_TEXT, UNIT_NONE, AT(rows),
     "The state of the rows on this node: whole, damaged, lost, refilling, cloning, arriving or "
     "remote."},
    {"data_size", METRIC_GAUGE, UNIT_BYTES, AT(data_size), "Size of the keys and values."},
    {0},
};
#undef AT

static const char *rows_state_name(const struct replicas *replicas, const struct shard *shard)
{
    if (shard_is_remote(shard) && shard_members(shard)->count > 0 && !shard_has_own_vote(shard))
        return shard_has_own_member(shard) ? "arriving" : "remote";
    if (shard_awaits_clone(replicas, shard_id(shard)))
        return "cloning";
    if (shard_is_remote(shard) && shard_members(shard)->count == 0)
        return "remote";
    if (shard_has_lost_rows(shard))
        return shard_awaits_first_rows(shard) ? "arriving" : "lost";
    if (shard_has_lost_memory(shard))
        return "refilling";
    return shard_damage_text(shard) == NULL ? "whole" : "damaged";
}

static void collect_shards(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        const struct shard *shard = cluster_shard(cluster, id);
        struct shard_values values = {
            .status = shard_status(shard),
            .writes = health_find_stall(cluster->health, id).reason != NULL ? "stalled" : "ok",
            .rows = rows_state_name(cluster->replicas, shard),
            .leader = shard_leader(shard),
            .data_size = counters_shard_data_size(cluster->exec, id),
            .has_lease = shard_has_lease(shard, cluster->now->boot_us),
        };
        values.role = values.status.is_leader ? "leader" : "follower";
        metrics_put_object(out, metric_number(id).text, NULL, &values);
    }
}

/* ---- followers ---- */

struct follower_values {
    struct raft_peer_status peer;
    const char *state, *role, *health_level;
    uint64_t lag, behind_ms;
    int64_t silent_ms;
};

#define AT(member) METRIC_AT(struct follower_values, member)
static const struct metric follower_rows[] = {
    {"state", METRIC_TEXT, UNIT_NONE, AT(state),
     "How the leader sends entries: probe, replicate or snapshot."},
    {"role", METRIC_TEXT, UNIT_NONE, AT(role), "Whether the member is a voter or a learner."},
    {"match", METRIC_GAUGE, UNIT_NONE, AT(peer.match),
     "The index up to which the member has the log of the leader."},
    {"lag", METRIC_GAUGE, UNIT_COUNT, AT(lag), "Entries that the member lacks."},
    {"caught_up", METRIC_GAUGE, UNIT_FLAG, AT(peer.is_caught_up),
     "Whether the member has enough entries to become a voter."},
    {"heard_ms_ago", METRIC_GAUGE, UNIT_MILLISECONDS, AT(silent_ms),
     "Time since the last answer of the member; -1 if there was none."},
    {"behind_ms", METRIC_GAUGE, UNIT_MILLISECONDS, AT(behind_ms),
     "For how long the member has lacked entries."},
    {"lost_entries", METRIC_GAUGE, UNIT_FLAG, AT(peer.has_lost_entries),
     "Whether the member has lost entries that it had acknowledged."},
    {"repair_index", METRIC_GAUGE, UNIT_NONE, AT(peer.repair_index),
     "If the history of the member has diverged: the index that the log must reach before a "
     "snapshot can replace it. Otherwise 0."},
    {"sick", METRIC_TEXT, UNIT_NONE, AT(health_level),
     "The worst problem that makes the member a bad leader."},
    {0},
};
#undef AT

static const char *peer_state_name(enum raft_peer_state state)
{
    switch (state) {
    case RAFT_PROBE:
        return "probe";
    case RAFT_REPLICATE:
        return "replicate";
    case RAFT_SNAPSHOT:
        return "snapshot";
    }
    UNREACHABLE();
}

/* Until a member has acknowledged entries to a new leader, `match` is 0, although the member may
 * have nearly the whole log. The entries from `next` on are those that it is known to lack. */
static uint64_t count_lacking_entries(const struct raft_peer_status *peer, uint64_t last)
{
    bool is_known = peer->match > 0 || peer->state == RAFT_REPLICATE;
    return last - (is_known ? peer->match : peer->next - 1);
}

/* Only the leader knows the progress of the other members. */
static void collect_followers(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    REPLICAS_FOR_EACH(cluster->replicas, id) {
        struct raft_peer_status peers[RAFT_MEMBERS_MAX];
        size_t count = shard_peers(cluster_shard(cluster, id), peers);
        uint64_t last = shard_last_index(cluster_shard(cluster, id));
        for (const struct raft_peer_status *peer = peers; peer < peers + count; peer++) {
            ASSERT(peer->match <= last); /* `match` counts only entries of this leader's log */
            struct follower_values values = {
                .peer = *peer,
                .state = peer_state_name(peer->state),
                .role = peer->is_voter ? "voter" : "learner",
                .health_level = health_level_name(peer->health_level),
                .lag = count_lacking_entries(peer, last),
                .behind_ms = peer->behind_us / 1000,
                .silent_ms = ms_ago(cluster, peer->contact_us),
            };
            metrics_put_object(out, metric_number(id).text, metric_number(peer->id).text, &values);
        }
    }
}

void raft_add_metrics(struct cluster_state *cluster, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_RAFT, .rows = node_rows, .collect = collect_node},
        {.section = SECTION_RAFT, .rows = version_rows, .collect = collect_version},
        {.section = SECTION_RAFT, .rows = forwarded_rows, .collect = collect_forwarded},
        {.section = SECTION_STATS, .rows = traffic_rows, .collect = collect_traffic},
        {.section = SECTION_RAFT,
         .rows = link_rows,
         .collect = collect_links,
         .object = "link",
         .labels = {{.name = "node", .prefix = "link"}}},
        {.section = SECTION_RAFT,
         .rows = shard_rows,
         .collect = collect_shards,
         .object = "shard",
         .labels = {{.name = "shard", .prefix = "shard"}}},
        {.section = SECTION_RAFT,
         .rows = follower_rows,
         .collect = collect_followers,
         .object = "follower",
         .labels = {{.name = "shard", .prefix = "shard"}, {.name = "node", .prefix = "_peer"}}},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), cluster);
}
