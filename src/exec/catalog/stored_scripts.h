/* The scripts that every node of the cluster can run with EVALSHA: those of SCRIPT LOAD, and the
 * newest ones of EVAL. Each of them is a catalog entry (data/keyspace/catalog.h). So all nodes have
 * it, also after a change of leader or a restart. A node compiles a script when it is called there
 * first.
 *
 * Any node may store a script, by a catalog write (writer.h). EVAL does not wait for its write. If
 * the write fails, only the catalog entry is missing, and the next run of the script submits
 * another one.
 *
 * A SHA-1 of type `struct bytes` comes from a client: it has any case, and may be invalid. */
#pragma once

#include "commands/lua/engine.h"
#include "exec/catalog/edit.h"
#include "exec/catalog/owner.h"

enum {
    /* Of the scripts that only EVAL has stored, the oldest ones are deleted above these limits. */
    STORED_EVAL_MAX = 500,
    STORED_EVAL_SIZE_MAX = 8 << 20,
    /* A longer script of EVAL is not stored, so that it does not displace many others. */
    STORED_EVAL_TEXT_MAX = 1 << 20,
    /* Maximum total size of the scripts of SCRIPT LOAD, each with CATALOG_OVERHEAD. */
    STORED_LOAD_SIZE_MAX = 64 << 20,
};

struct catalog_author;
struct stored_scripts;

/* Borrows all arguments, and sets the handlers for the catalog entries of scripts. */
struct stored_scripts *stored_scripts_new(struct catalog_owner *owner, struct catalog *catalog,
                                          struct script_engine *engine);
void stored_scripts_free(struct stored_scripts *scripts); /* NULL is legal */

/* To be called when changes of catalog entries are dropped before they were applied. */
void stored_scripts_reload(struct stored_scripts *scripts);

/* ---- for commands ---- */

/* Finds a script, and compiles it if necessary. Returns NULL if no node has stored the script and
 * this node does not have it either. Valid as long as the result of script_find. */
const struct script *stored_scripts_find(struct stored_scripts *scripts, struct bytes sha);

/* stored_scripts_is_applied returns whether the catalog entry of the script is applied, and no
 * SCRIPT FLUSH of this node is pending. stored_scripts_exists also counts the pending writes of
 * this node, and stored_scripts_is_loaded does not count a script that only EVAL has stored.
 * O(1) */
bool stored_scripts_is_applied(const struct stored_scripts *scripts, struct bytes sha);
bool stored_scripts_exists(const struct stored_scripts *scripts, struct bytes sha);
bool stored_scripts_is_loaded(const struct stored_scripts *scripts, struct bytes sha);

/* Returns the number of scripts. On the leader, it includes changes that are not applied yet. */
uint64_t stored_scripts_count(const struct stored_scripts *scripts);

/* Stores a script that EVAL or EVALSHA runs, unless it is stored already. */
void stored_scripts_submit_evaluated(struct stored_scripts *scripts, const struct script *script);
/* SCRIPT LOAD and SCRIPT FLUSH. The result is that of catalog_writer_submit. */
MUST_USE struct catalog_write *stored_scripts_submit_loaded(struct stored_scripts *scripts,
                                                            const struct script *script,
                                                            const struct catalog_author *author);
MUST_USE struct catalog_write *stored_scripts_submit_flush(struct stored_scripts *scripts,
                                                           const struct catalog_author *author);

/* ---- for the leader of shard 0, which executes these writes (changes.h) ---- */

/* Returns false if the argument is malformed. When there are too many scripts of EVAL, the same
 * entry deletes the oldest ones. */
MUST_USE bool stored_scripts_write_evaluated(struct stored_scripts *scripts,
                                             struct catalog_edit *edit, struct bytes argument);
/* Returns NULL, or the error for the client. A script of EVAL becomes permanent. */
const char *stored_scripts_write_loaded(struct stored_scripts *scripts, struct catalog_edit *edit,
                                        struct bytes text);
void stored_scripts_write_flush(struct stored_scripts *scripts, struct catalog_edit *edit);
