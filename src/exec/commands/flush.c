/* FLUSHDB, FLUSHALL and SWAPDB. Each database refers to a keyspace by its id, and these commands
 * only change the ids, so they write O(1) rows. The rows of an unused id are deleted in the
 * background. */
#include "base/codec/slot.h"
#include "data/keyspace/cache_describe.h"
#include "data/keyspace/watch.h"
#include "exec/catalog/following.h"
#include "exec/commands/tables.h"
#include "exec/load/load.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/outcome.h"
#include "exec/task/suspend.h"
#include "exec/task/task.h"

static bool check_flush_arguments(struct call *c)
{
    if (c->argc == 1)
        return true;
    if (c->argc == 2 && (call_is_word(c, 1, "async") || call_is_word(c, 1, "sync")))
        return true;
    call_error_syntax(c);
    return false;
}

/* ---- effects on watched keys ---- */

struct watched {
    struct object_cache *cache;
    int database;
    int64_t now_ms;
};

enum watched_state { WATCHED_MISSING, WATCHED_EXPIRED, WATCHED_PRESENT };

/* Returns whether a watched key is missing, expired or present. A cold key counts as present if it
 * may exist. */
static enum watched_state find_watched_state(const struct watched *watched, struct bytes key)
{
    ASSERT(watched->database >= 0 && watched->database < DATABASE_MAX);
    struct keyspace *keyspace = cache_keyspace(watched->cache, watched->database);
    struct object *object;
    uint64_t order = cache_order_of_key(watched->cache, key);
    enum cache_found found = cache_find(watched->cache, keyspace, order, key, CACHE_HEAD, &object);
    if (found == CACHE_MISSING || keyspace->keys == 0)
        return WATCHED_MISSING;
    bool is_expired = found == CACHE_PRESENT && object_is_expired(object, watched->now_ms);
    return is_expired ? WATCHED_EXPIRED : WATCHED_PRESENT;
}

/* Returns whether a watched key changes when its database is emptied or swapped. A key that had
 * already expired at the WATCH does not change. Called before the database is emptied or
 * swapped. */
static bool is_changed_by_removal(void *context, struct bytes key, bool *was_expired)
{
    enum watched_state state = find_watched_state(context, key);
    return state == WATCHED_PRESENT || (state == WATCHED_EXPIRED && !*was_expired);
}

/* Returns whether a watched key exists after a swap of its database. An expired key counts as
 * missing, because it will be deleted. */
static bool is_present_after_swap(void *context, struct bytes key, bool *was_expired)
{
    enum watched_state state = find_watched_state(context, key);
    *was_expired |= state == WATCHED_EXPIRED;
    return state == WATCHED_PRESENT;
}

/* ---- the commands ---- */

/* An entry that has changed databases cannot be divided at a savepoint. Also, it would not get the
 * K rows of flushed keys, which the sweep needs to find element rows that a savepoint has added. */
static void open_entry_for_databases(struct task *task, struct exec_shard *es)
{
    open_entry_begin(es);
    if (task->shard == es)
        task_separate_earlier_changes(task);
    ASSERT(es->cache->is_open);
}

static void flush_keyspace(struct call *c, struct exec_shard *es, int database)
{
    struct watched watched = {es->cache, database, c->now_ms};
    watch_notify_database(es->watches, database, is_changed_by_removal, &watched);
    c->changes += (uint64_t)cache_keyspace(es->cache, database)->keys;
    struct keyspace *old = cache_flush_database(es->cache, database);
    loader_abandon(es, old);
}

/* Reading a database gives it a keyspace, too. */
static bool is_unused(const struct keyspace *keyspace)
{
    return keyspace->id == keyspace_initial_id(keyspace->database) && keyspace->keys == 0 &&
           keyspace->keys_applied == 0 && keyspace->table.count == 0;
}

static void flush_shard(struct call *c, struct exec_shard *es, int database)
{
    ASSERT(exec_leads(es) && task_of(c)->is_exclusive);
    open_entry_for_databases(task_of(c), es);
    cache_describe_flush(es->cache, database);
    if (database == EVERY_DATABASE) {
        for (int at = 0; at < DATABASE_MAX; at = cache_keyspace_from(es->cache, at + 1)->database) {
            if (at == 0 || !is_unused(cache_keyspace(es->cache, at)))
                flush_keyspace(c, es, at);
        }
        following_forget_abandoned_import(es);
    } else {
        flush_keyspace(c, es, database);
    }
    outcome_add_gate(task_of(c), es, es->cache->open_index);
}

/* database: EVERY_DATABASE for FLUSHALL. */
static void flush_databases(struct call *c, int database)
{
    struct task *task = task_of(c);
    for (uint32_t id = 0; id < task->exec->shard_count; id++) {
        if (shard_set_has(&task->shards, id))
            flush_shard(c, &task->exec->shards[id], database);
    }
    call_use_database(c, c->database); /* The database has a new keyspace. */
    reply_ok(&c->reply);
}

/* ASYNC and SYNC make no difference, because a helper thread always frees the memory. */
static void flushdb_command(struct call *c)
{
    if (check_flush_arguments(c))
        flush_databases(c, c->database);
}

static void flushall_command(struct call *c)
{
    if (check_flush_arguments(c))
        flush_databases(c, EVERY_DATABASE);
}

/* Parses the two database numbers of SWAPDB. As in Redis, both arguments must be numbers before the
 * range of either is checked. */
static bool parse_database_arguments(struct call *c, int *a, int *b)
{
    int64_t first, second;
    if (!call_parse_int_range(c, 1, INT32_MIN, INT32_MAX, &first, "ERR invalid first DB index") ||
        !call_parse_int_range(c, 2, INT32_MIN, INT32_MAX, &second, "ERR invalid second DB index"))
        return false;
    if (first < 0 || first >= c->env->databases || second < 0 || second >= c->env->databases) {
        call_error(c, "ERR DB index is out of range");
        return false;
    }
    *a = (int)first;
    *b = (int)second;
    return true;
}

static void swap_databases(struct call *c, struct exec_shard *es, int a, int b)
{
    ASSERT(a != b && exec_leads(es) && task_of(c)->is_exclusive);
    open_entry_for_databases(task_of(c), es);
    struct watched in_a = {es->cache, a, c->now_ms}, in_b = {es->cache, b, c->now_ms};
    watch_notify_database(es->watches, a, is_changed_by_removal, &in_a);
    watch_notify_database(es->watches, b, is_changed_by_removal, &in_b);
    cache_swap_databases(es->cache, a, b);
    watch_notify_database(es->watches, a, is_present_after_swap, &in_a);
    watch_notify_database(es->watches, b, is_present_after_swap, &in_b);
    outcome_add_gate(task_of(c), es, es->cache->open_index);
}

/* Implements SWAPDB. A watched key of the two databases counts as changed if it exists before or
 * after the swap. */
static void swapdb_command(struct call *c)
{
    ASSERT(task_of(c) != NULL && !task_of(c)->is_replica);
    struct exec *exec = task_of(c)->exec;
    int a, b;
    if (!parse_database_arguments(c, &a, &b))
        return;
    /* Each shard gets the SWAPDB of an upstream in a batch of its own. */
    if (task_of(c)->shard == NULL || (exec->shard_count > 1 && task_of(c)->request->step == NULL &&
                                      !command_is_upstream_batch(task_of(c)->request->command))) {
        call_error(c, "ERR SWAPDB with several shards needs `cluster-enabled no`");
        return;
    }
    if (a != b)
        swap_databases(c, task_of(c)->shard, a, b);
    c->changes += 1;
    call_use_database(c, c->database); /* The database may have another keyspace. */
    reply_ok(&c->reply);
}

static const struct command_history FLUSH_HISTORY[] = {
    {"4.0.0", "Added the `ASYNC` flushing mode modifier."},
    {"6.2.0", "Added the `SYNC` flushing mode modifier."},
    {0},
};

static const char *const FLUSH_TIPS[] = {"request_policy:all_shards",
                                         "response_policy:all_succeeded", NULL};

const struct command exec_flush_commands[] = {
    {.name = "flushdb",
     .summary = "Removes all keys from the current database.",
     .complexity = "O(1); what was stored is swept in the background",
     .since = "1.0.0",
     .group = GROUP_SERVER,
     .arity = -1,
     .flags = CMD_WRITE,
     .runs = RUN_ALL_SHARDS | RUN_MAKES_ROOM,
     .function = flushdb_command,
     .syntax = "[ASYNC@4.0.0 | SYNC@6.2.0]",
     .history = FLUSH_HISTORY,
     .tips = FLUSH_TIPS,
     .acl_extra = "@keyspace @dangerous"},
    {.name = "flushall",
     .summary = "Removes all keys from all databases.",
     .complexity = "O(1); what was stored is swept in the background",
     .since = "1.0.0",
     .group = GROUP_SERVER,
     .arity = -1,
     .flags = CMD_WRITE,
     .runs = RUN_ALL_SHARDS | RUN_MAKES_ROOM,
     .function = flushall_command,
     .syntax = "[ASYNC@4.0.0 | SYNC@6.2.0]",
     .history = FLUSH_HISTORY,
     .tips = FLUSH_TIPS,
     .acl_extra = "@keyspace @dangerous"},
    {.name = "swapdb",
     .summary = "Swaps two databases.",
     .complexity = "O(1)",
     .since = "4.0.0",
     .group = GROUP_SERVER,
     .arity = 3,
     .flags = CMD_WRITE | CMD_FAST,
     .runs = RUN_ALL_SHARDS,
     .function = swapdb_command,
     .syntax = "index1:integer index2:integer",
     .acl_extra = "@keyspace @dangerous"},
    {0},
};
