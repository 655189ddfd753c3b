#include "exec/task/outcome.h"

#include "base/util/mutants.h"
#include "commands/core/call_run.h"
#include "exec/state/call_counts.h"
#include "exec/state/effects.h"
#include "exec/state/events.h"
#include "exec/state/gate.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/run.h"

/* If the run already waits for an entry of an earlier term that is not applied, keeps that gate.
 * The shard serves no requests until it is known whether that entry was committed, so the run
 * cannot have read a newer entry. */
void outcome_add_gate(struct run *run, const struct exec_shard *es, uint64_t index)
{
    ASSERT(index == 0 || es->leadership.term != 0); /* Replicas show only applied entries. */
    /* No reply waits for an entry that does not exist. */
    ASSERT(exec_is_lent(es) || index <= es->hot->open_index);
    struct exec_gate *gate = &run->gates[es->id];
    bool is_earlier = gate->index != 0 && gate->term != es->leadership.term;
    if (index == 0 || (is_earlier && !gate_is_open(run->exec, *gate)))
        return;
    if (is_earlier || index > gate->index)
        *gate = (struct exec_gate){.shard = es->id, .term = es->leadership.term, .index = index};
}

/* Returns whether the run has published messages for a client of another node. The messages are an
 * effect, too: if the request ran again, its subscribers would receive them twice. While writes are
 * refused, for instance on a full disk, messages cause no log entries: the log needs the space. */
static bool sends_messages(const struct run *run)
{
    return run->has_published && run->request->origin != NULL && run->shard != NULL &&
           !run->is_replica && run->exec->refusal.error == NULL &&
           !NODE_MUTANT(messages_are_no_effects) && !NODE_MUTANT(effects_are_not_recorded);
}

/* Returns whether the reply shows changes of other shards that are not applied yet, because the
 * request is a transaction with DBSIZE or a similar command. Such changes may be lost although the
 * entry with the effect is committed. */
static bool shows_open_entries_of_other_shards(const struct exec_shard *es, const struct run *run)
{
    for (uint32_t id = 0; id < es->exec->shard_count; id++) {
        if (id != es->id && run->gates[id].index != 0 && !gate_is_open(es->exec, run->gates[id]))
            return true;
    }
    return false;
}

/* If the run has published messages, but changed nothing, its effect needs an entry of its own. The
 * messages and the reply then wait for this entry. No effect unless another node has forwarded the
 * request. */
static void add_entry_for_messages(struct run *run)
{
    if (!sends_messages(run) || run->request->result.is_recorded)
        return;
    open_entry_begin(run->shard);
    run->call.shard.gate = run->shard->hot->open_index;
}

/* Moves the events and messages of the run to the queue of its shard, and makes its reply wait for
 * the same entry. So the client receives the reply only after they are published. */
static void queue_events_of_run(struct run *run)
{
    struct exec_shard *es = run->shard;
    const struct buf *events = &run->request->result.unpublished;
    if (events->size == 0)
        return;
    uint64_t index = es == NULL || run->is_replica ? 0 : events_gate_of_next(es);
    if (run->call.shard.gate > index || NODE_MUTANT(script_messages_overtake_writes))
        index = run->call.shard.gate;
    if (index == 0) {
        if (run->has_published) /* The reply comes first. */
            return;
        events_publish_stored(run->exec, run->request);
        run->request->result.has_ungated_events = true;
        return;
    }
    run->call.shard.gate = index;
    events_queue_held(es, run->request, index);
}

int outcome_collect(struct run *run)
{
    ASSERT(!run->is_aborted);
    add_entry_for_messages(run);
    queue_events_of_run(run);
    if (run->shard != NULL)
        outcome_add_gate(run, run->shard, run->call.shard.gate);
    return gate_store_all(run->exec, run->gates);
}

static struct effect_facts find_effect_facts(const struct exec_shard *es, const struct run *run)
{
    if (run->request->origin == NULL)
        return (struct effect_facts){0};
    return (struct effect_facts){.has_published = run->has_published,
                                 .sends_messages = sends_messages(run),
                                 .is_decision = run->has_decision,
                                 .shows_other_shards = shows_open_entries_of_other_shards(es, run)};
}

/* Returns the shard whose log gets the effect of a forwarded request, or NULL. The home sends a
 * command for all shards to each of them (request_only_shard). */
static struct exec_shard *shard_of_effect(const struct run *run)
{
    uint32_t only = request_only_shard(run->request);
    return run->shard == NULL && only != SHARD_ALL ? &run->exec->shards[only] : run->shard;
}

void outcome_record_final_effect(struct run *run)
{
    struct exec_shard *es = shard_of_effect(run);
    if (es != NULL)
        effects_record(es, run->request, run->gates[es->id].index, find_effect_facts(es, run));
}

void outcome_record_effect(struct run *run)
{
    struct exec_shard *es = run->shard;
    ASSERT(es->hot->is_open && !run->is_aborted);
    request_note_call(run->request, &run->call);
    counters_add_call(run->exec, run->request, &run->call);
    effects_add(es, run->request, es->hot->open_index, find_effect_facts(es, run));
}
