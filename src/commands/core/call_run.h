/* The functions with which exec/ and server/ create a struct call, run its command, and adjust it
 * between the commands of a transaction or script. Command functions use call.h instead.
 *
 *   call_init -> call_use_shard -> call_run -> the caller reads has_failed, changes, shard.gate,
 *                (if it has keys)              block, needs_fiber and pages
 *
 * A call owns no memory, and needs no cleanup. */
#pragma once

#include "commands/core/call.h"
#include "commands/core/service.h"
#include "data/keyspace/cache.h"

/* The input of a call. Each field has the meaning of the same field in struct call or in one of its
 * parts. All pointers are borrowed until the call has ended. */
struct call_setup {
    const struct bytes *argv;
    int argc;
    const struct command *command;
    const struct command_table *table;
    struct reply reply;
    int database;
    uint64_t now_us;
    uint64_t random;
    struct session *session;
    bool in_transaction, in_script, is_replica, keeps_access;

    /* A command without keys needs none of the fields below. */
    struct call_env *env;
    uint64_t entry_size_max, gap_size;
    uint32_t sent_miss_count;
    bool was_blocked, is_timed_out;
    struct buf *block_state; /* is read and replaced; NULL: the command must not block */
    struct bytes hashed_key;
    uint64_t hashed_order;
};

/* Initializes a call without a shard. It is inline, so that the compiler does not build `setup` in
 * memory for each request. */
static inline void call_init(struct call *c, const struct call_setup *setup)
{
    /* The cached lookups need no initial value, because lookups.count is 0. They are almost a third
     * of the struct, and each request clears one. */
    memset(c, 0, offsetof(struct call, lookups.found));
    c->argv = setup->argv;
    c->argc = setup->argc;
    c->command = setup->command;
    c->table = setup->table;
    c->reply = setup->reply;
    c->database = setup->database;
    c->expired_ms = c->now_ms = (int64_t)(setup->now_us / 1000);
    c->now_us = (int64_t)setup->now_us;
    c->random = setup->random;
    c->session = setup->session;
    c->in_transaction = setup->in_transaction;
    c->in_script = setup->in_script;
    c->gap_size = setup->gap_size;
    c->sent_miss_count = setup->sent_miss_count;
    c->is_replica = setup->is_replica;
    c->keeps_access = setup->keeps_access;
    c->env = setup->env;
    c->shard.entry_size_max = setup->entry_size_max;
    c->block.was_blocked = setup->was_blocked;
    c->block.is_timed_out = setup->is_timed_out;
    if (setup->block_state != NULL)
        c->block.state = buf_bytes(setup->block_state);
    c->block.state_out = setup->block_state;
    c->lookups.hashed_key = setup->hashed_key;
    c->lookups.hashed_order = setup->hashed_order;
}

/* Returns the keyspace that the present command of the call uses in this object cache. */
static inline struct keyspace *call_choose_keyspace(const struct call *c,
                                                    struct object_cache *cache)
{
    return cache_keyspace(cache, command_keyspace(c->command, c->database));
}

/* Gives a new call the object cache of the shard that owns its keys. */
static inline void call_use_shard(struct call *c, struct object_cache *cache)
{
    c->types = &cache->env;
    c->shard.cache = cache;
    (void)cache_take_change_cost(cache); /* of the background work */
    c->shard.keyspace = call_choose_keyspace(c, cache);
}

/* Returns true if the command has failed at call_setup.entry_size_max. REQUIRES: the buffer of the
 * reply was empty before the command. */
bool call_has_exceeded_entry_size(const struct call *c);

/* Returns true if the reply that begins at this offset is the error CALL_NO_MEMORY. */
bool call_has_exceeded_budget(const struct call *c, size_t reply_begin);

/* Returns true if a key among the arguments is longer than OBJECT_KEY_MAX. data/keyspace/ asserts
 * this limit, so requests of clients must be checked before they run (L11). O(argc). */
bool call_has_long_key(const struct command *command, const struct bytes *argv, int argc);

/* Returns true if a run with these arguments needs the complete values of its keys in memory, not
 * only their heads. */
static inline bool call_needs_values(const struct command *command, const struct bytes *argv,
                                     int argc)
{
    if (command->needs_values != NULL)
        return command->needs_values(argv, argc);
    return (command->runs & RUN_HEAD_ONLY) == 0;
}

/* Looks up a key in memory, and caches the result for the command. Returns false if the key is
 * cold. *order becomes the key's position in the keyspace, and *object is its object in memory, or
 * NULL. */
bool call_find_in_memory(struct call *c, struct bytes key, bool needs_value, uint64_t *order,
                         struct object **object);

/* Runs the command function. If the task was aborted, its reply is replaced by an error. */
void call_run(struct call *c);

/* If the reply has exceeded the limit of the server (reply_limit_size), replaces it from this
 * offset on by CALL_NO_MEMORY, and sets fails_task. If the changes cannot be undone, the reply
 * stays truncated, and the client is disconnected as at its own limit. call_run calls this
 * function. */
void call_check_reply(struct call *c, size_t reply_begin);

/* Runs a command without a shard. If its reply needs more than `size_max` bytes, besides room for
 * a short answer to each argument, it is replaced by CALL_NO_MEMORY. So a command with an effect,
 * such as SUBSCRIBE, keeps its reply. REQUIRES: the reply has a bound. */
void call_run_local(struct call *c, size_t size_max);

/* Makes the reply wait until all present changes of the shard are committed and applied. Needed for
 * replies that depend on the whole shard, such as that of DBSIZE. Also needed when EXEC fails
 * because a watched key has changed, because this reply reveals the change. */
void call_wait_for_all_changes(struct call *c);

/* Returns whether the command has ended without a reply and without a change, because it starts
 * again after the loads that its request has joined, or when a large request may begin. */
static inline bool call_starts_again(const struct call *c)
{
    return c->pages.result == CALL_STARTS_AGAIN;
}

/* Returns call_setup.sent_miss_count for the next start of the command. */
static inline uint32_t call_count_sent_misses(const struct call *c)
{
    return c->miss_count > c->sent_miss_count ? c->miss_count : c->sent_miss_count;
}

/* ---- while a command runs ---- */

/* A command may use the paged values of a shard between these calls. The lookups of call.h call the
 * first function, and call_run calls the second one. Both may be repeated. */
void call_begin_page_use(struct call *c, struct object_cache *cache);
void call_end_page_use(struct call *c);

/* Aborts the call, and fails its paged values. The first reason counts. */
void call_fail_pages(struct call *c, enum call_page_result result);

/* Like call_expect_repeated_names, if the description of each of `count` elements may name an
 * argument, at most twice. */
bool call_expect_repeated_arguments(struct call *c, uint64_t count);

/* Clears the cached lookups. Necessary after anything that may move or free an object: a change, a
 * load, or a suspension of the task. */
static inline void call_clear_lookups(struct call *c)
{
    c->lookups.count = 0;
}

/* Returns the counts of the lookups, and sets them to zero. */
static inline struct call_counts call_take_counts(struct call *c)
{
    struct call_counts counts = c->counts;
    c->counts = (struct call_counts){0};
    return counts;
}

/* Counts lookups that other calls have made. */
void call_add_lookups(struct call *c, uint32_t hits, uint32_t misses);

/* Reserves `size` bytes of the log entry, which the changes of the command may not use. */
void call_reserve_entry_size(struct call *c, uint64_t size);

/* From now on, the call treats keys and fields as alive whatever their expiry is. */
void call_ignore_expiry(struct call *c);

/* Sets is_aborted: the command finds no more keys and changes nothing more. */
void call_abort(struct call *c);

/* Resets the result after the changes of the task were undone and its reply was replaced by an
 * error. `database` is the database with which the call began. */
void call_discard_result(struct call *c, int database);

/* ---- the commands inside a transaction or script, which all use the same struct call ---- */

/* EXEC calls these functions before its first and after its last queued command. EXEC itself
 * succeeds even if a queued command has failed. */
void call_begin_transaction(struct call *c);
void call_end_transaction(struct call *c);

/* Makes a queued command the command of the call. */
void call_set_command(struct call *c, const struct command *command, const struct bytes *argv,
                      int argc);

/* The part of a call that a command of its script replaces. */
struct call_outer {
    const struct command *command;
    const struct bytes *argv;
    int argc;
    struct reply reply;
    bool in_transaction;
};

/* call_enter_script_command makes a command of a script the command of the call, with its own
 * reply. call_leave_script_command restores the EVAL or FCALL from the result. */
struct call_outer call_enter_script_command(struct call *c, const struct command *command,
                                            const struct bytes *argv, int argc, struct reply reply);
void call_leave_script_command(struct call *c, const struct call_outer *outer);

/* The two ends of call_run_inner, for a command that other calls execute. */
void call_begin_inner(struct call *c, uint64_t random);
MUST_USE bool call_end_inner(struct call *c);

/* Like call_run, for the next command of a transaction or script. Returns false if the transaction
 * or script must not continue without this command (fails_task). */
MUST_USE bool call_run_inner(struct call *c, uint64_t random);

/* Runs an action of a service inside the command of its step (commands/service/step.h), and appends
 * its reply to `out`. Returns whether the reply is an error. The step itself fails only with
 * fails_task. */
bool call_run_action(struct call *c, struct service_step *step, const struct command *command,
                     const struct bytes *argv, int argc, struct buf *out);
