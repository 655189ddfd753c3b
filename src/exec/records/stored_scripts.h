/* The scripts that every node of the cluster can run with EVALSHA: those of SCRIPT LOAD, and the
 * newest ones of EVAL. Each of them is a record (keyspace/records.h). So all nodes have it, also
 * after a change of leader or a restart. A node compiles a script when it is called there first.
 *
 * On the leader of the first shard, the functions with "newest" in their names include changes that
 * are not applied yet. script_changes.h decides when a script is stored. */
#pragma once

#include "exec/internal.h"
#include "script/engine.h"

enum {
    /* Of the scripts that only EVAL has stored, the oldest ones are deleted above these limits. */
    STORED_EVAL_MAX = 500,
    STORED_EVAL_SIZE_MAX = 8 << 20,
    /* A longer script of EVAL is not stored, so that it does not displace many others. */
    STORED_EVAL_TEXT_MAX = 1 << 20,
    /* Maximum total size of the scripts of SCRIPT LOAD. */
    STORED_LOAD_SIZE_MAX = 64 << 20,
    /* Each script counts for at least this size, because its record and its row need memory. */
    STORED_SCRIPT_OVERHEAD = 512,
};

struct stored_scripts;

struct stored_scripts *stored_scripts_new(void);
void stored_scripts_free(struct stored_scripts *scripts);

/* For a hash index of scripts. `sha` has SCRIPT_SHA_SIZE digits in lower case. */
uint64_t stored_scripts_hash_sha(const char *sha);

/* Returns whether the newest records contain the script. With is_loaded, a script that only EVAL
 * has stored does not count. `sha` has SCRIPT_SHA_SIZE digits in lower case. O(1) */
bool exec_newest_records_have_script(const struct exec *exec, const char *sha, bool is_loaded);
/* Returns the total size of the newest scripts of SCRIPT LOAD. */
size_t exec_newest_loaded_scripts_size(const struct exec *exec);
/* Returns how often SCRIPT FLUSH has deleted all scripts. */
uint64_t exec_newest_script_flush_count(const struct exec *exec);
uint64_t exec_applied_script_flush_count(const struct exec *exec);

/* Finds the text of a script in the applied records. With is_loaded, does not find a script that
 * only EVAL has stored. The text is valid until a record changes. */
bool exec_find_applied_script(const struct exec *exec, const char *sha, bool is_loaded,
                              struct bytes *text);

/* These functions write to the open entry of the first shard. exec_write_script has no effect if
 * the script is stored already, except that SCRIPT LOAD makes a script of EVAL permanent. When
 * there are too many scripts of EVAL, the same entry deletes the oldest ones. */
void exec_write_script(struct exec_shard *es, const char *sha, struct bytes text, bool is_loaded);
void exec_write_script_flush(struct exec_shard *es);

/* To be called when changes of records are dropped before they were applied. */
void exec_reload_stored_scripts(struct exec *exec);
