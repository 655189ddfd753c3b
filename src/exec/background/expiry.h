/* Deletes keys whose TTL has passed, even if no client reads them. */
#pragma once

#include "exec/state/state.h"

/* Starts the next read of keys that are due to expire, if it is time for one. REQUIRES: this node
 * leads the shard, and no task holds it. */
void expiry_start_reading(struct exec_shard *es);

/* Returns a request that deletes a due key which passes find locked or cold, or NULL. The
 * caller starts the request (own_request.h). */
struct request *expiry_begin_overdue_key(struct exec_shard *es);

void expiry_free(struct exec_shard *es);
