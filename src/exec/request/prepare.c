#include "exec/request/prepare.h"

#include "commands/core/call_run.h"
#include "data/keyspace/watch.h"
#include "exec/load/batch_preload.h"
#include "exec/load/load.h"
#include "exec/request/follower_reads.h"
#include "exec/request/route.h"
#include "exec/state/events.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"

/* Of each queued command, this many keys are loaded before the task. Further keys are loaded when
 * the command runs. */
enum { KEYS_PRELOADED_MAX = 32 };

void prepare_call_in_shard(struct exec_shard *es, struct call *c, struct request *request)
{
    bool is_follower_read = request->wait.reads_replica && request->read_run.count > 0;
    prepare_call_without_shard(es->exec, c, request,
                               is_follower_read ? follower_reads_time_us(es)
                                                : exec_read_time_us(es));
    call_use_shard(c, es->cache);
    /* The command may have caused events before it blocked. Its timeout must not overtake them. */
    if (request->wait.block.is_timed_out)
        c->shard.gate = events_gate_of_queued(es);
    ASSERT(c->shard.keyspace->database == request->database || command_is_service(c->command));
}

void prepare_call_without_shard(struct exec *exec, struct call *c, struct request *request,
                                uint64_t now_us)
{
    const struct request_block *block = &request->wait.block;
    ASSERT(request->database >= 0 && request->database < DATABASE_MAX);
    const struct call_setup setup = {
        .argv = request->argv,
        .argc = request->argc,
        .command = request->command,
        .table = exec->table,
        .reply = request->reply,
        .database = request->database,
        .now_us = now_us,
        .random =
            request->wait.kept_random != 0 ? request->wait.kept_random : prng_next(&exec->prng),
        .session = request->session,
        .is_replica = request->wait.reads_replica,
        .keeps_access = request->keeps_access,
        .env = &exec->env,
        .entry_size_max = exec->limits.entry_size_max,
        .sent_miss_count = request->wait.sent_miss_count,
        .was_blocked = block->is_waiting,
        .is_timed_out = block->is_timed_out,
        .block_state = request->queue == NULL ? &request->block_state : NULL,
        .hashed_key = request->hashed.key,
        .hashed_order = request->hashed.order,
    };
    call_init(c, &setup);
    reply_limit_size(&c->reply, exec_reply_size_max(exec));
}

/* ---- commands that run without a fiber ---- */

/* Returns the load for which the command must wait, or NULL. A load that finishes at once may have
 * found only the head of a long string. */
static struct load *load_if_cold(struct exec_shard *es, struct call *c, struct bytes key,
                                 bool needs_value, bool is_replaced)
{
    uint64_t order, errors = es->exec->counters.load_errors;
    struct object *object;
    struct load *load = NULL;
    while (load == NULL && es->exec->counters.load_errors == errors &&
           !call_find_in_memory(c, key, needs_value, &order, &object)) {
        if (!is_replaced || object != NULL ||
            !loader_load_replaced_key(es, c->shard.keyspace, order, key))
            load = loader_load_key(es, c->shard.keyspace, order, key, object, needs_value);
        /* The load may have moved objects that an earlier look-up has found. */
        call_clear_lookups(c);
    }
    return load;
}

static bool lacks_room_for_key(struct exec_shard *es, struct call *c, struct bytes key,
                               bool needs_value)
{
    uint64_t order;
    struct object *object;
    return !loader_has_room(es->exec) && !call_find_in_memory(c, key, needs_value, &order, &object);
}

static bool load_cold_keys(struct exec_shard *es, struct call *c, struct request *request,
                           const struct command_key *keys, int count)
{
    bool needs_value = call_needs_values(c->command, c->argv, c->argc);
    /* After a failed load, the command does not run. */
    bool is_replaced =
        load_replaces_key(keys, count, needs_value) && !request->wait.has_load_failed;
    bool is_loaded = true;
    for (int i = 0; i < count; i++) {
        if (count > 1 && lacks_room_for_key(es, c, c->argv[keys[i].position], needs_value)) {
            request->wait.loads_in_task = true;
            break;
        }
        struct load *load =
            load_if_cold(es, c, c->argv[keys[i].position], needs_value, is_replaced);
        if (load != NULL) {
            loader_join(load, request);
            is_loaded = false;
        }
    }
    return is_loaded;
}

bool prepare_keys_of_call(struct exec_shard *es, struct call *c, struct request *request)
{
    ASSERT(!c->shard.keyspace->is_complete && request->queue == NULL);
    if (route_only_reports_timeout(request))
        return true;
    struct command_key_list list;
    command_key_list_init(&list, c->command, c->argv, c->argc);
    open_entry_begin(es); /* call_find_in_memory deletes expired keys, which needs an open entry. */
    uint64_t errors = es->exec->counters.load_errors;
    bool is_loaded = list.count <= 0 || load_cold_keys(es, c, request, list.keys, list.count);
    command_key_list_fini(&list);
    ASSERT(is_loaded == (request->wait.loads_left == 0));
    /* A row in memory may be damaged, too. The command would stop after some of its keys. */
    if (es->exec->counters.load_errors != errors)
        request->wait.has_load_failed = true;
    return is_loaded && !request->wait.has_load_failed && !request->wait.loads_in_task;
}

/* ---- requests on fibers ---- */

/* A command that may block would need a new batch preload whenever it is woken. */
bool prepare_many_keys(struct exec_shard *es, struct request *request)
{
    const struct queued self = {request->command, request->argv, request->argc};
    const struct queued *commands = request->queue == NULL ? &self : request->queue;
    int count = request->queue == NULL ? 1 : request->queue_count;
    batch_preload_free_unless_in(es, request);
    if (request->wait.batch_preload == NULL) {
        if (cache_keyspace(es->cache, request->database)->is_complete ||
            (request->command->flags & CMD_BLOCKING) != 0 ||
            !batch_preload_is_needed(commands, count))
            return true;
        batch_preload_begin(es, request);
        for (int i = 0; i < count; i++)
            batch_preload_add(request, &commands[i], request->database);
    }
    return !batch_preload_continue(request);
}

struct preload {
    struct exec_shard *es;
    struct request *request;
    struct call call;
    bool is_loaded;
};

static void preload_key(struct preload *preload, struct bytes key, bool needs_value)
{
    ASSERT(key.size <= OBJECT_KEY_MAX);
    struct call *c = &preload->call;
    uint64_t order;
    struct object *object;
    call_clear_lookups(c);
    if (c->shard.keyspace->is_complete || !loader_has_room(preload->es->exec) ||
        call_find_in_memory(c, key, needs_value, &order, &object))
        return;
    struct load *load =
        loader_load_key(preload->es, c->shard.keyspace, order, key, object, needs_value);
    if (load == NULL)
        return;
    loader_join(load, preload->request);
    preload->is_loaded = false;
}

/* Loads type and expiry of a watched key. They must be in memory when EXEC checks its watches,
 * because an expired key makes EXEC fail. */
static void preload_watched_key(void *context, int database, struct bytes key)
{
    ASSERT(database >= 0 && database < DATABASE_MAX);
    struct preload *preload = context;
    call_use_database(&preload->call, database);
    preload_key(preload, key, false);
    call_use_database(&preload->call, preload->request->database);
}

static void preload_queued_command(struct preload *preload, const struct queued *queued)
{
    struct command_key keys[KEYS_PRELOADED_MAX];
    int count =
        command_find_keys(queued->command, queued->argv, queued->argc, keys, KEYS_PRELOADED_MAX);
    bool needs_value = call_needs_values(queued->command, queued->argv, queued->argc);
    call_set_command(&preload->call, queued->command, queued->argv, queued->argc);
    call_use_database(&preload->call, preload->request->database);
    for (int i = 0; i < count && i < KEYS_PRELOADED_MAX; i++) {
        if ((keys[i].flags & KEY_NOT_KEY) == 0 || command_is_service(queued->command))
            preload_key(preload, queued->argv[keys[i].position], needs_value);
    }
}

/* Loads all keys at the same time before the task starts. Otherwise the task would lock the shard
 * and wait for one key after the other. */
bool prepare_keys_of_request(struct exec_shard *es, struct request *request)
{
    ASSERT(request->wait.task == NULL);
    if (route_only_reports_timeout(request))
        return true;
    struct preload preload = {.es = es, .request = request, .is_loaded = true};
    prepare_call_in_shard(es, &preload.call, request);
    /* Loading a key does not count as an access to the key. */
    preload.call.keeps_access = true;
    open_entry_begin(es);
    if (request->watches != NULL)
        watch_visit_keys(&request->watches->watches, preload_watched_key, &preload);
    if (request->wait.batch_preload != NULL || request->wait.loads_in_task)
        return preload.is_loaded;
    if (request->queue == NULL) {
        struct queued self = {request->command, request->argv, request->argc};
        preload_queued_command(&preload, &self);
    }
    for (int i = 0; request->queue != NULL && i < request->queue_count; i++)
        preload_queued_command(&preload, &request->queue[i]);
    ASSERT(preload.is_loaded == (request->wait.loads_left == 0));
    return preload.is_loaded;
}
