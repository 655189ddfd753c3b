/* Records which client has changed a key by a log entry that is not applied yet. The option NOLOOP
 * of CLIENT TRACKING needs this when the entry is applied. */
#pragma once

#include "base/util/hash_index.h"
#include "exec/state/request.h"

struct key_writers {
    struct hash_index by_key;
    struct list all;
    uint64_t new_count; /* writes that were added since the last key_writers_free_completed */
    uint64_t seed;
};

struct key_writer {
    uint64_t id; /* of the client; 0: unknown, or several clients have changed the key */
    bool is_script;
};

void key_writers_init(struct key_writers *writers, uint64_t seed);
void key_writers_fini(struct key_writers *writers);

/* Records that the client has changed the key by the log entry of the gate. */
void key_writers_add(struct key_writers *writers, struct exec_gate gate, struct bytes key,
                     struct key_writer writer);

struct key_writer key_writers_find(const struct key_writers *writers, uint32_t shard,
                                   uint64_t index, struct bytes key);

/* Frees writes whose log entries are applied or lost. To be called once per turn. */
void key_writers_free_completed(struct key_writers *writers, const struct exec *exec);
