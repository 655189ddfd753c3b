/* Finds the biggest keys of all shards, in memory or not, for OBSERVE BIGKEYS. The search works on
 * leaders and followers, and only while somebody requests its results. */
#pragma once

#include "base/util/buf.h"

struct exec;

enum { BIG_KEYS_MAX = 50 };

struct big_key {
    struct buf name;
    int database;
    uint8_t type;           /* enum object_type */
    uint64_t size;          /* as cache_recorded_size */
    uint64_t element_count; /* 0: a string */
};

/* The result of a pass over all keys. */
struct big_key_list {
    struct big_key keys[BIG_KEYS_MAX]; /* the biggest first */
    size_t count;
    bool is_complete;       /* The pass has ended, and could read all rows. */
    uint64_t start_wall_us; /* when the pass began */
};

/* Keeps the search active for a minute. Returns the last pass that has ended, or else the current
 * one. The result is valid until the end of the current command. */
const struct big_key_list *big_keys_request(struct exec *exec);

void big_keys_continue(struct exec *exec);
void big_keys_free(struct exec *exec); /* No read may be active. */
