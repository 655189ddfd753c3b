/* Which shards a command for the whole database needs, if each of them executes it separately. The
 * origin node of a client and the coordinator of a transaction follow the same plan. */
#include "exec/request/gather_plan.h"

#include "base/codec/slot.h"
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "exec/state/state.h"
#include "router/slots/gather.h"
#include "router/slots/slot_map.h"

static void plan_one_shard(struct gather_plan *plan, uint32_t shard)
{
    plan->first = shard;
    plan->count = 1;
}

static uint32_t shard_of_slot(const struct exec *exec, uint64_t slot)
{
    return slot < SLOT_COUNT ? slot_map_shard_of_slot(exec->slot_map, (uint16_t)slot) : 0;
}

/* SCAN begins in the shard of its cursor, and may continue up to the last slot. */
static void plan_scan(const struct exec *exec, const struct queued *command,
                      struct gather_plan *plan)
{
    uint64_t cursor, count = GATHER_SCAN_COUNT_DEFAULT;
    if (!collection_parse_cursor(command->argv[1], &cursor))
        cursor = 0;
    for (int at = 2; at + 1 < command->argc; at += 2) {
        if (bytes_is_word(command->argv[at], "count") &&
            !number_parse_u64(command->argv[at + 1], &count))
            count = 1;
    }
    plan->rule = GATHER_CURSORS;
    plan->slot_map = exec->slot_map;
    plan->first = shard_of_slot(exec, cursor >> SCAN_CURSOR_HASH_BITS);
    plan->count = 0;
    for (uint32_t id = plan->first; id != SLOT_MAP_END;
         id = slot_map_next_shard(exec->slot_map, id))
        plan->count++;
    plan->keys_wanted = count < GATHER_SCAN_COUNT_MAX ? count : GATHER_SCAN_COUNT_MAX;
}

/* CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT name their slot. */
static void plan_slot(const struct exec *exec, const struct queued *command,
                      struct gather_plan *plan)
{
    uint64_t slot;
    bool has_slot = command->argc > 2 && number_parse_u64(command->argv[2], &slot);
    plan_one_shard(plan, has_slot ? shard_of_slot(exec, slot) : 0);
}

/* The subcommands that use neither keys nor a setting of each leader run once, in shard 0. */
static void plan_debug(const struct exec *exec, const struct queued *command,
                       struct gather_plan *plan)
{
    static const struct {
        const char *name;
        enum gather_rule rule;
    } FOR_ALL_SHARDS[] = {
        {"digest", GATHER_DIGESTS},
        {"digest-value", GATHER_DIGESTS},
        {"loadaof", GATHER_BY_TYPE},
        {"long-work", GATHER_BY_TYPE},
        {"populate", GATHER_BY_TYPE},
        {"reload", GATHER_BY_TYPE},
        {"set-active-expire", GATHER_BY_TYPE},
    };
    for (size_t i = 0; i < COUNT_OF(FOR_ALL_SHARDS); i++) {
        if (bytes_is_word(command->argv[1], FOR_ALL_SHARDS[i].name)) {
            plan->rule = FOR_ALL_SHARDS[i].rule;
            return;
        }
    }
    bool has_key = command->argc > 2 && bytes_is_word(command->argv[1], "object");
    plan_one_shard(plan, has_key ? exec_shard_of_key(exec, command->argv[2]) : 0);
}

struct gather_plan gather_plan_make(struct exec *exec, const struct queued *command)
{
    struct gather_plan plan = {.count = exec->shard_count, .shard_count = exec->shard_count};
    uint32_t flags = command->command->flags;
    if (exec->shard_count == 1)
        return plan;
    if (command_has_trait(command->command, TRAIT_CURSOR))
        plan_scan(exec, command, &plan);
    else if ((command->command->runs & RUN_IN_CLUSTER) != 0)
        plan_slot(exec, command, &plan);
    else if ((flags & CMD_ADMIN) != 0)
        plan_debug(exec, command, &plan);
    else if ((flags & CMD_TOUCHES_ARBITRARY_KEYS) != 0) /* RANDOMKEY replies the first key. */
        plan.first = (uint32_t)prng_below(&exec->prng, exec->shard_count);
    return plan;
}
