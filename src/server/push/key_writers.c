#include "server/push/key_writers.h"

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "exec/state/gate.h"

struct write {
    struct hash_node by_key;
    struct list link;      /* on writers->all */
    struct exec_gate gate; /* the log entry with the change */
    struct key_writer writer;
};

void key_writers_init(struct key_writers *writers, uint64_t seed)
{
    *writers = (struct key_writers){.seed = seed};
    list_init(&writers->all);
}

static void free_write(struct key_writers *writers, struct write *write)
{
    hash_index_remove(&writers->by_key, &write->by_key);
    list_remove(&write->link);
    mem_free(write);
}

void key_writers_fini(struct key_writers *writers)
{
    while (!list_is_empty(&writers->all))
        free_write(writers, CONTAINER_OF(writers->all.next, struct write, link));
    hash_index_fini(&writers->by_key);
}

static uint64_t hash_write(const struct key_writers *writers, uint32_t shard, uint64_t index,
                           struct bytes key)
{
    uint64_t entry[2] = {shard, index};
    return hash_bytes(key, hash_bytes(bytes_of(entry, sizeof(entry)), writers->seed));
}

static struct write *find_write(const struct key_writers *writers, uint64_t hash)
{
    struct hash_node *node = hash_index_find(&writers->by_key, hash);
    return node == NULL ? NULL : CONTAINER_OF(node, struct write, by_key);
}

/* If another key has the same hash, the writer becomes unknown, so no client misses a message. */
void key_writers_add(struct key_writers *writers, struct exec_gate gate, struct bytes key,
                     struct key_writer writer)
{
    ASSERT(gate.index > 0);
    uint64_t hash = hash_write(writers, gate.shard, gate.index, key);
    struct write *write = find_write(writers, hash);
    if (write != NULL) {
        write->writer.id = write->writer.id == writer.id ? writer.id : 0;
        write->writer.is_script |= writer.is_script;
        return;
    }
    write = mem_zero(sizeof(*write));
    write->gate = gate;
    write->writer = writer;
    writers->new_count++;
    list_init(&write->link);
    list_push_back(&writers->all, &write->link);
    hash_index_add(&writers->by_key, &write->by_key, hash);
}

struct key_writer key_writers_find(const struct key_writers *writers, uint32_t shard,
                                   uint64_t index, struct bytes key)
{
    const struct write *write = find_write(writers, hash_write(writers, shard, index, key));
    return write == NULL ? (struct key_writer){0} : write->writer;
}

/* Each turn checks only the first writes of the list, but more than were added since the last turn.
 * Writes that are not complete are moved to the end of the list. So every write is checked again
 * and again, and the cost of a turn does not grow with the length of the list. */
void key_writers_free_completed(struct key_writers *writers, const struct exec *exec)
{
    uint64_t left = 2 * writers->new_count + 64;
    writers->new_count = 0;
    for (; left > 0 && !list_is_empty(&writers->all); left--) {
        struct write *write = CONTAINER_OF(writers->all.next, struct write, link);
        if (gate_get_state(exec, write->gate) != EXEC_GATE_CLOSED) {
            free_write(writers, write);
            continue;
        }
        list_remove(&write->link);
        list_push_back(&writers->all, &write->link);
    }
}
