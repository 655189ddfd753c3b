#include "exec/request/watched_keys.h"

#include "base/util/endian.h"
#include "base/util/mutants.h"
#include "data/keyspace/watch.h"
#include "exec/coordinator/attempts.h"
#include "exec/task/task.h"

enum { NAME_SIZE = sizeof(uint64_t) };

#define WATCH_COMMAND "watch-has-changed"

/* Searches only the memory. The keys are loaded before EXEC examines them. */
static bool is_key_expired(const struct exec_shard *es, int database, struct bytes key,
                           int64_t now_ms)
{
    struct object_cache *cache = es->cache;
    const struct object *object =
        table_find(&cache_keyspace(cache, database)->table, cache_order_of_key(cache, key), key);
    return object != NULL && object_is_present(object) && object_is_expired(object, now_ms);
}

/* ---- WATCH ---- */

uint64_t watched_keys_name(struct exec *exec, struct watch_set *set)
{
    if (set->name == 0)
        set->name = prng_next(&exec->prng) | 1;
    return set->name;
}

void watched_keys_add(struct exec *exec, struct watch_set *set, int database, struct bytes key)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    struct exec_shard *es = &exec->shards[exec_shard_of_key(exec, key)];
    exec_activate(es);
    int64_t now_ms = (int64_t)(exec_read_time_us(es) / 1000);
    /* If the key has expired but a helper thread uses the shard, the deletion of the key makes EXEC
     * fail, and the client tries again. */
    bool was_expired = !exec_is_lent(es) && is_key_expired(es, database, key, now_ms);
    if (exec->shard_count > 1)
        (void)watched_keys_name(exec, set);
    watch_add(es->watches, &set->watches, &set->is_dirty, database, key, was_expired);
}

/* ---- lists of watched keys: name:le64 lock* ---- */

static void append_key(void *context, int database, struct bytes key)
{
    txn_lock_append(context, (struct txn_lock){.keyspace = (uint16_t)database, .key = key});
}

/* No set has the name 0. */
void watched_keys_list(struct watch_set *set, struct list *others, struct buf *out)
{
    buf_clear(out);
    put_le64(buf_extend(out, NAME_SIZE), set->is_dirty ? 0 : set->name);
    watch_visit_keys(&set->watches, append_key, out);
    if (others != NULL)
        watch_visit_keys(others, append_key, out);
}

struct bytes watched_keys_listed(const struct request *request)
{
    const struct buf *list = &request->block_state;
    return request->queue == NULL || list->size <= NAME_SIZE
               ? bytes_of(NULL, 0)
               : bytes_of(list->data + NAME_SIZE, list->size - NAME_SIZE);
}

/* ---- the participant ---- */

static bool is_in_named_set(void *context, const bool *is_dirty)
{
    const struct watch_set *set = CONTAINER_OF(is_dirty, struct watch_set, is_dirty);
    return set->name == *(const uint64_t *)context && !set->is_dirty;
}

/* WATCH-HAS-CHANGED name key */
static void has_changed_command(struct call *c)
{
    const struct exec *exec = CONTAINER_OF(c->env, struct exec, env);
    struct bytes key = c->argv[2];
    const struct exec_shard *es = &exec->shards[exec_shard_of_key(exec, key)];
    uint64_t name = c->argv[1].size == NAME_SIZE ? get_le64(c->argv[1].data) : 0;
    uint32_t expired_before = c->counts.expired_keys;
    bool was_expired;
    (void)call_find_head(c, key);
    if (c->is_aborted)
        return;
    bool is_expired =
        c->counts.expired_keys > expired_before || is_key_expired(es, c->database, key, c->now_ms);
    bool is_watched = name != 0 && watch_find_unchanged(es->watches, c->database, key,
                                                        is_in_named_set, &name, &was_expired);
    reply_int(&c->reply, !is_watched || (is_expired && !was_expired));
}

const struct command *watched_keys_find_command(struct bytes name)
{
    static const struct command command = {
        .name = WATCH_COMMAND,
        .arity = 3,
        .flags = CMD_READONLY,
        .runs = RUN_INTERNAL | RUN_HEAD_ONLY | RUN_NO_TOUCH,
        .function = has_changed_command,
        .key_specs = {{.begin = KEY_BEGIN_INDEX, .begin_index = 2, .step = 1, .flags = KEY_RO}},
    };
    return bytes_is_word(name, command.name) ? &command : NULL;
}

/* ---- EXEC ---- */

/* The participants check their locks only when this node has prepared a command for each key. */
static bool has_memory_for_keys(struct txn *txn, struct bytes keys)
{
    enum { KEY_COST = 1024, NAME_COPIES = 4 };
    uint64_t max = txn_exec(txn)->env.limits.request_memory_max, size = keys.size * NAME_COPIES;
    for (struct txn_lock lock; txn_lock_next(&keys, &lock);)
        size += KEY_COST;
    if (max == 0 || size <= max)
        return true;
    txn_fail(txn, BYTES_LITERAL(CALL_NO_MEMORY));
    return false;
}

/* The list may come from another node, so invalid bytes count as a change (L11). */
static bool has_listed_key_changed(struct txn *txn, struct bytes list)
{
    struct bytes rest = bytes_of(list.data + NAME_SIZE, list.size - NAME_SIZE);
    if (!has_memory_for_keys(txn, rest))
        return true;
    struct buf memory = {0};
    struct txn_lock lock;
    while (txn_lock_next(&rest, &lock) && lock.keyspace < DATABASE_MAX) {
        struct bytes *argv = txn_allocate(txn, 3 * sizeof(*argv));
        argv[0] = BYTES_LITERAL(WATCH_COMMAND);
        argv[1] = bytes_of(list.data, NAME_SIZE);
        argv[2] = lock.key;
        struct txn_call call = {.shard = txn_shard_of_key(txn, lock.key),
                                .database = lock.keyspace,
                                .flags = TXN_COMMAND_INTERNAL | TXN_COMMAND_QUIET,
                                .argv = argv,
                                .argc = 3};
        buf_append(&memory, bytes_of(&call, sizeof(call)));
    }
    struct txn_call *calls = (void *)memory.data;
    size_t count = memory.size / sizeof(*calls);
    bool has_changed = rest.size > 0 || !txn_execute(txn, calls, count);
    for (size_t i = 0; i < count && !has_changed; i++)
        has_changed = !bytes_equal(calls[i].result.reply, BYTES_LITERAL(":0\r\n"));
    buf_free(&memory);
    txn_end_command(txn);
    return has_changed;
}

static bool has_key_changed_in_any_shard(struct task *task)
{
    struct request *request = task->request;
    if (watched_keys_listed(request).size > 0)
        return has_listed_key_changed(task_txn(task), buf_bytes(&request->block_state));
    if (request->watches == NULL)
        return false;
    struct buf list = {0};
    watched_keys_list(request->watches, NULL, &list);
    bool has_changed = has_listed_key_changed(task_txn(task), buf_bytes(&list));
    buf_free(&list);
    return has_changed || request->watches->is_dirty;
}

static bool has_key_expired(void *context, int database, struct bytes key)
{
    const struct task *task = context;
    return is_key_expired(task->shard, database, key, task->call.now_ms);
}

bool watched_keys_have_changed(struct task *task)
{
    struct watch_set *watches = task->request->watches;
    if (NODE_MUTANT(watches_are_ignored))
        return false;
    if (task_txn(task) != NULL)
        return has_key_changed_in_any_shard(task);
    if (watches == NULL)
        return false;
    ASSERT(task->shard != NULL || list_is_empty(&watches->watches));
    return watches->is_dirty || watch_has_expired_key(&watches->watches, has_key_expired, task);
}
