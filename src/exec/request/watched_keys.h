/* WATCH, and the check of EXEC whether a watched key has changed.
 *
 * Each key is watched at its leader, in a set that has the same name on all nodes. A transaction
 * over several shards locks the watched keys, and each participant looks for the watch of that
 * name. A missing watch counts as a change: the leader or the link to it has changed since
 * WATCH. */
#pragma once

#include "exec/state/request.h"

/* WATCH: from now on, set->is_dirty becomes true when the key changes or expires. The caller has
 * initialised set->watches with list_init. */
void watched_keys_add(struct exec *exec, struct watch_set *set, int database, struct bytes key);

/* Returns the name of the set, which gets a new one if it has none. The sets that other leaders
 * keep for the same client need this name, too. */
uint64_t watched_keys_name(struct exec *exec, struct watch_set *set);

/* Replaces the content of `out` by the keys of the set and of `others` (data/keyspace/watch.h;
 * may be NULL). As request.block_state of an EXEC, this list stands for request.watches, and can be
 * sent to any node. REQUIRES: exec_has_transactions. */
void watched_keys_list(struct watch_set *set, struct list *others, struct buf *out);

/* ---- for exec/ ---- */

/* Returns whether EXEC must fail. A key that has expired but is not deleted yet counts as changed.
 * May suspend a coordinator, and also returns true if its attempt has ended. */
bool watched_keys_have_changed(struct task *task);

/* Returns the locks (txn_lock_next) for the keys of watched_keys_list, if the request has such
 * a list. */
struct bytes watched_keys_listed(const struct request *request);

/* Returns the internal command with which a part examines a watch, if it has this name, or NULL. */
const struct command *watched_keys_find_command(struct bytes name);
