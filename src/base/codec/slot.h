/* The slot of a key: one of 16384, computed as in Redis Cluster unless the cluster has slot rules.
 * Shards own ranges of slots. */
#pragma once

#include "base/util/bytes.h"

enum {
    SLOT_COUNT = 16384,
    SLOT_TAG_SIZE = 6,
};

struct slot_rules; /* base/codec/slot_rules.h; NULL is legal everywhere, and means no rules */

/* Returns the CRC16 of the key modulo SLOT_COUNT. If a part of the key is in braces and not empty,
 * it is the hash tag of the key. The slot then depends only on the tag, so clients can place
 * several keys in the same slot. Of a key that has no tag but belongs to a key group, only the
 * first words count. */
uint16_t slot_of_key(const struct slot_rules *rules, struct bytes key);

bool slot_spreads_services(const struct slot_rules *rules);

/* Writes a hash tag of this slot, without braces and without a terminator. */
void slot_write_tag(uint16_t slot, char tag[static SLOT_TAG_SIZE]);
