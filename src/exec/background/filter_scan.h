/* Builds the key filters of a shard from its K rows. */
#pragma once

#include "exec/state/state.h"

/* Starts the next read if a filter is incomplete. REQUIRES: the shard is not lent. */
void exec_start_reading_keys_for_filter(struct exec_shard *es);
void exec_free_filter_scan(struct exec_shard *es);
