#include "ops/placement/directory.h"

#include <stdio.h>

#include "base/codec/fields.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "base/util/stable_array.h"
#include "exec/remote.h"
#include "ops/archive/archive.h"
#include "ops/cut/cut.h"
#include "ops/placement/placement.h"
#include "raft/group/active_set.h"
#include "raft/group/remote.h"
#include "raft/group/split.h"

enum { COMPLETE_US = 1000 * 1000, TABLE_DELAY_US = 200 * 1000, LAG_US = 200 * 1000 };
enum report_flag { IS_COMPLETE = 1, HOLDS_SHARDS = 2, IS_SICK = 4 };

#define SIZE_LIMIT (UINT64_C(1) << 56) /* The sum of all nodes does not overflow (L11). */

struct known_node {
    uint64_t id; /* 0: the element is unused */
    struct node_report report;
    uint32_t shard_count; /* that it knows; 0: there was no report on this link */
    bool needs_all;       /* a complete report */
    uint32_t sent_count;  /* the shards of the last RPC_SLOT_TABLE on this link */
};

struct known_shard {
    /* The last announcement of this node; sent_term 0: it does not lead. */
    uint64_t sent_term, sent_index, sent_members_version;
    /* The last one of another node. */
    enum split_work split_work;
    uint64_t sender, term, change_count;
};

struct shard_directory {
    const struct placement_options *options;
    bool is_on;
    uint64_t members_version; /* see shard_directory_members_version */
    struct known_node nodes[RPC_NODES_MAX];
    struct known_shard *shards;
    uint32_t shard_count; /* in the last reports */
    bool holds_shards;    /* the same */
    uint32_t placed_count;
    uint64_t complete_us, changes_us; /* when they were sent, in microseconds since boot */
    uint64_t table_due_us;            /* for send_table */
    uint64_t summaries_due_us;
    struct slot_table table;
};

static struct shard *shard_at(const struct shard_directory *directory, uint32_t id)
{
    return replicas_get(directory->options->replicas, id);
}

void shard_directory_turn_on(struct shard_directory *directory)
{
    directory->is_on = true;
    while (directory->placed_count < directory->options->replicas->shard_count) {
        if (directory->placed_count > 0) /* Every node is a member of shard 0. */
            shard_begin_placement(shard_at(directory, directory->placed_count));
        directory->placed_count++;
    }
}

bool shard_directory_is_on(const struct shard_directory *directory)
{
    return directory->is_on;
}

const struct slot_table *shard_directory_table(const struct shard_directory *directory)
{
    return &directory->table;
}

uint64_t shard_directory_members_version(const struct shard_directory *directory)
{
    return directory->members_version;
}

enum split_work shard_directory_split_work(const struct shard_directory *directory, uint32_t shard)
{
    struct pending_split split;
    if (!shard_may_execute(shard_at(directory, shard)))
        return directory->shards[shard].split_work;
    if (shard_pending_split(shard_at(directory, shard), &split))
        return SPLIT_WORK_CLONES;
    return shard_sweeps_foreign_rows(shard_at(directory, shard)) ? SPLIT_WORK_SWEEP
                                                                 : SPLIT_WORK_NONE;
}

/* ---- nodes ---- */

static struct node_report describe_own_node(const struct placement_options *options)
{
    uint64_t free = health_disk_free(options->health), reserve = *options->disk_reserve;
    struct node_report report = {.holds_shards = options->config->holds_shards,
                                 .is_sick = health_level_of_node(options->health) != HEALTH_OK,
                                 .capacity = options->disk_size,
                                 .room = free > reserve ? free - reserve : 0};
    if (report.capacity == 0 || report.capacity > SIZE_LIMIT || report.room > SIZE_LIMIT)
        report.capacity = report.room = SIZE_LIMIT; /* The file system reports no useful size. */
    (void)snprintf(report.zone, sizeof(report.zone), "%s", options->config->zone);
    return report;
}

bool shard_directory_find_node(const struct shard_directory *directory, uint64_t node,
                               struct node_report *out)
{
    if (node == directory->options->node_id) {
        *out = describe_own_node(directory->options);
        return true;
    }
    for (size_t i = 0; i < RPC_NODES_MAX; i++) {
        if (directory->nodes[i].id == node) {
            *out = directory->nodes[i].report;
            return out->capacity != 0;
        }
    }
    return false;
}

/* The zone of a silent node is still needed, so its element is reused only for lack of others. */
static struct known_node *find_linked_node(struct shard_directory *directory, uint64_t node)
{
    struct known_node *spare = NULL;
    for (struct known_node *at = directory->nodes; at < directory->nodes + RPC_NODES_MAX; at++) {
        if (at->id == node)
            return at;
        if (at->id == 0 || (spare == NULL && !rpc_is_linked(directory->options->rpc, at->id)))
            spare = at;
    }
    ASSERT(spare != NULL);
    *spare = (struct known_node){.id = node};
    return spare;
}

/* ---- sending ---- */

static uint64_t term_if_led(const struct shard *shard)
{
    return shard_may_execute(shard) ? shard_lead_term(shard) : 0;
}

static void append_announcement(struct shard_directory *directory, uint32_t id, struct buf *out)
{
    const struct shard *shard = shard_at(directory, id);
    struct store_meta position = shard_applied_position(shard);
    struct archive_summary archived = archive_get_summary(directory->options->archive, id);
    struct buf summary = {0}, proposed = {0};
    if (NODE_MUTANT(moves_announce_proposed_members)) {
        members_append(&proposed, shard_members(shard));
        position.members = buf_bytes(&proposed);
        position.applied_index = shard_last_index(shard);
    }
    put_u32(out, id);
    put_u64(out, position.applied_term);
    put_u64(out, position.applied_index);
    put_u64(out, position.stamp_us);
    put_sized(out, position.members);
    put_sized(out, position.lineage);
    put_u8(out, (uint8_t)shard_directory_split_work(directory, id));
    put_u64(out, shard_store_counters(shard).changes);
    put_u64(out, archived.on_since_us);
    put_u64(out, archived.changed_us);
    exec_append_summary(directory->options->exec, id, &summary);
    put_sized(out, buf_bytes(&summary));
    buf_free(&summary);
    buf_free(&proposed);
}

static void append_announcements(struct shard_directory *directory, bool is_complete,
                                 struct buf *out)
{
    for (uint32_t id = 1; id < directory->options->replicas->shard_count; id++) {
        struct known_shard *known = &directory->shards[id];
        uint64_t index = shard_applied_index(shard_at(directory, id));
        known->sent_term = term_if_led(shard_at(directory, id));
        if (known->sent_term == 0 || (!is_complete && index == known->sent_index))
            continue;
        known->sent_index = index;
        append_announcement(directory, id, out);
    }
}

static void send_report(struct shard_directory *directory, struct known_node *to, bool is_complete,
                        struct bytes announcements)
{
    const struct placement_options *options = directory->options;
    struct node_report own = describe_own_node(options);
    struct buf report = {0}, table = {0};
    if (to->shard_count < directory->shard_count)
        slot_table_append(&table, slot_map_table(options->slot_map));
    put_u8(&report, (uint8_t)((is_complete ? IS_COMPLETE : 0) |
                              (own.holds_shards ? HOLDS_SHARDS : 0) | (own.is_sick ? IS_SICK : 0)));
    put_u64(&report, own.capacity);
    put_u64(&report, own.room);
    put_sized(&report, bytes_of_string(own.zone));
    put_u32(&report, directory->shard_count);
    put_sized(&report, buf_bytes(&table));
    buf_append(&report, announcements);
    /* The next complete report repeats a lost one. */
    (void)rpc_send(options->rpc, to->id, RPC_DIRECTORY, buf_bytes(&report));
    to->needs_all &= !is_complete;
    buf_free(&report);
    buf_free(&table);
}

static bool is_complete_report_due(const struct shard_directory *directory)
{
    const struct replicas *replicas = directory->options->replicas;
    ACTIVE_SET_FOR_EACH(replicas, id) {
        if (id > 0 && directory->shards[id].sent_term != term_if_led(shard_at(directory, id)))
            return true;
    }
    return directory->shard_count != replicas->shard_count ||
           directory->holds_shards != directory->options->config->holds_shards ||
           directory->options->now->boot_us - directory->complete_us >= COMPLETE_US;
}

/* The next step of a move waits for this announcement. */
static bool note_new_members(struct shard_directory *directory)
{
    uint64_t before = directory->members_version;
    ACTIVE_SET_FOR_EACH(directory->options->replicas, id) {
        const struct shard *shard = shard_at(directory, id);
        struct known_shard *known = &directory->shards[id];
        if (known->sent_term == 0 || known->sent_members_version == shard_members_version(shard) ||
            !shard_members_are_committed(shard))
            continue;
        known->sent_members_version = shard_members_version(shard);
        directory->members_version++;
    }
    return directory->members_version != before;
}

/* A node that lags in the parent could otherwise route no request until it has caught up. The
 * others apply the split entry during the delay, and so clone at once. */
static void send_table(struct shard_directory *directory)
{
    const struct placement_options *options = directory->options;
    uint32_t count = options->replicas->shard_count;
    if (count == options->config->shards || options->rpc == NULL)
        return;
    if (directory->shard_count != count)
        directory->table_due_us = options->now->boot_us + TABLE_DELAY_US;
    directory->shard_count = count;
    if (options->now->boot_us < directory->table_due_us)
        return;
    directory->table_due_us = options->now->boot_us + TABLE_DELAY_US;
    struct buf table = {0};
    slot_table_append(&table, slot_map_table(options->slot_map));
    for (size_t i = 0; i < rpc_node_count(options->rpc); i++) {
        struct known_node *to = find_linked_node(directory, rpc_node_at(options->rpc, i));
        if (to->sent_count < count &&
            rpc_send(options->rpc, to->id, RPC_SLOT_TABLE, buf_bytes(&table)))
            to->sent_count = count;
    }
    buf_free(&table);
}

static void add_summary_for_lagging_members(struct shard_directory *directory, uint32_t id,
                                            struct buf summaries[static RPC_NODES_MAX])
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard_at(directory, id), peers);
    for (const struct raft_peer_status *peer = peers; peer < peers + count; peer++) {
        if ((peer->behind_us < LAG_US && !peer->has_lost_rows) ||
            !rpc_is_linked(directory->options->rpc, peer->id))
            continue;
        struct buf summary = {0};
        struct buf *out = &summaries[find_linked_node(directory, peer->id) - directory->nodes];
        exec_append_summary(directory->options->exec, id, &summary);
        put_u32(out, id);
        put_sized(out, buf_bytes(&summary));
        buf_free(&summary);
    }
}

/* A member that lags in one shard, or waits for its snapshot, may lead another one. There it checks
 * maxdata against the sum of all shards. */
static void send_summaries(struct shard_directory *directory)
{
    const struct placement_options *options = directory->options;
    struct buf summaries[RPC_NODES_MAX] = {0};
    directory->summaries_due_us = options->now->boot_us + LAG_US;
    REPLICAS_FOR_EACH(options->replicas, id) {
        if (shard_may_execute(shard_at(directory, id)))
            add_summary_for_lagging_members(directory, id, summaries);
    }
    for (size_t i = 0; i < RPC_NODES_MAX; i++) {
        if (summaries[i].size > 0) /* The next ones replace lost ones. */
            (void)rpc_send(options->rpc, directory->nodes[i].id, RPC_SUMMARIES,
                           buf_bytes(&summaries[i]));
        buf_free(&summaries[i]);
    }
}

void shard_directory_send(struct shard_directory *directory)
{
    const struct rpc *rpc = directory->options->rpc;
    uint64_t now_us = directory->options->now->boot_us;
    if (directory->options->replicas->shard_count > 1 && now_us >= directory->summaries_due_us)
        send_summaries(directory);
    if (!directory->is_on) {
        send_table(directory);
        return;
    }
    shard_directory_turn_on(directory);
    bool has_new_members = note_new_members(directory);
    bool is_complete = is_complete_report_due(directory);
    for (size_t i = 0; i < RPC_NODES_MAX; i++)
        is_complete |= directory->nodes[i].needs_all;
    if (!is_complete && !has_new_members && now_us - directory->changes_us < DIRECTORY_CHANGES_US)
        return;
    struct buf announcements = {0};
    append_announcements(directory, is_complete, &announcements);
    directory->shard_count = directory->options->replicas->shard_count;
    directory->holds_shards = directory->options->config->holds_shards;
    directory->changes_us = now_us;
    directory->complete_us = is_complete ? now_us : directory->complete_us;
    for (size_t i = 0; i < rpc_node_count(rpc) && (is_complete || announcements.size > 0); i++)
        send_report(directory, find_linked_node(directory, rpc_node_at(rpc, i)), is_complete,
                    buf_bytes(&announcements));
    buf_free(&announcements);
}

/* ---- receiving ---- */

/* The counter belongs to the process of the leader, so only its increases in one term count. */
static void count_changes(struct shard_directory *directory, uint32_t id, uint64_t term,
                          uint64_t count)
{
    struct known_shard *known = &directory->shards[id];
    if (shard_is_remote(shard_at(directory, id)) && term == known->term &&
        count > known->change_count)
        cuts_count_remote_changes(directory->options->cuts, count - known->change_count);
    if (shard_is_remote(shard_at(directory, id)) && term != known->term)
        cuts_count_remote_term(directory->options->cuts);
    known->term = term;
    known->change_count = count;
}

/* Returns false if the announcement is malformed. */
static bool read_announcement(struct shard_directory *directory, uint64_t node,
                              struct fields *fields, struct shard_set *announced)
{
    const struct placement_options *options = directory->options;
    struct store_meta position = {0};
    struct archive_summary archived;
    uint32_t id = read_u32(fields);
    position.applied_term = read_u64(fields);
    position.applied_index = read_u64(fields);
    position.stamp_us = read_u64(fields);
    position.members = read_sized(fields);
    position.lineage = read_sized(fields);
    uint8_t split_work = read_u8(fields);
    uint64_t change_count = read_u64(fields);
    archived.on_since_us = read_u64(fields);
    archived.changed_us = read_u64(fields);
    struct bytes summary = read_sized(fields);
    if (fields->is_short || id == 0 || split_work > SPLIT_WORK_SWEEP)
        return false;
    /* The sender repeats it when this node reports more shards. */
    if (id >= options->replicas->shard_count)
        return true;
    struct shard *shard = shard_at(directory, id);
    uint64_t members_version = shard_members_version(shard), leader = shard_announcer(shard);
    if (!shard_receive_announcement(shard, node, &position))
        return true;
    directory->members_version += node != leader || shard_members_version(shard) != members_version;
    shard_set_add(announced, id);
    directory->shards[id].sender = node;
    directory->shards[id].split_work = split_work;
    count_changes(directory, id, position.applied_term, change_count);
    archive_set_summary(options->archive, id, archived);
    return exec_receive_summary(options->exec, id, summary);
}

/* Each complete report causes this scan, so it reads only the shards of the sender. */
static void forget_leaderships(struct shard_directory *directory, uint64_t node,
                               const struct shard_set *kept)
{
    REPLICAS_FOR_EACH(directory->options->replicas, id) {
        if (directory->shards[id].sender == node && !shard_set_has(kept, id) &&
            shard_announcer(shard_at(directory, id)) == node)
            shard_forget_announcer(shard_at(directory, id));
    }
}

static bool read_table(struct shard_directory *directory, struct bytes encoded)
{
    struct slot_table table;
    if (encoded.size / sizeof(struct slot_range) <= directory->table.shard_count)
        return true;
    if (!slot_table_decode(encoded, &table))
        return false;
    directory->table = table;
    return true;
}

static enum rpc_outcome receive_table(void *ctx, const struct rpc_message *request,
                                      struct buf *answer)
{
    (void)answer;
    return read_table(ctx, request->payload) ? RPC_ANSWERED : RPC_MALFORMED;
}

static enum rpc_outcome receive_summaries(void *ctx, const struct rpc_message *request,
                                          struct buf *answer)
{
    (void)answer;
    const struct shard_directory *directory = ctx;
    for (struct fields fields = fields_of(request->payload); fields.rest.size > 0;) {
        uint32_t id = read_u32(&fields);
        struct bytes summary = read_sized(&fields);
        if (fields.is_short)
            return RPC_MALFORMED;
        bool is_of_leader = id < directory->options->replicas->shard_count &&
                            shard_leader(shard_at(directory, id)) == request->node;
        if (is_of_leader && !exec_receive_summary(directory->options->exec, id, summary))
            return RPC_MALFORMED;
    }
    return RPC_ANSWERED;
}

static enum rpc_outcome receive_report(void *ctx, const struct rpc_message *request,
                                       struct buf *answer)
{
    (void)answer;
    struct shard_directory *directory = ctx;
    struct fields fields = fields_of(request->payload);
    uint8_t flags = read_u8(&fields);
    struct node_report report = {.holds_shards = (flags & HOLDS_SHARDS) != 0,
                                 .is_sick = (flags & IS_SICK) != 0};
    report.capacity = read_u64(&fields);
    report.room = read_u64(&fields);
    struct bytes zone = read_sized(&fields);
    uint32_t shard_count = read_u32(&fields);
    struct bytes table = read_sized(&fields);
    if (fields.is_short || report.capacity == 0 || report.capacity > SIZE_LIMIT ||
        report.room > SIZE_LIMIT || zone.size > DIRECTORY_ZONE_MAX || !read_table(directory, table))
        return RPC_MALFORMED;
    if (zone.size > 0)
        memcpy(report.zone, zone.data, zone.size);
    shard_directory_turn_on(directory);
    struct known_node *sender = find_linked_node(directory, request->node);
    sender->report = report;
    sender->needs_all |= shard_count > sender->shard_count;
    sender->shard_count = shard_count;
    struct shard_set announced = {0};
    while (fields.rest.size > 0) {
        if (!read_announcement(directory, request->node, &fields, &announced))
            return RPC_MALFORMED;
    }
    if ((flags & IS_COMPLETE) != 0)
        forget_leaderships(directory, request->node, &announced);
    return RPC_ANSWERED;
}

static void handle_link(void *ctx, uint64_t node, bool is_up)
{
    struct shard_directory *directory = ctx;
    for (struct known_node *at = directory->nodes; at < directory->nodes + RPC_NODES_MAX; at++) {
        if (at->id == node)
            *at = (struct known_node){.id = node, .report = at->report};
    }
    if (is_up)
        find_linked_node(directory, node)->needs_all = true;
    else
        forget_leaderships(directory, node, &(struct shard_set){0});
}

struct shard_directory *shard_directory_new(const struct placement_options *options)
{
    static const struct rpc_handler handler = {
        .name = "Placement", .on_request = receive_report, .on_link = handle_link};
    static const struct rpc_handler of_table = {.name = "Placement", .on_request = receive_table};
    static const struct rpc_handler of_summaries = {.name = "Placement",
                                                    .on_request = receive_summaries};
    struct shard_directory *directory = mem_zero(sizeof(*directory));
    directory->options = options;
    directory->shards = stable_array_new(SHARD_SET_MAX, sizeof(*directory->shards));
    rpc_register(options->rpc, RPC_DIRECTORY, &handler, directory);
    rpc_register(options->rpc, RPC_SLOT_TABLE, &of_table, directory);
    rpc_register(options->rpc, RPC_SUMMARIES, &of_summaries, directory);
    return directory;
}

void shard_directory_free(struct shard_directory *directory)
{
    stable_array_free(directory->shards);
    mem_free(directory);
}
