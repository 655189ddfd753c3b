/* Each node reports some of its settings to all members: on each new link, when they change, and
 * once per second. The repetition covers full queues and nodes that joined later.
 *
 * The appendfsync mode is reported because an acknowledged write is only as durable as its weakest
 * copy, so INFO shows the weakest mode. The TLS port is reported because the Raft log has only one
 * port for each member, but clients with TLS need another one. */
#include "base/util/endian.h"
#include "raft/membership/internal.h"

enum { SEND_US = 1000000 };

void membership_set_own_tls_port(struct membership *membership, uint16_t port)
{
    membership->own_tls_port = port;
}

static struct report own_report(const struct membership *membership)
{
    return (struct report){.node = membership->options.identity->node_id,
                           .mode = wal_sync_mode(membership->options.wal),
                           .tls_port = membership->own_tls_port};
}

static void send_report(const struct membership *membership, uint64_t node)
{
    struct report report = own_report(membership);
    uint8_t mode = (uint8_t)report.mode, port[sizeof(uint16_t)];
    put_le16(port, report.tls_port);
    struct rpc *rpc = peers_rpc(membership->options.peers);
    (void)rpc_send(rpc, node, RPC_SYNC_MODE, bytes_of(&mode, 1));
    (void)rpc_send(rpc, node, RPC_TLS_PORT, bytes_of(port, sizeof(port)));
}

void reports_send(struct membership *membership)
{
    struct report current = own_report(membership);
    const struct report *sent = &membership->sent_report;
    ASSERT(membership->now_us >= membership->report_sent_us);
    if (membership->now_us - membership->report_sent_us < SEND_US && sent->mode == current.mode &&
        sent->tls_port == current.tls_port)
        return;
    membership->report_sent_us = membership->now_us;
    membership->sent_report = current;
    const struct members *members = membership_first_shard_members(membership);
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].node != current.node)
            send_report(membership, members->at[i].node);
    }
}

/* Returns the report of the node. If there is none yet, replaces an unused one, or that of a node
 * which is not a member any more. */
static struct report *find_or_add_report(struct membership *membership, uint64_t node)
{
    ASSERT(node != membership->options.identity->node_id); /* own settings are never reports */
    const struct members *members = membership_first_shard_members(membership);
    struct report *place = &membership->reports[0];
    for (size_t i = 0; i < PEERS_MAX; i++) {
        struct report *known = &membership->reports[i];
        if (known->node == node)
            return known;
        if (known->node == 0 || members_find(members, known->node) == NULL)
            place = known;
    }
    *place = (struct report){.node = node};
    return place;
}

static void set_mode(struct report *report, uint8_t mode)
{
    report->has_mode = mode <= WAL_SYNC_NO; /* A later version may have more modes. */
    if (report->has_mode)
        report->mode = (enum wal_sync)mode;
}

static enum rpc_outcome receive_report(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    struct bytes payload = request->payload;
    if (request->kind == RPC_SYNC_MODE && payload.size == 1)
        set_mode(find_or_add_report(ctx, request->node), payload.data[0]);
    else if (request->kind == RPC_TLS_PORT && payload.size == sizeof(uint16_t))
        find_or_add_report(ctx, request->node)->tls_port = get_le16(payload.data);
    return RPC_ANSWERED;
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    if (is_up)
        send_report(ctx, node);
}

void reports_register(struct membership *membership)
{
    static const struct rpc_handler handler = {.name = "Membership", .on_request = receive_report};
    static const struct rpc_handler with_links = {
        .name = "Membership", .on_request = receive_report, .on_link = handle_link};
    rpc_register(peers_rpc(membership->options.peers), RPC_SYNC_MODE, &handler, membership);
    rpc_register(peers_rpc(membership->options.peers), RPC_TLS_PORT, &with_links, membership);
}

enum wal_sync membership_weakest_sync(const struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    enum wal_sync weakest = wal_sync_mode(membership->options.wal);
    for (size_t i = 0; i < PEERS_MAX; i++) {
        const struct report *known = &membership->reports[i];
        const struct member *member = members_find(members, known->node);
        if (member != NULL && member->is_voter && known->mode > weakest)
            weakest = known->mode;
    }
    return weakest;
}

static bool has_sync_mode(const struct membership *membership, uint64_t node)
{
    for (size_t i = 0; i < PEERS_MAX; i++) {
        if (membership->reports[i].node == node)
            return membership->reports[i].has_mode;
    }
    return node == membership->options.identity->node_id;
}

bool membership_has_all_sync_modes(const struct membership *membership)
{
    const struct members *members = membership_first_shard_members(membership);
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].is_voter && !has_sync_mode(membership, members->at[i].node))
            return false;
    }
    return true;
}

uint16_t membership_tls_port(const struct membership *membership, uint64_t node)
{
    if (node == membership->options.identity->node_id)
        return membership->own_tls_port;
    for (size_t i = 0; i < PEERS_MAX; i++) {
        if (membership->reports[i].node == node)
            return membership->reports[i].tls_port;
    }
    return 0;
}
