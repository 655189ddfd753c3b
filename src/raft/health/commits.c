/* Limits the time for which writes wait for a majority. A leader steps down if a majority does not
 * answer its heartbeats. But followers may answer and store nothing, because their disks are
 * stalled or full, or because their append channels are dead. No other leader would do better. So
 * the leader stays and serves reads, and its writes get an error until the commit index rises.
 *
 * The time is measured for the shard, not for each write: it begins when entries wait, and begins
 * again whenever one of them is committed. A large entry gets more time in two ways. The clock
 * stands still while the entry flows to the followers, and they get time to write it. All shards
 * share the links and the log, so the entries of other shards get this time, too.
 *
 * With a long election-timeout, a leader that is cut off does not step down in time. It usually has
 * no waiting entry, because a leader executes nothing without a confirmation (L9). So the time
 * since the last confirmed heartbeat round is limited, too. After this time, reads also get an
 * error. */
#include <stdio.h>

#include "raft/health/internal.h"

enum {
    SEND_US_PER_BYTE = 16, /* on a link that is slower than 60 kB/s, the clock does not stand */
    WRITE_US_PER_KB = 100, /* followers write at least 10 MB/s */
};

/* Writes ". Node 2 is sick: …" for each voter whose health level is between these two, as far as
 * the text has room. Returns whether the other voters are a majority. */
static bool append_sick_voters(const struct shard *shard, unsigned min, unsigned max,
                               char text[static HEALTH_TEXT_SIZE])
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = shard_peers(shard, peers), voters = 1, others = 1;
    for (size_t i = 0; i < count; i++) {
        bool is_meant = peers[i].health_level >= min && peers[i].health_level <= max;
        voters += peers[i].is_voter;
        others += peers[i].is_voter && !is_meant;
        if (!peers[i].is_voter || !is_meant)
            continue;
        size_t size = strlen(text);
        (void)snprintf(text + size, HEALTH_TEXT_SIZE - size, ". Node %llu is sick: %s",
                       (unsigned long long)peers[i].id, health_level_text(peers[i].health_level));
    }
    return others > voters / 2;
}

/* The entries that are not committed, in all shards that this node leads. */
struct uncommitted {
    uint64_t first_size;  /* the largest of the entries that each shard must commit next */
    uint64_t copies_size; /* the bytes of all entries, once for each follower */
};

static struct uncommitted measure_uncommitted(const struct health *health)
{
    struct uncommitted sum = {0};
    REPLICAS_FOR_EACH(health->subjects.replicas, id) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        uint64_t commit = shard_commit_index(shard);
        if (shard_lead_term(shard) == 0 || commit >= shard_last_index(shard))
            continue;
        uint64_t size = shard_log_bytes_above(shard, commit);
        uint64_t first_size = size - shard_log_bytes_above(shard, commit + 1);
        sum.first_size = first_size > sum.first_size ? first_size : sum.first_size;
        sum.copies_size += size * (shard_members(shard)->count - 1);
    }
    return sum;
}

static void begin_waiting(const struct health *health, struct uncommitted uncommitted,
                          struct commit_watch *watch)
{
    watch->since_us = health->now_us;
    watch->size = uncommitted.first_size;
    watch->unsent = uncommitted.copies_size;
}

/* The bytes that count are limited, because followers may receive entries for ever, and drop them
 * or fail to store them. */
static void count_delivered_bytes(const struct health *health, struct commit_watch *watch,
                                  uint64_t delivered)
{
    uint64_t counted = delivered < watch->unsent ? delivered : watch->unsent;
    uint64_t since_us = watch->since_us + counted * SEND_US_PER_BYTE;
    watch->unsent -= counted;
    watch->since_us = since_us < health->now_us ? since_us : health->now_us;
}

/* Rounds alone do not prove that the node is cut off: wait_max_us may be shorter than their
 * interval, and busy followers answer only with keepalives. Lost contact alone does not prove it
 * either, because a node may be elected before contact.c notices that the majority is back. */
static void watch_rounds(struct health *health, const struct shard *shard)
{
    struct commit_watch *watch = &health->shards[shard_id(shard)].commits;
    uint64_t term = shard_lead_term(shard), round = shard_confirmed_read_round(shard);
    if (term == 0 || term > watch->term || round != watch->round)
        watch->round_us = health->now_us;
    watch->round = round;
    watch->is_cut_off = !health_has_majority(health) && health->limits.wait_max_us != 0 &&
                        health->now_us - watch->round_us >= health->limits.wait_max_us;
}

static void set_overdue(struct health *health, const struct shard *shard, bool is_overdue)
{
    struct commit_watch *watch = &health->shards[shard_id(shard)].commits;
    bool is_logged = is_overdue != watch->is_overdue && shard_lead_term(shard) != 0;
    watch->is_overdue = is_overdue;
    if (is_overdue) {
        (void)snprintf(watch->reason, sizeof(watch->reason),
                       "No majority has %s node %llu within forward-timeout",
                       watch->is_cut_off ? "answered" : "stored the log of",
                       health_node_id(health));
        (void)append_sick_voters(shard, HEALTH_CONNECTION, RAFT_HEALTH_LEVEL_MAX, watch->reason);
    }
    if (is_logged && is_overdue)
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: writes are refused: %s", shard_id(shard), watch->reason);
    else if (is_logged)
        log_write_limited(health->options.log, health->boot_us, LOG_LEVEL_NOTICE,
                          "Shard %u: writes are accepted again", shard_id(shard));
}

/* The wait continues after a lost leadership, because the replies to the writes still wait. */
static void watch_shard(struct health *health, const struct shard *shard, uint64_t delivered,
                        struct uncommitted uncommitted)
{
    struct commit_watch *watch = &health->shards[shard_id(shard)].commits;
    uint64_t term = shard_lead_term(shard), commit = shard_commit_index(shard);
    watch_rounds(health, shard);
    if (commit != watch->commit || term > watch->term)
        watch->since_us = 0;
    watch->commit = commit;
    watch->term = term > watch->term ? term : watch->term;
    if (watch->since_us != 0)
        count_delivered_bytes(health, watch, delivered);
    else if (term != 0 && commit < shard_last_index(shard) && shard_has_other_voters(shard))
        begin_waiting(health, uncommitted, watch);
    uint64_t wait_max_us = health->limits.wait_max_us + watch->size / 1024 * WRITE_US_PER_KB;
    bool is_late = watch->since_us != 0 && health->limits.wait_max_us != 0 &&
                   health->now_us - watch->since_us >= wait_max_us;
    set_overdue(health, shard, is_late || watch->is_cut_off);
}

/* Returns the bytes that the followers have received since the last call. Usually no entry has
 * waited since the last step, and then the system calls are not needed. */
static uint64_t measure_delivered_bytes(struct health *health)
{
    bool is_needed = false;
    for (uint32_t id = 0; id < health->subjects.replicas->shard_count && !is_needed; id++) {
        const struct commit_watch *watch = &health->shards[id].commits;
        is_needed =
            watch->since_us != 0 && watch->unsent > 0 &&
            watch->commit == shard_commit_index(replicas_get(health->subjects.replicas, id));
    }
    if (!is_needed || health->subjects.peers == NULL) {
        health->delivered = 0;
        return 0;
    }
    uint64_t before = health->delivered;
    health->delivered = peers_count_delivered_entry_bytes(health->subjects.peers);
    return before == 0 ? 0 : health->delivered - before;
}

/* If so many voters have a full disk that the others are no majority, a write would only wait for
 * the timeout. An error at once is better, and it is certain that the write has no effect. */
static void check_space_of_voters(struct health *health)
{
    static const char START[] = "MISCONF Errors writing to disk: no majority has disk space";
    health->lacks_quorum_space = false;
    REPLICAS_FOR_EACH(health->subjects.replicas, id) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        if (shard_lead_term(shard) == 0)
            continue;
        memcpy(health->quorum_error, START, sizeof(START));
        health->lacks_quorum_space =
            !append_sick_voters(shard, HEALTH_FULL, HEALTH_FULL, health->quorum_error);
        if (health->lacks_quorum_space)
            return;
    }
}

void commits_step(struct health *health)
{
    uint64_t delivered = measure_delivered_bytes(health);
    struct uncommitted uncommitted = measure_uncommitted(health);
    REPLICAS_FOR_EACH(health->subjects.replicas, id)
        watch_shard(health, replicas_get(health->subjects.replicas, id), delivered, uncommitted);
    check_space_of_voters(health);
    if (health->flush_error[0] == 0)
        (void)snprintf(health->flush_error, sizeof(health->flush_error),
                       "Too many writes wait for LevelDB. Node %llu is sick: %s",
                       health_node_id(health), health_level_text(HEALTH_FLUSH));
}

struct health_stall health_find_stall(const struct health *health, uint32_t shard)
{
    ASSERT(shard < health->subjects.replicas->shard_count);
    const struct commit_watch *watch = &health->shards[shard].commits;
    if (watch->is_overdue)
        return (struct health_stall){
            .reason = watch->reason, .is_commit = true, .is_cut_off = watch->is_cut_off};
    return (struct health_stall){.reason = stall_blocks_flushes(health, shard) ? health->flush_error
                                                                               : NULL};
}
