/* See router.h. */
#include "commands/core/service.h"
#include "data/registry/services.h"
#include "router/slots/router.h"

#include "base/util/assert.h"

uint32_t router_shard_of_key(struct router router, struct bytes key)
{
    return router_shard_of_slot(router.shard_count, slot_of_key(router.slot_rules, key));
}

uint32_t router_shard_of_slot(uint32_t shard_count, uint16_t slot)
{
    ASSERT(shard_count > 0 && slot < SLOT_COUNT);
    return (uint32_t)slot * shard_count / SLOT_COUNT;
}

uint16_t router_first_slot(uint32_t shard_count, uint32_t shard)
{
    ASSERT(shard < shard_count);
    return (uint16_t)((shard * SLOT_COUNT + shard_count - 1) / shard_count);
}

static bool add_slot(uint32_t shard_count, uint16_t slot, uint32_t *shard)
{
    uint32_t at = router_shard_of_slot(shard_count, slot);
    if (*shard != ROUTER_NONE && *shard != at)
        return false;
    *shard = at;
    return true;
}

bool router_find_common_shard(struct router router, struct bytes key, uint32_t *shard)
{
    return add_slot(router.shard_count, slot_of_key(router.slot_rules, key), shard);
}

uint16_t router_slot_of_service_command(struct router router, const struct command *command,
                                        const struct bytes *argv, int argc)
{
    struct command_key key;
    bool has_key = command_find_keys(command, argv, argc, &key, 1) > 0;
    return service_slot_of_key(router.slot_rules, command->service->keyspace,
                               has_key ? argv[key.position] : BYTES_LITERAL(""));
}

bool router_find_shard_of_command(struct router router, const struct command *command,
                                  const struct bytes *argv, int argc, uint32_t *shard)
{
    if (command_is_service(command))
        return add_slot(router.shard_count,
                        router_slot_of_service_command(router, command, argv, argc), shard);
    struct command_key_list list;
    command_key_list_init(&list, command, argv, argc);
    bool is_one = true;
    for (int i = 0; i < list.count && is_one; i++)
        is_one = router_find_common_shard(router, argv[list.keys[i].position], shard);
    command_key_list_fini(&list);
    return is_one;
}
