/* Counts the keys of a view from one slot on, for each keyspace, in jobs on a reader thread. */
#pragma once

#include "base/os/worker.h"
#include "data/keyspace/cache.h"
#include "fsm/store/view.h"

struct upper_keys;

/* Takes the view. If it is NULL, the result has an error. */
struct upper_keys *upper_keys_new(struct store_view *view, uint16_t first_slot);

bool upper_keys_is_busy(const struct upper_keys *upper); /* A job is in progress. */

/* REQUIRES for all following functions: no job is in progress. */
void upper_keys_free(struct upper_keys *upper);         /* NULL is legal */
const char *upper_keys_error(struct upper_keys *upper); /* NULL: there is none */

/* Returns true if all keys are counted. Otherwise submits the next job, if the worker has room.
 * REQUIRES: there is no error. */
bool upper_keys_continue(struct upper_keys *upper, struct worker *readers);

struct key_totals upper_keys_of_keyspace(const struct upper_keys *upper, uint32_t ksid);
