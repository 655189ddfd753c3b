/* See router.h. */
#include "router/slots/router.h"

#include "commands/core/service.h"
#include "data/registry/services.h"

static bool add_slot(const struct slot_map *map, uint16_t slot, uint32_t *shard)
{
    uint32_t at = slot_map_shard_of_slot(map, slot);
    if (*shard != ROUTER_NONE && *shard != at)
        return false;
    *shard = at;
    return true;
}

bool router_find_common_shard(const struct slot_map *map, struct bytes key, uint32_t *shard)
{
    return add_slot(map, slot_of_key(map->rules, key), shard);
}

uint16_t router_slot_of_service_command(const struct slot_map *map, const struct command *command,
                                        const struct bytes *argv, int argc)
{
    struct command_key key;
    bool has_key = command_find_keys(command, argv, argc, &key, 1) > 0;
    return service_slot_of_key(map->rules, command->service->keyspace,
                               has_key ? argv[key.position] : BYTES_LITERAL(""));
}

bool router_find_shard_of_command(const struct slot_map *map, const struct command *command,
                                  const struct bytes *argv, int argc, uint32_t *shard)
{
    if (command_is_service(command))
        return add_slot(map, router_slot_of_service_command(map, command, argv, argc), shard);
    struct command_key_list list;
    command_key_list_init(&list, command, argv, argc);
    bool is_one = true;
    for (int i = 0; i < list.count && is_one; i++)
        is_one = router_find_common_shard(map, argv[list.keys[i].position], shard);
    command_key_list_fini(&list);
    return is_one;
}
