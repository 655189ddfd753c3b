/* Detects that the disk of the write-ahead log does not respond, and that flushes fail or do not
 * end. If such a node kept its leaderships, the other voters would still commit its writes. But the
 * shard would stop when memory is full of entries that the leader's disk has not stored.
 *
 *   responds --(a job takes too long)--> stalled --(the job completes)--> responds */
#include "raft/health/internal.h"

enum {
    LOG_STALL_US = 1000000,
    /* One error of LevelDB is no health problem, because opening it again ends most errors. */
    FAILING_US = 1000000,
    /* A job of the store may take wait_max_us, and this much for each unflushed kilobyte. */
    FLUSH_US_PER_KB = 250,
};

static bool update(struct stall *stall, uint64_t now_us, bool is_busy, uint64_t busy_max_us)
{
    ASSERT(now_us >= stall->progress_us);
    if (!is_busy || stall->progress_us == 0)
        stall->progress_us = now_us;
    bool is_stalled = now_us - stall->progress_us > busy_max_us;
    bool has_changed = is_stalled != stall->is_stalled;
    stall->is_stalled = is_stalled;
    return has_changed;
}

bool stall_update(struct stall *stall, uint64_t now_us, bool log_is_busy,
                  uint64_t election_timeout_us)
{
    return update(stall, now_us, log_is_busy,
                  election_timeout_us > LOG_STALL_US ? election_timeout_us : LOG_STALL_US);
}

/* A node whose log is stalled must not campaign at all, because it cannot store its vote. */
static void watch_log(struct health *health)
{
    if (!stall_update(&health->log_stall, health->now_us, wal_is_busy(health->subjects.wal),
                      health->limits.election_timeout_us))
        return;
    bool is_stalled = health->log_stall.is_stalled;
    log_write_limited(
        health->options.log, health->boot_us, LOG_LEVEL_WARNING,
        is_stalled ? "Write-ahead log: the disk stalled for over 1 s. Check the disk of this node"
                   : "Write-ahead log: the disk responds again");
    REPLICAS_FOR_EACH(health->subjects.replicas, id)
        shard_set_electable(replicas_get(health->subjects.replicas, id), !is_stalled);
}

/* All shards share one store worker, so a completed job of any shard is progress. Under heavy load,
 * LevelDB may delay a flush for seconds. So a slow job counts only while writes wait for it. */
static void watch_store_worker(struct health *health)
{
    bool is_busy = false, is_awaited = false;
    uint64_t backlog = 0;
    REPLICAS_FOR_EACH(health->subjects.replicas, id) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        is_busy |= shard_store_is_busy(shard);
        is_awaited |= shard_backlog_is_full(shard);
        backlog += shard_unflushed_bytes(shard);
    }
    (void)update(&health->store_stall, health->now_us,
                 is_busy && is_awaited && health->limits.wait_max_us != 0,
                 health->limits.wait_max_us + backlog / 1024 * FLUSH_US_PER_KB);
}

static void watch_flush_errors(struct health *health, uint32_t id)
{
    const char *text;
    const struct shard *shard = replicas_get(health->subjects.replicas, id);
    uint64_t *failing_us = &health->shards[id].failing_us;
    enum store_err err = shard_store_error(shard, &text);
    if (err == STORE_OK || err == STORE_FULL || shard_has_lost_rows(shard))
        *failing_us = 0; /* space.c and damage.c handle the other cases. */
    else if (*failing_us == 0)
        *failing_us = health->now_us;
}

static void report_failing_reads(struct health *health, uint32_t id)
{
    const struct shard *shard = replicas_get(health->subjects.replicas, id);
    const char *text;
    bool fails = shard_fails_reads(shard) && shard_damage_text(shard) == NULL &&
                 shard_store_error(shard, &text) != STORE_OK;
    if (fails && !health->shards[id].is_closure_logged)
        log_write(health->options.log, LOG_LEVEL_WARNING,
                  "Shard %u: keys that are not in memory get the error IOERR until LevelDB can be "
                  "opened again: %s",
                  id, text);
    health->shards[id].is_closure_logged = fails;
}

/* Without other voters, no node could replace this one. Then a slow disk only delays the writes. */
void stall_step(struct health *health)
{
    if (health->subjects.peers != NULL ||
        shard_has_other_voters(replicas_get(health->subjects.replicas, 0)))
        watch_log(health);
    if (shard_has_other_voters(replicas_get(health->subjects.replicas, 0)))
        watch_store_worker(health);
    else
        health->store_stall = (struct stall){0};
    for (uint32_t id = 0; id < health->subjects.replicas->shard_count; id++) {
        watch_flush_errors(health, id);
        report_failing_reads(health, id);
    }
}

bool stall_blocks_flushes(const struct health *health, uint32_t shard)
{
    uint64_t failing_us = health->shards[shard].failing_us;
    return health->store_stall.is_stalled ||
           (failing_us != 0 && health->now_us - failing_us >= FAILING_US);
}

void health_record_log_progress(struct health *health)
{
    health->log_stall.progress_us = 0;
}

void health_record_store_progress(struct health *health)
{
    health->store_stall.progress_us = 0;
}
