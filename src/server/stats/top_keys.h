/* Finds the keys with the largest sums of weights in an unlimited stream, in limited memory. The
 * algorithm is Filtered Space-Saving (Homem and Carvalho, Information Sciences 180, 2010).
 *
 * The sketch has entries for TOP_KEYS_MAX keys. A key with more than 1 / TOP_KEYS_MAX of all weight
 * has an entry. The weight of an entry is never too high, and it is too low by at most the same
 * share. All weights are exact as long as there were no more keys than entries. */
#pragma once

#include "base/util/bytes.h"

enum {
    TOP_KEYS_MAX = 256,
    TOP_KEYS_NAME_MAX = 1024, /* Of a longer name, only so many bytes are stored. */
};

struct slot_rules;
struct top_keys;

/* A key and its weight. */
struct top_key {
    struct bytes name;
    size_t name_size; /* of the whole name, which `name` may only begin */
    int database;
    uint16_t slot;
    uint64_t weight;
};

/* Borrows the rules for top_key.slot, which may be NULL. */
struct top_keys *top_keys_new(const struct slot_rules *slot_rules, uint64_t hash_seed);
void top_keys_free(struct top_keys *top); /* NULL is legal */

/* Adds weight to a key. Copies the name. O(name + log TOP_KEYS_MAX). */
void top_keys_add(struct top_keys *top, int database, struct bytes name, uint64_t weight);

/* Halves all weights, so that later ones count more. */
void top_keys_halve(struct top_keys *top);

/* Writes the keys whose weight is not 0, the heaviest first, and returns their number. The names
 * are valid until the next top_keys_add. */
size_t top_keys_list(const struct top_keys *top, struct top_key out[static TOP_KEYS_MAX]);
