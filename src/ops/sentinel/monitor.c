#include "ops/sentinel/monitor.h"

/* ---- the state of the members ---- */

static uint64_t own_node(const struct monitor *monitor)
{
    return monitor->cluster->identity->node_id;
}

static const struct monitor_peer *find_peer(const struct monitor *monitor, uint64_t node)
{
    for (size_t i = 0; i < COUNT_OF(monitor->peers) && node != 0; i++) {
        if (monitor->peers[i].node == node)
            return &monitor->peers[i];
    }
    return NULL;
}

static bool is_member(const struct monitor *monitor, uint64_t node)
{
    return members_find(cluster_members(monitor->cluster), node) != NULL;
}

/* If the node is new, replaces an unused place, or that of a former member without a link. */
static struct monitor_peer *find_or_add_peer(struct monitor *monitor, uint64_t node)
{
    struct monitor_peer *unused = NULL;
    for (size_t i = 0; i < COUNT_OF(monitor->peers); i++) {
        struct monitor_peer *peer = &monitor->peers[i];
        if (peer->node == node)
            return peer;
        if (unused == NULL && !peer->is_linked && !is_member(monitor, peer->node))
            unused = peer;
    }
    ASSERT(unused != NULL); /* The array has a place for each link and each member. */
    *unused = (struct monitor_peer){.node = node};
    return unused;
}

static bool has_contact(const struct monitor *monitor, uint64_t node)
{
    uint64_t contact_us;
    return cluster_is_linked(monitor->cluster, node, &contact_us) &&
           contact_us + MONITOR_SILENCE_MAX_US > monitor->cluster->now->boot_us;
}

/* health_has_majority changes a second later. In this second, a node that is cut off would name
 * itself, and its new epoch would move all clients when the node is connected again. */
static bool has_majority(const struct monitor *monitor)
{
    const struct members *members = cluster_members(monitor->cluster);
    uint32_t voters = 0, in_contact = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        voters += members->at[i].is_voter;
        in_contact += members->at[i].is_voter && has_contact(monitor, members->at[i].node);
    }
    return in_contact > voters / 2;
}

const struct sentinel_report *monitor_find_report(const struct monitor *monitor, uint64_t node)
{
    if (node == own_node(monitor))
        return &monitor->own;
    const struct monitor_peer *peer = find_peer(monitor, node);
    return peer != NULL && peer->has_report ? &peer->report : NULL;
}

bool monitor_is_up(const struct monitor *monitor, uint64_t node)
{
    const struct monitor_peer *peer = find_peer(monitor, node);
    bool has_reported = peer != NULL && peer->has_report && peer->has_reported;
    return is_member(monitor, node) &&
           (node == own_node(monitor) || (has_reported && has_contact(monitor, node)));
}

bool monitor_can_serve(const struct monitor *monitor, uint64_t node)
{
    return monitor_is_up(monitor, node) && monitor_find_report(monitor, node)->can_serve;
}

/* ---- the choice ---- */

/* Returns whether another node still has contact to the named one. If only one link is broken, its
 * two ends would otherwise take the name from each other for ever. */
static bool is_confirmed_by_peer(const struct monitor *monitor)
{
    for (size_t i = 0; i < COUNT_OF(monitor->peers); i++) {
        const struct monitor_peer *peer = &monitor->peers[i];
        if (peer->report.confirms_named && peer->report.epoch == monitor->own.epoch &&
            peer->report.named == monitor->own.named && monitor_is_up(monitor, peer->node))
            return true;
    }
    return false;
}

/* After its start, a node must not replace a choice that it has not received yet. */
static bool awaits_first_reports(const struct monitor *monitor)
{
    const struct members *members = cluster_members(monitor->cluster);
    for (uint32_t i = 0; i < members->count && monitor->own.epoch == 0; i++) {
        uint64_t node = members->at[i].node;
        const struct monitor_peer *peer = find_peer(monitor, node);
        if (node != own_node(monitor) && has_contact(monitor, node) &&
            (peer == NULL || !peer->has_reported))
            return true;
    }
    return false;
}

/* The leader is preferred, because it need not forward the requests. */
uint64_t monitor_find_successor(const struct monitor *monitor)
{
    const struct members *members = cluster_members(monitor->cluster);
    uint64_t leader = shard_leader(cluster_shard(monitor->cluster, 0)), lowest = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        uint64_t node = members->at[i].node;
        if (node == monitor->own.named || !monitor_can_serve(monitor, node))
            continue;
        if (node == leader)
            return node;
        lowest = lowest == 0 || node < lowest ? node : lowest;
    }
    return lowest;
}

static void request_reports(struct monitor *monitor)
{
    for (size_t i = 0; i < COUNT_OF(monitor->peers); i++)
        monitor->peers[i].needs_report = true;
}

static void set_choice(struct monitor *monitor, uint64_t epoch, uint64_t node)
{
    monitor->own.epoch = epoch;
    monitor->own.named = node;
    monitor->own.confirms_named = monitor_can_serve(monitor, node);
    monitor->has_news = true;
    request_reports(monitor);
}

void monitor_name(struct monitor *monitor, uint64_t node)
{
    ASSERT(node != 0);
    set_choice(monitor, monitor->own.epoch + 1, node);
}

static bool needs_successor(const struct monitor *monitor)
{
    return monitor->own.can_serve && !monitor_can_serve(monitor, monitor->own.named) &&
           !is_confirmed_by_peer(monitor) && !awaits_first_reports(monitor);
}

/* ---- sending ---- */

/* At most one report is unanswered, so a frozen node does not fill the link. */
static void send_report(struct monitor *monitor, struct monitor_peer *peer)
{
    if (!peer->is_linked || !peer->needs_report || peer->is_unanswered)
        return;
    struct buf bytes = {0};
    sentinel_report_append(&bytes, &monitor->own);
    bool is_sent = rpc_send(monitor->rpc, peer->node, RPC_SENTINEL, buf_bytes(&bytes));
    buf_free(&bytes);
    if (!is_sent)
        return; /* The next update tries again. */
    peer->needs_report = false;
    peer->is_unanswered = true;
    peer->sent_us = monitor->cluster->now->boot_us;
}

static bool are_addresses_equal(const struct sentinel_address *a, const struct sentinel_address *b)
{
    return a->data_port == b->data_port && a->sentinel_port == b->sentinel_port &&
           strcmp(a->host, b->host) == 0;
}

void monitor_update(struct monitor *monitor, const struct sentinel_address *address,
                    bool is_willing)
{
    struct sentinel_report *own = &monitor->own, before = *own;
    monitor->has_majority = has_majority(monitor);
    own->address = *address;
    own->can_serve = is_willing && monitor->has_majority && is_member(monitor, own_node(monitor));
    if (needs_successor(monitor))
        monitor_name(monitor, monitor_find_successor(monitor));
    own->confirms_named = monitor_can_serve(monitor, own->named);
    if (own->can_serve != before.can_serve || own->confirms_named != before.confirms_named ||
        !are_addresses_equal(address, &before.address))
        request_reports(monitor);
    for (size_t i = 0; i < COUNT_OF(monitor->peers); i++)
        send_report(monitor, &monitor->peers[i]);
    monitor->has_news = false;
}

bool monitor_verify_named(struct monitor *monitor, uint64_t since_us)
{
    if (monitor->own.named == own_node(monitor))
        return true;
    struct monitor_peer *peer = find_or_add_peer(monitor, monitor->own.named);
    if (peer->answered_us >= since_us && peer->report.epoch == monitor->own.epoch)
        return true;
    peer->needs_report |= peer->sent_us < since_us;
    send_report(monitor, peer);
    return false;
}

bool monitor_is_delivered(const struct monitor *monitor)
{
    for (size_t i = 0; i < COUNT_OF(monitor->peers); i++) {
        const struct monitor_peer *peer = &monitor->peers[i];
        if ((peer->needs_report || peer->is_unanswered) && monitor_is_up(monitor, peer->node))
            return false;
    }
    return true;
}

/* ---- receiving ---- */

/* Two nodes may choose at the same time. The lower node number then wins on all nodes. */
static bool is_newer_choice(const struct sentinel_report *a, const struct sentinel_report *b)
{
    return a->epoch > b->epoch || (a->epoch == b->epoch && a->named < b->named);
}

static enum rpc_outcome receive_report(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    struct monitor *monitor = ctx;
    struct sentinel_report report;
    buf_append_u8(answer, 1); /* A node without sentinel-port sends an empty answer. */
    if (!sentinel_report_decode(request->payload, &report))
        return RPC_MALFORMED;
    struct monitor_peer *peer = find_or_add_peer(monitor, request->node);
    /* A node that was still joining has discarded the earlier reports. */
    peer->needs_report |= !peer->has_report;
    peer->report = report;
    peer->has_report = peer->has_reported = monitor->has_news = true;
    if (is_newer_choice(&report, &monitor->own))
        set_choice(monitor, report.epoch, report.named);
    return RPC_ANSWERED;
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct monitor *monitor = ctx;
    struct monitor_peer *peer = find_or_add_peer(monitor, answer->node);
    peer->is_unanswered = false;
    peer->answered_us = peer->sent_us;
    monitor->has_news = true;
    if (answer->payload.size == 0 && !peer->has_reported) {
        peer->has_report = false;
        peer->has_reported = true;
    }
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct monitor *monitor = ctx;
    struct monitor_peer *peer = find_or_add_peer(monitor, node);
    peer->is_linked = is_up;
    peer->has_reported = false;
    peer->is_unanswered = false;
    peer->needs_report = monitor->has_news = true;
}

void monitor_init(struct monitor *monitor, const struct cluster_state *cluster, struct rpc *rpc)
{
    static const struct rpc_handler handler = {.name = "Sentinel",
                                               .on_request = receive_report,
                                               .on_answer = receive_answer,
                                               .on_link = handle_link};
    *monitor = (struct monitor){.cluster = cluster, .rpc = rpc, .has_news = true};
    rpc_register(rpc, RPC_SENTINEL, &handler, monitor);
}
