/* How a cluster maps keys to slots, where this differs from Redis Cluster (keyspace/slot.h). Each K
 * row contains its slot, so the rules are fixed when the cluster is created. */
#pragma once

#include "base/bytes.h"

enum { KEY_GROUPS_MAX = 32, KEY_GROUP_PREFIX_MAX = 62, KEY_GROUP_WORDS_MAX = 16 };

/* Keys that begin with the prefix are hashed by their first words. Colons separate the words. */
struct key_group {
    uint8_t prefix[KEY_GROUP_PREFIX_MAX];
    uint8_t prefix_size; /* at least 1 */
    uint8_t word_count;  /* 1 to KEY_GROUP_WORDS_MAX */
};

/* Plain data. All zero: no rules. */
struct slot_rules {
    bool spreads_queues; /* Otherwise all queues of SQS have the slot of their catalog. */
    uint8_t group_count;
    struct key_group groups[KEY_GROUPS_MAX]; /* the longest prefix first */
};
