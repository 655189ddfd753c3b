/* A short queue of keys whose values need work in the background: a conversion, or the deletion of
 * expired elements. A key that finds no place is found again later. All zero: empty. */
#pragma once

#include "base/util/buf.h"

enum { CANDIDATES_MAX = 64 };

struct candidate_key {
    uint32_t keyspace_id;
    uint64_t order; /* cache_key_order */
    struct buf name;
};

struct candidates {
    struct candidate_key keys[CANDIDATES_MAX];
    size_t count;
};

void candidates_clear(struct candidates *candidates);

/* Adds a key unless it is in the queue, and copies the name. An urgent key becomes the first one,
 * and may push the last one out. Returns false if the queue has no room for the key. */
bool candidates_add(struct candidates *candidates, uint32_t keyspace_id, uint64_t order,
                    struct bytes name, bool is_urgent);

/* Removes the first key. The caller frees its name. REQUIRES: the queue is not empty. */
struct candidate_key candidates_take(struct candidates *candidates);
