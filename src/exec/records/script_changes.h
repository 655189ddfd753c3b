/* Stores scripts for all nodes (SCRIPT LOAD and EVAL), and deletes them (SCRIPT FLUSH).
 *
 * Every node accepts these commands. It creates a *script change*, which waits in a queue until its
 * record is applied (stored_scripts.h). In each turn, the leader of the first shard writes the
 * changes of its queue to its open entry. Other nodes send their changes to this leader, which adds
 * them to its own queue.
 *
 * If the leader does not respond or changes, a node sends its changes again. Nevertheless each
 * change takes effect once (L8): storing a script twice changes nothing, and each change contains
 * the number of SCRIPT FLUSH commands that were executed before it. The leader ignores a change
 * whose number is outdated. So a repeated SCRIPT FLUSH deletes no newer scripts, and a repeated
 * SCRIPT LOAD does not restore a deleted one. If the client of the SCRIPT LOAD still waits, its
 * node sends the change again with the new number.
 *
 * EVAL does not wait for its change. If the change cannot be written, only the record is missing:
 * the disk is full, the first shard has no leader, or the queue is full. */
#pragma once

#include "exec/exec.h"

struct record;
struct script;
struct script_change;

enum script_change_kind {
    SCRIPT_CHANGE_EVAL,
    SCRIPT_CHANGE_LOAD,
    SCRIPT_CHANGE_FLUSH,
};

enum script_change_state {
    SCRIPT_CHANGE_PENDING,
    SCRIPT_CHANGE_APPLIED,
    SCRIPT_CHANGE_FAILED,
};

/* ---- for commands ---- */

/* Finds a script by its SHA-1 in hexadecimal, and compiles it if necessary. Returns NULL if no node
 * has stored the script and this node does not have it either. Valid as long as the result of
 * script_find. */
const struct script *exec_find_script(struct exec *exec, struct bytes sha);

/* Stores a script that EVAL or EVALSHA runs, unless it is stored already. */
void exec_store_evaluated_script(struct exec *exec, const struct script *script);

/* Creates a change for which the caller waits. Returns NULL if nothing has to be changed. `text` is
 * the text of the script; it is not used for SCRIPT_CHANGE_FLUSH. The caller must free the change
 * with exec_free_script_change, even if it is still pending. */
MUST_USE struct script_change *
exec_create_script_change(struct exec *exec, enum script_change_kind kind, struct bytes text);
/* Returns the state of the change. If the state is SCRIPT_CHANGE_FAILED, *error becomes the reason.
 * If it is SCRIPT_CHANGE_PENDING, *error becomes the error for a client that does not wait any
 * longer. */
enum script_change_state exec_check_script_change(const struct script_change *change,
                                                  const char **error);
void exec_free_script_change(struct script_change *change);

/* Creates a change for which nobody waits, because the command runs in a transaction. Returns NULL,
 * or the error if this node refuses the change. The leader may refuse it later. */
const char *exec_add_script_change(struct exec *exec, enum script_change_kind kind,
                                   struct bytes text);

/* exec_has_script returns whether the script is stored or will be stored soon.
 * exec_is_script_stored returns whether the record is applied. */
bool exec_has_script(const struct exec *exec, struct bytes sha);
bool exec_is_script_stored(const struct exec *exec, struct bytes sha);
uint64_t exec_stored_script_count(const struct exec *exec);

/* ---- for server/, which receives the changes of all records ---- */

/* Processes a record of a script that an applied entry has changed. After the last changed record,
 * exec_update_script_changes must be called. */
void exec_apply_script_record(struct exec *exec, const struct record *record);
void exec_update_script_changes(struct exec *exec);

/* ---- for node/, which sends messages to the leader of the first shard ---- */

/* Sends all changes to this leader that it has not received yet, or that it has not applied in
 * time. Messages may be lost. `send` returns false if the message was not sent. */
typedef bool exec_send_fn(void *context, uint64_t leader, struct bytes message);
void exec_send_script_changes(struct exec *exec, uint64_t leader, exec_send_fn *send,
                              void *context);
/* Receives a message from another node, and appends the answer. */
void exec_receive_script_message(struct exec *exec, struct bytes message, struct buf *answer);
void exec_receive_script_answer(struct exec *exec, struct bytes answer);
