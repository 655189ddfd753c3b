#include "exec/request/route.h"

#include "exec/records/functions.h"
#include "exec/records/stored_scripts.h"
#include "exec/state/state.h"
#include "keyspace/signals/watch.h"
#include "keyspace/slot.h"
#include "placement/router.h"
#include "script/engine.h"

/* ---- requests that only read ---- */

bool exec_script_is_readonly(struct exec *exec, const struct command *command,
                             const struct bytes *argv)
{
    ASSERT((command->runs & RUN_SCRIPT) != 0);
    if ((command->flags & CMD_READONLY) != 0)
        return true;
    if ((command->runs & RUN_FUNCTION) != 0) {
        const struct function *function = functions_find(exec->parts.functions, argv[1]);
        return function != NULL && (function->flags & SCRIPT_NO_WRITES) != 0;
    }
    /* argv[1] is a SHA-1 for EVALSHA, and a text for EVAL. The text of a valid script is never the
     * SHA-1 of another one. */
    const struct script *script = stored_scripts_find(exec->parts.stored_scripts, argv[1]);
    struct buf error = {0};
    if (script == NULL && argv[1].size > 2 && memcmp(argv[1].data, "#!", 2) == 0)
        script = script_find_or_compile(exec->parts.scripts, argv[1], &error);
    buf_free(&error);
    return script != NULL && (script_flags(script) & SCRIPT_NO_WRITES) != 0;
}

bool exec_command_only_reads(struct exec *exec, const struct command *command,
                             const struct bytes *argv)
{
    if (exec_command_writes(command))
        return false;
    return (command->runs & RUN_SCRIPT) == 0 || exec_script_is_readonly(exec, command, argv);
}

bool exec_request_only_reads(struct exec *exec, const struct request *request)
{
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

int exec_slot_of_command(const struct exec *exec, const struct command *command,
                         const struct bytes *argv, int argc)
{
    if (command_uses_queues(command))
        return SLOT_OF_CATALOG;
    struct command_key key;
    int count = command_find_keys(command, argv, argc, &key, 1);
    return count < 1 ? -1 : slot_of_key(exec->slot_rules, argv[key.position]);
}

/* For a transaction, returns the slot of the first key in any of its commands. */
int exec_slot_of_request(const struct exec *exec, const struct request *request)
{
    if (request->queue == NULL)
        return exec_slot_of_command(exec, request->command, request->argv, request->argc);
    int slot = -1;
    for (int i = 0; slot < 0 && i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        slot = exec_slot_of_command(exec, queued->command, queued->argv, queued->argc);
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
    (void)database;
    struct watch_route *route = context;
    route->is_one =
        route->is_one && router_find_common_shard(exec_router(route->exec), key, &route->shard);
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
        if ((queued->command->runs & RUN_ALL_SHARDS) != 0 && exec_command_writes(queued->command))
            /* Such a transaction would need an entry in each shard, which would not be atomic. */
            return false;
        if ((queued->command->runs & RUN_CHANGES_RECORDS) != 0 && !route_to_first_shard(shard))
            return false;
        if (!router_find_shard_of_command(exec_router(exec), queued->command, queued->argv,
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
    const struct watch_set *watches = request->watches;
    bool is_watching = watches != NULL && (watches->is_dirty || !list_is_empty(&watches->watches));
    return !is_watching && request->token == NULL && !exec_request_uses_shards(request);
}

struct route exec_route(const struct exec *exec, const struct request *request)
{
    ASSERT(request->queue != NULL || (request->command->runs & RUN_LOCAL) == 0);
    if (request->step != NULL)
        return (struct route){.kind = ROUTE_ONE, .shard = request->step->shard};
    if (request->queue != NULL && needs_no_shard(request))
        return (struct route){.kind = ROUTE_NONE};
    if (request->queue == NULL && (request->command->runs & RUN_ALL_SHARDS) != 0)
        return (struct route){.kind = ROUTE_ALL};
    if (exec->shard_count == 1)
        return (struct route){.kind = ROUTE_ONE};
    uint32_t shard = ROUTER_NONE;
    bool is_one = request->queue != NULL
                      ? route_transaction(exec, request, &shard)
                      : router_find_shard_of_command(exec_router(exec), request->command,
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
