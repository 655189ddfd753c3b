/* Connects this node to the other nodes: the links, the messages between shards, the leaders
 * of the shards, and the agreement on the time. */
#include <stdio.h>

#include "base/util/mutants.h"
#include "exec/exec.h"
#include "exec/state/counters.h"
#include "exec/state/gate.h"
#include "exec/state/leader.h"
#include "exec/task/lend.h"
#include "exec/task/poison.h"
#include "node/address.h"
#include "node/internal.h"
#include "raft/membership/links.h"
#include "raft/wal/journal.h"
#include "router/forward/origin.h"
#include "server/resp/tls_settings.h"

enum {
    SILENT_US = 3000000, /* a link without messages for this long is closed and established again */
    /* Maximum number of entries in one append message; must equal the limit that the shard gives to
     * its Raft core. */
    APPEND_MAX = 256,
    QUIET_SHARDS = 16, /* with more shards, elections are logged at level verbose only */
    /* The clocks of all members and of this node. While a new node receives the log, the newest
     * member list in its log may be full and may not include this node yet. */
    CLOCKS_MAX = MEMBERS_MAX + 1,
};

/* ---- members ---- */

/* While the shards are not open yet, the only known members are the founders in quoin.id. */
const struct members *node_members(const struct node *node)
{
    const struct shard *first = replicas_find(&node->replicas, 0);
    return first != NULL ? shard_members(first) : &node->directory.identity.members;
}

/* While a new node receives the log, its newest member list may be empty or may have only the
 * founder. */
bool node_is_alone(const struct node *node)
{
    const struct members *members = node_members(node);
    return members->count == 1 && members->at[0].node == node_id(node);
}

/* ---- opening ---- */

/* Opens the port for other nodes. In simulators there is no port, and the simulator moves the bytes
 * between the nodes. */
static bool open_links(struct node *node, const struct members *listed, struct buf *error)
{
    ASSERT(node_id(node) != 0 && node->directory.identity.store_id != 0);
    const struct config *config = node->config;
    struct peers_options options = {
        .loop = node->options.has_sockets ? node->loop : NULL,
        .log = node->log,
        .listener_kind = NODE_SOURCE_PEER_LISTENER,
        .link_kind = NODE_SOURCE_PEER_LINK,
        .bind = (const char *const *)config->bind.items,
        .bind_count = config->bind.count,
        .port = address_peer_port(config, &node->directory.identity),
        .cluster_id = node->directory.identity.cluster_id,
        .node = node_id(node),
        .store_id = node->directory.identity.store_id,
        .incarnation = node->options.seed | 1, /* 0 is not a valid number of a process */
        .required_version = node->directory.identity.version.required,
        .secret = bytes_of_string(config->cluster_secret),
        .other_secret = bytes_of_string(config->cluster_secret_other),
        .refuses_formation = node->directory.has_quarantine,
        .epoch = node->directory.journal == NULL ? 0 : journal_epoch(node->directory.journal),
        .configured = *listed,
        .use_tls = config->tls_cluster || config->tls_replication,
        .tls_files = tls_settings_files(config),
        .tick_us = SHARD_HEARTBEAT_US,
        .silent_us = SILENT_US,
        .busy_max_us = (uint64_t)config->busy_max_ms * 1000,
        .seed = node->options.seed,
        .entry_part_size = node->options.entry_part_size,
        .has_thread = node->options.has_threads,
    };
    if (address_is_stated(config, &node->directory.identity))
        address_describe_node(config, &node->directory.identity, &options.address);
    if (address_overrides_announced_ip(config, &node->directory.identity))
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Configuration: cluster-announce-ip is ignored, because the directive cluster "
                  "lists this node as %s",
                  options.address.host);
    node->link_certificates = certificate_watch_begin(config);
    return peers_open(&node->peers, &options, node->now.boot_us, error);
}

/* A node that listens on all addresses guesses 127.0.0.1 as its own. */
static bool add_seeds(struct node *node, struct buf *error)
{
    struct members seeds;
    struct member self;
    if (!cluster_seeds_parse(node->config->join, &seeds, error))
        return false;
    address_describe_node(node->config, &node->directory.identity, &self);
    for (uint32_t i = 0; i < seeds.count; i++) {
        if (cluster_host_is_loopback(self.host) && !cluster_host_is_loopback(seeds.at[i].host)) {
            buf_printf(error,
                       "join: %s cannot reach this node at %s: set bind or cluster-announce-ip",
                       seeds.at[i].host, self.host);
            return false;
        }
        peers_add_seed(node->peers, &seeds.at[i]);
    }
    peers_set_applying(node->peers, seeds.count > 0);
    return true;
}

bool node_open_peers(struct node *node, struct buf *error)
{
    const struct config *config = node->config;
    bool has_secret = config->cluster_secret[0] != 0;
    struct members listed;
    /* The links come first: through them, a new node gets its cluster and then its log. */
    ASSERT(node->peers == NULL && node->wal == NULL);
    if (!has_secret && config->cluster[0] == 0 && config->join[0] == 0) {
        log_write(node->log, LOG_LEVEL_VERBOSE,
                  "Links: no cluster-secret is configured, so the port for other nodes is closed");
        return true;
    }
    /* Without a secret, anyone who can connect could pretend to be a member. */
    if (!has_secret) {
        buf_printf(error, "%s: needs a cluster-secret, the same on all nodes",
                   config->cluster[0] != 0 ? "cluster" : "join");
        return false;
    }
    if (node->options.has_sockets && address_peer_port(config, &node->directory.identity) == 0) {
        buf_printf(error, "cluster-port: port %lld + 10000 is not a valid port, configure one",
                   (long long)address_client_port(config));
        return false;
    }
    if (!cluster_list_parse(config->cluster, &listed, error) || !open_links(node, &listed, error) ||
        !add_seeds(node, error))
        return false;
    /* A node that has no members yet knows the other nodes only from this directive. */
    for (uint32_t i = 0; i < listed.count; i++) {
        if (listed.at[i].node != node_id(node))
            links_connect(node->peers, node->log, &listed.at[i]);
    }
    return true;
}

/* ---- receiving ---- */

/* True if this node has the shard. Another node may have applied a split before this one, or may
 * send any number (L11). */
static bool is_valid_shard(const struct node *node, uint32_t group)
{
    return group < node->replicas.shard_count;
}

/* Resets the state of a channel when its link is closed: Raft probes the logs again, and
 * snapshots are aborted. */
static void handle_link_down(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_LINK_DOWN && input->node != node_id(node));
    for (uint32_t id = 0; input->link.channel == PEERS_APPEND && id < node->replicas.shard_count;
         id++)
        shard_handle_link_down(node_shard(node, id), input->node);
    if (input->link.channel == PEERS_CONTROL)
        origin_handle_lost_node(node->origin, input->node);
    if (input->link.channel == PEERS_BULK)
        snapshots_handle_link_down(node->snapshots, node->now.boot_us, input->node);
}

/* True if the sender is a member of the shard with the same data directory, according to the newest
 * local configuration (L4). While this node was down, the number of a member may have been given to
 * a new node with an empty disk. The new node does not have the votes and entries that the old one
 * acknowledged, so its answers must not count. */
static bool is_from_member(const struct node *node, uint32_t group, const struct peers_input *input)
{
    ASSERT(group <
           node->replicas.shard_count); /* The caller has checked the received number (L11). */
    const struct members *members = shard_members(node_shard(node, group));
    if (NODE_MUTANT(replaced_disks_count))
        return true;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        if (member->node == input->node)
            return member->store_id == 0 || member->store_id == input->store_id;
    }
    return false;
}

/* True if a Raft message is a request, and false if it is an answer. Requests are accepted from
 * every linked node, because the local configuration may be out of date (thesis 4.1). Answers are
 * accepted only from members. */
static bool is_raft_request(enum raft_message_kind kind)
{
    switch (kind) {
    case RAFT_PRE_VOTE:
    case RAFT_VOTE:
    case RAFT_APPEND:
    case RAFT_HEARTBEAT:
    case RAFT_INSTALL:
    case RAFT_TIMEOUT_NOW:
        return true;
    case RAFT_PRE_VOTE_ANSWER:
    case RAFT_VOTE_ANSWER:
    case RAFT_APPEND_ANSWER:
    case RAFT_HEARTBEAT_ANSWER:
        return false;
    }
    return false; /* an unknown kind, which the Raft core refuses as well */
}

/* Passes a Raft message to its shard. A message that must not count is dropped without an answer,
 * as if the network had lost it. */
static void handle_message(struct node *node, struct peers_input *input)
{
    /* The handshake has proved who the sender is. The message itself does not name it. */
    ASSERT(input->kind == PEERS_IN_MESSAGE && input->raft.message.from == input->node);
    uint32_t group = input->raft.group;
    if (!is_valid_shard(node, group) ||
        !(is_raft_request(input->raft.message.kind) || is_from_member(node, group, input)))
        return;
    if (input->raft.message.kind == RAFT_HEARTBEAT_ANSWER &&
        peers_is_sending_entries(node->peers, input->node, group))
        shard_note_slow_append(node_shard(node, group), input->node);
    shard_handle_message(node_shard(node, group), node->now.boot_us, &input->raft.message,
                         input->raft.entries);
}

/* Handles a keepalive or an answer to a keepalive. An answer counts as contact with a voter, so it
 * is accepted only from members. The Raft core checks keepalives itself: it accepts them only from
 * the current leader. */
static void handle_keepalive(struct node *node, const struct peers_input *input)
{
    ASSERT(input->kind == PEERS_IN_KEEPALIVE || input->kind == PEERS_IN_KEEPALIVE_ANSWER);
    uint32_t group = input->keepalive.group;
    uint64_t now_us = node->now.boot_us, term = input->keepalive.term;
    if (!is_valid_shard(node, group))
        return;
    if (input->kind == PEERS_IN_KEEPALIVE)
        shard_handle_keepalive(node_shard(node, group), now_us, input->node, term);
    else if (is_from_member(node, group, input))
        shard_handle_keepalive_answer(node_shard(node, group), now_us, input->node, term);
}

/* Passes one input from another node to the component that handles it. */
static void handle_input(struct node *node, struct peers_input *input)
{
    ASSERT(input->node != 0 && input->node != node_id(node));
    peers_pass_to_rpc(node->peers, input);
    switch (input->kind) {
    case PEERS_IN_MESSAGE:
        handle_message(node, input);
        break;
    case PEERS_IN_KEEPALIVE:
    case PEERS_IN_KEEPALIVE_ANSWER:
        handle_keepalive(node, input);
        break;
    case PEERS_IN_NOTICE:
        node_handle_notice(node, input);
        break;
    case PEERS_IN_LINK_UP:
        upgrade_handle_link_up(node->upgrade, input->node);
        membership_handle_link_up(node->membership, input);
        break;
    case PEERS_IN_LINK_DOWN:
        handle_link_down(node, input);
        break;
    case PEERS_IN_APPEND_ROOM:
        REPLICAS_FOR_EACH(&node->replicas, id)
            shard_resume_append(node_shard(node, id), input->node);
        break;
    case PEERS_IN_REQUEST:
    case PEERS_IN_ANSWER:
        break; /* see rpc_register */
    case PEERS_IN_STREAM_OPEN:
    case PEERS_IN_STREAM_CHUNK:
    case PEERS_IN_STREAM_END:
    case PEERS_IN_STREAM_STOP:
        if (is_valid_shard(node, input->stream.group))
            snapshots_handle_input(node->snapshots, node->now.boot_us, input);
        else if (input->kind == PEERS_IN_STREAM_OPEN) /* The leader offers the snapshot again. */
            peers_stream_stop(node->peers, input->node, input->stream.stream, false);
        break;
    }
}

void node_handle_peer_input(struct node *node)
{
    ASSERT(node->peers == NULL || node->membership != NULL);
    struct peers_input input;
    if (node->peers == NULL)
        return;
    peers_tick(node->peers, node->now);
    /* No input may remain, because the links reuse the memory of the inputs in the next turn. */
    while (peers_next_input(node->peers, &input))
        handle_input(node, &input);
}

/* ---- sending ---- */

/* Sends an append message. The link accepts only a limited number of bytes per turn. Other entries
 * stay in the log, and the Raft core sends them later. */
static void send_append(struct node *node, uint32_t id, const struct raft_message *message)
{
    struct entry *scratch[APPEND_MAX];
    struct shard *shard = node_shard(node, id);
    uint32_t count = message->append.count;
    ASSERT(count <= APPEND_MAX && message->to != node_id(node));
    ASSERT(message->append.prev_index + count <= shard_last_index(shard));
    struct entry *const *entries =
        shard_get_entries(shard, message->append.prev_index + 1, count, scratch);
    struct raft_message stamped = *message;
    stamped.append.prev_stamp_us = shard_stamp_at_us(shard, message->append.prev_index);
    uint32_t sent = peers_send_append(node->peers, id, &stamped, entries, count);
    ASSERT(sent <= count);
    shard_note_append_sent(shard, message, sent);
}

/* True if the message is for a member, but the link leads to another data directory with the same
 * number. The links follow shard 0, so this happens in other shards while a member is replaced. The
 * commit index in the message is valid only for the log of the member (L4). */
static bool is_for_other_store(const struct node *node, uint32_t id,
                               const struct raft_message *message)
{
    const struct member *member = members_find(shard_members(node_shard(node, id)), message->to);
    if (member == NULL || member->store_id == 0 || !is_raft_request(message->kind) ||
        NODE_MUTANT(replaced_disks_count))
        return false;
    uint64_t linked = peers_store_id(node->peers, message->to);
    return linked != 0 && linked != member->store_id;
}

/* Queues the messages of a Raft core. A node without links drops them, as if the network were
 * down. */
static void send_messages(struct node *node, uint32_t id, const struct raft_ready *ready)
{
    for (size_t i = 0; node->peers != NULL && i < ready->message_count; i++) {
        const struct raft_message *message = &ready->messages[i];
        ASSERT(message->from == node_id(node) && message->to != message->from);
        bool is_dropped = is_for_other_store(node, id, message);
        if (message->kind != RAFT_APPEND && !is_dropped)
            peers_send_message(node->peers, id, message);
        else if (message->kind == RAFT_APPEND && !is_dropped)
            send_append(node, id, message);
        else if (message->kind == RAFT_APPEND)
            shard_note_append_sent(node_shard(node, id), message, message->append.count);
    }
}

/* Logs each change of this node's role, so that operators can follow elections. */
static void log_role_change(struct node *node, uint32_t id, const struct raft_ready *ready)
{
    if (!ready->role_changed)
        return;
    /* Without a majority, the pre-votes are repeated after each election timeout. */
    uint64_t pre_vote_term = ready->role == RAFT_PRE_CANDIDATE ? ready->term + 1 : 0;
    if (pre_vote_term != 0 && pre_vote_term == node->published[id].pre_vote_term)
        return;
    node->published[id].pre_vote_term = pre_vote_term;
    ASSERT(ready->role != RAFT_LEADER || ready->leader == node_id(node));
    enum log_level level =
        node->replicas.shard_count > QUIET_SHARDS ? LOG_LEVEL_VERBOSE : LOG_LEVEL_NOTICE;
    unsigned long long term = ready->term, leader = ready->leader;
    if (ready->role == RAFT_LEADER)
        log_write(node->log, level, "Shard %u: this node is the leader in term %llu", id, term);
    else if (ready->role == RAFT_PRE_CANDIDATE)
        log_write(node->log, level,
                  "Shard %u: no contact with a leader, requesting pre-votes (term %llu)", id, term);
    else if (ready->role == RAFT_CANDIDATE)
        log_write(node->log, level, "Shard %u: this node is a candidate in term %llu", id, term);
    else if (leader != 0)
        log_write(node->log, level, "Shard %u: following node %llu in term %llu", id, leader, term);
    else
        log_write(node->log, level, "Shard %u: no leader is known in term %llu", id, term);
    /* A single message of a faulty peer can raise the term to its limit. The shard continues to
     * work, but it cannot elect another leader, and only this line reports that. */
    if (ready->term >= RAFT_TERM_MAX)
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Shard %u: term %llu is the last Raft term (limit %llu): this shard can elect no "
                  "further leader. Copy the data to a new cluster while the shard has a leader",
                  id, term, (unsigned long long)RAFT_TERM_MAX);
}

static void log_lost_entries(const struct node *node, uint32_t id, const struct raft_ready *ready)
{
    for (size_t i = 0; i < ready->entries_lost_count; i++) {
        bool is_own = ready->entries_lost[i] == node_id(node);
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Shard %u: node %llu%s has lost log entries that it had acknowledged; the leader "
                  "sends them again. Its data directory was replaced by an older copy, or its disk "
                  "has lost writes",
                  id, (unsigned long long)ready->entries_lost[i], is_own ? " (this node)" : "");
    }
    if (ready->has_diverged)
        log_write(node->log, LOG_LEVEL_WARNING,
                  "Shard %u: the history of this node has diverged from that of the leader, node "
                  "%llu: nodes have lost acknowledged writes, by a power failure without "
                  "appendfsync always, or by an older copy of a data directory. This node serves "
                  "none of its data of the shard until a snapshot has replaced it "
                  "(conf/guide/failures.md)",
                  id, (unsigned long long)ready->leader);
}

/* Handles all output of the Raft core of one shard. Messages are queued first, because they use
 * memory of the Raft core, which is valid until shard_write_raft_output. */
static void handle_raft_output(struct node *node, uint32_t id)
{
    struct raft_ready ready;
    while (shard_next_raft_output(node_shard(node, id), node->now.boot_us, &ready)) {
        send_messages(node, id, &ready);
        log_role_change(node, id, &ready);
        log_lost_entries(node, id, &ready);
        uint64_t wanted[RAFT_MEMBERS_MAX];
        size_t wanted_count = ready.install_count;
        ASSERT(wanted_count <= RAFT_MEMBERS_MAX);
        memcpy(wanted, ready.installs, wanted_count * sizeof(*wanted));
        shard_write_raft_output(node_shard(node, id), &ready);
        for (size_t i = 0; i < wanted_count; i++)
            snapshots_send(node->snapshots, id, wanted[i]);
    }
}

/* All shards share a limit of bytes that are sent to a node in one turn. So each turn begins with
 * another shard. Otherwise a shard with many entries could prevent the others from sending. */
void node_handle_raft_output(struct node *node)
{
    uint32_t first = node->replicas.active_set == NULL ? 0 : node->replicas.active_set->first;
    for (uint32_t id = active_set_next_ticking(&node->replicas, first);
         id < node->replicas.shard_count; id = active_set_next_ticking(&node->replicas, id + 1))
        handle_raft_output(node, id);
    for (uint32_t id = active_set_next_ticking(&node->replicas, 0); id < first;
         id = active_set_next_ticking(&node->replicas, id + 1))
        handle_raft_output(node, id);
}

/* Sends everything that was queued in this turn. The messages of a turn are sent together, because
 * each write to a socket is a system call. */
void node_flush_links(struct node *node)
{
    if (node->peers != NULL)
        peers_flush(node->peers);
}

void node_flush_late_messages(struct node *node)
{
    /* With placement, late answers to the readers and cuts of other nodes may be queued, too. */
    if (placement_is_on(node->placement))
        node_flush_links(node);
    else if (node->peers != NULL)
        peers_flush_new_requests(node->peers);
}

/* ---- leaders ---- */

/* Writes the address to which clients are redirected, unless it is unknown. If the leader is not
 * in this node's log yet, its address is taken from the link to it. */
static void find_client_address(const struct node *node, uint32_t id, uint64_t leader,
                                char out[static PEERS_HOST_SIZE + 8])
{
    /* A node that redirected clients to itself would send them in a circle. */
    ASSERT(id < node->replicas.shard_count && leader != 0 && leader != node_id(node));
    const struct member *member = members_find(shard_members(node_shard(node, id)), leader);
    struct peers_status status;
    if (member != NULL && member->host[0] != 0)
        (void)snprintf(out, PEERS_HOST_SIZE + 8, "%s:%u", member->host, member->port);
    else if (node->peers != NULL && peers_status(node->peers, leader, &status) &&
             status.member.client_port != 0)
        (void)snprintf(out, PEERS_HOST_SIZE + 8, "%s:%u", status.member.host,
                       status.member.client_port);
}

/* Gives exec/ the address of the leader, to which it redirects clients. While the address is
 * unknown, each visit tries again, because a new link may have reported it. */
static void report_leader_to_exec(struct node *node, uint32_t id)
{
    const struct shard *shard = node_shard(node, id);
    struct shard_published *published = &node->published[id];
    uint64_t leader = shard_leader(shard), version = shard_members_version(shard);
    ASSERT(version >= published->members_version);
    /* This node executes the commands of its own shards, so it redirects nobody. */
    if (leader == node_id(node))
        leader = 0;
    if (leader == published->leader && version == published->members_version && leader != 0)
        return;
    char address[PEERS_HOST_SIZE + 8];
    address[0] = 0;
    if (leader != 0)
        find_client_address(node, id, leader, address);
    leader_set_address(node->exec, id, address);
    published->leader = address[0] == 0 ? 0 : leader;
    published->members_version = version;
    ASSERT(published->leader != node_id(node));
}

/* Reports to the links which shards this node leads. The thread that sends keepalives does so only
 * for these shards. */
static void report_lead_term_to_links(struct node *node, uint32_t id)
{
    uint64_t term = shard_lead_term(node_shard(node, id));
    if (node->peers == NULL || node->published[id].lead_term == term)
        return;
    ASSERT(term == 0 || term > node->published[id].lead_term);
    node->published[id].lead_term = term;
    peers_set_leadership(node->peers, id, term);
}

/* Steps down if half of the object ids of this term are used (L12). Each id contains the term, so
 * the next term has new ids. A single node steps down as well, and elects itself again. */
static void step_down_if_ids_run_out(struct node *node)
{
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        if (!shard_may_execute(node_shard(node, id)) || !counters_need_new_term(node->exec, id))
            continue;
        log_write(node->log, LOG_LEVEL_NOTICE,
                  "Shard %u: stepping down, since object ids of this term are running out", id);
        shard_resign(node_shard(node, id));
    }
}

/* An open entry has taken the next index. Then a later turn tries again. */
static void pad_log(struct node *node, uint32_t id)
{
    if (shard_needs_padding(node_shard(node, id)) && !lend_has_open_entry(node->exec, id))
        shard_pad_log(node_shard(node, id));
}

/* Lets raft/health/ look for problems, and tells exec/ which requests must not wait any longer. */
static void check_health(struct node *node)
{
    if (!health_step(node->health, node->now.boot_us))
        return;
    for (uint32_t id = 0; id < node->replicas.shard_count; id++) {
        struct health_stall stall = health_find_stall(node->health, id);
        gate_set_stall(node->exec, id,
                       (struct exec_stall){stall.reason, stall.is_commit, stall.is_cut_off,
                                           health_awaits_successor(node->health, id)});
    }
}

/* Neither of two clusters with the same past can know which one the operator wants, and each may
 * have writes that the other lacks. So both refuse their clients. Raft continues, because a cluster
 * without a leader would let the other one serve again. */
static void refuse_clients_beside_rival(struct node *node)
{
    peers_set_has_leader(node->peers, shard_leader(node_shard(node, 0)) != 0);
    if (!NODE_MUTANT(backups_make_two_serving_clusters))
        server_set_rival(node->server, peers_find_rival(node->peers));
}

void node_update_cluster(struct node *node)
{
    ACTIVE_SET_FOR_EACH(&node->replicas, id) {
        report_leader_to_exec(node, id);
        report_lead_term_to_links(node, id);
        pad_log(node, id);
    }
    check_health(node);
    step_down_if_ids_run_out(node);
    server_set_partial_transactions(node->server, exec_has_partial_transactions(node->exec) &&
                                                      !node->config->accept_partial_transactions);
    /* Without links there is no other member, but the child of a split still needs its clone. */
    if (node->peers == NULL) {
        if (node->replicas.shard_count > 1)
            snapshots_step(node->snapshots, node->now.boot_us, &node->limits.snapshots);
        return;
    }
    refuse_clients_beside_rival(node);
    node_audit_members(node);
    membership_update_links(node->membership);
    snapshots_step(node->snapshots, node->now.boot_us, &node->limits.snapshots);
    membership_step(node->membership, node->now.boot_us);
}

void node_continue_upgrade(struct node *node)
{
    /* A leader that may execute has applied the limit, if that is a setting of the cluster. */
    bool may_begin = shard_may_execute(node_shard(node, 0)) &&
                     stopping_phase(node->stopping) == STOPPING_NOT_YET;
    upgrade_step(node->upgrade, node->now.boot_us, (uint16_t)node->config->cluster_version_max,
                 may_begin);
}

/* ---- time ---- */

/* Inserts a clock into a sorted array, so that the median is the element in the middle. */
static void insert_sorted_clock(uint64_t *clocks, size_t *count, uint64_t clock)
{
    ASSERT(*count < CLOCKS_MAX);
    size_t at = (*count)++;
    for (; at > 0 && clocks[at - 1] > clock; at--)
        clocks[at] = clocks[at - 1];
    clocks[at] = clock;
}

/* Computes the median of the voters' clocks, with own_us for this node. Returns false while fewer
 * clocks than a quorum are known. */
static bool compute_median_clock(const struct node *node, uint64_t own_us, uint64_t *median)
{
    uint64_t clocks[CLOCKS_MAX];
    size_t count = 0, voters = 0;
    const struct members *members = node_members(node);
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i];
        voters += member->is_voter;
        if (!member->is_voter || member->node == node_id(node) || node->peers == NULL)
            continue;
        struct peers_clock clock = peers_clock(node->peers, member->node);
        ASSERT(clock.boot_us <= node->now.boot_us);
        /* The other clock has advanced since its time was received. */
        if (clock.wall_us != 0)
            insert_sorted_clock(clocks, &count,
                                clock.wall_us + (node->now.boot_us - clock.boot_us));
    }
    insert_sorted_clock(clocks, &count, own_us);
    *median = clocks[(count - 1) / 2];
    ASSERT(clocks[0] <= *median && *median <= clocks[count - 1]);
    return count > voters / 2;
}

void node_ignore_clock_jump(struct node *node)
{
    uint64_t median, expected_us = clock_guard_expected_us(node->clock_guard, node->now.boot_us);
    bool has_quorum = !node_is_alone(node) && compute_median_clock(node, expected_us, &median);
    node->now.wall_us = clock_guard_check(node->clock_guard, node->now, has_quorum ? median : 0,
                                          (uint64_t)node->config->clock_jump_max_s * 1000 * 1000);
}

bool node_limit_clock_skew(struct node *node)
{
    ASSERT(node->config->clock_skew_max_ms >= 0);
    uint64_t median;
    uint64_t skew = (uint64_t)node->config->clock_skew_max_ms * 1000;
    uint64_t wall = node->now.wall_us;
    if (node_is_alone(node) || NODE_MUTANT(clocks_are_not_compared))
        return true;
    if (!compute_median_clock(node, wall, &median))
        return false;
    /* A leader with a wrong clock would delete keys too early or too late on all nodes. */
    if (wall > median + skew)
        node->now.wall_us = median + skew;
    else if (wall + skew < median)
        node->now.wall_us = median - skew;
    return true;
}
