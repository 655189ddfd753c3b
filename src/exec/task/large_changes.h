/* Lets the shards of a node make their large changes one after the other.
 *
 * Each request has the whole budget (commands/core/call_budget.c), and each shard accepts one entry
 * beyond its backlog. So the memory for large changes would grow with the number of shards, also on
 * the followers. A change is *large* if it costs more than the budget divided by that number. It
 * begins when no other one runs, and the rows of the earlier ones are flushed. These include the
 * shards that other nodes lead.
 *
 * A request with large arguments waits in admission, so the other requests of its shard continue.
 * If the changes turn out to be large later, a task of one shard is suspended, and a transaction
 * over several shards waits for its next attempt. A change that is slow delays the others only for
 * some seconds. */
#pragma once

#include "exec/state/request.h"

struct exec;
struct task;

/* Waiting requests try again in each turn, so no list has to know when they end. */
struct large_changes {
    const struct request *owner; /* has begun last, and has not ended; only compared */
    uint64_t began_us;           /* when the last one began, since boot */
    uint64_t last_ticket;
    /* The lowest ticket that had to wait in the last turn, and in this one; 0: none. */
    uint64_t first_ticket, next_first_ticket;
};

void large_changes_begin_turn(struct large_changes *changes);

/* For admission, with several shards. Returns whether the request must try again in the next turn.
 * O(arguments), or O(shards) if it has waited before. */
bool large_changes_delay_request(struct exec *exec, struct request *request);

/* The same for a transaction whose steps have had this cost. It must release its locks, and then
 * call large_changes_delay_request in each turn. */
bool large_changes_delay_attempt(struct exec *exec, struct request *request, uint64_t cost);

/* Suspends a task that holds one shard, if its changes so far are large and must wait. Returns at
 * once for other tasks. The task may be aborted or killed afterwards. */
void large_changes_delay_task(struct task *task);

/* To be called when a request with wait.large.has_begun is complete or cancelled. */
void large_changes_end(struct exec *exec, struct request *request);
