/* Records the effects of forwarded requests in the log (forward/home.h explains why). */
#pragma once

#include "exec/internal.h"
#include "forward/report.h"

/* To be called before a forwarded request is executed on the shard, which no run holds. Prepares
 * what its home wishes (forward/report.h). */
void exec_begin_forwarded(struct exec_shard *es, const struct request *request);

/* To be called when a request has run or is suspended. The call_env counts the lookups only until
 * then: those of a forwarded request are counted by its home, all others by this node. */
static inline void exec_collect_lookups(struct exec *exec, const struct request *request)
{
    struct call_env *env = &exec->env;
    if (request->origin != NULL) {
        report_add_lookups(request->origin->report, env->keyspace_hits, env->keyspace_misses);
    } else {
        exec->counters.keyspace_hits += env->keyspace_hits;
        exec->counters.keyspace_misses += env->keyspace_misses;
    }
    env->keyspace_hits = env->keyspace_misses = 0;
}

/* To be called when a request is complete, before the open entry can close. If another node has
 * forwarded the request, and the entry at `index` is open and may contain its changes, the entry
 * also gets the result of the request, and closes if the home wishes this. No effect for all other
 * requests. */
void exec_record_effect(struct exec_shard *es, struct request *request, uint64_t index);

/* If the run has published messages, but changed nothing, its effect needs an entry of its own. The
 * messages and the reply then wait for this entry. To be called when the run has ended, before its
 * gates are collected. No effect unless another node has forwarded the request. */
void exec_add_entry_for_messages(struct run *run);

/* The same for a run whose reply is complete and whose entry closes before the run ends. */
void exec_record_effect_of_run(struct run *run);
