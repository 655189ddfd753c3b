/* Keeps the resident memory near maxmemory.
 *
 * exec/ limits the memory of objects to maxmemory. In addition there are log entries, and rows that
 * are not in LevelDB yet. Their limits, which limits.c computes, depend on maxmemory. Finally
 * there is memory that is free, but still belongs to the process:
 *
 *   - Unused pages. The allocator returns them to the kernel after about ten seconds. If the
 *     process is too large, this file returns them at once.
 *   - Places between objects, which can only be used for objects of the same size. If there are
 *     many, objects are moved together (exec/background/defragment.h). */
#pragma once

#include "base/metrics/metrics.h"
#include "base/os/worker.h"
#include "fsm/leveldb/kv.h"

struct exec;

struct resident;

/* Borrows the arguments. `values` is the result of kv_values_new, or NULL. */
struct resident *resident_new(struct exec *exec, struct worker *freer, struct kv_env *values);
void resident_free(struct resident *resident); /* after the worker has ended; NULL is legal */

/* Call this at the end of each turn, which has taken turn_us. It checks ten times per second, and
 * after long work. memory_max: the limit of the objects. */
void resident_limit(struct resident *resident, uint64_t now_us, uint64_t turn_us,
                    uint64_t memory_max);

void resident_add_metrics(struct resident *resident, struct metrics *metrics);
