#include "exec/task/large_changes.h"

#include "data/keyspace/change_cost.h"
#include "exec/state/open_entry.h"
#include "exec/state/schedule.h"
#include "exec/task/suspend.h"

enum {
    /* The rows of short elements have about an eighth of their cost. So the next change waits while
     * rows with half of a budget are unflushed. */
    EXCESS_SHARE = 16,
    /* A task or a flush that takes longer may never end, so the next change begins regardless. */
    SLOW_US = 5 * 1000 * 1000,
    /* The same for a request that holds no shard. It probably waits for a lock or a leader. */
    SLOW_OWNER_US = 1000 * 1000,
};

void large_changes_begin_turn(struct large_changes *changes)
{
    changes->first_ticket = changes->next_first_ticket;
    changes->next_first_ticket = 0;
}

/* ---- which changes are large ---- */

/* A step has the turn of its coordinator, and an import has a limit of its own. */
static bool may_have_to_wait(const struct exec *exec, const struct request *request)
{
    return exec->shard_count > 1 && !exec->is_memory_only && !request->wait.large.has_begun &&
           request->step == NULL && (request->command->runs & RUN_INTERNAL) == 0 &&
           (request->command->flags & CMD_BLOCKING) == 0;
}

static bool is_large(const struct exec *exec, uint64_t cost)
{
    uint64_t budget = exec_request_memory_max(exec);
    return budget != 0 && cost * exec->shard_count > budget;
}

static uint64_t cost_of_arguments(const struct bytes *argv, int argc)
{
    uint64_t size = 0;
    for (int i = 1; i < argc; i++)
        size += argv[i].size + CHANGE_SHORT_ROW_SIZE;
    return change_cost_of_rows(size, (uint64_t)argc - 1);
}

static uint64_t cost_of_request(const struct request *request)
{
    uint64_t cost = cost_of_arguments(request->argv, request->argc);
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++)
        cost += cost_of_arguments(request->queue[i].argv, request->queue[i].argc);
    return cost;
}

/* ---- taking turns ---- */

/* Small writes exceed the limit of a backlog by at most one ordinary entry. */
static bool has_shard_with_large_change(const struct exec *exec)
{
    uint64_t ordinary = exec->limits.backlog_max + EXEC_ENTRY_CLOSE_SIZE, excess = 0;
    for (uint32_t id = 0; id < exec->shard_count; id++) {
        const struct exec_shard *es = &exec->shards[id];
        const struct request_large *large =
            es->holder == NULL ? NULL : &es->holder->request->wait.large;
        if (large != NULL && large->has_begun && exec->now.boot_us - large->since_us < SLOW_US)
            return true;
        uint64_t backlog = shard_backlog_bytes(es->shard);
        excess += backlog > ordinary ? backlog - ordinary : 0;
    }
    return excess > exec_request_memory_max(exec) / EXCESS_SHARE;
}

static bool precedes(uint64_t ticket, uint64_t other)
{
    return other == 0 || ticket <= other;
}

static bool try_to_begin(struct exec *exec, struct request *request)
{
    struct large_changes *changes = &exec->tasks->large_changes;
    struct request_large *large = &request->wait.large;
    uint64_t now_us = exec->now.boot_us;
    if (large->ticket == 0)
        *large = (struct request_large){.ticket = ++changes->last_ticket, .since_us = now_us};
    if (now_us - changes->began_us >= SLOW_OWNER_US)
        changes->owner = NULL;
    bool is_idle = !has_shard_with_large_change(exec);
    bool is_late = now_us - large->since_us >= SLOW_US && now_us - changes->began_us >= SLOW_US;
    bool is_first_of_turn = precedes(large->ticket, changes->next_first_ticket);
    bool is_next = is_first_of_turn && precedes(large->ticket, changes->first_ticket) &&
                   (is_late || (is_idle && changes->owner == NULL));
    /* An owner that holds no shard may need the one that this task holds. */
    bool may_block_owner = is_idle && changes->owner != NULL && request->wait.task != NULL &&
                           request->wait.task->is_exclusive;
    if (!is_next && !may_block_owner) {
        if (is_first_of_turn)
            changes->next_first_ticket = large->ticket;
        return false;
    }
    if (is_next) {
        changes->owner = request;
        changes->began_us = now_us;
    }
    large->since_us = now_us;
    large->has_begun = true;
    return true;
}

bool large_changes_delay_request(struct exec *exec, struct request *request)
{
    return may_have_to_wait(exec, request) &&
           (request->wait.large.ticket != 0 ||
            (request_may_write(request) && is_large(exec, cost_of_request(request)))) &&
           !try_to_begin(exec, request);
}

bool large_changes_delay_attempt(struct exec *exec, struct request *request, uint64_t cost)
{
    return may_have_to_wait(exec, request) && is_large(exec, cost) && !try_to_begin(exec, request);
}

void large_changes_delay_task(struct task *task)
{
    while (task->is_exclusive && task->shard != NULL && !task->is_aborted &&
           !task->undo.is_killed && !task_has_failed(task) &&
           large_changes_delay_attempt(task->exec, task->request, task->call.budget.used))
        (void)!task_wait_for_log(task);
}

void large_changes_end(struct exec *exec, struct request *request)
{
    struct large_changes *changes = &exec->tasks->large_changes;
    request->wait.large = (struct request_large){0};
    if (changes->owner == request)
        changes->owner = NULL;
    if (changes->next_first_ticket != 0 || changes->first_ticket != 0)
        schedule_turn_now(exec);
}
