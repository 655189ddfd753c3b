#include "exec/run/walk.h"

#include "exec/run/run.h"
#include "exec/run/suspend.h"
#include "exec/state/queue.h"
#include "exec/state/read.h"
#include "exec/state/state.h"

enum { WALK_SLICE_SIZE = 4 << 20 };

void walk_rows_free(struct walk_rows *result)
{
    buf_free(&result->rows);
    buf_free(&result->next);
}

static void end_row_read(struct job *job)
{
    struct walk *walk = CONTAINER_OF(job, struct walk, read.job);
    ASSERT(!walk->is_done);
    ASSERT(walk->run->request->wait.run == walk->run);
    walk->is_done = true;
    exec_make_request_ready(walk->es->exec, walk->run->request);
}

/* Starts the read on a reader thread. Returns false if LevelDB is not open or the readers' job
 * queue is full. */
static bool start_row_read(struct walk *walk)
{
    ASSERT(walk->es->holder == NULL || walk->es->holder == walk->run);
    ASSERT(!walk->is_lost && !walk->is_done);
    return exec_begin_read(walk->es, &walk->read, end_row_read);
}

void exec_start_row_read(struct walk *walk, struct run *run, struct exec_shard *es,
                         struct bytes from, struct bytes to, size_t rows_max)
{
    ASSERT(run->exec->env.context == run);
    ASSERT(bytes_compare(from, to) < 0 && rows_max > 0);
    enum run_wake wake = RUN_WOKEN;
    for (;;) {
        /* A suspended transaction has locked its shard. Until it ends, no other run may read its
         * changes. */
        while (es->holder != NULL && es->holder != run && wake == RUN_WOKEN)
            wake = exec_wait_for_next_turn(run, RUN_KEEPS_NOTHING);
        *walk = (struct walk){.run = run, .es = es};
        walk->read.from = from;
        walk->read.to = to;
        walk->read.rows_max = rows_max;
        walk->read.bytes_max = WALK_SLICE_SIZE;
        walk->read.heads_only = true;
        walk->is_lost = wake != RUN_WOKEN || shard_store_is_lost(es->shard);
        if (walk->is_lost || start_row_read(walk))
            return;
        wake = exec_wait_for_next_turn(run, RUN_KEEPS_NOTHING);
    }
}

/* Waits for the reader thread even if the run is aborted, because the thread writes to the struct
 * walk on the stack of the run. */
static enum run_wake wait_for_rows(const struct walk *walk)
{
    ASSERT(!walk->is_lost);
    enum run_wake wake = RUN_WOKEN;
    while (!walk->is_done)
        wake = exec_suspend(walk->run, RUN_KEEPS_NOTHING);
    return wake;
}

bool exec_finish_row_read(struct walk *walk, struct walk_rows *result)
{
    ASSERT(walk->run->exec->env.context == walk->run);
    ASSERT(run_of(&walk->run->call) == walk->run);
    if (walk->is_lost)
        return false;
    enum run_wake wake = wait_for_rows(walk);
    ASSERT(walk->is_done); /* The reader thread does not use the struct any more. */
    enum store_err err = shard_read_end(walk->es->shard, &walk->read);
    bool is_read = wake == RUN_WOKEN && err == STORE_OK;
    if (is_read) {
        *result = (struct walk_rows){
            .rows = walk->read.rows, .is_complete = walk->read.complete, .next = walk->read.next};
        walk->read.rows = walk->read.next = (struct buf){0};
    } else if (wake == RUN_WOKEN) {
        log_write_limited(walk->run->exec->log, walk->run->exec->now.boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: keys could not be read from LevelDB: %.*s", walk->es->id,
                          (int)walk->read.error.size, (const char *)walk->read.error.data);
    }
    store_read_fini(&walk->read);
    return is_read;
}
