/* Background reads of a shard: keys that are due to expire (expiry.c), and the keys for a new key
 * filter (filter_scan.c). At most one read of each kind runs per shard. */
#pragma once

#include "exec/internal.h"

/* These functions start the next background read of the shard if one is due. */
void exec_start_reading_expired_keys(struct exec_shard *es);
void exec_start_reading_keys_for_filter(struct exec_shard *es);

void exec_free_expiry_scan(struct exec_shard *es);
void exec_free_filter_scan(struct exec_shard *es);
