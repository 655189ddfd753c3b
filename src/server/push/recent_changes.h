/* The newest changes of keys that this node has applied, by the hashes of the keys. When the reply
 * to a read arrives from another node, CLIENT TRACKING finds out here whether the value is already
 * old. The table has a fixed size, so it may report a change that did not happen, but misses
 * none. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct recent_change;

/* The changes of one shard. All zero is valid and empty. */
struct recent_changes {
    uint64_t all_index;          /* Any key may have changed up to this log index. */
    struct recent_change *slots; /* NULL: no key has changed yet */
};

void recent_changes_free(struct recent_changes *recent);

/* Records that the log entry has changed a key, or any key. writer: the id of the only client that
 * has changed the key; 0: unknown. The indexes may come in any order. */
void recent_changes_add_key(struct recent_changes *recent, uint64_t hash, uint64_t index,
                            uint64_t writer);
void recent_changes_add_all(struct recent_changes *recent, uint64_t index);

/* Returns whether a log entry after `index` may have changed the key. Changes by the client
 * `ignored` do not count; 0: all count. */
bool recent_changes_contain(const struct recent_changes *recent, uint64_t hash, uint64_t index,
                            uint64_t ignored);
