/* The budget of a request: the memory for its changes and for the work of its commands. See call.h.
 *
 * A follower must apply whatever its leader has accepted (L6), so the budget is enforced here. The
 * exact cost of a change is known only afterwards. A task whose changes exceed the budget is
 * therefore undone. A command without a fiber cannot be undone, but it changes only a few thousand
 * elements, and their bytes are checked in advance (call_check_entry_size). The other checks in
 * advance limit the memory that the leader uses until a task is undone. */
#include "commands/core/call_run.h"
#include "data/keyspace/change_cost.h"
#include "data/registry/types.h"

uint64_t call_memory_left(const struct call *c)
{
    uint64_t max = c->env->limits.request_memory_max;
    if (max == 0)
        return UINT64_MAX;
    uint64_t taken = c->budget.used + c->budget.kept + c->budget.script;
    return max > taken ? max - taken : 0;
}

void call_exceed_budget(struct call *c)
{
    c->budget.is_exceeded = c->is_aborted = true;
}

bool call_has_exceeded_budget(const struct call *c, size_t reply_begin)
{
    return bytes_start_with(buf_bytes_from(c->reply.out, reply_begin),
                            BYTES_LITERAL("-" CALL_NO_MEMORY));
}

bool call_check_memory(struct call *c, uint64_t size)
{
    if (size > call_memory_left(c))
        call_exceed_budget(c);
    return !c->budget.is_exceeded;
}

/* A result is copied, to the reply or to the log entry. */
bool call_check_result(struct call *c, const struct value *result)
{
    return call_check_memory(c, 2 * value_memory(result));
}

uint64_t call_removals_max(const struct call *c)
{
    return c->shard.cache->is_scratch ? UINT64_MAX
                                      : call_memory_left(c) / change_cost_of_elements(0, 1);
}

bool call_check_removals(struct call *c, uint64_t count, uint64_t total)
{
    if (count < total && count > call_removals_max(c))
        call_exceed_budget(c);
    return !c->budget.is_exceeded;
}

bool call_expect_changes(struct call *c, uint64_t count_max)
{
    /* The row of an element may have a name of several hundred bytes. */
    enum { LONG_ROW_FACTOR = 8 };
    if (c->env->context == NULL && count_max > call_removals_max(c) / LONG_ROW_FACTOR)
        c->needs_fiber = true;
    return !c->needs_fiber;
}
