/* Finds the biggest keys of the shards that this node has, in memory or not, for OBSERVE BIGKEYS.
 * The search works on leaders and followers, and only while somebody requests its results. */
#pragma once

#include "exec/background/big_key_list.h"

struct exec;

enum { BIG_KEYS_LEASE_US = 60 * 1000 * 1000 };

/* Keeps the search active for BIG_KEYS_LEASE_US. Returns the last pass that has ended, or else the
 * current one. The result is valid until the end of the current command. */
const struct big_key_list *big_keys_request(struct exec *exec);

void big_keys_continue(struct exec *exec);
void big_keys_free(struct exec *exec); /* No read may be active. */
