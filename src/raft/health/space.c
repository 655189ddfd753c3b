/* Watches the free disk space. Writes are refused before the disk is full, so that every accepted
 * write can still be made durable. When there is space again, writes are accepted without an
 * operator.
 *
 * Other programs may fill the disk nevertheless. Then LevelDB is not written, but reads continue.
 * The ballast file gives LevelDB the space that it needs to recover (ballast.c). */
#include <stdio.h>

#include "raft/group/active_set.h"
#include "raft/health/internal.h"

enum {
    CHECK_PERIOD_US = 100000,
    /* Free bytes that must remain for LevelDB's manifest and for other writes until the next
     * check. */
    ROOM_SPARE = 1 << 20,
    /* Deletes are accepted while the existing log segments have this many free bytes. */
    DELETES_LOG_ROOM = 256 << 10,
};

const char *space_find_problem(const struct space_state *state)
{
    /* Writes are accepted again only when an eighth more than the reserve is free, so that they are
     * not refused again immediately. */
    uint64_t reserve = state->limits.disk_reserve;
    uint64_t needed = state->is_refusing ? reserve + reserve / 8 : reserve;
    if (state->log_is_full && state->free_bytes > state->limits.segment_size)
        return "the write-ahead log cannot create its next segment";
    if (state->log_is_full)
        return "the disk is full";
    if (state->stores_are_full)
        return "the disk is full; rows wait in memory and in the write-ahead log";
    return state->free_bytes < needed ? "less than disk-reserve is free" : NULL;
}

/* ---- what is refused ---- */

static void refuse_writes(struct health *health, const char *problem)
{
    if (health->refusal[0] == 0)
        log_write(health->options.log, LOG_LEVEL_WARNING,
                  "Disk space: writes are refused: %s; %llu MB are free in %s. Writes are accepted "
                  "again once there is more space",
                  problem, (unsigned long long)(health->free_bytes >> 20), health->options.dir);
    (void)snprintf(
        health->refusal, sizeof(health->refusal),
        "MISCONF Errors writing to disk: %s. Commands that may modify the data set are refused "
        "until there is space again on node %llu.",
        problem, health_node_id(health));
}

static void accept_writes(struct health *health)
{
    if (health->refusal[0] == 0)
        return;
    log_write(health->options.log, LOG_LEVEL_NOTICE,
              "Disk space: writes are accepted again; %llu MB are free",
              (unsigned long long)(health->free_bytes >> 20));
    health->refusal[0] = 0;
    health->took_deletes = false;
}

const char *health_refusal_text(const struct health *health)
{
    return health->refusal[0] == 0 ? NULL : health->refusal;
}

/* Deletes are accepted while other writes are refused, because they are the only commands that free
 * disk space. They need space in existing log segments, and some space for LevelDB. */
size_t health_deletes_max(const struct health *health)
{
    const struct wal *wal = health->subjects.wal;
    bool are_accepted = health_write_error(health) != NULL && !wal_is_full(wal) &&
                        wal_room_bytes(wal) >= DELETES_LOG_ROOM &&
                        (!health->lacks_room || health->ballast.size > 0);
    return are_accepted ? (size_t)wal_room_bytes(wal) / 2 : 0;
}

/* ---- checking ---- */

/* The state of the LevelDB databases of all shards together. */
struct stores {
    bool are_full;
    bool need_reopen; /* at least one store cannot be read until it is opened again */
    uint64_t needed;  /* free bytes that the next flush needs; only one shard flushes at a time */
};

static struct stores summarize_stores(const struct health *health)
{
    struct stores stores = {0};
    REPLICAS_FOR_EACH(health->subjects.replicas, id) {
        const struct shard *shard = replicas_get(health->subjects.replicas, id);
        const char *text;
        uint64_t needed = shard_disk_space_needed(shard);
        if (needed > stores.needed)
            stores.needed = needed;
        if (shard_store_error(shard, &text) != STORE_FULL)
            continue;
        stores.are_full = true;
        stores.need_reopen |= !shard_can_read(shard);
    }
    stores.needed += ROOM_SPARE;
    return stores;
}

/* A store becomes full in a job, and its shard is active in the turn in which the job ends. */
static bool is_active_store_full(const struct health *health)
{
    const char *text;
    ACTIVE_SET_FOR_EACH(health->subjects.replicas, id) {
        if (shard_store_error(replicas_get(health->subjects.replicas, id), &text) == STORE_FULL)
            return true;
    }
    return false;
}

static void update_refusal(struct health *health, bool log_is_full, const struct stores *stores)
{
    struct space_state state = {
        .free_bytes = health->free_bytes,
        .limits = health->limits,
        .log_is_full = log_is_full,
        .stores_are_full = stores->are_full || health->lacks_room,
        .is_refusing = health->refusal[0] != 0,
    };
    const char *problem = space_find_problem(&state);
    if (problem != NULL)
        refuse_writes(health, problem);
    else
        accept_writes(health);
    bool is_full = state.log_is_full || state.stores_are_full;
    enum health_level level = is_full ? HEALTH_FULL : problem != NULL ? HEALTH_RESERVE : HEALTH_OK;
    /* The transfer of leadership must begin before the next write would be refused. */
    health->is_step_due |= level != health->space_level;
    health->space_level = level;
    ASSERT((problem != NULL) == (health_refusal_text(health) != NULL));
    ballast_reserve_again(health);
}

/* Returns whether the log should give its spare files back. A file system with a quota can be full
 * although it reports free space. */
static bool is_space_low(const struct health *health, const struct stores *stores)
{
    return stores->are_full || health->free_bytes < 2 * health->limits.disk_reserve ||
           health->free_bytes < stores->needed + wal_size_bytes(health->subjects.wal);
}

bool health_check_disk_space(struct health *health, uint64_t boot_us,
                             const struct health_limits *limits, bool took_deletes)
{
    ASSERT(boot_us >= health->checked_us);
    struct disk *disk = health->options.disk;
    bool log_is_full = wal_is_full(health->subjects.wal);
    health->took_deletes |= took_deletes;
    if (!log_is_full && !is_active_store_full(health) && health->checked_us != 0 &&
        boot_us - health->checked_us < CHECK_PERIOD_US)
        return false;
    struct stores stores = summarize_stores(health);
    health->checked_us = boot_us;
    health->limits = *limits;
    uint64_t free_bytes;
    if (disk->ops->free_space(disk, health->options.dir, &free_bytes) != DISK_OK)
        /* The free space is unknown; the log and LevelDB report a full disk themselves. */
        return true;
    health->free_bytes = free_bytes;
    health->has_measured_space = true;
    health->lacks_room = free_bytes < stores.needed;
    wal_set_disk_is_low(health->subjects.wal, log_is_full || is_space_low(health, &stores));
    if (log_is_full && free_bytes > 0)
        wal_retry_batch(health->subjects.wal);
    if (stores.need_reopen)
        ballast_release(health, "so that LevelDB can be opened again");
    else if (health->took_deletes && health->lacks_room)
        ballast_release_half(health);
    update_refusal(health, log_is_full, &stores);
    return true;
}

bool health_lacks_flush_space(const struct health *health)
{
    return health->lacks_room;
}

uint64_t health_disk_shortage(const struct health *health, uint64_t wanted)
{
    if (health->has_measured_space && health->free_bytes < wanted)
        return wanted - health->free_bytes;
    return health->space_level == HEALTH_FULL ? 1 : 0;
}

uint64_t health_disk_free(const struct health *health)
{
    return health->free_bytes;
}
