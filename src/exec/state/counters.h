/* Counting for INFO. A new counter needs a field in struct exec_counters (exec/executor.h), and a
 * statement that increments it through counters_of. */
#pragma once

#include "exec/state/state.h"
#include "forward/report.h"

static inline struct exec_counters *counters_of(struct exec *exec)
{
    return &exec->counters;
}

static inline struct exec_delays *delays_of(struct exec *exec)
{
    return &exec->delays;
}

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

/* Discards the lookups of a command that will start again. */
static inline void exec_discard_lookups(struct exec *exec)
{
    exec->env.keyspace_hits = exec->env.keyspace_misses = 0;
}
