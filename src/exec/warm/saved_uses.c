#include "exec/warm/saved_uses.h"

#include "base/util/mem.h"
#include "exec/background/background.h"
#include "exec/warm/key_uses.h"
#include "exec/warm/uses_file.h"
#include "router/forward/read_sample.h"

enum {
    FILE_SIZE_MAX = 32 << 20, /* about a million keys */
    SAVE_PAUSE_US = 10 * 1000 * 1000,
    /* A large file is written less often, so that the disk gets at most 100 KB per second. */
    PAUSE_PER_BYTE_US = 10,
    SAVE_NOW_OBJECTS_MAX = 4 << 20, /* A pass over more objects would delay a stop by seconds. */
    /* A shorter refusal of writes keeps the file. A program that fills the disk fails meanwhile. */
    DELETE_DELAY_US = 3 * 1000 * 1000,
};

enum saved_state { SAVED_LOADING, SAVED_WAITING, SAVED_SAVING };

/* The state of the memory, to decide whether the file is out of date. */
struct memory_summary {
    uint64_t stamp; /* the sum of background_use_stamp */
    uint64_t objects;
};

struct saved_uses {
    struct saved_uses_options options;
    enum saved_state state;
    uint64_t next_us;   /* of the next check or block */
    uint64_t delete_us; /* when the file gives its space back; 0: writes are accepted */

    /* These fields belong to the job while is_running is true. */
    struct job job;
    bool is_running;
    struct uses_file file;
    struct uses_block block;
    bool has_block; /* LOADING: the block was read, and the preloader does not have it yet */
    bool is_last;   /* LOADING: there is no further block; SAVING: this is the last one */
    enum disk_err err;

    /* The pass that is being saved. */
    uint32_t shard;
    struct key_uses_cursor cursor;

    struct memory_summary summary; /* when the last pass began */
    uint64_t rested_us;            /* when the pause after the last pass ends */
};

static uint64_t count_objects(const struct exec_shard *es)
{
    return exec_is_lent(es) ? 0 : (uint64_t)cache_count_keys(es->cache).in_memory;
}

static struct memory_summary summarize_memory(const struct exec *exec)
{
    return (struct memory_summary){.stamp = exec_sum_of_shards(exec, background_use_stamp),
                                   .objects = exec_sum_of_shards(exec, count_objects)};
}

struct saved_uses *saved_uses_new(const struct saved_uses_options *options)
{
    struct saved_uses *saved = mem_zero(sizeof(*saved));
    saved->options = *options;
    saved->file = (struct uses_file){.disk = options->disk, .dir = options->dir};
    return saved;
}

void saved_uses_free(struct saved_uses *saved)
{
    if (saved != NULL)
        buf_free(&saved->block.uses);
    mem_free(saved);
}

bool saved_uses_is_loading(const struct saved_uses *saved)
{
    return saved->state == SAVED_LOADING;
}

/* ---- jobs ---- */

static void read_block(struct job *job)
{
    struct saved_uses *saved = job->owner;
    saved->has_block = uses_file_read_block(&saved->file, &saved->block);
    saved->is_last = !saved->has_block;
}

static void write_block(struct job *job)
{
    struct saved_uses *saved = job->owner;
    saved->err = uses_file_write_block(&saved->file, &saved->block, saved->is_last);
}

static void delete_file(struct job *job)
{
    struct saved_uses *saved = job->owner;
    uses_file_delete(saved->file.disk, saved->file.dir);
}

static void end_file_job(struct job *job)
{
    ((struct saved_uses *)job->owner)->is_running = false;
}

static void start_file_job(struct saved_uses *saved, job_fn *run)
{
    saved->job = (struct job){.run = run, .done = end_file_job, .owner = saved};
    saved->is_running = worker_submit(saved->options.worker, &saved->job);
    ASSERT(saved->is_running);
}

static void begin_waiting(struct saved_uses *saved)
{
    buf_free(&saved->block.uses);
    saved->state = SAVED_WAITING;
    saved->next_us = saved->options.exec->now.boot_us + SAVE_PAUSE_US;
}

/* ---- loading ---- */

static void continue_loading(struct saved_uses *saved)
{
    struct exec *exec = saved->options.exec;
    struct preloader *preloader = saved->options.preloader;
    if (saved->has_block && saved->block.shard < exec->shard_count) {
        struct exec_shard *es = &exec->shards[saved->block.shard];
        exec_activate(es);
        if (!preloader_accepts(preloader, es))
            return;
        (void)preloader_begin(preloader, es, buf_bytes(&saved->block.uses),
                              PRELOAD_INTO_FREE_MEMORY);
    }
    saved->has_block = false;
    if (!saved->is_last)
        start_file_job(saved, read_block);
    if (saved->is_running || !preloader_is_idle(preloader))
        return;
    saved->summary.objects = summarize_memory(exec).objects;
    begin_waiting(saved);
}

/* ---- saving ---- */

static void begin_saving(struct saved_uses *saved, struct memory_summary summary)
{
    saved->state = SAVED_SAVING;
    saved->summary = summary;
    saved->file.offset = 0;
    saved->shard = 0;
    saved->cursor = (struct key_uses_cursor){0};
    saved->is_last = false;
    saved->err = DISK_OK;
}

/* If the file has no room for all objects, each shard lists the same share of its objects. */
static struct key_uses_filter choose_filter(const struct saved_uses *saved, struct exec_shard *es)
{
    struct key_uses_filter filter = {.idle_max = UINT32_MAX, .score_max = UINT64_MAX};
    struct prng *prng = &es->exec->prng;
    uint64_t size = saved->summary.objects * key_uses_estimate(es->cache, 1, prng).use_size;
    if (size > FILE_SIZE_MAX)
        filter.score_max = key_uses_estimate(es->cache, FILE_SIZE_MAX / (double)size, prng).score;
    return filter;
}

/* Fills the next block. Returns the number of examined objects. */
static uint32_t collect_block(struct saved_uses *saved, struct exec_shard *es)
{
    /* The scores rise with the time, so the limit is chosen for each block. */
    struct key_uses_filter filter = choose_filter(saved, es);
    saved->block.shard = es->id;
    buf_clear(&saved->block.uses);
    uint32_t examined =
        key_uses_append_slice(es->cache, &saved->cursor, filter, &saved->block.uses);
    if (key_uses_has_ended(saved->cursor)) {
        saved->cursor = (struct key_uses_cursor){0};
        saved->shard++;
    }
    saved->is_last = saved->shard == es->exec->shard_count ||
                     saved->file.offset > FILE_SIZE_MAX - 3 * KEY_USES_SIZE_MAX;
    return examined;
}

static void log_write_error(const struct saved_uses *saved)
{
    struct exec *exec = saved->options.exec;
    log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_VERBOSE,
                      "Warm keys: %s/" USES_FILE_NAME " could not be written: %s. The next start "
                      "loads an older list of keys, or none",
                      saved->options.dir, disk_err_text(saved->err));
}

/* Returns true if the file is complete. */
static bool continue_saving(struct saved_uses *saved)
{
    struct exec *exec = saved->options.exec;
    if (saved->err != DISK_OK) {
        log_write_error(saved);
        saved->summary.stamp = UINT64_MAX; /* The file is out of date. */
    }
    if (saved->err != DISK_OK || saved->is_last) {
        saved->rested_us = exec->now.boot_us + saved->file.offset * PAUSE_PER_BYTE_US;
        begin_waiting(saved);
        return saved->err == DISK_OK;
    }
    struct exec_shard *es = &exec->shards[saved->shard];
    if (exec->now.boot_us < saved->next_us || exec_is_lent(es) ||
        exec_get_write_refusal(exec) != NULL)
        return false;
    saved->next_us = exec->now.boot_us + (uint64_t)collect_block(saved, es) * KEY_USES_PAUSE_US;
    start_file_job(saved, write_block);
    return false;
}

/* After most keys have left memory, for instance by FLUSHALL, their names leave the file soon. */
static void begin_saving_if_due(struct saved_uses *saved)
{
    struct exec *exec = saved->options.exec;
    if (exec->now.boot_us < saved->next_us)
        return;
    saved->next_us = exec->now.boot_us + SAVE_PAUSE_US;
    struct memory_summary summary = summarize_memory(exec);
    bool has_shrunk = summary.objects < saved->summary.objects / 2;
    bool is_used = summary.stamp != saved->summary.stamp && exec->now.boot_us >= saved->rested_us;
    if (!(has_shrunk || is_used) || exec_get_write_refusal(exec) != NULL)
        return;
    begin_saving(saved, summary);
    saved->next_us = exec->now.boot_us;
}

/* The deletes on a full disk may need the space of the file. Returns true if a job has started. */
static bool delete_if_disk_is_full(struct saved_uses *saved)
{
    struct exec *exec = saved->options.exec;
    if (exec_get_write_refusal(exec) == NULL)
        saved->delete_us = 0;
    else if (saved->delete_us == 0)
        saved->delete_us = exec->now.boot_us + DELETE_DELAY_US;
    if (saved->delete_us == 0 || exec->now.boot_us < saved->delete_us)
        return false;
    saved->delete_us = UINT64_MAX;
    saved->summary.stamp = UINT64_MAX; /* The file is out of date. */
    if (saved->state == SAVED_SAVING)
        begin_waiting(saved);
    start_file_job(saved, delete_file);
    return true;
}

bool saved_uses_continue(struct saved_uses *saved)
{
    if (saved->is_running || worker_is_full(saved->options.worker) || delete_if_disk_is_full(saved))
        return false;
    switch (saved->state) {
    case SAVED_LOADING:
        continue_loading(saved);
        return false;
    case SAVED_WAITING:
        begin_saving_if_due(saved);
        return false;
    case SAVED_SAVING:
        return continue_saving(saved);
    }
    UNREACHABLE();
}

void saved_uses_save_now(struct saved_uses *saved)
{
    ASSERT(!saved->is_running);
    struct exec *exec = saved->options.exec;
    struct memory_summary summary = summarize_memory(exec);
    bool is_current = saved->state == SAVED_WAITING && summary.stamp == saved->summary.stamp &&
                      summary.objects >= saved->summary.objects;
    if (saved->state == SAVED_LOADING || is_current || exec_get_write_refusal(exec) != NULL ||
        summary.objects > SAVE_NOW_OBJECTS_MAX)
        return;
    begin_saving(saved, summary);
    while (!saved->is_last && saved->err == DISK_OK && !exec_is_lent(&exec->shards[saved->shard])) {
        (void)collect_block(saved, &exec->shards[saved->shard]);
        saved->err = uses_file_write_block(&saved->file, &saved->block, saved->is_last);
    }
    if (saved->err != DISK_OK)
        log_write_error(saved);
}
