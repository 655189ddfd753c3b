/* A batch is one command of the pager. It runs on a fiber, because a page fault may happen in the
 * middle of a change. Only the functions of replay.h resume the fiber, and it uses nothing of the
 * object cache. */
#include "exec/paging/replay.h"

#include "base/os/fiber.h"
#include "base/util/mem.h"
#include "data/paged/builder.h"

enum {
    /* A batch reads and pins a few pages for each change, and an element may fill a page. Writers
     * may wait for one batch. */
    BATCH_COUNT_MAX = 32,
    BATCH_ELEMENTS_SIZE = 1 << 20,
    /* Between two batches, the pages need at most this part of the element rows, and this size. The
     * inner pages of a million elements fit into it. */
    PAGES_SHARE = 8,
    PAGES_MEMORY_MAX = 16 << 20,
};

struct replay {
    struct pager pager;
    struct paged *paged;
    struct row_log *row_log;
    struct fiber_pool *fibers;
    struct fiber *fiber; /* NULL between two batches */
    struct bytes batch;
    struct buf rows; /* of the index */
};

static void load_pages(struct pager *pager, struct paged *paged, struct page_read **pages,
                       size_t count)
{
    struct replay *replay = CONTAINER_OF(pager, struct replay, pager);
    struct row_log_read *reads[PAGE_READS_MAX];
    for (size_t i = 0; i < count; i++)
        reads[i] = row_log_add_page(replay->row_log, pages[i]);
    fiber_yield(replay->fiber);
    for (size_t i = 0; i < count; i++) {
        if (!pager->has_failed &&
            paged_install(paged, pages[i], buf_bytes(&reads[i]->rows)) == PAGE_DAMAGED)
            pager_fail(pager);
        mem_free(pages[i]);
    }
    if (!pager->has_failed)
        row_log_clear_reads(replay->row_log);
}

/* replay_continue finds that the pager has failed. */
static void ignore_damage(struct pager *pager, struct paged *paged)
{
    (void)pager;
    (void)paged;
}

struct replay *replay_new(struct paged *paged, struct row_log *row_log, struct page_limits limits)
{
    struct replay *replay = mem_zero(sizeof(*replay));
    replay->paged = paged;
    replay->row_log = row_log;
    replay->fibers = fiber_pool_new(FIBER_STACK_SIZE);
    pager_init(&replay->pager, load_pages, ignore_damage);
    pager_set_limits(&replay->pager, limits);
    paged_attach(paged, &replay->pager);
    return replay;
}

void replay_free(struct replay *replay)
{
    if (replay == NULL)
        return;
    pager_fail(&replay->pager);
    bool is_suspended = replay->fiber != NULL && fiber_resume(replay->fiber);
    ASSERT(!is_suspended); /* A pager that has failed causes no further fault. */
    fiber_pool_free(replay->fibers);
    paged_free(replay->paged);
    buf_free(&replay->rows);
    mem_free(replay);
}

static void run_batch(void *argument)
{
    struct replay *replay = argument;
    paged_catch_up(replay->paged, replay->batch, &replay->rows);
}

static void begin_batch(struct replay *replay)
{
    uint64_t element_size = paged_size(replay->paged, PAGED_ELEMENTS) /
                            (paged_count(replay->paged, PAGED_ELEMENTS) + 1);
    uint64_t count = BATCH_ELEMENTS_SIZE / (element_size + 1) + 1;
    replay->batch =
        row_log_peek(replay->row_log, count < BATCH_COUNT_MAX ? (size_t)count : BATCH_COUNT_MAX);
    pager_begin_command(&replay->pager, replay->pager.clock + 1);
    replay->fiber = fiber_new(replay->fibers, run_batch, replay);
}

enum replay_result replay_continue(struct replay *replay)
{
    if (replay->fiber == NULL)
        begin_batch(replay);
    if (row_log_has_incomplete_reads(replay->row_log) || fiber_resume(replay->fiber)) {
        row_log_start_reads(replay->row_log);
        return REPLAY_WAITING;
    }
    replay->fiber = NULL;
    return replay->pager.has_failed ? REPLAY_DAMAGED : REPLAY_BATCH_READY;
}

/* A changed leaf of the element rows may be dropped, because the row log now has its changes. */
void replay_end_batch(struct replay *replay, uint64_t log_index, uint64_t applied_index,
                      struct buf *rows)
{
    ASSERT(replay->fiber == NULL && replay->pager.is_running && !replay->pager.has_failed);
    pager_end_command(&replay->pager);
    buf_append(rows, buf_bytes(&replay->rows));
    buf_clear(&replay->rows);
    paged_write_changes(replay->paged, log_index, rows);
    row_log_mark_replayed(replay->row_log, replay->batch);
    size_t memory = paged_memory(replay->paged);
    uint64_t share = paged_size(replay->paged, PAGED_ELEMENTS) / PAGES_SHARE;
    size_t memory_max = share < PAGES_MEMORY_MAX ? (size_t)share : PAGES_MEMORY_MAX;
    if (memory > memory_max)
        (void)paged_drop_pages(replay->paged, applied_index, memory - memory_max);
}

struct paged *replay_finish(struct replay *replay)
{
    struct paged *paged = replay->paged;
    ASSERT(!replay->pager.is_running && row_log_pending_size(replay->row_log) == 0);
    while (paged_page_count(paged) > 0)
        (void)paged_drop_pages(paged, UINT64_MAX, SIZE_MAX);
    paged_attach(paged, NULL);
    replay->paged = NULL;
    replay_free(replay);
    return paged;
}
