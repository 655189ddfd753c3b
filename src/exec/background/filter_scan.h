/* Builds the key filters of a shard from its K rows. */
#pragma once

#include "exec/state/state.h"

/* Starts the next read if a filter is incomplete. REQUIRES: the shard is not lent. */
void filter_scan_start_reading(struct exec_shard *es);
void filter_scan_free(struct exec_shard *es);
