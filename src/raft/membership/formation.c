#include "raft/membership/formation.h"

#include "base/codec/fields.h"
#include "base/os/disk_read_only.h"
#include "base/util/hash.h"
#include "base/util/prng.h"
#include "base/util/steps.h"
#include "raft/membership/cluster_list.h"
#include "raft/membership/links.h"

typedef unsigned long long ull;

enum {
    FORMATION_FORMAT = 3,
    LOG_PERIOD_US = 5000000,
    CHECK_PERIOD_US = 250000,
};

/* ---- the request ---- */

static void append_rules(struct buf *out, const struct slot_rules *rules)
{
    struct buf text = {0};
    slot_rules_append(&text, rules);
    put_u16(out, (uint16_t)text.size);
    buf_append(out, buf_bytes(&text));
    buf_free(&text);
}

void formation_append(struct buf *out, const struct formation *formation)
{
    put_u8(out, FORMATION_FORMAT);
    put_u16(out, formation->version.required);
    put_u16(out, formation->version.used);
    append_rules(out, &formation->slot_rules);
    put_u64(out, formation->cluster_id);
    put_u64(out, formation->seed);
    put_u32(out, formation->shards);
    put_u64(out, formation->store_id);
    put_u8(out, formation->founds);
    members_append(out, &formation->members);
}

static bool read_head(struct fields *fields, struct cluster_version *out, struct slot_rules *rules)
{
    uint8_t format = read_u8(fields);
    out->required = read_u16(fields);
    out->used = read_u16(fields);
    return format == FORMATION_FORMAT && VERSION_OLDEST <= out->used &&
           out->used <= out->required && out->required <= VERSION_NEWEST &&
           slot_rules_decode(read_bytes(fields, read_u16(fields)), rules);
}

bool formation_decode(struct bytes bytes, struct formation *out)
{
    struct fields fields = fields_of(bytes);
    *out = (struct formation){0};
    bool has_head = read_head(&fields, &out->version, &out->slot_rules);
    out->cluster_id = read_u64(&fields);
    out->seed = read_u64(&fields);
    out->shards = read_u32(&fields);
    out->store_id = read_u64(&fields);
    uint8_t founds = read_u8(&fields);
    out->founds = founds == 1;
    return !fields.is_short && has_head && founds <= 1 && out->cluster_id != 0 && out->shards > 0 &&
           fields.rest.size > 0 && members_decode(fields.rest, &out->members) &&
           (!out->founds || members_have_voter(&out->members));
}

bool formation_is_repeated(struct bytes invitation, const struct identity *identity)
{
    struct formation formation;
    return formation_decode(invitation, &formation) &&
           formation.cluster_id == identity->cluster_id && formation.store_id == identity->store_id;
}

/* Returns the request that invites one node to join the cluster. A founder of the cluster gets the
 * original list of voters, even if its first request was lost, because all founders must begin
 * every shard with the same configuration. */
static struct formation make_invitation(const struct identity *identity,
                                        const struct members *members, uint64_t store_id)
{
    ASSERT(store_id != 0);
    struct formation formation = {
        .version = identity->version,
        .cluster_id = identity->cluster_id,
        .seed = identity->seed,
        .shards = (uint32_t)identity->shards,
        .slot_rules = identity->slot_rules,
        .store_id = store_id,
        .members = *members,
    };
    const struct members *founders = &identity->members;
    for (uint32_t i = 0; i < founders->count; i++) {
        if (founders->at[i].store_id != store_id)
            continue;
        formation.founds = true;
        formation.members = *founders;
    }
    /* The invited node refuses founders without a voter. */
    ASSERT(!formation.founds || members_have_voter(&formation.members));
    return formation;
}

void formation_send_invitation(struct peers *peers, struct log *log,
                               const struct identity *identity, const struct members *members,
                               uint64_t node, uint64_t store_id)
{
    struct formation formation = make_invitation(identity, members, store_id);
    struct buf payload = {0};
    ASSERT(identity->cluster_id != 0 && identity->shards > 0);
    ASSERT(node != identity->node_id);
    formation_append(&payload, &formation);
    if (rpc_send(peers_rpc(peers), node, RPC_FORM, buf_bytes(&payload)))
        log_write(log, LOG_LEVEL_VERBOSE, "Formation: invited node %llu to join cluster %016llx",
                  (ull)node, (ull)identity->cluster_id);
    else
        log_write(log, LOG_LEVEL_VERBOSE,
                  "Formation: node %llu is not linked yet; it will be invited to cluster %016llx",
                  (ull)node, (ull)identity->cluster_id);
    buf_free(&payload);
}

/* ---- getting a cluster ---- */

static bool is_founder(const struct formation_wait *wait)
{
    return wait->listed.at[0].node == wait->options.identity->node_id;
}

void formation_begin_waiting(struct formation_wait *wait, const struct formation_options *options,
                             const struct members *listed)
{
    ASSERT(options->identity->cluster_id == 0 && options->peers != NULL);
    *wait = (struct formation_wait){.options = *options, .listed = *listed};
    if (is_founder(wait))
        peers_renew_links_together(options->peers);
}

/* Makes this node a member of the cluster. The identity is written durably before another node
 * receives an answer, because the cluster then relies on this node. */
static bool adopt_cluster(struct formation_wait *wait, const struct formation *formation,
                          struct buf *error)
{
    ASSERT(wait->options.identity->cluster_id == 0 && formation->cluster_id != 0);
    const struct formation_options *options = &wait->options;
    ASSERT(formation->shards == options->shards); /* The node opens this number of shards. */
    struct identity next = *options->identity;
    next.version = formation->version;
    next.cluster_id = formation->cluster_id;
    next.seed = formation->seed;
    next.shards = formation->shards;
    next.slot_rules = formation->slot_rules;
    next.members = formation->founds ? formation->members : (struct members){0};
    enum identity_err err =
        DURABLE_STEP(cluster_adopted, identity_write(options->disk, options->dir, &next, error));
    if (err != IDENTITY_OK)
        return false;
    *options->identity = next;
    for (uint32_t i = 0; i < formation->members.count; i++) {
        if (formation->members.at[i].node != next.node_id)
            links_connect(options->peers, options->log, &formation->members.at[i]);
    }
    peers_set_cluster(options->peers, next.cluster_id);
    peers_require_version(options->peers, next.version.required);
    return true;
}

/* Checks whether this node may join the cluster that it was invited to. If not, appends the reason
 * to `refusal`. */
static void check_invitation(const struct formation_wait *wait, const struct formation *formation,
                             struct buf *refusal)
{
    const struct identity *identity = wait->options.identity;
    uint64_t awaited = peers_awaited_cluster(wait->options.peers);
    if (formation->store_id != identity->store_id)
        buf_append_string(refusal, "the request is for another data directory");
    else if (formation->founds && awaited != 0 && awaited != formation->cluster_id)
        buf_printf(refusal,
                   "this node waits for the older cluster %016llx, until another one has a leader",
                   (ull)awaited);
    else if (formation->shards != wait->options.shards)
        buf_printf(refusal, "this node is configured with shards %u, the cluster has %u",
                   wait->options.shards, formation->shards);
    else if (formation->founds && members_find(&formation->members, identity->node_id) == NULL)
        buf_append_string(refusal, "this node is not among the founders of the cluster");
    else if (!slot_setting_accepts(&wait->options.slot_setting, &formation->slot_rules, refusal))
        ASSERT(refusal->size > 0);
}

/* Handles a request to join a cluster and answers it. Returns false if the node accepted the
 * cluster but could not write its identity to disk. */
static bool handle_form_request(struct formation_wait *wait, const struct peers_input *input,
                                struct buf *error)
{
    const struct formation_options *options = &wait->options;
    struct formation formation;
    struct buf refusal = {0};
    if (!formation_decode(input->request.payload, &formation))
        buf_append_string(&refusal, "the request is malformed");
    else
        check_invitation(wait, &formation, &refusal);
    bool is_acceptable = refusal.size == 0;
    bool is_adopted = is_acceptable && adopt_cluster(wait, &formation, &refusal);
    if (is_adopted && formation.founds)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Formation: joined cluster %016llx, which node %llu has founded",
                  (ull)formation.cluster_id, (ull)input->node);
    else if (is_adopted)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Formation: joined the existing cluster %016llx, to which node %llu belongs",
                  (ull)formation.cluster_id, (ull)input->node);
    else
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Formation: did not join the cluster of node %llu: %.*s", (ull)input->node,
                  (int)refusal.size, (const char *)refusal.data);
    rpc_answer(peers_rpc(options->peers), &input->request, buf_bytes(&refusal));
    if (is_acceptable && !is_adopted)
        buf_append(error, buf_bytes(&refusal));
    buf_free(&refusal);
    return is_adopted || !is_acceptable;
}

/* Handles input from other nodes. Returns false if this node could not write its identity to disk.
 * Requests that a node without a cluster cannot handle get an empty answer. All other input is
 * ignored, because its sender repeats it. */
static bool handle_inputs(struct formation_wait *wait, struct buf *error)
{
    struct peers_input input;
    bool is_ok = true;
    while (peers_next_input(wait->options.peers, &input)) {
        if (input.kind != PEERS_IN_REQUEST || input.request.kind != RPC_FORM)
            peers_pass_to_rpc(wait->options.peers, &input);
        else if (wait->options.identity->cluster_id == 0 && is_ok)
            is_ok = handle_form_request(wait, &input, error);
    }
    return is_ok;
}

/* ---- founding ---- */

static struct node_max read_node_max(const struct formation_options *options)
{
    const char *ignored;
    if (options->node_max_file == NULL)
        return (struct node_max){0};
    return cluster_list_read_node_max(disk_read_only(), options->node_max_file, &ignored);
}

static uint64_t read_last_volume(const struct formation_options *options)
{
    struct node_max node_max = read_node_max(options);
    return node_max.knows_volumes ? node_max.with_data : 0;
}

/* Returns the store id of a listed node if it has no cluster; otherwise 0. */
static uint64_t find_listed_store(const struct formation_wait *wait, uint64_t node)
{
    const struct identity *identity = wait->options.identity;
    return node == identity->node_id ? identity->store_id
                                     : peers_empty_store_id(wait->options.peers, node);
}

/* Returns true if the node has answered as a seed. */
static bool find_seed(const struct formation_wait *wait, uint64_t node, struct peers_seed *seed)
{
    for (uint64_t at = PEERS_FIRST_SEED; peers_seed(wait->options.peers, at, seed); at++) {
        if (seed->node == node)
            return true;
    }
    return false;
}

static void add_to_census(uint64_t *census, uint64_t store_id)
{
    *census = hash_bytes(bytes_of(&store_id, sizeof(store_id)), *census);
}

/* Returns true if the node-max-file allows data on a node that is not listed, and has not answered.
 * *node is its number, or 0 if the file has none. Adds the answers to the census. */
static bool find_silent_node(const struct formation_wait *wait, uint64_t *node, uint64_t *census)
{
    const struct formation_options *options = &wait->options;
    if (options->node_max_file == NULL)
        return false;
    *node = read_node_max(options).with_data;
    if (*node == 0)
        return true;
    for (struct peers_seed seed; *node > 0; --*node) {
        if (members_find(&wait->listed, *node) != NULL)
            continue;
        if (!find_seed(wait, *node, &seed))
            return true;
        add_to_census(census, seed.store_id);
    }
    return false;
}

/* With a node-max-file, find_silent_node requires the answers of all nodes that may have data. */
static bool prevents_founding(const struct formation_wait *wait, const struct peers_seed *seed)
{
    return seed->state != PEERS_SEED_EMPTY &&
           (seed->state != PEERS_SEED_SILENT || wait->options.node_max_file == NULL);
}

/* Returns true if each node that may have data has just answered that it has no cluster. *census is
 * then a hash of their store ids. */
static bool take_census(const struct formation_wait *wait, uint64_t *census)
{
    const struct peers *peers = wait->options.peers;
    struct peers_seed seed;
    uint64_t silent;
    if (peers_awaited_cluster(peers) != 0 || peers_find_recent_member(peers, true) != 0 ||
        peers_find_recent_member(peers, false) != 0)
        return false;
    for (uint32_t i = 0; i < wait->listed.count; i++) {
        uint64_t store_id = find_listed_store(wait, wait->listed.at[i].node);
        if (store_id == 0)
            return false;
        add_to_census(census, store_id);
    }
    for (uint64_t at = PEERS_FIRST_SEED; peers_seed(peers, at, &seed); at++) {
        if (prevents_founding(wait, &seed))
            return false;
        if (wait->options.node_max_file == NULL)
            add_to_census(census, seed.store_id);
    }
    return !find_silent_node(wait, &silent, census);
}

/* One census is not enough, because its answers are of different times: node 2 answers, receives
 * the data from node 3, and then node 3 is emptied and answers. So a second census, whose
 * handshakes all begin after the first one, must find the same directories. A directory never
 * loses its cluster, so all of them were empty at the same moment. This needs no clock. */
static void decide_on_founding(struct formation_wait *wait)
{
    uint64_t census = 0;
    wait->may_found = false;
    if (wait->options.identity->cluster_id != 0 || !is_founder(wait) || !take_census(wait, &census))
        return;
    wait->may_found = census == wait->census;
    wait->census = census;
    if (!wait->may_found)
        peers_repeat_handshakes(wait->options.peers);
}

bool formation_may_found_cluster(const struct formation_wait *wait)
{
    return wait->may_found;
}

/* Returns the newest version that this node allows, and that all listed programs know. */
static uint16_t find_common_version(const struct formation_wait *wait)
{
    const struct formation_options *options = &wait->options;
    uint16_t version = options->allowed_version;
    for (uint32_t i = 0; i < wait->listed.count; i++) {
        uint64_t node = wait->listed.at[i].node;
        if (node != options->identity->node_id)
            version = version_min(version, peers_versions(options->peers, node).newest);
    }
    return version_max(version, VERSION_OLDEST); /* A link may have been lost just now. */
}

/* Founds the cluster. Only one node does this, and it stores the cluster durably before it sends it
 * to the others. If this node is lost before that, no cluster exists. If it is lost later, the
 * other nodes already belong to the cluster and do not found a second one. */
bool formation_found_cluster(struct formation_wait *wait, struct buf *error)
{
    const struct formation_options *options = &wait->options;
    const struct identity *identity = options->identity;
    /* The ids of the data directory were made from `seed`, so another seed is needed. */
    struct prng prng = prng_init(~options->seed);
    /* A new cluster has no data in older formats, so it begins with the newest common version. */
    uint16_t version = find_common_version(wait);
    struct formation formation = {
        .version = {version, version},
        .cluster_id = prng_next(&prng) | 1,
        .seed = prng_next(&prng) ^ options->hash_secret,
        .shards = options->shards,
        .slot_rules = options->slot_setting.rules,
        .founds = true,
        .members = wait->listed,
    };
    for (uint32_t i = 0; i < wait->listed.count; i++) {
        formation.members.at[i].store_id = find_listed_store(wait, wait->listed.at[i].node);
        ASSERT(formation.members.at[i].store_id != 0); /* The caller has checked it (L4). */
    }
    if (!slot_setting_accepts(&options->slot_setting, &formation.slot_rules, error) ||
        !adopt_cluster(wait, &formation, error))
        return false;
    log_write(options->log, LOG_LEVEL_NOTICE,
              "Formation: founded cluster %016llx with %u nodes and %u shards",
              (ull)formation.cluster_id, formation.members.count, formation.shards);
    for (uint32_t i = 0; i < formation.members.count; i++) {
        const struct member *member = &formation.members.at[i];
        if (member->node != identity->node_id)
            formation_send_invitation(options->peers, options->log, identity, &formation.members,
                                      member->node, member->store_id);
    }
    return true;
}

/* ---- waiting ---- */

static const char *advice_for_seed(enum peers_seed_state state)
{
    if (state == PEERS_SEED_FAILING)
        return ". See the log of that node, and check tls-cluster and the certificates of both";
    return state == PEERS_SEED_SILENT ? ". Give the client port of a running node" : "";
}

static void log_seeds(const struct formation_wait *wait)
{
    const struct formation_options *options = &wait->options;
    struct peers_status status;
    struct peers_seed seed;
    for (uint64_t at = PEERS_FIRST_SEED;
         peers_seed(options->peers, at, &seed) && peers_status(options->peers, at, &status); at++) {
        if (status.error[0] != 0)
            log_write(options->log, LOG_LEVEL_NOTICE,
                      "Waiting for a cluster. At %s:%u of the directive join: %s%s",
                      status.member.host, status.member.port, status.error,
                      advice_for_seed(seed.state));
        bool is_mute = seed.state == PEERS_SEED_SILENT || seed.state == PEERS_SEED_FAILING;
        if (is_mute && is_founder(wait) && prevents_founding(wait, &seed))
            log_write(options->log, LOG_LEVEL_NOTICE,
                      "Waiting for a cluster. None is founded until %s:%u answers. Start that "
                      "node, or repair the connection. If it has no data, you may instead remove "
                      "the address from the directive join",
                      status.member.host, status.member.client_port);
    }
}

static void log_silent_node(const struct formation_wait *wait)
{
    const struct formation_options *options = &wait->options;
    uint64_t node;
    if (!find_silent_node(wait, &node, &(uint64_t){0}))
        return;
    if (node == 0)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. None is founded until %s has the number of nodes",
                  options->node_max_file);
    else
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. Node %llu may have the data (node-max-file), so none is "
                  "founded until it answers. Start it, or delete its volume",
                  (ull)node);
}

static void log_recent_member(const struct formation_options *options)
{
    uint64_t with_log = peers_find_recent_member(options->peers, true);
    uint64_t without_log = peers_find_recent_member(options->peers, false);
    if (with_log != 0)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. Node %llu belongs to one, so no other one is founded",
                  (ull)with_log);
    else if (without_log != 0)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. Node %llu belongs to one, but has no log. Start a member "
                  "that has the data. If there is none, start node %llu with an empty directory, "
                  "and keep its old one (conf/guide/recovery.md)",
                  (ull)without_log, (ull)without_log);
}

static void log_node_with_data(const struct formation_options *options)
{
    uint64_t node = peers_find_node_with_data(options->peers, read_last_volume(options));
    if (node != 0 && peers_awaited_cluster(options->peers) != 0)
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. This node has met one, and joins no new one while node "
                  "%llu is silent or belongs to a cluster",
                  (ull)node);
}

/* Logs every few seconds what is known about each listed node, so that an operator sees which node
 * is missing. */
static void log_listed_nodes(struct formation_wait *wait, uint64_t boot_us)
{
    const struct formation_options *options = &wait->options;
    if (wait->logged_us != 0 && boot_us - wait->logged_us < LOG_PERIOD_US)
        return;
    wait->logged_us = boot_us;
    log_write(options->log, LOG_LEVEL_NOTICE,
              "Waiting for a cluster. A former member rejoins as soon as a majority runs "
              "without it; if that majority is lost, see conf/guide/recovery.md");
    log_write(
        options->log, LOG_LEVEL_NOTICE,
        "Waiting for a cluster. A new one needs all nodes of the directive cluster. If they have "
        "met an older cluster, each of its members must answer with an empty directory. If one is "
        "gone for good, stop all waiting nodes, and start them again");
    log_recent_member(options);
    log_node_with_data(options);
    log_seeds(wait);
    if (is_founder(wait))
        log_silent_node(wait);
    for (uint32_t i = 0; i < wait->listed.count; i++) {
        const struct member *member = &wait->listed.at[i];
        struct peers_status status;
        if (!peers_status(options->peers, member->node, &status))
            continue; /* no link exists to this node itself */
        const char *state = status.error[0] != 0 ? status.error : "not connected yet";
        if (peers_empty_store_id(options->peers, member->node) != 0)
            state = "ready";
        else if (status.is_linked[PEERS_CONTROL] && status.is_linked[PEERS_FORWARD])
            state = "belongs to a cluster";
        log_write(options->log, LOG_LEVEL_NOTICE,
                  "Waiting for a cluster. State of node %llu at %s:%u: %s", (ull)member->node,
                  member->host, member->peer_port, state);
    }
}

/* The members of a cluster may be emptied one after the other. */
static void forget_lost_cluster(struct formation_wait *wait, uint64_t boot_us)
{
    const struct formation_options *options = &wait->options;
    if (options->identity->cluster_id != 0 || boot_us - wait->checked_us < CHECK_PERIOD_US)
        return;
    wait->checked_us = boot_us;
    uint64_t lost = peers_forget_lost_cluster(options->peers, read_last_volume(options));
    if (lost != 0)
        log_write(options->log, LOG_LEVEL_WARNING,
                  "Formation: no member of cluster %016llx has its data any more, so this node no "
                  "longer waits for that cluster",
                  (ull)lost);
}

bool formation_continue_waiting(struct formation_wait *wait, uint64_t boot_us, struct buf *error)
{
    ASSERT(wait->options.identity->cluster_id == 0);
    if (!handle_inputs(wait, error))
        return false;
    forget_lost_cluster(wait, boot_us);
    decide_on_founding(wait);
    log_listed_nodes(wait, boot_us);
    return true;
}
