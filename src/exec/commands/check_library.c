/* Runs the code of a new library once, for FUNCTION LOAD and FUNCTION RESTORE. The task is
 * suspended after each slice, so that other shards continue. */
#include "exec/commands/check_library.h"

#include "commands/lua/library.h"
#include "exec/catalog/functions.h"
#include "exec/commands/eval.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"

enum {
    LOAD_US_MAX = 500000,          /* for the code of one library in FUNCTION LOAD and RESTORE */
    LOAD_REQUEST_US_MAX = 5000000, /* for all libraries of a request */
    LOAD_TICKS_MAX = 5000,         /* replaces both if there is no clock */
    LOAD_SLICE_US = 5000,          /* After this time the request is suspended for one turn. */
};

#define TIMEOUT "FUNCTION LOAD timeout"

struct check {
    struct task *task;
    uint64_t began_us; /* the busy time of the request, which excludes its suspensions */
    uint32_t ticks;
};

static void log_for_library(struct script_run *script, int level, struct bytes text)
{
    const struct check *check = script->context;
    eval_write_log(check->task->exec, level, text);
}

/* Suspends the task for one turn after each LOAD_SLICE_US. Returns the error if the request must
 * end, or NULL. */
static const char *pause_loading(struct task *task)
{
    uint64_t slice = task->request->result.busy_us / LOAD_SLICE_US;
    exec_add_busy_time(task->exec, task->request);
    if (task->request->result.busy_us / LOAD_SLICE_US == slice)
        return NULL;
    if (task->request->result.busy_us >= LOAD_REQUEST_US_MAX)
        return TIMEOUT;
    schedule_turn_now(task->exec);
    bool is_aborted = task_wait_for_next_turn(task, TASK_KEEPS_NOTHING) == TASK_ABORTED;
    return is_aborted ? "this node does not lead the shard any more" : NULL;
}

static bool tick_for_library(struct script_run *script)
{
    struct check *check = script->context;
    uint64_t used_us = check->task->request->result.busy_us - check->began_us;
    bool is_late = used_us == 0 ? ++check->ticks > LOAD_TICKS_MAX : used_us >= LOAD_US_MAX;
    return script_end_if_error(script, is_late ? TIMEOUT : pause_loading(check->task));
}

bool library_check_code(struct exec *exec, struct bytes code, struct buf *data, struct buf *error)
{
    static const struct script_host host = {.tick = tick_for_library, .log = log_for_library};
    struct task *task = exec->env.context;
    /* Lua needs the larger stack of a fiber. No other request may change the libraries
     * meanwhile. */
    ASSERT(task != NULL && task->is_exclusive);
    exec_add_busy_time(exec, task->request);
    struct check check = {.task = task, .began_us = task->request->result.busy_us};
    if (!script_check_library(exec->scripts, code, &host, &check, data, error))
        return false;
    /* FUNCTION RESTORE may check many libraries, each of which ends before its first tick. */
    const char *end_error = pause_loading(task);
    if (end_error != NULL)
        buf_printf(error, "Error registering functions: ERR %s", end_error);
    return end_error == NULL;
}

bool library_find_by_function(struct exec *exec, struct bytes name, struct bytes *library)
{
    const struct function *function = functions_find_newest(exec->functions, name);
    if (function != NULL)
        *library = function_library_name(function);
    return function != NULL;
}
