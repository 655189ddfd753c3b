/* The hash table of the objects of one keyspace that are in memory.
 *
 * The table consists of TABLE_PARTS small open-addressing tables. The hash chooses the part, and
 * each part grows and shrinks on its own. So a resize moves only a 512th of the keys and does not
 * delay a turn for long (about 10 ms with 100 million keys). A slot contains the address of an
 * object. Its unused upper bits contain 16 bits of the hash, so a lookup rarely reads the memory of
 * a wrong object.
 *
 * The table does not own the objects. It uses the hash in object.order and computes none itself. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"
#include "data/keyspace/object.h"

enum {
    TABLE_PARTS = 512,
    TABLE_CURSOR_BITS = 48,
    TABLE_CURSOR_ZERO_BITS = 16, /* the lowest bits of a cursor from table_read_slice */
};

struct table_part;

/* One of the small tables. */
struct table_root {
    struct table_part *part; /* NULL: empty */
    /* A copy of part->capacity. The roots fit into the processor's cache, but the parts do not. So
     * table_prefetch finds the place of a key without waiting for memory. */
    uint32_t capacity;
};

struct table {
    struct table_root *roots; /* NULL until the first insertion */
    uint64_t count;
    uint64_t memory;       /* bytes of the arrays of all parts */
    uint32_t capacity_max; /* the highest capacity of a part */
};

/* Frees the table but not the objects; the table is empty afterwards. */
void table_free(struct table *table);
struct object *table_find(const struct table *table, uint64_t order, struct bytes key);
/* These functions tell the processor to fetch memory that table_find will read: first the place of
 * the key in the table, and later the object. They do not wait for the memory.
 * table_prefetch_object returns the object that probably has the key, or NULL. */
void table_prefetch(const struct table *table, uint64_t order);
const struct object *table_prefetch_object(const struct table *table, uint64_t order);
/* Adds an object. REQUIRES: the table does not contain the key of the object. */
void table_insert(struct table *table, struct object *object);
/* Updates the address of an object that has moved in memory. REQUIRES: both have the same key. */
void table_replace(struct table *table, const struct object *old, struct object *moved);
void table_remove(struct table *table, const struct object *object);

/* Sets `objects` to random objects of the table. Each object has the same probability, and can be
 * chosen repeatedly. Tells the processor to fetch the memory of the objects. REQUIRES: the table is
 * not empty. */
void table_random_objects(const struct table *table, struct prng *prng, struct object **objects,
                          size_t count);

/* Returns the next object, or NULL after the last one. Begin with *cursor 0. Each object is
 * returned once if the table does not change in the meantime. */
struct object *table_next(const struct table *table, uint64_t *cursor);

/* Appends pointers to the next objects: at least count_min, and a few more, because objects with
 * similar hashes are returned together. Begin with *cursor 0; a cursor has TABLE_CURSOR_BITS bits.
 * Returns false after the last object. The table may change between two calls: an object that is in
 * the table all the time is returned exactly once. */
bool table_read_slice(const struct table *table, uint64_t *cursor, size_t count_min,
                      struct buf *objects);

/* Checks every slot: each object can be found, and the counts are right. */
void table_check(const struct table *table);
