/* What the rules for commands over several shards (exec/multikey/) use of their transaction. All
 * functions are called on the fiber of the coordinator, which holds no shard.
 *
 * The call of the command has its arguments, database, time, reply and block state, but no keys.
 * The coordinator locks the declared keys of the command with its first step, in all their shards.
 * A participant locks any other key when a command names it. After a conflict or a lost
 * participant, the coordinator discards the reply, and runs the whole request again. */
#pragma once

#include "commands/core/call.h"
#include "exec/txn/message.h"

struct exec;
struct txn;

/* One command for the leader of one shard. The caller fills it in, except for `result`.
 * The command is found by the name with which it was declared, so rename-command has no effect. */
struct txn_call {
    uint32_t shard;
    uint16_t database;
    uint8_t flags; /* enum txn_command_flag */
    const struct bytes *argv;
    int argc;
    /* The bytes are valid until the command of the client has ended. */
    struct txn_result result;
};

/* Executes the calls: those of one shard in their order, and the shards in parallel. Suspends the
 * fiber until all have a result. Adds their events, changes and counts to the transaction, in the
 * order of `calls`. Returns false if the attempt has ended, also by TXN_RESULT_FAILS_TASK: the
 * caller must then free its memory and return, and its reply is discarded. */
MUST_USE bool txn_execute(struct txn *txn, struct txn_call *calls, size_t count);

/* Which shards a transaction locks as a whole. Each scope includes those before it. */
enum txn_scope {
    TXN_SCOPE_KEYS,
    TXN_SCOPE_FIRST_SHARD,
    TXN_SCOPE_ALL_SHARDS, /* with cluster-enabled yes, only those that this node leads */
    TXN_SCOPE_CLUSTER,
};

/* Returns whether the transaction has at least this scope. If not, it starts again with it. */
MUST_USE bool txn_require_scope(struct txn *txn, enum txn_scope scope);

/* Sets the bytes that all results of the present command may have together. Beyond them, the
 * request gets CALL_NO_MEMORY. The caller must restore the default, 0: the limit of a reply. */
void txn_limit_results(struct txn *txn, uint64_t size);

/* Ends the attempt if its task must wait as a large request (exec/task/large_requests.h). */
void txn_repeat_if_large(struct txn *txn);

enum {
    TXN_RECEIVED_COPIES = 3, /* as a message, a result and a value */
    TXN_SENT_COPIES = 4,     /* as a command, a message, a step and rows */
};

/* Like txn_repeat_if_large, for a command that has received `received` bytes of values, and is
 * about to send `sent` bytes of values that its client has not sent. If their copies exceed the
 * budget, the request gets CALL_NO_MEMORY. Returns false if the attempt has ended. */
MUST_USE bool txn_keep_copies(struct txn *txn, uint64_t received, uint64_t sent);

struct exec *txn_exec(const struct txn *txn);
uint32_t txn_shard_of_key(const struct txn *txn, struct bytes key);
bool txn_locks_whole_shard(const struct txn *txn, uint32_t shard);

/* Returns the flags of a call whose reply is passed to c->reply as it is: its protocol, and
 * TXN_COMMAND_IN_SCRIPT. */
uint8_t txn_reply_flags(const struct call *c);

/* Appends the reply of such a call to c->reply, and sets c->has_failed if it is an error. */
void txn_pass_reply(struct call *c, const struct txn_result *result);

/* Returns memory that is valid until the command of the client has ended. It is not cleared. */
void *txn_allocate(struct txn *txn, size_t size);

/* For a command with very many rounds: frees the results, and the memory of txn_allocate, that are
 * newer than a mark of the same command and attempt. */
struct txn_mark {
    const void *chunk;
    size_t used;
    uint64_t results_size;
};
struct txn_mark txn_mark_memory(const struct txn *txn);
void txn_free_memory_since(struct txn *txn, struct txn_mark mark);

/* Adds a keyspace event, if its class is configured. call_notify(c, …) does the same for the
 * database of the call. */
void txn_add_event(struct txn *txn, char event_class, struct txn_event event);

/* Adds to keyspace_hits and keyspace_misses, for lookups that the participants have not counted. */
void txn_count_lookups(struct txn *txn, uint32_t hits, uint32_t misses);

/* Makes the whole request fail with this error, which has no '-': nothing of it takes effect. The
 * caller must return. */
void txn_fail(struct txn *txn, struct bytes error);

/* If the attempt ends from now on without a commit, the request gets this error, and does not start
 * again. For a command that has had an effect on another server. Borrows the text. */
void txn_set_abort_error(struct txn *txn, const char *error);

/* Calls `run` on a helper thread, and suspends the fiber until it has returned, even if the attempt
 * ends meanwhile. Returns false if the attempt has ended. */
MUST_USE bool txn_offload(struct txn *txn, void (*run)(void *context), void *context);

/* If the caller has copied so many bytes that the loop should take a turn, waits for it, and sets
 * *size to 0. Returns false if the attempt has ended meanwhile. */
MUST_USE bool txn_pause_after_copy(struct txn *txn, size_t *size);

/* Blocking needs no function of its own. The rule sends calls with TXN_COMMAND_MAY_BLOCK, which
 * leave waiters, and then calls call_block(c, …) like any command. The coordinator commits the
 * attempt, and blocks the request. The request runs again after TXN_WAKE, at its timeout, after
 * call_retry_after, and when one of its shards changes its leader. When that later attempt has
 * ended, or the request is complete or cancelled, the participants of the blocked attempt receive
 * an OUTCOME with TXN_ENDS_WAIT. */
