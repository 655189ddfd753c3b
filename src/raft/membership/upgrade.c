/* Collects the status of the other nodes, lets version_plan.c decide, and stores the result. The
 * status is sent in the turn in which it changes or a link comes up. So it precedes all requests
 * and answers on this link that rely on the version. */
#include "raft/membership/upgrade.h"

#include "base/util/mem.h"
#include "base/util/steps.h"
#include "raft/membership/version_plan.h"

enum {
    STEP_US = 100000,
    RETRY_US = 1000000, /* after quoin.id could not be written */
    NODES_MAX = PEERS_MAX + 1,
};

/* What was exchanged on the forward link to one node. */
struct exchange {
    uint64_t node; /* 0: this element is unused */
    struct version_status received, sent;
};

struct upgrade {
    struct upgrade_options options;
    struct version_status own;
    struct exchange exchanges[RPC_NODES_MAX];
    uint64_t now_us, step_at_us;
    struct upgrade_progress logged;
};

/* ---- the nodes of this node ---- */

struct nodes {
    uint64_t at[NODES_MAX];
    size_t count;
};

/* A node beyond the limit has no link. The last element is then such a node as well. */
static void add_node(const struct upgrade *upgrade, struct nodes *nodes, uint64_t node)
{
    bool is_new = node != upgrade->options.identity->node_id && nodes->count < NODES_MAX;
    for (size_t i = 0; is_new && i < nodes->count; i++)
        is_new = nodes->at[i] != node;
    if (is_new)
        nodes->at[nodes->count++] = node;
}

static struct nodes list_nodes(const struct upgrade *upgrade)
{
    const struct upgrade_options *options = &upgrade->options;
    struct nodes nodes = {0};
    for (size_t i = 0; options->peers != NULL && i < peers_count(options->peers); i++)
        add_node(upgrade, &nodes, peers_node_at(options->peers, i));
    REPLICAS_FOR_EACH(options->replicas, id) {
        const struct members *members = shard_members(replicas_get(options->replicas, id));
        for (uint32_t i = 0; i < members->count; i++)
            add_node(upgrade, &nodes, members->at[i].node);
    }
    return nodes;
}

/* Returns the position of the node, or RPC_NODES_MAX. */
static size_t find_exchange(const struct upgrade *upgrade, uint64_t node)
{
    size_t at = 0;
    while (at < RPC_NODES_MAX && upgrade->exchanges[at].node != node)
        at++;
    return at;
}

static struct version_status status_of(const struct upgrade *upgrade, uint64_t node)
{
    size_t at = find_exchange(upgrade, node);
    return at < RPC_NODES_MAX ? upgrade->exchanges[at].received : (struct version_status){0};
}

/* ---- storing a version ---- */

static void log_rise(struct log *log, struct cluster_version old, struct cluster_version next)
{
    if (next.required > old.required)
        log_write(log, LOG_LEVEL_NOTICE,
                  "Upgrade: programs older than " VERSION_FORMAT " are refused from now on",
                  VERSION_PARTS(next.required));
    if (next.used > old.used)
        log_write(log, LOG_LEVEL_NOTICE, "Upgrade: the cluster has version " VERSION_FORMAT,
                  VERSION_PARTS(next.used));
}

static bool store_version(struct upgrade *upgrade, struct cluster_version version)
{
    const struct upgrade_options *options = &upgrade->options;
    struct cluster_version stored = options->identity->version;
    if (version.required == stored.required && version.used == stored.used)
        return true;
    ASSERT(version.required >= stored.required && version.used >= stored.used);
    struct identity next = *options->identity;
    next.version = version;
    struct buf error = {0};
    enum identity_err err =
        DURABLE_STEP(version_stored, identity_write(options->disk, options->dir, &next, &error));
    if (err != IDENTITY_OK)
        log_write_limited(options->log, upgrade->now_us, LOG_LEVEL_WARNING,
                          "Upgrade: cannot store the version of the cluster, trying again: %.*s",
                          (int)error.size, (const char *)error.data);
    buf_free(&error);
    if (err != IDENTITY_OK)
        return false;
    log_rise(options->log, stored, version);
    *options->identity = next;
    upgrade->own.required = version.required;
    upgrade->own.used = version.used;
    if (options->peers != NULL)
        peers_require_version(options->peers, version.required);
    return true;
}

/* The node may send new formats at once. Until quoin.id is written, an old program could open the
 * directory with them, so the links are closed if that fails. */
void upgrade_handle_link_up(struct upgrade *upgrade, uint64_t node)
{
    struct peers *peers = upgrade->options.peers;
    struct cluster_version version = upgrade->options.identity->version;
    version.required = version_max(version.required, peers_versions(peers, node).required);
    if (!store_version(upgrade, version))
        peers_drop_links(peers, node);
}

/* ---- progress ---- */

static enum upgrade_state state_of(const struct upgrade *upgrade, uint64_t node)
{
    const struct peers *peers = upgrade->options.peers;
    uint16_t newest = peers == NULL ? 0 : peers_versions(peers, node).newest;
    uint16_t allowed = status_of(upgrade, node).allowed;
    if (newest != 0 && newest <= upgrade->own.used)
        return UPGRADE_OLD_NODE;
    if (allowed == 0)
        return UPGRADE_NO_LINK;
    return allowed <= upgrade->own.used && upgrade->own.required == upgrade->own.used
               ? UPGRADE_HELD
               : UPGRADE_RISING;
}

struct upgrade_progress upgrade_progress(const struct upgrade *upgrade)
{
    struct version_status own = upgrade->own;
    if (own.used == VERSION_NEWEST)
        return (struct upgrade_progress){UPGRADE_COMPLETE, 0};
    if (own.allowed <= own.used && own.required == own.used)
        return (struct upgrade_progress){UPGRADE_HELD, upgrade->options.identity->node_id};
    struct upgrade_progress progress = {UPGRADE_RISING, 0};
    struct nodes nodes = list_nodes(upgrade);
    for (size_t i = 0; i < nodes.count; i++) {
        enum upgrade_state state = state_of(upgrade, nodes.at[i]);
        if (state < progress.state)
            progress = (struct upgrade_progress){state, nodes.at[i]};
    }
    return progress;
}

const char *upgrade_state_name(enum upgrade_state state)
{
    static const char *const names[] = {
        [UPGRADE_COMPLETE] = "complete", [UPGRADE_HELD] = "held",
        [UPGRADE_OLD_NODE] = "old-node", [UPGRADE_NO_LINK] = "no-link",
        [UPGRADE_RISING] = "rising",
    };
    return names[state];
}

/* A missing link is not logged, because each start begins with it, and raft/peers/ logs it. */
static void log_progress(struct upgrade *upgrade)
{
    struct upgrade_progress now = upgrade_progress(upgrade);
    if ((now.state != UPGRADE_HELD && now.state != UPGRADE_OLD_NODE) ||
        (now.state == upgrade->logged.state && now.node == upgrade->logged.node))
        return;
    upgrade->logged = now;
    log_write(upgrade->options.log, LOG_LEVEL_NOTICE,
              "Upgrade: the cluster keeps version " VERSION_FORMAT ", because node %llu %s",
              VERSION_PARTS(upgrade->own.used), (unsigned long long)now.node,
              now.state == UPGRADE_HELD ? "has this cluster-version-max" : "runs an older program");
}

/* ---- each turn ---- */

static void send_status(struct upgrade *upgrade)
{
    struct buf payload = {0};
    for (size_t i = 0; i < RPC_NODES_MAX; i++) {
        struct exchange *exchange = &upgrade->exchanges[i];
        if (exchange->node == 0 ||
            memcmp(&exchange->sent, &upgrade->own, sizeof(upgrade->own)) == 0)
            continue;
        buf_clear(&payload);
        version_status_append(&payload, upgrade->own);
        if (rpc_send(peers_rpc(upgrade->options.peers), exchange->node, RPC_VERSION,
                     buf_bytes(&payload)))
            exchange->sent = upgrade->own;
    }
    buf_free(&payload);
}

/* A node that has just joined may have no member list yet. It then only follows the others. */
static bool has_member_lists(const struct upgrade *upgrade)
{
    const struct upgrade_options *options = &upgrade->options;
    REPLICAS_FOR_EACH(options->replicas, id) {
        if (members_find(shard_members(replicas_get(options->replicas, id)),
                         options->identity->node_id) == NULL)
            return false;
    }
    return true;
}

void upgrade_step(struct upgrade *upgrade, uint64_t boot_us, uint16_t limit, bool may_begin)
{
    upgrade->now_us = boot_us;
    upgrade->own.allowed = version_plan_allowed(limit);
    if (boot_us < upgrade->step_at_us)
        return;
    struct nodes nodes = list_nodes(upgrade);
    struct version_status others[NODES_MAX + 1] = {{0}};
    for (size_t i = 0; i < nodes.count; i++)
        others[i] = status_of(upgrade, nodes.at[i]);
    size_t unknown = has_member_lists(upgrade) ? 0 : 1;
    struct version_status next =
        version_plan_next(upgrade->own, others, nodes.count + unknown, may_begin);
    bool is_stored = store_version(upgrade, (struct cluster_version){next.required, next.used});
    if (is_stored)
        upgrade->own = next;
    upgrade->step_at_us = boot_us + (is_stored ? STEP_US : RETRY_US);
    send_status(upgrade);
    log_progress(upgrade);
}

/* ---- other nodes ---- */

static enum rpc_outcome receive_status(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    struct upgrade *upgrade = ctx;
    struct version_status status;
    size_t at = find_exchange(upgrade, request->node);
    if (at == RPC_NODES_MAX || !version_status_decode(request->payload, &status))
        return RPC_MALFORMED;
    struct exchange *exchange = &upgrade->exchanges[at];
    /* The node may have had no handler for an earlier status, because it was still joining. */
    if (exchange->received.allowed == 0)
        exchange->sent = (struct version_status){0};
    exchange->received = status;
    /* The next requests of that node may need its version here, too. */
    if (status.used > upgrade->own.used)
        upgrade->step_at_us = 0;
    return RPC_ANSWERED;
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct upgrade *upgrade = ctx;
    size_t at = find_exchange(upgrade, is_up ? 0 : node);
    ASSERT(at < RPC_NODES_MAX);
    upgrade->exchanges[at] = (struct exchange){.node = is_up ? node : 0};
    /* That node may have been without a link, or down, while the version rose. */
    if (is_up)
        upgrade->step_at_us = 0;
}

/* ---- start and end ---- */

struct upgrade *upgrade_new(const struct upgrade_options *options)
{
    static const struct rpc_handler handler = {
        .name = "Upgrade", .on_request = receive_status, .on_link = handle_link};
    struct cluster_version version = options->identity->version;
    ASSERT(VERSION_OLDEST <= version.used && version.required <= VERSION_NEWEST);
    struct upgrade *upgrade = mem_zero(sizeof(*upgrade));
    upgrade->options = *options;
    upgrade->own = (struct version_status){
        .allowed = version.required, .required = version.required, .used = version.used};
    rpc_register(peers_rpc(options->peers), RPC_VERSION, &handler, upgrade);
    /* These links were established while the node waited for its cluster. */
    for (size_t i = 0; options->peers != NULL && i < peers_count(options->peers); i++)
        upgrade_handle_link_up(upgrade, peers_node_at(options->peers, i));
    return upgrade;
}

void upgrade_free(struct upgrade *upgrade)
{
    mem_free(upgrade);
}
