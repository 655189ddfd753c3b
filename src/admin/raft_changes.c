/* The RAFT commands, with which operators change the cluster.
 *
 * While a command runs, its shard may have an open entry, which already has the next log index. So
 * these functions only request a change of members. membership/ proposes it later, when there is no
 * open entry. */
#include <stdarg.h>
#include <stdio.h>

#include "commands/call.h"
#include "node/internal.h"

typedef unsigned long long ull;

/* ---- arguments ---- */

/* Parses a node number. The directives `node` and `cluster` accept only 31 bits, although Raft ids
 * have 64. */
static bool parse_node_argument(struct call *c, int at, uint64_t *id)
{
    ASSERT(at < c->argc);
    int64_t number;
    if (!call_parse_int_range(c, at, 1, INT32_MAX, &number,
                              "ERR node must be a number from 1 to 2147483647"))
        return false;
    *id = (uint64_t)number;
    return true;
}

/* Parses a shard number. The number becomes an index of node->shards, so it is checked here. */
static bool parse_shard_argument(const struct node *node, struct call *c, int at, uint32_t *id)
{
    ASSERT(at < c->argc);
    int64_t number;
    if (!call_parse_int(c, at, &number))
        return false;
    if (number < 0 || number >= node->shard_count) {
        call_error(c, "ERR shard must be a number from 0 to %u", node->shard_count - 1);
        return false;
    }
    *id = (uint32_t)number;
    return true;
}

/* Returns false, after an error reply, if the command has too many arguments. The command table has
 * only the minimum number. */
static bool check_argument_count(struct call *c, int argc_max)
{
    ASSERT(c->argc >= 2); /* the words RAFT and INFO, for example */
    if (c->argc <= argc_max)
        return true;
    call_error(c, "ERR wrong number of arguments for 'raft|%s' command", c->command->name);
    return false;
}

/* ---- leadership ---- */

/* Replies with an error that names the address of the leader, because only the leader can execute
 * the command. */
static void reply_not_leader(const struct node *node, struct call *c, uint32_t id)
{
    ASSERT(id < node->shard_count && !shard_may_execute(node->shards[id]));
    uint64_t leader = shard_leader(node->shards[id]);
    const struct member *member = members_find(shard_members(node->shards[id]), leader);
    if (leader == node->identity.node_id)
        call_error(c, "ERR this node is becoming the leader of shard %u, try again", id);
    else if (member != NULL && member->host[0] != 0)
        call_error(c, "ERR this node does not lead shard %u, send the command to %s:%u", id,
                   member->host, member->port);
    else
        call_error(c, "ERR no leader of shard %u is known here, try again", id);
}

/* Returns false, after an error reply, if this node does not lead the shard. Only the leader can
 * change the members, and only the leader knows whether another member has caught up. */
static bool check_is_leader(const struct node *node, struct call *c, uint32_t id)
{
    ASSERT(id < node->shard_count);
    if (shard_may_execute(node->shards[id]))
        return true;
    reply_not_leader(node, c, id);
    return false;
}

/* ---- members ---- */

/* Replies with OK, or with the reason why membership/ has refused the request. Frees `error`. */
static void reply_ok_or_error(struct call *c, bool is_done, struct buf *error)
{
    ASSERT(is_done || error->size > 0);
    if (is_done)
        reply_ok(&c->reply);
    else
        call_error(c, "ERR %.*s", (int)error->size, (const char *)error->data);
    buf_free(error);
}

/* RAFT ADD node host:port[@peer-port]. The node need not run yet: it joins as soon as there is a
 * link to it. */
static void add_node(struct node *node, struct call *c)
{
    ASSERT(c->argc == 4);
    struct member member = {0};
    struct buf error = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id))
        return;
    if (!cluster_address_parse(c->argv[3], &member)) {
        call_error(c, "ERR address must be host:port or host:port@peer-port");
        return;
    }
    /* The leader of shard 0 decides about members. The other shards then change theirs to match. */
    if (!check_is_leader(node, c, 0))
        return;
    member.node = id;
    bool is_done = membership_add_node(node->membership, node->now.boot_us, &member, &error);
    reply_ok_or_error(c, is_done, &error);
}

/* RAFT REMOVE node. OK means that the removal has begun; RAFT MEMBERS shows when it is complete. */
static void remove_node(struct node *node, struct call *c)
{
    ASSERT(c->argc == 3);
    struct buf error = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id) || !check_is_leader(node, c, 0))
        return;
    bool is_done = membership_remove_node(node->membership, node->now.boot_us, id, &error);
    reply_ok_or_error(c, is_done, &error);
}

/* Finds another member of a shard that this node leads. Returns false if there is no such
 * member. */
static bool find_other_member(const struct node *node, uint32_t shard, uint64_t id,
                              struct raft_peer_status *out)
{
    ASSERT(shard < node->shard_count && id != node->identity.node_id);
    ASSERT(shard_may_execute(node->shards[shard])); /* a follower would find no other member */
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(node->shards[shard], peers);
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
static void promote_node(struct node *node, struct call *c)
{
    ASSERT(c->argc == 3);
    struct raft_peer_status peer = {0};
    uint64_t id;
    if (!parse_node_argument(c, 2, &id) || !check_is_leader(node, c, 0))
        return;
    bool is_us = id == node->identity.node_id;
    if (!is_us && !find_other_member(node, 0, id, &peer)) {
        call_error(c, "ERR node %llu is not a member", (ull)id);
    } else if (is_us || peer.is_voter) {
        call_error(c, "ERR node %llu is already a voter", (ull)id);
    } else if (membership_is_leaving(node->membership, id)) {
        call_error(c, "ERR node %llu is being removed", (ull)id);
    } else if (!peer.is_caught_up) {
        call_error(c, "ERR node %llu has not caught up; it becomes a voter as soon as it has",
                   (ull)id);
    } else {
        membership_propose_soon(node->membership);
        reply_ok(&c->reply);
    }
}

/* ---- RAFT TRANSFER ---- */

static const char IS_SICK[] = "is sick";

/* Begins to transfer the leadership of a shard to the node `to`. Returns NULL, or the reason why
 * this is impossible. */
static const char *begin_leadership_transfer(struct node *node, uint32_t shard, uint64_t to)
{
    ASSERT(to != 0 && shard_may_execute(node->shards[shard]));
    struct raft_peer_status peer;
    if (to == node->identity.node_id)
        return "is already the leader";
    if (!find_other_member(node, shard, to, &peer))
        return "is not a member";
    if (!peer.is_voter)
        return "is a learner and cannot lead";
    if (!membership_can_reach(node->membership, node->now.boot_us, to))
        return "is not reachable";
    if (peer.sickness != SICKNESS_NONE)
        return IS_SICK;
    switch (shard_transfer_leadership(node->shards[shard], node->now.boot_us, to)) {
    case RAFT_OK:
        log_write(node->log, LOG_LEVEL_NOTICE,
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

/* Replies to RAFT TRANSFER. OK means only that the transfer has begun: the other node still has to
 * win an election. */
static void reply_transfer(struct node *node, struct call *c, uint32_t shard, uint64_t to,
                           const char *error)
{
    ASSERT(to != 0);
    struct raft_peer_status peer;
    if (error == NULL)
        reply_ok(&c->reply);
    else if (error == IS_SICK && find_other_member(node, shard, to, &peer))
        call_error(c, "ERR shard %u: node %llu %s: %s", shard, (ull)to, error,
                   sickness_text(peer.sickness));
    else
        call_error(c, "ERR shard %u: node %llu %s", shard, (ull)to, error);
}

void node_transfer_leaderships(struct node *node, struct call *c, uint64_t to)
{
    ASSERT(to != 0);
    uint32_t begun = 0, failed_shard = 0;
    const char *failed = NULL;
    for (uint32_t id = 0; id < node->shard_count; id++) {
        if (!shard_may_execute(node->shards[id]))
            continue;
        const char *error = begin_leadership_transfer(node, id, to);
        begun += error == NULL;
        if (error != NULL && failed == NULL) {
            failed = error;
            failed_shard = id;
        }
    }
    if (begun == 0 && failed == NULL)
        call_error(c, "ERR this node leads no shard");
    else
        reply_transfer(node, c, failed_shard, to, begun > 0 ? NULL : failed);
}

/* RAFT TRANSFER [shard] node. */
static void transfer_leadership(struct node *node, struct call *c)
{
    ASSERT(c->argc >= 3);
    uint32_t shard = 0;
    uint64_t to;
    /* The node is the last argument, with or without a shard before it. */
    if (!check_argument_count(c, 4) || !parse_node_argument(c, c->argc - 1, &to))
        return;
    if (c->argc == 3) {
        node_transfer_leaderships(node, c, to);
        return;
    }
    if (parse_shard_argument(node, c, 2, &shard) && check_is_leader(node, c, shard))
        reply_transfer(node, c, shard, to, begin_leadership_transfer(node, shard, to));
}

/* ---- snapshots ---- */

/* RAFT SNAPSHOT [shard]. Requests flushes until the snapshot mark has reached the current applied
 * index. A restart then replays no entry up to this index. */
static void request_snapshot(struct node *node, struct call *c)
{
    ASSERT(node->marks_wanted != NULL);
    uint32_t first = 0, last = node->shard_count - 1;
    if (!check_argument_count(c, 3))
        return;
    if (c->argc == 3) {
        if (!parse_shard_argument(node, c, 2, &first))
            return;
        last = first;
    }
    ASSERT(first <= last && last < node->shard_count);
    for (uint32_t id = first; id <= last; id++)
        node->marks_wanted[id] = shard_applied_index(node->shards[id]);
    reply_ok(&c->reply);
}

/* ---- RAFT INFO and MEMBERS ---- */

/* RAFT INFO [shard]. */
static void reply_raft_info(struct node *node, struct call *c)
{
    struct buf text = {0};
    uint32_t shard;
    if (!check_argument_count(c, 3))
        return;
    if (c->argc == 3) {
        if (!parse_shard_argument(node, c, 2, &shard))
            return;
        node_append_shard_info(node, shard, &text);
    } else {
        node_append_raft_info(&text, node);
    }
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

/* Appends a name and a number to the map that describes one member. */
static void reply_int_field(struct call *c, const char *name, int64_t value)
{
    ASSERT(name != NULL);
    reply_bulk_string(&c->reply, name);
    reply_int(&c->reply, value);
}

static void reply_text_field(struct call *c, const char *name, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Appends a name and a text to the map that describes one member. The longest text is an address: a
 * host name, a colon and a port. */
static void reply_text_field(struct call *c, const char *name, const char *format, ...)
{
    char text[MEMBERS_HOST_MAX + 32];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    ASSERT(size >= 0 && (size_t)size < sizeof(text)); /* a truncated address would be wrong */
    reply_bulk_string(&c->reply, name);
    reply_bulk_string(&c->reply, text);
}

/* Appends the fields of one member. "linked" is 1 if all four channels are connected, and always
 * for this node. */
static void reply_member(const struct node *node, struct call *c, const struct member *member,
                         const char *role)
{
    ASSERT(member->node != 0 && role != NULL);
    struct peers_status status = {0};
    bool is_us = member->node == node->identity.node_id;
    bool is_known =
        !is_us && node->peers != NULL && peers_status(node->peers, member->node, &status);
    bool is_linked = is_us || is_known;
    for (int i = 0; is_known && i < PEERS_CHANNELS; i++)
        is_linked &= status.is_linked[i];
    int64_t contact_ms = is_us ? 0 : -1; /* -1: this node has received no message from it */
    if (is_known && status.contact_us != 0 && node->now.boot_us >= status.contact_us)
        contact_ms = (int64_t)((node->now.boot_us - status.contact_us) / 1000);
    reply_map(&c->reply, 8);
    reply_int_field(c, "node", (int64_t)member->node);
    reply_text_field(c, "address", "%s:%u", member->host, member->port);
    reply_int_field(c, "peer-port", member->peer_port);
    reply_text_field(c, "role", "%s", role);
    reply_text_field(c, "store-id", "%016llx", (ull)member->store_id);
    reply_int_field(c, "leads", membership_count_led_shards(node->membership, member->node));
    reply_int_field(c, "linked", is_linked ? 1 : 0);
    reply_int_field(c, "heard-ms-ago", contact_ms);
}

/* True if the node is a voter of every shard. RAFT MEMBERS shows a node as a voter only then,
 * because operators remove an old member as soon as the new one is a voter. A member list that does
 * not include the local node is out of date and is ignored. */
static bool is_voter_of_all_shards(const struct node *node, uint64_t id)
{
    ASSERT(id != 0);
    for (uint32_t shard = 0; shard < node->shard_count; shard++) {
        struct members members = *shard_members(node->shards[shard]);
        const struct member *member = members_find(&members, id);
        bool is_voter = member != NULL && member->is_voter;
        if (!is_voter && members_find(&members, node->identity.node_id) != NULL)
            return false;
    }
    return true;
}

/* Returns the role that RAFT MEMBERS shows. A leaving member has a role of its own, although the
 * log still has it as a voter or learner. */
static const char *role_name_of(const struct node *node, const struct member *member)
{
    ASSERT(member->node != 0);
    if (membership_is_leaving(node->membership, member->node))
        return "leaving";
    return member->is_voter && is_voter_of_all_shards(node, member->node) ? "voter" : "learner";
}

/* Returns the members that were removed from shard 0 but not yet from all other shards. */
static struct members partly_removed_members(const struct node *node)
{
    ASSERT(node->shard_count > 0);
    struct members left = {0};
    const struct members *first = node_members(node);
    for (uint32_t shard = 1; shard < node->shard_count; shard++) {
        const struct members *members = shard_members(node->shards[shard]);
        for (uint32_t i = 0; i < members->count && left.count < MEMBERS_MAX; i++) {
            uint64_t id = members->at[i].node;
            if (members_find(first, id) == NULL && members_find(&left, id) == NULL)
                left.at[left.count++] = members->at[i];
        }
    }
    return left;
}

/* RAFT MEMBERS. The reply has the members of shard 0, then nodes that are still being removed from
 * other shards, then nodes that are joining. */
static void reply_members(const struct node *node, struct call *c)
{
    ASSERT(node->membership != NULL);
    const struct members *members = node_members(node);
    struct members left = partly_removed_members(node);
    size_t joining = 0, joining_max = membership_joining_count(node->membership);
    for (size_t i = 0; i < joining_max; i++)
        joining += members_find(members, membership_joining_at(node->membership, i)->node) == NULL;
    reply_array(&c->reply, members->count + left.count + joining);
    for (uint32_t i = 0; i < members->count; i++)
        reply_member(node, c, &members->at[i], role_name_of(node, &members->at[i]));
    for (uint32_t i = 0; i < left.count; i++)
        reply_member(node, c, &left.at[i], "leaving");
    for (size_t i = 0; i < joining_max; i++) {
        const struct member *member = membership_joining_at(node->membership, i);
        if (members_find(members, member->node) == NULL)
            reply_member(node, c, member, "joining");
    }
}

/* ---- registration ---- */

/* Executes FAILOVER or a subcommand of RAFT or CLUSTER; the server calls this function (admin_fn).
 */
static void handle_admin_request(void *ctx, struct call *c, enum admin_request what)
{
    ASSERT(c->argc >= 2 || what == ADMIN_FAILOVER);
    struct node *node = ctx;
    switch (what) {
    case ADMIN_CLUSTER_COUNT_FAILURE_REPORTS:
    case ADMIN_CLUSTER_INFO:
    case ADMIN_CLUSTER_LINKS:
    case ADMIN_CLUSTER_MYID:
    case ADMIN_CLUSTER_MYSHARDID:
    case ADMIN_CLUSTER_NODES:
    case ADMIN_CLUSTER_REPLICAS:
    case ADMIN_CLUSTER_SHARDS:
    case ADMIN_CLUSTER_SLOTS:
        node_reply_cluster_command(node, c, what);
        break;
    case ADMIN_FAILOVER:
        node_fail_over(node, c);
        break;
    case ADMIN_RAFT_ADD:
        add_node(node, c);
        break;
    case ADMIN_RAFT_INFO:
        reply_raft_info(node, c);
        break;
    case ADMIN_RAFT_MEMBERS:
        reply_members(node, c);
        break;
    case ADMIN_RAFT_PROMOTE:
        promote_node(node, c);
        break;
    case ADMIN_RAFT_REMOVE:
        remove_node(node, c);
        break;
    case ADMIN_RAFT_SNAPSHOT:
        request_snapshot(node, c);
        break;
    case ADMIN_RAFT_TRANSFER:
        transfer_leadership(node, c);
        break;
    }
}

void node_register_admin(struct node *node)
{
    ASSERT(node->server != NULL && node->membership != NULL);
    server_register_admin_function(node->server, handle_admin_request, node);
}
