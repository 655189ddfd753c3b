#include "exec/request/route.h"

#include "exec/records/functions.h"
#include "exec/records/stored_scripts.h"
#include "keyspace/slot.h"
#include "keyspace/signals/watch.h"
#include "placement/router.h"
#include "script/engine.h"

/* ---- kinds of requests ---- */

static inline bool has_matching_command(const struct request *request,
                                        bool (*matches)(const struct command *command))
{
    ASSERT(request->queue != NULL || request->command != NULL);
    if (request->queue == NULL)
        return matches(request->command);
    for (int i = 0; i < request->queue_count; i++) {
        if (matches(request->queue[i].command))
            return true;
    }
    return false;
}

static bool is_write_command(const struct command *command)
{
    return (command->flags & CMD_WRITE) != 0 || (command->runs & RUN_CHANGES_RECORDS) != 0;
}

static bool is_script(const struct command *command)
{
    return (command->runs & RUN_SCRIPT) != 0;
}

static bool may_command_write(const struct command *command)
{
    return is_write_command(command) ||
           (is_script(command) && (command->flags & CMD_READONLY) == 0);
}

static bool spans_shards(const struct command *command)
{
    return (command->runs & RUN_ALL_SHARDS) != 0;
}

static bool uses_shards(const struct command *command)
{
    return (command->runs & RUN_LOCAL) == 0;
}

/* A request with a token always writes its reply. */
bool exec_has_write_command(const struct request *request)
{
    return request->token != NULL || has_matching_command(request, is_write_command);
}

static bool has_write_flag(const struct command *command)
{
    return (command->flags & CMD_WRITE) != 0;
}

bool exec_has_flagged_write(const struct request *request)
{
    return has_matching_command(request, has_write_flag);
}

static bool adds_data(const struct command *command)
{
    return (command->flags & CMD_DENYOOM) != 0;
}

bool exec_request_adds_data(const struct request *request)
{
    return has_matching_command(request, adds_data);
}

bool exec_request_may_write(const struct request *request)
{
    return request->token != NULL || has_matching_command(request, may_command_write);
}

static bool changes_records(const struct command *command)
{
    return (command->runs & RUN_CHANGES_RECORDS) != 0;
}

bool exec_request_changes_records(const struct request *request)
{
    return has_matching_command(request, changes_records);
}

/* FUNCTION LOAD runs the code of the library. */
static bool runs_lua(const struct command *command)
{
    return is_script(command) ||
           ((command->runs & RUN_CHANGES_RECORDS) != 0 && (command->runs & RUN_SUSPENDS) != 0);
}

bool exec_request_runs_scripts(const struct request *request)
{
    return has_matching_command(request, runs_lua);
}

/* Returns false if there is only one shard, because KEYS and similar commands then read nothing
 * outside of the transaction's shard. */
bool exec_request_spans_shards(const struct exec *exec, const struct request *request)
{
    return request->queue != NULL && exec->shard_count > 1 &&
           has_matching_command(request, spans_shards);
}

/* ---- requests that only read ---- */

bool exec_script_is_readonly(struct exec *exec, const struct command *command,
                             const struct bytes *argv)
{
    ASSERT(is_script(command));
    if ((command->flags & CMD_READONLY) != 0)
        return true;
    if (exec_is_function_call(command)) {
        const struct function *function = exec_find_function(exec, argv[1]);
        return function != NULL && (function->flags & SCRIPT_NO_WRITES) != 0;
    }
    /* argv[1] is a SHA-1 for EVALSHA, and a text for EVAL. The text of a valid script is never the
     * SHA-1 of another one. */
    const struct script *script = stored_scripts_find(exec->stored_scripts, argv[1]);
    struct buf error = {0};
    if (script == NULL && argv[1].size > 2 && memcmp(argv[1].data, "#!", 2) == 0)
        script = script_find_or_compile(exec->scripts, argv[1], &error);
    buf_free(&error);
    return script != NULL && (script_flags(script) & SCRIPT_NO_WRITES) != 0;
}

bool exec_command_only_reads(struct exec *exec, const struct command *command,
                             const struct bytes *argv)
{
    if (is_write_command(command))
        return false;
    return !is_script(command) || exec_script_is_readonly(exec, command, argv);
}

bool exec_request_only_reads(struct exec *exec, const struct request *request)
{
    ASSERT(request->queue != NULL || request->command != NULL);
    if (request->token != NULL)
        return false;
    if (request->queue == NULL)
        return exec_command_only_reads(exec, request->command, request->argv);
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        if (!exec_command_only_reads(exec, queued->command, queued->argv) ||
            command_publishes(queued->command))
            return false;
    }
    return true;
}

/* ---- slots and shards ---- */

int exec_slot_of_command(const struct command *command, const struct bytes *argv, int argc)
{
    ASSERT(argc > 0);
    struct command_key key;
    int count = command_find_keys(command, argv, argc, &key, 1);
    return count < 1 ? -1 : slot_of_key(argv[key.position]);
}

/* For a transaction, returns the slot of the first key in any of its commands. */
int exec_slot_of_request(const struct request *request)
{
    ASSERT(request->queue != NULL || request->command != NULL);
    if (request->queue == NULL)
        return exec_slot_of_command(request->command, request->argv, request->argc);
    int slot = -1;
    for (int i = 0; slot < 0 && i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        slot = exec_slot_of_command(queued->command, queued->argv, queued->argc);
    }
    return slot;
}

/* The state of the check that all watched keys of a transaction belong to its shard. */
struct watch_route {
    const struct exec *exec;
    uint32_t shard;
    bool is_one;
};

static void check_shard_of_watched_key(void *context, int database, struct bytes key)
{
    struct watch_route *route = context;
    ASSERT(database >= 0 && database < HOT_DATABASES);
    route->is_one =
        route->is_one && router_find_common_shard(route->exec->shard_count, key, &route->shard);
}

/* Sets *shard to the first shard, which stores the records of the cluster. Returns false if the
 * transaction already uses another shard. */
static bool route_to_first_shard(uint32_t *shard)
{
    if (*shard == ROUTER_NONE)
        *shard = 0;
    return *shard == 0;
}

static bool route_transaction(const struct exec *exec, const struct request *request,
                              uint32_t *shard)
{
    ASSERT(exec->shard_count > 1 && request->queue != NULL);
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        if (spans_shards(queued->command) && is_write_command(queued->command))
            /* Such a transaction would need an entry in each shard, which would not be atomic. */
            return false;
        if ((queued->command->runs & RUN_CHANGES_RECORDS) != 0 && !route_to_first_shard(shard))
            return false;
        if (!router_find_shard_of_command(exec->shard_count, queued->command, queued->argv,
                                          queued->argc, shard))
            return false;
    }
    struct watch_route route = {exec, *shard, true};
    if (request->watches != NULL)
        watch_visit_keys(&request->watches->watches, check_shard_of_watched_key, &route);
    *shard = route.shard;
    return route.is_one;
}

/* Returns whether the transaction uses no shard. If it has watched keys, these must be checked on
 * their shard even if no command uses a shard. A token needs a shard, too. */
static bool needs_no_shard(const struct request *request)
{
    ASSERT(request->queue != NULL);
    const struct watch_set *watches = request->watches;
    bool is_watching = watches != NULL && (watches->is_dirty || !list_is_empty(&watches->watches));
    return !is_watching && request->token == NULL && !has_matching_command(request, uses_shards);
}

struct route exec_route(const struct exec *exec, const struct request *request)
{
    ASSERT(request->queue != NULL || uses_shards(request->command));
    if (request->queue != NULL && needs_no_shard(request))
        return (struct route){.kind = ROUTE_NONE};
    if (request->queue == NULL && spans_shards(request->command))
        return (struct route){.kind = ROUTE_ALL};
    if (exec->shard_count == 1)
        return (struct route){.kind = ROUTE_ONE};
    uint32_t shard = ROUTER_NONE;
    bool is_one = request->queue != NULL
                      ? route_transaction(exec, request, &shard)
                      : router_find_shard_of_command(exec->shard_count, request->command,
                                                     request->argv, request->argc, &shard);
    ASSERT(shard == ROUTER_NONE || shard < exec->shard_count);
    return (struct route){.kind = is_one ? ROUTE_ONE : ROUTE_CROSS_SLOT,
                          .shard = shard == ROUTER_NONE ? 0 : shard};
}

bool exec_find_shard(const struct exec *exec, const struct request *request, uint32_t *shard)
{
    struct route route = exec_route(exec, request);
    *shard = route.kind == ROUTE_ONE ? route.shard : 0;
    return route.kind == ROUTE_ONE || (route.kind == ROUTE_ALL && exec->shard_count == 1);
}
