/* The section "raft" of INFO, and the reply to RAFT INFO. Each line describes one object, with
 * comma-separated values:
 *
 *   shard0:role=leader,…        this node's copy of a shard
 *   shard0_peer2:state=…        another member of a shard that this node leads
 *   link2:linked=4,…            the links to another node */
#include "node/internal.h"

typedef unsigned long long ull;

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

/* Returns how many milliseconds have passed since the time boot_us. Returns -1 if boot_us is 0,
 * which means "never". */
static long long ms_ago(const struct node *node, uint64_t boot_us)
{
    if (boot_us == 0)
        return -1;
    return node->now.boot_us > boot_us ? (long long)((node->now.boot_us - boot_us) / 1000) : 0;
}

/* ---- shards ---- */

/* Appends a text as one value. Commas and '=' are replaced, because clients split lines at these
 * characters. */
static void append_value(struct buf *out, const char *text)
{
    ASSERT(text != NULL);
    for (; *text != 0; text++) {
        bool is_separator = *text == ',' || *text == '=';
        buf_append_u8(out, is_separator ? ';' : (uint8_t)*text < ' ' ? ' ' : (uint8_t)*text);
    }
}

/* Returns the state of the shard's rows as INFO shows it: whole, damaged or lost. */
static const char *rows_state_name(const struct node *node, uint32_t id)
{
    ASSERT(id < node->shard_count);
    if (shard_has_lost_rows(node->shards[id]))
        return "lost";
    return shard_damage_text(node->shards[id]) == NULL ? "whole" : "damaged";
}

/* Appends what the last start found in LevelDB and in the log, and how long recovery took. */
static void append_shard_start(struct buf *out, const struct node *node, uint32_t id)
{
    ASSERT(id < node->shard_count);
    struct shard_status status = shard_status(node->shards[id]);
    buf_printf(out, "cold_start_shard%u:start=%s", id, shard_start_text(status.start));
    if (status.start_reason[0] != 0) {
        buf_append_string(out, ",reason=");
        append_value(out, status.start_reason);
        buf_printf(out, ",reinstall_ms=%.3f", (double)status.reinstall_us / 1000);
    }
    buf_printf(out, ",applied=%llu,gap=%llu,open_ms=%.3f,replay_ms=%.3f\r\n",
               (ull)status.start_applied, (ull)status.start_replayed,
               (double)node->shard_open_us[id] / 1000, (double)status.replay_us / 1000);
}

/* Appends a line for each other member. A follower appends no lines, because only the leader knows
 * the progress of the members. */
static void append_followers(const struct node *node, uint32_t id, struct buf *out)
{
    ASSERT(id < node->shard_count);
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(node->shards[id], peers);
    uint64_t last = shard_last_index(node->shards[id]);
    for (size_t i = 0; i < count; i++) {
        ASSERT(peers[i].match <= last); /* `match` counts only entries of this leader's log */
        buf_printf(out,
                   "shard%u_peer%llu:state=%s,role=%s,match=%llu,lag=%llu,caught_up=%d,"
                   "heard_ms_ago=%lld,behind_ms=%llu,lost_entries=%d,sick=%s\r\n",
                   id, (ull)peers[i].id, peer_state_name(peers[i].state),
                   peers[i].is_voter ? "voter" : "learner", (ull)peers[i].match,
                   (ull)(last - peers[i].match), peers[i].is_caught_up ? 1 : 0,
                   ms_ago(node, peers[i].contact_us), (ull)peers[i].behind_us / 1000,
                   peers[i].has_lost_entries ? 1 : 0, sickness_name(peers[i].sickness));
    }
}

void node_append_shard_info(const struct node *node, uint32_t id, struct buf *out)
{
    ASSERT(id < node->shard_count);
    const struct shard *shard = node->shards[id];
    struct shard_status status = shard_status(shard);
    buf_printf(out,
               "shard%u:role=%s,term=%llu,last=%llu,commit=%llu,applied=%llu,flushed=%llu,"
               "mark=%llu,base=%llu,leader=%llu,lease=%d,campaigns=%llu,elections_won=%llu,"
               "step_downs=%llu,log_bytes=%llu,refused_entries=%llu,refused_messages=%llu,"
               "writes=%s,rows=%s\r\n",
               id, status.is_leader ? "leader" : "follower", (ull)status.term, (ull)status.last,
               (ull)status.commit, (ull)status.applied, (ull)status.flushed, (ull)status.mark,
               (ull)status.base, (ull)shard_leader(shard),
               shard_has_lease(shard, node->now.boot_us) ? 1 : 0, (ull)status.raft.campaigns,
               (ull)status.raft.elections_won, (ull)status.raft.step_downs, (ull)status.log_bytes,
               (ull)status.refused_entries, (ull)status.raft.messages_refused,
               health_find_stall(node->health, id).reason != NULL ? "stalled" : "ok",
               rows_state_name(node, id));
    append_shard_start(out, node, id);
    append_followers(node, id, out);
}

/* ---- the node ---- */

/* Returns "leader", "follower", or "mixed" if the node leads only some of the shards. */
static const char *role_name(const struct node *node)
{
    uint32_t leads = 0;
    for (uint32_t id = 0; id < node->shard_count; id++)
        leads += shard_lead_term(node->shards[id]) != 0;
    return leads == 0 ? "follower" : leads == node->shard_count ? "leader" : "mixed";
}

/* Appends the result of the start: the most severe recovery of all shards, and the number of
 * replayed entries. */
static void append_start_result(const struct node *node, struct buf *out)
{
    ASSERT(node->shard_count > 0);
    uint64_t replayed = 0;
    struct shard_status most = shard_status(node->shards[0]);
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct shard_status status = shard_status(node->shards[id]);
        replayed += status.start_replayed;
        if (status.start > most.start)
            most = status;
    }
    buf_printf(out, "cold_start:%s", shard_start_text(most.start));
    if (most.start == SHARD_START_REPLAYED)
        buf_printf(out, " %llu", (ull)replayed);
    if (most.start_reason[0] != 0) {
        buf_append_u8(out, ' ');
        append_value(out, most.start_reason);
    }
    buf_printf(out, "\r\ncold_start_us:%llu\r\n", (ull)node->open_us);
}

/* Appends election counters, summed over all shards. Frequent elections are a sign of a slow
 * network or a slow disk. */
static void append_election_counters(const struct node *node, struct buf *out)
{
    ASSERT(node->shard_count > 0);
    struct raft_counters sum = {0};
    uint64_t refused = 0;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        struct shard_status status = shard_status(node->shards[id]);
        sum.campaigns += status.raft.campaigns;
        sum.elections_won += status.raft.elections_won;
        sum.step_downs += status.raft.step_downs;
        refused += status.refused_entries;
    }
    buf_printf(out,
               "campaigns:%llu\r\nelections_won:%llu\r\nstep_downs:%llu\r\n"
               "refused_entries:%llu\r\n",
               (ull)sum.campaigns, (ull)sum.elections_won, (ull)sum.step_downs, (ull)refused);
}

/* ---- links ---- */

/* Appends a line for one other node. The field "error" has the reason why there is no link. */
static void append_link(const struct node *node, uint64_t peer, struct buf *out)
{
    ASSERT(peer != 0 && peer != node->identity.node_id);
    struct peers_status status;
    if (!peers_status(node->peers, peer, &status))
        return;
    int linked = 0; /* number of connected channels, at most 4 */
    size_t queued = 0;
    for (int i = 0; i < PEERS_CHANNELS; i++) {
        linked += status.is_linked[i];
        queued += status.queued[i];
    }
    buf_printf(out,
               "link%llu:linked=%d,rtt_us=%llu,heard_ms_ago=%lld,queued=%zu,links_made=%llu,"
               "dropped=%llu,refused=%llu,sent_bytes=%llu,received_bytes=%llu,error=%s\r\n",
               (ull)peer, linked, (ull)status.rtt_us, ms_ago(node, status.contact_us), queued,
               (ull)status.links, (ull)status.dropped, (ull)status.refused, (ull)status.sent_bytes,
               (ull)status.received_bytes, status.error);
}

/* Appends counters of all links, and a line for each other node. */
static void append_links(const struct node *node, struct buf *out)
{
    if (node->peers == NULL)
        return;
    struct peers_counters counters = peers_counters(node->peers);
    buf_printf(out,
               "links_connections_refused:%llu\r\nlinks_frames_refused:%llu\r\n"
               "links_frames_in:%llu\r\n"
               "links_frames_out:%llu\r\nlinks_pulses_sent:%llu\r\n",
               (ull)counters.connections_refused, (ull)counters.frames_refused,
               (ull)counters.frames_in, (ull)counters.frames_out, (ull)counters.pulses_sent);
    if (node->home != NULL)
        buf_printf(out, "forwarded_requests_open:%zu\r\n", home_open_count(node->home));
    for (size_t i = 0; i < peers_count(node->peers); i++)
        append_link(node, peers_node_at(node->peers, i), out);
}

/* Appends how many snapshots are being transferred, and how many were transferred. Many aborted
 * ones can mean that install-log-max is too low for the speed of the network. */
static void append_snapshot_counters(const struct node *node, struct buf *out)
{
    ASSERT(node->transfer != NULL);
    struct transfer_counts counts = transfer_counts(node->transfer);
    buf_printf(out,
               "snapshots_sending:%u\r\nsnapshots_receiving:%u\r\nsnapshots_sent:%llu\r\n"
               "snapshots_received:%llu\r\nsnapshots_aborted:%llu\r\n",
               counts.sending, counts.receiving, (ull)counts.sent, (ull)counts.received,
               (ull)counts.aborted);
}

void node_append_raft_info(struct buf *out, void *context)
{
    const struct node *node = context;
    ASSERT(node->membership != NULL);
    append_start_result(node, out);
    buf_printf(out,
               "raft_role:%s\r\nnode:%llu\r\nmembers:%u\r\njoining:%zu\r\nshards:%u\r\n"
               "cluster_id:%016llx\r\nstore_id:%016llx\r\n",
               role_name(node), (ull)node->identity.node_id, node_members(node)->count,
               membership_joining_count(node->membership), node->shard_count,
               (ull)node->identity.cluster_id, (ull)node->identity.store_id);
    buf_printf(out, "sick:%s\r\nhas_majority:%d\r\n", sickness_name(health_sickness(node->health)),
               health_has_majority(node->health) ? 1 : 0);
    append_election_counters(node, out);
    append_snapshot_counters(node, out);
    append_links(node, out);
    for (uint32_t id = 0; id < node->shard_count; id++)
        node_append_shard_info(node, id, out);
}
