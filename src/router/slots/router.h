/* Maps keys to slots and slots to shards. Each shard has a consecutive range of slots; the sizes of
 * these ranges differ by one at most. */
#pragma once

#include "base/util/assert.h"
#include "base/codec/slot.h"
#include "commands/core/command.h"

#define ROUTER_NONE UINT32_MAX

/* What decides the shard of a key. Passed by value. */
struct router {
    uint32_t shard_count;
    const struct slot_rules *slot_rules; /* borrowed; may be NULL */
};

uint32_t router_shard_of_key(struct router router, struct bytes key);
uint32_t router_shard_of_slot(uint32_t shard_count, uint16_t slot);
uint16_t router_first_slot(uint32_t shard_count, uint32_t shard);

/* Returns whether a key is in the same shard as the earlier keys of its request. The caller sets
 * *shard to ROUTER_NONE before the first key. The first key sets *shard to its own shard, and the
 * later keys are compared with it. */
MUST_USE bool router_find_common_shard(struct router router, struct bytes key, uint32_t *shard);

/* Like router_find_common_shard, but for all keys of a command: returns whether they are in the
 * same shard as the earlier keys of the request. If the arguments are invalid, no key is found and
 * the result is true, because the command itself will report the error. */
MUST_USE bool router_find_shard_of_command(struct router router, const struct command *command,
                                           const struct bytes *argv, int argc, uint32_t *shard);

/* Returns the slot of the key that the command of a service names, or else of the empty key. */
uint16_t router_slot_of_service_command(struct router router, const struct command *command,
                                        const struct bytes *argv, int argc);
