/* The ballast is a file that reserves disk space. It is deleted when the disk is full.
 *
 * LevelDB cannot be opened without writing. So on a full disk the ballast is deleted when the node
 * starts, when LevelDB has to be opened again, and when keys are deleted and the log or LevelDB
 * needs space for the deletes. The server also works without the file, but then an operator must
 * free disk space in these cases.
 *
 * A delete frees nothing before LevelDB has merged its levels 0 and 1, whose size has no fixed
 * limit. So while another program could soon fill the disk, the ballast also has a merge part,
 * which follows the size of this compaction, and of the flushes that precede any delete. */
#include "base/os/ballast.h"
#include "raft/health/internal.h"

enum {
    /* The ballast has the size of a twelfth of the disk, within the following limits. */
    DISK_SHARE = 12,
    TARGET_MIN = 2 << 20,
    /* When LevelDB is opened, it may have to replay two memtables. Each may exceed its size limit
     * by one flush. */
    TARGET_MAX = 24 << 20,
    LAST_PART_SHARE = 3,    /* this part of the ballast is kept for opening LevelDB */
    USEFUL_MIN = 256 << 10, /* a smaller ballast would not help LevelDB */
    /* After this many failures in a row the node works without a ballast, because some file systems
     * cannot reserve space (EOPNOTSUPP). */
    FAILURES_MAX = 10,
    MERGE_DISK_SHARE = 4,      /* the merge part takes at most this part of the disk */
    MERGE_STEP = 2 << 20,      /* and changes in steps of this size */
    SHRINK_DELAY_US = 5000000, /* Under load, the next flushes need the space again. */
};

uint64_t ballast_target_size(uint64_t disk_size, uint64_t disk_reserve)
{
    uint64_t share = disk_size / DISK_SHARE;
    if (disk_size == 0 || disk_reserve == 0)
        return 0;
    return share < TARGET_MIN ? TARGET_MIN : share > TARGET_MAX ? TARGET_MAX : share;
}

static uint64_t ballast_target_now(const struct health *health)
{
    return ballast_target_size(health->options.disk_size, health->limits.disk_reserve);
}

static uint64_t last_part_size(const struct health *health)
{
    return ballast_target_now(health) / LAST_PART_SHARE;
}

static bool read_free_bytes(const struct health *health, uint64_t *free_bytes)
{
    struct disk *disk = health->options.disk;
    return disk->ops->free_space(disk, health->options.dir, free_bytes) == DISK_OK;
}

/* ---- starting ---- */

void ballast_find_file(struct health *health)
{
    struct ballast *ballast = &health->ballast;
    ASSERT(health->ballast.path == NULL);
    struct buf path = {0};
    buf_printf(&path, "%s/ballast", health->options.dir);
    buf_append_u8(&path, 0);
    ballast->path = (char *)path.data;
    uint64_t free_bytes, target = ballast_target_now(health);
    if (target == 0 || !read_free_bytes(health, &free_bytes))
        return;
    ballast->size = ballast_size(ballast->path);
    health->started_full = free_bytes < target;
    if (health->started_full)
        ballast_release(health, "so that the server can start");
}

void ballast_reserve(struct health *health)
{
    struct ballast *ballast = &health->ballast;
    ASSERT(!ballast->is_busy); /* The job would use the same file. */
    uint64_t free_bytes, size = ballast_target_now(health);
    if (ballast->size >= size || !read_free_bytes(health, &free_bytes))
        return;
    size = size < ballast->size + free_bytes ? size : ballast->size + free_bytes;
    /* The file system needs a few of the free blocks itself. The steps are small, because each
     * start on a full disk may take one, and the ballast must still suffice for a flush. */
    for (; size >= USEFUL_MIN && ballast->size < size; size -= size / 64)
        ballast->size = ballast_resize(ballast->path, size);
}

/* ---- on a full disk ---- */

static void log_ballast_release(const struct health *health, uint64_t size, const char *why)
{
    log_write(health->options.log, LOG_LEVEL_WARNING,
              "Disk space: the disk of %s is full: released %llu kB of the ballast file %s. Free "
              "some disk space",
              health->options.dir, (unsigned long long)size >> 10, why);
}

void ballast_release(struct health *health, const char *why)
{
    struct ballast *ballast = &health->ballast;
    if (ballast->is_busy || ballast->size == 0)
        return;
    ballast_delete(ballast->path);
    log_ballast_release(health, ballast->size, why);
    ballast->size = 0;
    health->checked_us = 0;
}

/* Releases only half of the ballast. If a compaction uses up this space and fails, LevelDB needs
 * the other half to be opened again. Opening deletes the files that the compaction has written. */
void ballast_release_half(struct health *health)
{
    static const char *const WHY = "so that LevelDB can merge deletes";
    struct ballast *ballast = &health->ballast;
    if (ballast->is_busy)
        return;
    uint64_t half = ballast->size / 2, last = last_part_size(health);
    half = ballast->size > last && half < last ? last : half;
    if (half < USEFUL_MIN || ballast_resize(ballast->path, half) != half) {
        ballast_release(health, WHY);
        return;
    }
    log_ballast_release(health, ballast->size - half, WHY);
    ballast->size = half;
    health->checked_us = 0;
}

uint64_t ballast_size_without_merge_part(const struct health *health)
{
    uint64_t target = ballast_target_now(health);
    return health->ballast.size < target ? health->ballast.size : target;
}

bool ballast_exceeds_last_part(const struct health *health)
{
    return !health->ballast.is_busy && health->ballast.size > last_part_size(health);
}

/* ---- reserving the ballast again ---- */

static void grow_now(struct health *health, uint64_t size)
{
    struct ballast *ballast = &health->ballast;
    health->free_bytes += ballast->size;
    ballast->size = ballast_resize(ballast->path, size);
    ballast->failures = ballast->size == size ? 0 : ballast->failures + 1;
    health->free_bytes -= ballast->size;
}

/* A compaction that finds too little space leaves the disk full, and only opening LevelDB deletes
 * its files. Without a ballast, the node could never do that. The event loop reserves the space
 * itself, because the next job of the store worker may be such a compaction. */
void ballast_restore_last_part(struct health *health, uint64_t spare_bytes)
{
    struct ballast *ballast = &health->ballast;
    uint64_t size = last_part_size(health);
    if (ballast->is_busy || ballast->size >= size || ballast->failures >= FAILURES_MAX ||
        spare_bytes < 2 * (size - ballast->size))
        return;
    grow_now(health, size);
}

static void run_resize_job(struct job *job)
{
    struct ballast *ballast = CONTAINER_OF(job, struct ballast, job);
    ballast->reached = ballast_resize(ballast->path, ballast->wanted);
}

static void end_resize_job(struct job *job)
{
    struct ballast *ballast = CONTAINER_OF(job, struct ballast, job);
    ballast->size = ballast->reached;
    ballast->failures = ballast->reached == ballast->wanted ? 0 : ballast->failures + 1;
    ballast->is_busy = false;
}

static uint64_t merge_part_size(const struct health *health, uint64_t merge_size)
{
    uint64_t size_max = health->options.disk_size / MERGE_DISK_SHARE;
    if (health->free_bytes > SPACE_AMPLE_SIZE || health->limits.disk_reserve == 0)
        return 0;
    return (merge_size < size_max ? merge_size : size_max) / MERGE_STEP * MERGE_STEP;
}

static bool may_grow(const struct health *health, uint64_t target, uint64_t pending_size)
{
    uint64_t reserve = health->limits.disk_reserve, kept_free = reserve + reserve / 8;
    kept_free = pending_size > kept_free ? pending_size : kept_free;
    return health->ballast.size < target && health->ballast.failures < FAILURES_MAX &&
           health->free_bytes >= kept_free + MERGE_STEP + target - health->ballast.size;
}

void ballast_restore(struct health *health, uint64_t merge_size, uint64_t pending_size)
{
    struct ballast *ballast = &health->ballast;
    uint64_t least = ballast_target_now(health), all = least + merge_part_size(health, merge_size);
    uint64_t target = may_grow(health, all, pending_size) ? all : least;
    if (!ballast->is_busy && may_grow(health, target, pending_size))
        grow_now(health, target);
}

void ballast_follow_target(struct health *health, uint64_t merge_size, uint64_t pending_size)
{
    struct ballast *ballast = &health->ballast;
    uint64_t target = ballast_target_now(health);
    if (ballast->size >= target)
        target += merge_part_size(health, merge_size);
    if (ballast->size <= target)
        ballast->needed_us = health->boot_us;
    bool is_due = ballast->size < target ? may_grow(health, target, pending_size)
                                         : health->boot_us - ballast->needed_us >= SHRINK_DELAY_US;
    if (ballast->is_busy || !is_due)
        return;
    ballast->wanted = target;
    ballast->needed_us = health->boot_us;
    ballast->job = (struct job){.run = run_resize_job, .done = end_resize_job};
    ballast->is_busy = worker_submit(health->subjects.helper, &ballast->job);
}
