/* Deletes keys whose TTL has passed, even if no client reads them. */
#pragma once

#include "exec/state/state.h"

/* Starts the next read of keys that are due to expire, if it is time for one. REQUIRES: this node
 * leads the shard, and no run holds it. */
void exec_start_reading_expired_keys(struct exec_shard *es);
void exec_free_expiry_scan(struct exec_shard *es);
