/* The subcommands of CLUSTER that read the keys of one slot. */
#pragma once

#include "exec/state/request.h"

/* Implement CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT. If another node leads the slot, they write
 * no reply and return a redirect. In the command table, both commands must have the same flags as
 * KEYS. */
MUST_USE struct exec_redirect slots_count_keys(struct call *c);
MUST_USE struct exec_redirect slots_get_keys(struct call *c);
