/* Adds what a command has counted in its call to the counters of exec. */
#pragma once

#include "commands/core/call_run.h"
#include "exec/state/state.h"
#include "router/forward/report.h"

/* Counts the keys and fields that the lookups of a call have deleted because they had expired. */
static inline void counters_add_expired(struct exec *exec, struct call_counts counts)
{
    exec->counters.expired_keys += counts.expired_keys;
    exec->counters.expired_subkeys += counts.expired_subkeys;
}

/* Counts all but the hits and misses. */
static inline void counters_add_changes(struct exec *exec, struct call_counts counts)
{
    counters_add_expired(exec, counts);
    for (int i = 0; i < COMMAND_COUNTERS; i++)
        exec->counters.of_commands[i] += counts.of_commands[i];
}

/* Takes the counts of the call. To be called on the loop when the request has run or is suspended.
 * The origin node of a forwarded request counts its hits and misses, and this node counts all
 * others. Those of a step stay in the call, because they belong into its RESULT. */
static inline void counters_add_call(struct exec *exec, const struct request *request,
                                     struct call *c)
{
    struct call_counts counts = call_take_counts(c);
    counters_add_changes(exec, counts);
    if (request->step != NULL) {
        call_add_lookups(c, counts.hits, counts.misses);
    } else if (request->origin != NULL) {
        report_add_lookups(request->origin->report, counts.hits, counts.misses);
    } else {
        exec->counters.keyspace_hits += counts.hits;
        exec->counters.keyspace_misses += counts.misses;
    }
}
