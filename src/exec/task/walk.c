#include "exec/task/walk.h"

#include "exec/load/row_scan.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/run.h"
#include "exec/task/suspend.h"

enum { WALK_SLICE_SIZE = 4 << 20 };

void walk_rows_free(struct walk_rows *result)
{
    buf_free(&result->rows);
    buf_free(&result->next);
}

static void keep_slice(struct row_scan *scan, enum store_err err)
{
    struct walk *walk = CONTAINER_OF(scan, struct walk, scan);
    struct exec *exec = scan->es->exec;
    walk->is_read = err == STORE_OK;
    if (walk->is_read) {
        walk->result.rows = row_scan_take_rows(scan);
        walk->result.is_complete = scan->read.complete;
        buf_append(&walk->result.next, buf_bytes(&scan->read.next));
    } else if (!walk->run->is_aborted) {
        log_write_limited(exec->log, exec->now.boot_us, LOG_LEVEL_WARNING,
                          "Shard %u: keys could not be read from LevelDB: %.*s", scan->es->id,
                          (int)scan->read.error.size, (const char *)scan->read.error.data);
    }
    schedule_ready(exec, walk->run->request);
}

static const struct row_scan_kind walked_rows = {
    .on_slice = keep_slice, .slice_size_max = WALK_SLICE_SIZE, .heads_only = true};

void walk_start_read(struct walk *walk, struct run *run, struct exec_shard *es, struct bytes from,
                     struct bytes to, size_t rows_max)
{
    ASSERT(run->exec->env.context == run);
    ASSERT(bytes_compare(from, to) < 0 && rows_max > 0);
    *walk = (struct walk){.run = run};
    row_scan_init(&walk->scan, &walked_rows, es);
    buf_append(&walk->scan.from, from);
    buf_append(&walk->scan.to, to);
    do {
        /* A suspended transaction has locked its shard. Until it ends, no other run may read its
         * changes. */
        if (es->holder != NULL && es->holder != run)
            continue;
        if (shard_store_is_lost(es->shard))
            break;
        if (row_scan_read(&walk->scan, rows_max))
            return;
    } while (task_wait_for_next_turn(run, RUN_KEEPS_NOTHING) == RUN_WOKEN);
    walk->is_lost = true;
    row_scan_fini(&walk->scan);
}

bool walk_finish_read(struct walk *walk, struct walk_rows *result)
{
    ASSERT(walk->run->exec->env.context == walk->run);
    if (walk->is_lost)
        return false;
    /* Even an aborted run waits, because the reader thread writes to the stack of the run. */
    enum run_wake wake = RUN_WOKEN;
    while (walk->scan.is_running)
        wake = task_suspend(walk->run, RUN_KEEPS_NOTHING);
    row_scan_fini(&walk->scan);
    if (wake != RUN_WOKEN || !walk->is_read) {
        walk_rows_free(&walk->result);
        return false;
    }
    *result = walk->result;
    return true;
}
