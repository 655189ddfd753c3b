#include "exec/part/finish_group.h"

#include "exec/part/part.h"

void finish_group_init(struct finish_group *group)
{
    *group = (struct finish_group){.paused_until_us = UINT64_MAX};
    list_init(&group->parts);
}

void finish_group_enable(struct finish_group *group)
{
    group->paused_until_us = 0;
}

/* Requests that list keys wait for prepared parts in the queue of the shard. */
static bool may_delay_request(const struct part *part)
{
    const struct exec_shard *es = shard_of_part(part);
    return !list_is_empty(&es->exec->locking.waiting) || !list_is_empty(&es->queue);
}

/* A finish wakes blocked requests, and invalidates the caches of clients. */
static bool may_notify_clients(const struct part *part)
{
    const struct exec_shard *es = shard_of_part(part);
    return es->exec->tracks_changes || es->holder != NULL || !waiters_is_empty(es->waiters);
}

bool finish_group_add(struct finish_group *group, struct part *part)
{
    uint64_t now_us = part->parts->exec->now.boot_us;
    ASSERT(part->state == PART_DECIDED && list_is_empty(&part->waiting_link));
    if (now_us < group->paused_until_us || !part->commits || part->is_only_row)
        return false;
    if (may_delay_request(part)) {
        group->paused_until_us = now_us + FINISH_PAUSE_US;
        return false;
    }
    if (may_notify_clients(part))
        return false;
    if (list_is_empty(&group->parts))
        group->due_us = now_us + FINISH_DELAY_US;
    list_push_back(&group->parts, &part->waiting_link);
    return true;
}

static bool will_propose_entry(const struct exec *exec)
{
    AGENDA_FOR_EACH(exec->activity.agenda, id, exec->shard_count)
    {
        const struct exec_shard *es = &exec->shards[id];
        if (es->holder == NULL && !exec_is_lent(es) && es->hot->is_open && hot_has_changes(es->hot))
            return true;
    }
    return false;
}

static bool may_delay_any_request(const struct finish_group *group)
{
    for (const struct list *at = group->parts.next; at != &group->parts; at = at->next) {
        if (may_delay_request(CONTAINER_OF(at, struct part, waiting_link)))
            return true;
    }
    return false;
}

void finish_group_take_due(struct finish_group *group, const struct exec *exec, struct list *ready)
{
    if (list_is_empty(&group->parts))
        return;
    if (may_delay_any_request(group))
        group->paused_until_us = exec->now.boot_us + FINISH_PAUSE_US;
    else if (exec->now.boot_us < group->due_us && !will_propose_entry(exec))
        return;
    while (!list_is_empty(&group->parts)) {
        struct list *link = group->parts.next;
        list_remove(link);
        list_push_back(ready, link);
    }
}
