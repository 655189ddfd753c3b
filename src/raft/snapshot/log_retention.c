/* The leader keeps log entries for members that lag. Otherwise a follower that pauses for a second
 * under load would need a snapshot of the whole shard, because the leader has compacted the entries
 * that the follower lacks. The leader keeps the entries above the lowest index that a lagging
 * member has acknowledged, as long as the member makes progress and the entries are within the size
 * limits. */
#include "raft/snapshot/internal.h"

enum { MEMBER_STILL_US = 5000000 }; /* no log is kept for a member without progress for this long */

void retention_update_log(struct snapshots *snapshots, uint32_t shard)
{
    ASSERT(shard < snapshots->options.replicas->shard_count);
    uint64_t lowest = snapshots->retention[shard].lowest;
    for (int i = 0; i < SNAPSHOT_SENDS_MAX; i++) {
        const struct sending *sending = &snapshots->sending[i];
        bool has_rows = sending->state == SENDING_ROWS || sending->state == SENDING_SENT;
        uint64_t index = sending->rows.meta.applied_index;
        if (has_rows && sending->shard == shard && index < lowest)
            lowest = index;
    }
    shard_keep_log_above(shard_at(snapshots, shard), lowest == UINT64_MAX ? 0 : lowest);
}

/* True if the member has stored a new entry recently, or already has all entries. */
static bool member_makes_progress(struct retention *retention, size_t at,
                                  const struct raft_peer_status *member, uint64_t last,
                                  uint64_t now_us)
{
    bool has_moved = retention->members[at].node != member->id ||
                     retention->members[at].match != member->match || member->match == last;
    ASSERT(at < RAFT_MEMBERS_MAX && member->match <= last);
    if (has_moved) {
        retention->members[at].node = member->id;
        retention->members[at].match = member->match;
        retention->members[at].moved_us = now_us;
    }
    return now_us - retention->members[at].moved_us <= MEMBER_STILL_US;
}

uint64_t retention_choose_entries(struct snapshots *snapshots, uint32_t shard, uint64_t room)
{
    const struct shard *led = shard_at(snapshots, shard);
    struct retention *retention = &snapshots->retention[shard];
    struct raft_peer_status members[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(led, members);
    uint64_t last = shard_last_index(led), lowest = UINT64_MAX, kept = 0;
    for (size_t i = 0; i < count; i++) {
        const struct raft_peer_status *member = &members[i];
        bool is_reached = member->state != RAFT_SNAPSHOT && member->next > shard_log_start(led);
        bool lags =
            member_makes_progress(retention, i, member, last, snapshots->now_us) && is_reached;
        uint64_t bytes = lags ? shard_log_bytes_above(led, member->match) : 0;
        /* A member that has just received a snapshot may lag further behind than others: it needs
         * the entries that were written while the snapshot was sent. */
        bool has_received = retention->received_by == member->id;
        /* A member that lags this little needs no action, because the log always keeps its newest
         * entries (its tail). */
        if (bytes <= shard_log_tail_max(led) / 2) {
            retention->received_by = has_received ? 0 : retention->received_by;
            continue;
        }
        if (bytes > (has_received ? snapshots->limits.behind_max : room))
            continue;
        kept = !has_received && bytes > kept ? bytes : kept;
        /* While a new leader does not know the member's index, match is 0. Then all entries above
         * index 1 are kept. */
        uint64_t match = member->match > 0 ? member->match : 1;
        lowest = match < lowest ? match : lowest;
    }
    ASSERT(kept <= room);
    if (lowest != retention->lowest) {
        retention->lowest = lowest;
        retention_update_log(snapshots, shard);
    }
    return kept;
}
