/* Deletes keys whose TTL has passed, even if no client reads them. */
#pragma once

#include "exec/state/state.h"

/* Starts the next read of keys that are due to expire, if it is time for one. REQUIRES: this node
 * leads the shard, and no run holds it. */
void exec_start_reading_expired_keys(struct exec_shard *es);

/* Returns a request that deletes a due key which passes find locked or cold, or NULL. The
 * caller starts the request (own_request.h). */
struct request *exec_begin_expiry_of_overdue_key(struct exec_shard *es);

void exec_free_expiry_scan(struct exec_shard *es);
