#include "exec/background/element_expiry.h"

#include "base/codec/slot.h"
#include "base/util/mem.h"
#include "commands/core/call_run.h"
#include "data/keyspace/cache_pages.h"
#include "data/registry/types.h"
#include "exec/background/background.h"
#include "exec/background/own_request.h"
#include "exec/catalog/following.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"
#include "exec/task/undo.h"

enum {
    TASKS_MAX = 8, /* in one turn; each deletes about a hundred elements */
    /* A command deletes the expired elements of a value with at most this many elements itself. */
    SMALL_COUNT_MAX = 256,
};

struct element_expiry {
    struct candidates keys; /* paged values with expired elements */
    struct candidate_key key;
    struct own_request own;
    uint64_t failed_id; /* of a value whose last task has failed; no request waits for it */
};

static struct element_expiry *get_or_create_expiry(struct exec_shard *es)
{
    struct element_expiry **expiry = &background_of(es)->elements;
    if (*expiry == NULL)
        *expiry = mem_zero(sizeof(**expiry));
    return *expiry;
}

static void delete_elements(struct exec_shard *es, struct keyspace *keyspace, struct object *object,
                            struct bytes name)
{
    uint64_t order = object->order;
    open_entry_begin(es);
    (void)events_record(es, keyspace->database, 'h', "hexpired", name);
    uint32_t count =
        cache_expire_elements(es->cache, keyspace, object, (int64_t)(es->now_us / 1000));
    if (cache_has_page_failure(es->cache))
        return;
    es->exec->counters.expired_subkeys += keyspace_is_internal(keyspace) ? 0 : count;
    if (cache_find(es->cache, keyspace, order, name, CACHE_HEAD, &object) == CACHE_MISSING)
        (void)events_record(es, keyspace->database, 'g', "del", name);
}

void element_expiry_delete(struct exec_shard *es, struct keyspace *keyspace, struct object *object,
                           struct bytes name)
{
    const struct value *value = object_tail_pointer(object);
    if (value->object_id != 0 && value->object_id == es->cache->pages->frozen_id)
        return; /* A later pass finds the value again, after its conversion. */
    if (!value_is_paged(value)) {
        delete_elements(es, keyspace, object, name);
        return;
    }
    (void)candidates_add(&get_or_create_expiry(es)->keys, keyspace->id, object->order, name, false);
}

/* ---- tasks ---- */

/* `object` may be NULL. A pruned value differs from its rows, and must be loaded again. */
static bool is_due(const struct exec_shard *es, const struct object *object, int64_t now_ms)
{
    if (object == NULL || !object_is_paged(object) || object->is_pruned)
        return false;
    const struct value *value = object_tail_pointer(object);
    return value->object_id != es->cache->pages->frozen_id &&
           value_has_expired_elements(value, now_ms);
}

/* Returns the paged value of the key if it is in memory and has expired elements, or NULL. */
static struct object *find_due_object(struct exec_shard *es, const struct candidate_key *key)
{
    struct keyspace *keyspace = cache_find_keyspace(es->cache, key->keyspace_id);
    struct object *object =
        keyspace == NULL ? NULL : table_find(&keyspace->table, key->order, buf_bytes(&key->name));
    return is_due(es, object, (int64_t)(es->now_us / 1000)) ? object : NULL;
}

static void expire_some_elements(struct call *c)
{
    struct exec_shard *es = task_of(c)->shard;
    struct element_expiry *expiry = background_of(es)->elements;
    const struct candidate_key *key = &expiry->key;
    struct object *object = find_due_object(es, key);
    uint64_t object_id = ((const struct value *)object_tail_pointer(object))->object_id;
    call_begin_page_use(c, es->cache);
    delete_elements(es, cache_find_keyspace(es->cache, key->keyspace_id), object,
                    buf_bytes(&key->name));
    if (c->is_aborted && !task_of(c)->is_aborted)
        expiry->failed_id = object_id;
    else if (expiry->failed_id == object_id)
        expiry->failed_id = 0;
    if (!c->is_aborted && find_due_object(es, key) != NULL)
        (void)candidates_add(&expiry->keys, key->keyspace_id, key->order, buf_bytes(&key->name),
                             false);
}

static const struct command expiry_command = {.name = "expire-elements",
                                              .arity = 1,
                                              .flags = CMD_WRITE,
                                              .runs = RUN_SUSPENDS,
                                              .function = expire_some_elements};

static void execute_expiry(struct task *task)
{
    call_run(&task->call);
    if (task->call.fails_task)
        undo_fail_task_with_reply(task, 0);
    undo_or_keep_changes(task, 0);
}

static void end_request(struct element_expiry *expiry)
{
    buf_free(&expiry->key.name);
    own_request_clear(&expiry->own);
}

/* The task was suspended, so another turn must start the next one. */
static void end_resumed_request(struct exec *exec, struct own_request *own)
{
    end_request(CONTAINER_OF(own, struct element_expiry, own));
    schedule_turn_now(exec);
}

static void start_task(struct exec_shard *es, struct element_expiry *expiry)
{
    struct exec *exec = es->exec;
    struct request *request =
        own_request_begin(exec, &expiry->own, &expiry_command, end_resumed_request);
    request_begin(request);
    struct task *task = task_new(exec, request, es, false, execute_expiry);
    call_init(&task->call, &(struct call_setup){.argv = request->argv,
                                                .argc = 1,
                                                .command = &expiry_command,
                                                .reply = request->reply,
                                                .now_us = es->now_us,
                                                .env = &exec->env});
    call_use_shard(&task->call, es->cache);
    if (task_resume(task) == EXEC_DONE)
        end_request(expiry);
}

static bool may_delete_elements(const struct exec_shard *es)
{
    const struct exec *exec = es->exec;
    return !exec->env.keeps_expired && exec_accepts_deletes(es) && !following_is_on(es) &&
           !exec->tasks->poison.is_stopping;
}

static bool may_start_task(const struct exec_shard *es, const struct element_expiry *expiry)
{
    return !expiry->own.is_active && expiry->keys.count > 0 && leader_may_change_shard(es) &&
           may_delete_elements(es) && shard_backlog_bytes(es->shard) < es->exec->limits.backlog_max;
}

void element_expiry_continue(struct exec_shard *es)
{
    struct element_expiry *expiry = background_of(es)->elements;
    for (int tasks = 0; expiry != NULL && tasks < TASKS_MAX && may_start_task(es, expiry);
         tasks++) {
        expiry->key = candidates_take(&expiry->keys);
        if (find_due_object(es, &expiry->key) != NULL &&
            !locking_is_key_locked(es, cache_find_keyspace(es->cache, expiry->key.keyspace_id),
                                   buf_bytes(&expiry->key.name)))
            start_task(es, expiry);
        else
            buf_free(&expiry->key.name);
    }
    if (expiry != NULL && may_start_task(es, expiry))
        schedule_turn_now(es->exec);
}

/* ---- requests that wait ---- */

/* Adds the key to the next tasks if it has many elements, of which some have expired at due_ms. */
static bool request_expiry(struct exec_shard *es, const struct keyspace *keyspace, struct bytes key,
                           int64_t due_ms)
{
    uint64_t order = cache_order_of_key(es->cache, key);
    const struct object *object = table_find(&keyspace->table, order, key);
    if (!is_due(es, object, due_ms))
        return false;
    const struct value *value = object_tail_pointer(object);
    struct element_expiry *expiry = get_or_create_expiry(es);
    return value->count > SMALL_COUNT_MAX && value->object_id != expiry->failed_id &&
           candidates_add(&expiry->keys, keyspace->id, order, key, true);
}

/* A write that uses only the head of such a value deletes no elements (commands/core/call.c). A
 * service limits the work of each command itself. */
static bool request_expiry_for_command(struct exec_shard *es, const struct keyspace *keyspace,
                                       const struct queued *queued, int64_t due_ms)
{
    if (command_is_service(queued->command) ||
        ((queued->command->flags & CMD_WRITE) != 0 &&
         !call_needs_values(queued->command, queued->argv, queued->argc)))
        return false;
    struct command_key_list list;
    bool is_requested = false;
    command_key_list_init(&list, queued->command, queued->argv, queued->argc);
    for (int i = 0; i < list.count && !is_requested; i++)
        is_requested = request_expiry(es, keyspace, queued->argv[list.keys[i].position], due_ms);
    command_key_list_fini(&list);
    return is_requested;
}

bool element_expiry_is_awaited(struct exec_shard *es, struct request *request)
{
    const struct keyspace *keyspace = cache_keyspace(es->cache, request->database);
    if (paged_values_totals(keyspace->paged).values == 0 || es->stall.reason != NULL ||
        !may_delete_elements(es))
        return false;
    int64_t due_ms = request->wait.expiry_since_ms;
    due_ms = due_ms != 0 ? due_ms : (int64_t)(es->now_us / 1000);
    const struct queued only = {request->command, request->argv, request->argc};
    const struct queued *commands = request->queue == NULL ? &only : request->queue;
    int count = request->queue == NULL ? 1 : request->queue_count;
    for (int i = 0; i < count; i++) {
        if (request_expiry_for_command(es, keyspace, &commands[i], due_ms)) {
            request->wait.expiry_since_ms = due_ms;
            return true;
        }
    }
    return false;
}

void element_expiry_free(struct exec_shard *es)
{
    struct element_expiry *expiry = background_of(es)->elements;
    if (expiry == NULL)
        return;
    end_request(expiry);
    candidates_clear(&expiry->keys);
    mem_free(expiry);
}
