/* How a cluster maps keys to slots, where this differs from Redis Cluster (base/codec/slot.h). Each
 * K row contains its slot, so the rules are fixed when the cluster is created. Files and messages
 * have them as one line of text:
 *
 *   rules  := ("0" | "1") (" " group)*       1: the keys of services are spread
 *   group  := prefix " " word_count          example: 1 bull: 2 rq: 1 */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum { KEY_GROUPS_MAX = 8, KEY_GROUP_PREFIX_MAX = 62, KEY_GROUP_WORDS_MAX = 16 };

/* Keys that begin with the prefix are hashed by their first words. Colons separate the words. */
struct key_group {
    uint8_t prefix[KEY_GROUP_PREFIX_MAX]; /* printable ASCII, without spaces and braces */
    uint8_t prefix_size;                  /* at least 1 */
    uint8_t word_count;                   /* 0: only the prefix is hashed */
};

/* All zero: no rules. The same rules always have the same bytes. */
struct slot_rules {
    bool spreads_services; /* Otherwise all keys of services, such as queues, have the slot 0. */
    uint8_t group_count;
    uint8_t filter[256 / 8]; /* has the slot_rules_filter_bit of each key that has a group */
    struct key_group groups[KEY_GROUPS_MAX]; /* the longest prefix first, then alphabetically */
};

/* Returns a hash of the first two bytes. REQUIRES: key.size >= 2. */
static inline uint8_t slot_rules_filter_bit(struct bytes key)
{
    return (uint8_t)(key.data[0] * 9 + key.data[1]);
}

static inline bool slot_rules_exist(const struct slot_rules *rules)
{
    return rules->spreads_services || rules->group_count > 0;
}

/* Returns NULL if there are no rules, which is faster for slot_of_key. */
static inline const struct slot_rules *slot_rules_if_any(const struct slot_rules *rules)
{
    return slot_rules_exist(rules) ? rules : NULL;
}

bool slot_rules_have_same_groups(const struct slot_rules *a, const struct slot_rules *b);

/* Adds groups that are separated by spaces. Returns NULL, or why the text is invalid. */
const char *slot_rules_add_groups(struct slot_rules *rules, struct bytes text);
void slot_rules_append_groups(struct buf *out, const struct slot_rules *rules);

void slot_rules_append(struct buf *out, const struct slot_rules *rules);
MUST_USE bool slot_rules_decode(struct bytes text, struct slot_rules *out);
