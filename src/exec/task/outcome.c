#include "exec/task/outcome.h"

#include "base/util/mutants.h"
#include "exec/state/call_counts.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/task.h"

/* If the task already waits for an entry of an earlier term that is not applied, keeps that gate.
 * The shard serves no requests until it is known whether that entry was committed, so the task
 * cannot have read a newer entry. */
void outcome_add_gate(struct task *task, const struct exec_shard *es, uint64_t index)
{
    ASSERT(index == 0 || es->leadership.term != 0); /* Replicas show only applied entries. */
    /* No reply waits for an entry that does not exist. */
    ASSERT(exec_is_lent(es) || index <= es->cache->open_index);
    ASSERT(es->id < task->shard_count);
    struct exec_gate *gate = &task->gates[es->id];
    bool is_earlier = gate->index != 0 && gate->term != es->leadership.term;
    if (index == 0 || (is_earlier && !gate_is_open(task->exec, *gate)))
        return;
    if (is_earlier || index > gate->index)
        *gate = (struct exec_gate){.shard = es->id, .term = es->leadership.term, .index = index};
}

/* Returns whether the task has published messages for a client of another node. The messages are an
 * effect, too: if the request ran again, its subscribers would receive them twice. While writes are
 * refused, for instance on a full disk, messages cause no log entries: the log needs the space. */
static bool sends_messages(const struct task *task)
{
    return task->has_published && task->request->origin != NULL && task->shard != NULL &&
           !task->is_replica && task->exec->refusal.error == NULL &&
           !NODE_MUTANT(messages_are_no_effects) && !NODE_MUTANT(effects_are_not_recorded);
}

/* Returns whether the reply shows changes of other shards that are not applied yet, because the
 * request is a transaction with DBSIZE or a similar command. Such changes may be lost although the
 * entry with the effect is committed. */
static bool shows_open_entries_of_other_shards(const struct exec_shard *es, const struct task *task)
{
    for (uint32_t id = 0; id < task->shard_count; id++) {
        if (id != es->id && task->gates[id].index != 0 && !gate_is_open(es->exec, task->gates[id]))
            return true;
    }
    return false;
}

/* If the task has published messages, but changed nothing, its effect needs an entry of its own.
 * The messages and the reply then wait for this entry. No effect unless another node has forwarded
 * the request. */
static void add_entry_for_messages(struct task *task)
{
    if (!sends_messages(task) || task->request->result.is_recorded)
        return;
    open_entry_begin(task->shard);
    task->call.shard.gate = task->shard->cache->open_index;
}

/* Moves the events and messages of the task to the queue of its shard, and makes its reply wait for
 * the same entry. So the client receives the reply only after they are published. */
static void queue_events_of_task(struct task *task)
{
    struct exec_shard *es = task->shard;
    const struct buf *events = &task->request->result.unpublished;
    if (events->size == 0)
        return;
    uint64_t index = es == NULL || task->is_replica ? 0 : events_gate_of_next(es);
    if (task->call.shard.gate > index || NODE_MUTANT(script_messages_overtake_writes))
        index = task->call.shard.gate;
    if (index == 0) {
        if (task->has_published) /* The reply comes first. */
            return;
        events_publish_stored(task->exec, task->request);
        task->request->result.has_ungated_events = true;
        return;
    }
    task->call.shard.gate = index;
    events_queue_held(es, task->request, index);
}

int outcome_collect(struct task *task)
{
    ASSERT(!task->is_aborted);
    add_entry_for_messages(task);
    queue_events_of_task(task);
    if (task->shard != NULL)
        outcome_add_gate(task, task->shard, task->call.shard.gate);
    return gate_store_all(task->exec, task->gates, task->shard_count);
}

static struct effect_facts find_effect_facts(const struct exec_shard *es, const struct task *task)
{
    if (task->request->origin == NULL)
        return (struct effect_facts){0};
    return (struct effect_facts){.has_published = task->has_published,
                                 .sends_messages = sends_messages(task),
                                 .is_decision = task->has_decision,
                                 .shows_other_shards =
                                     shows_open_entries_of_other_shards(es, task)};
}

/* Returns the shard whose log gets the effect of a forwarded request, or NULL. The origin node
 * sends a command for all shards to each of them (request_only_shard). */
static struct exec_shard *shard_of_effect(const struct task *task)
{
    uint32_t only = request_only_shard(task->request);
    return task->shard == NULL && only != SHARD_ALL ? &task->exec->shards[only] : task->shard;
}

void outcome_record_final_effect(struct task *task)
{
    struct exec_shard *es = shard_of_effect(task);
    if (es != NULL)
        effects_record(es, task->request, task->gates[es->id].index, find_effect_facts(es, task));
}

void outcome_record_effect(struct task *task)
{
    struct exec_shard *es = task->shard;
    ASSERT(es->cache->is_open && !task->is_aborted);
    request_note_call(task->request, &task->call);
    counters_add_call(task->exec, task->request, &task->call);
    effects_add(es, task->request, es->cache->open_index, find_effect_facts(es, task));
}
