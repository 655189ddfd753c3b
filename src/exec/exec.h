/* Creates an exec, which executes requests on shards: it finds the shard of each request, loads
 * cold keys, collects the changes of a turn in one log entry per shard, and reports for which log
 * entries a reply must wait. Requests enter through request/dispatch.h, and turn.h has the phases
 * of a turn. README.md lists the other components. Only the loop thread calls them. */
#pragma once

#include "data/keyspace/catalog.h"
#include "exec/state/settings.h"

/* Return the owner of the catalog (exec/catalog/owner.h), and the scripts in it. */
struct catalog_owner *exec_catalog_owner(const struct exec *exec);

/* Returns the state of the catalog that a command with TRAIT_SHOWS_CATALOG must show: the newest
 * one in a transaction that changes the catalog. */
enum catalog_view exec_catalog_view(const struct call *c);
struct stored_scripts *exec_stored_scripts(const struct exec *exec);

/* Passes the catalog entries that applied entries have changed to their handlers. To be called in
 * each turn before requests are executed, and after entries were applied. */
void exec_apply_catalog(struct exec *exec);

/* Creates an exec. Reads the map of databases, their key counts and the catalog from LevelDB; the
 * call blocks, but reads only a few rows per shard. Returns false if rows cannot be read and no
 * other member has them; `error` has the reason. The caller must call exec_free even after a
 * failure. */
MUST_USE bool exec_new(struct exec **out, const struct exec_options *options, struct buf *error);
void exec_free(struct exec *exec); /* No job and no task may be active. NULL is legal. */

/* Adds the shard with the next free id, which has no rows yet (leadership_handle_snapshot). The
 * other shards get their slots from the map; this blocks until all lent shards are returned.
 * Blocked requests follow their keys, the watches of a smaller shard fail, and transactions and
 * reads of the whole database start again. REQUIRES: the replicas and the map have the
 * shard, and no request is running. */
void exec_add_shard(struct exec *exec, uint32_t shard);

/* Writes the list of the keys in memory for the next start. Blocks. REQUIRES: no job is active. */
void exec_save_warm_keys(struct exec *exec);

/* Lets transactions over several shards reach other nodes (exec/txn/wire.h).
 * exec_connect_transactions is called at most once, and borrows `rpc`.
 * exec_send_transaction_messages is called in each turn before the links are flushed. */
void exec_connect_transactions(struct exec *exec, struct rpc *rpc);
void exec_send_transaction_messages(struct exec *exec);

/* Returns whether a shard has lost its part of a transaction (exec/participant/dependencies.h). */
bool exec_has_partial_transactions(const struct exec *exec);
