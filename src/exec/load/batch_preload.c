#include "exec/load/batch_preload.h"

#include "base/util/mem.h"
#include "commands/core/call_run.h"
#include "commands/core/service.h"
#include "data/keyspace/cache_pages.h"
#include "exec/state/leader.h"
#include "exec/state/locking.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"

struct bulk_command {
    struct queued queued;
    int database;
};

struct batch_preload {
    struct exec_shard *es;
    struct buf commands; /* struct bulk_command */
    size_t next_at;      /* position of the next command in `commands` */

    struct bulk_command command; /* the command whose keys are being examined */
    struct command_key_list list;
    int key_at, key_count; /* in `list` */
    bool needs_value;

    uint32_t pass_count; /* of complete passes */
    bool has_loaded;     /* The current pass has found a cold key. */
    bool has_ended;
};

/* A script may not use all keys that it names, so only its first keys are loaded in advance. */
static int limit_key_count(const struct command *command, int count)
{
    bool is_script = (command->runs & RUN_SCRIPT) != 0;
    return is_script && count > COMMAND_KEYS_FEW ? COMMAND_KEYS_FEW : count;
}

bool batch_preload_is_needed(const struct queued *commands, int count)
{
    int64_t total = 0;
    for (const struct queued *at = commands; at < commands + count; at++) {
        struct command_key first;
        int keys = at->argc <= BATCH_PRELOAD_KEYS_MIN
                       ? at->argc - 1
                       : command_find_keys(at->command, at->argv, at->argc, &first, 1);
        total += limit_key_count(at->command, keys);
        if (total > BATCH_PRELOAD_KEYS_MIN)
            return true;
    }
    return false;
}

void batch_preload_begin(struct exec_shard *es, struct request *request)
{
    ASSERT(request->wait.batch_preload == NULL);
    struct batch_preload *bulk = mem_zero(sizeof(*bulk));
    bulk->es = es;
    request->wait.batch_preload = bulk;
}

void batch_preload_add(struct request *request, const struct queued *command, int database)
{
    struct bulk_command added = {*command, command_keyspace(command->command, database)};
    buf_append(&request->wait.batch_preload->commands, bytes_of(&added, sizeof(added)));
}

void batch_preload_free(struct request *request)
{
    struct batch_preload *bulk = request->wait.batch_preload;
    if (bulk == NULL)
        return;
    command_key_list_fini(&bulk->list);
    buf_free(&bulk->commands);
    mem_free(bulk);
    request->wait.batch_preload = NULL;
}

void batch_preload_free_unless_in(const struct exec_shard *es, struct request *request)
{
    if (request->wait.batch_preload != NULL && request->wait.batch_preload->es != es)
        batch_preload_free(request);
}

static void begin_next_command(struct batch_preload *bulk)
{
    const struct queued *queued = &bulk->command.queued;
    memcpy(&bulk->command, bulk->commands.data + bulk->next_at, sizeof(bulk->command));
    bulk->next_at += sizeof(bulk->command);
    command_key_list_fini(&bulk->list);
    command_key_list_init(&bulk->list, queued->command, queued->argv, queued->argc);
    bulk->key_at = 0;
    bulk->key_count = limit_key_count(queued->command, bulk->list.count);
    bulk->needs_value = batch_preload_needs_values(queued);
}

static void examine_next_key(struct batch_preload *bulk, struct request *request)
{
    bool needs_value = bulk->needs_value && !bulk->has_ended;
    struct exec_shard *es = bulk->es;
    const struct command_key *found = &bulk->list.keys[bulk->key_at++];
    struct keyspace *keyspace = cache_keyspace(es->cache, bulk->command.database);
    struct bytes key = bulk->command.queued.argv[found->position];
    uint64_t order;
    struct object *object;
    if (((found->flags & KEY_NOT_KEY) != 0 && !keyspace_is_of_service(bulk->command.database)) ||
        !batch_preload_needs_key(es, keyspace, key, needs_value, &order, &object))
        return;
    struct load *load = object == NULL
                            ? loader_load_key_later(es, keyspace, order, key, needs_value)
                            : loader_load_key(es, keyspace, order, key, object, needs_value);
    if (load == NULL)
        return;
    loader_join(load, request);
    bulk->has_loaded = true;
}

/* Returns false after the last key. */
static bool continue_pass(struct batch_preload *bulk, struct request *request)
{
    if (bulk->key_at < bulk->key_count)
        examine_next_key(bulk, request);
    else if (bulk->next_at < bulk->commands.size)
        begin_next_command(bulk);
    else
        return false;
    return true;
}

static void end_pass(struct batch_preload *bulk)
{
    bulk->has_ended = !bulk->has_loaded || ++bulk->pass_count == LOAD_ROUNDS_MAX;
    bulk->has_loaded = false;
    if (!bulk->has_ended)
        bulk->next_at = 0;
}

bool batch_preload_continue(struct request *request)
{
    struct batch_preload *bulk = request->wait.batch_preload;
    ASSERT(request->wait.task == NULL);
    for (int work = 0; work < LOAD_SLICE_KEYS && !bulk->has_ended; work++) {
        bool has_room = loader_has_room(bulk->es->exec);
        if (has_room && continue_pass(bulk, request))
            continue;
        if (request->wait.loads_left > 0)
            break;
        if (has_room)
            end_pass(bulk);
        else
            bulk->has_ended = true;
    }
    if (bulk->has_ended)
        return false;
    schedule_next_slice(bulk->es->exec, request);
    return true;
}

void batch_preload_read_ahead(struct request *request)
{
    enum { KEYS_AHEAD = 512 };
    struct batch_preload *bulk = request->wait.batch_preload;
    for (int work = 0; work < KEYS_AHEAD && bulk->has_ended && continue_pass(bulk, request); work++)
        continue;
}

bool batch_preload_may_continue(const struct request *request)
{
    const struct batch_preload *bulk = request->wait.batch_preload;
    const struct exec_shard *es = bulk->es;
    if (bulk->has_ended || request->wait.has_load_failed || request->wait.is_conversion_late ||
        request->wait.task != NULL || request->wait.txn != NULL)
        return false;
    if (es->holder != NULL || cache_has_frozen_value(es->cache) ||
        locking_is_whole_shard_locked(es))
        return false;
    return request->wait.reads_replica ? es->leadership.term == 0 && shard_is_readable(es->shard)
                                       : leader_may_change_shard(es);
}

bool batch_preload_keeps_objects(const struct request *request)
{
    return request->wait.batch_preload != NULL && request->wait.batch_preload->es->holder != NULL;
}

/* ---- one key of a command that has not begun ---- */

bool batch_preload_needs_values(const struct queued *command)
{
    return call_needs_values(command->command, command->argv, command->argc) &&
           (command->command->runs & RUN_PARTS) == 0;
}

/* A held value is loaded by its command, because this load could wait for a conversion. */
bool batch_preload_needs_key(struct exec_shard *es, struct keyspace *keyspace, struct bytes key,
                             bool needs_value, uint64_t *order, struct object **object)
{
    *order = cache_key_order(es->cache, keyspace_slot_of_key(es->cache, keyspace, key), key);
    enum cache_need need = needs_value ? CACHE_VALUE : CACHE_HEAD;
    if (cache_find(es->cache, keyspace, *order, key, need, object) != CACHE_COLD)
        return false;
    return *object == NULL ||
           (!object_is_held(*object) && !cache_is_string_too_long(es->cache, keyspace, *object));
}
