/* An entry that is too large for the disks of a majority is never committed, and neither is any
 * delete behind it. So a node with little free space reports how large a change it can store, and a
 * leader accepts only what enough voters have room for. */
#include "base/util/endian.h"
#include "raft/health/internal.h"

enum {
    REPORT_US = 250000,
    VALID_US = 2000000, /* A node with ample space sends no reports. */
};

static enum rpc_outcome receive_report(void *ctx, const struct rpc_message *report,
                                       struct buf *answer)
{
    (void)answer;
    struct health *health = ctx;
    if (report->payload.size != sizeof(uint64_t))
        return RPC_MALFORMED;
    const struct members *members = shard_members(replicas_get(health->subjects.replicas, 0));
    const struct member *member = members_find(members, report->node);
    if (member == NULL)
        return RPC_ANSWERED;
    health->voter_space.valid_us = health->now_us + VALID_US;
    health->voter_space.reports[member - members->at] =
        (struct space_report){.node = report->node,
                              .size_max = get_le64(report->payload.data),
                              .valid_us = health->voter_space.valid_us,
                              .written = wal_written_bytes(health->subjects.wal),
                              .unapplied = space_unapplied_size(health)};
    return RPC_ANSWERED;
}

void voter_space_register(struct health *health)
{
    static const struct rpc_handler handler = {.name = "Health", .on_request = receive_report};
    if (health->subjects.peers != NULL)
        rpc_register(peers_rpc(health->subjects.peers), RPC_SPACE, &handler, health);
}

void voter_space_step(struct health *health)
{
    if (health->subjects.peers == NULL || health->now_us - health->voter_space.sent_us < REPORT_US)
        return;
    health->voter_space.sent_us = health->now_us;
    struct rpc *rpc = peers_rpc(health->subjects.peers);
    uint64_t size_max = space_change_size_max(health);
    uint8_t report[sizeof(uint64_t)];
    put_le64(report, size_max);
    for (size_t i = 0; i < rpc_node_count(rpc) && size_max != UINT64_MAX; i++) {
        if (health_is_in_contact(health, rpc_node_at(rpc, i)))
            (void)rpc_send(rpc, rpc_node_at(rpc, i), RPC_SPACE, bytes_of(report, sizeof(report)));
    }
}

/* The voter must also store what was on its way at the time of the report, what this node has
 * logged since, and what it is about to log. An entry may count more than once until it is applied
 * and the next report has come. */
static uint64_t find_room(const struct health *health, const struct space_report *report,
                          uint64_t node)
{
    if (report->node != node || report->valid_us <= health->now_us)
        return UINT64_MAX;
    uint64_t owed = report->unapplied + wal_written_bytes(health->subjects.wal) - report->written +
                    space_unapplied_size(health);
    return report->size_max > owed ? report->size_max - owed : 0;
}

/* Returns the largest size for which the other voters of some majority have room. */
static uint64_t find_room_of_majority(const struct health *health, const struct members *members)
{
    const struct members *all = shard_members(replicas_get(health->subjects.replicas, 0));
    uint64_t rooms[RAFT_MEMBERS_MAX]; /* in descending order */
    uint32_t voters = 0, count = 0;
    for (uint32_t i = 0; i < members->count; i++) {
        const struct member *member = &members->at[i], *known = members_find(all, member->node);
        voters += member->is_voter;
        if (!member->is_voter || known == NULL || member->node == health_node_id(health) ||
            !health_is_in_contact(health, member->node))
            continue;
        uint64_t room =
            find_room(health, &health->voter_space.reports[known - all->at], member->node);
        uint32_t at = count++;
        for (; at > 0 && rooms[at - 1] < room; at--)
            rooms[at] = rooms[at - 1];
        rooms[at] = room;
    }
    uint32_t needed = voters / 2;
    return needed == 0 || needed > count ? UINT64_MAX : rooms[needed - 1];
}

size_t health_change_size_max(const struct health *health)
{
    enum { SIZE_MIN = 2 << 20 }; /* If not even this fits, all writes are about to be refused. */
    uint64_t size = space_change_size_max(health);
    for (uint32_t id = 0; health->now_us < health->voter_space.valid_us &&
                          id < health->subjects.replicas->shard_count;
         id++) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        if (shard_lead_term(shard) == 0)
            continue;
        uint64_t room = find_room_of_majority(health, shard_members(shard));
        size = room < size ? room : size;
    }
    return size == UINT64_MAX ? 0 : size > SIZE_MIN ? (size_t)size : SIZE_MIN;
}
