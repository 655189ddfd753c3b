/* WATCH, and the check of EXEC whether a watched key has changed.
 *
 * Each key is watched at its leader, in a set that has the same name on all nodes. A transaction
 * over several shards locks the watched keys, and each part looks for the watch of that name. A
 * missing watch counts as a change: the leader or the link to it has changed since WATCH. */
#pragma once

#include "exec/task/run.h"

/* Returns whether EXEC must fail. A key that has expired but is not deleted yet counts as changed.
 * May suspend a coordinator, and also returns true if its attempt has ended. */
bool exec_has_watched_key_changed(struct run *run);

/* Returns the locks (txn_lock_next) for the keys of exec_list_watched_keys, if the request has such
 * a list. */
struct bytes exec_listed_watches(const struct request *request);

/* Returns the internal command with which a part examines a watch, if it has this name, or NULL. */
const struct command *exec_find_watch_command(struct bytes name);
