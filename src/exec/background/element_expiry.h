/* Deletes the expired elements of values. Doing this for a paged value may cause page faults, so
 * exec executes it as a task with a request of its own, for a few elements at a time. */
#pragma once

#include "exec/state/state.h"

/* Deletes expired elements of a loaded value, and its key if no element is left. The elements of a
 * paged value are deleted later, by element_expiry_continue. `name` is a copy of the key. */
void element_expiry_delete(struct exec_shard *es, struct keyspace *keyspace, struct object *object,
                           struct bytes name);

/* Starts the next tasks. To be called in each turn. */
void element_expiry_continue(struct exec_shard *es);

/* Returns whether the request must wait in the queue of the shard, because this component first
 * deletes expired elements of one of its keys. The request itself could only delete all of them at
 * once, which may need more memory than a command may use. Elements that expire during the wait do
 * not prolong it. REQUIRES: this node leads the shard, and no task holds it. */
bool element_expiry_is_awaited(struct exec_shard *es, struct request *request);

void element_expiry_free(struct exec_shard *es);
