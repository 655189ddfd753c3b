/* Finds the shard of a request from the keys of its commands. */
#pragma once

#include "base/util/assert.h"
#include "commands/core/command.h"
#include "router/slots/slot_map.h"

#define ROUTER_NONE UINT32_MAX

/* Returns whether a key is in the same shard as the earlier keys of its request. The caller sets
 * *shard to ROUTER_NONE before the first key. The first key sets *shard to its own shard, and the
 * later keys are compared with it. */
MUST_USE bool router_find_common_shard(const struct slot_map *map, struct bytes key,
                                       uint32_t *shard);

/* Like router_find_common_shard, but for all keys of a command: returns whether they are in the
 * same shard as the earlier keys of the request. If the arguments are invalid, no key is found and
 * the result is true, because the command itself will report the error. */
MUST_USE bool router_find_shard_of_command(const struct slot_map *map,
                                           const struct command *command, const struct bytes *argv,
                                           int argc, uint32_t *shard);

/* Returns the slot of the key that the command of a service names, or else of the empty key. */
uint16_t router_slot_of_service_command(const struct slot_map *map, const struct command *command,
                                        const struct bytes *argv, int argc);
