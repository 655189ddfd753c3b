#include "data/keyspace/candidates.h"

#include <string.h>

#include "base/util/assert.h"

void candidates_clear(struct candidates *candidates)
{
    while (candidates->count > 0)
        buf_free(&candidates->keys[--candidates->count].name);
}

/* Returns the position of the key, or the count if it is not in the queue. */
static size_t find_key(const struct candidates *candidates, uint32_t keyspace_id, uint64_t order,
                       struct bytes name)
{
    for (size_t at = 0; at < candidates->count; at++) {
        const struct candidate_key *key = &candidates->keys[at];
        if (key->order == order && key->keyspace_id == keyspace_id &&
            bytes_equal(buf_bytes(&key->name), name))
            return at;
    }
    return candidates->count;
}

bool candidates_add(struct candidates *candidates, uint32_t keyspace_id, uint64_t order,
                    struct bytes name, bool is_urgent)
{
    struct candidate_key *keys = candidates->keys;
    size_t at = find_key(candidates, keyspace_id, order, name);
    if (at == CANDIDATES_MAX) {
        if (!is_urgent)
            return false;
        at = --candidates->count;
        buf_free(&keys[at].name);
    }
    if (at == candidates->count) {
        keys[candidates->count++] = (struct candidate_key){keyspace_id, order, {0}};
        buf_append(&keys[at].name, name);
    }
    if (is_urgent) {
        struct candidate_key key = keys[at];
        memmove(keys + 1, keys, at * sizeof(*keys));
        keys[0] = key;
    }
    return true;
}

struct candidate_key candidates_take(struct candidates *candidates)
{
    ASSERT(candidates->count > 0);
    struct candidate_key first = candidates->keys[0];
    memmove(candidates->keys, candidates->keys + 1, --candidates->count * sizeof(first));
    return first;
}
