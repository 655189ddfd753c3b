/* A hash table of elements. It contains the fields of a large hash, or the members of a large set
 * or sorted set.
 *
 * The table uses extendible hashing. A directory, indexed by the top bits of the hash, points to
 * segments, which are small hash tables with open addressing. A full segment is split in two. So no
 * insertion moves the elements of more than one segment, and no turn has to wait while the whole
 * table is rehashed. Elements are stored nearly in the order of their hashes. A cursor is therefore
 * a hash value, and stays valid when the table grows or shrinks, or is loaded again on another
 * node.
 *
 * An element is one allocation. Its address does not change while the element is in the table,
 * except where a function below says so. The table owns its elements. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

/* An element of a table: data := [expire_ms:8 if has_expire] key value */
struct element {
    uint32_t key_size;
    uint32_t value_size : 31;
    uint32_t has_expire : 1;
    uint8_t data[];
};

/* Allocates an element with copies of key and value. If value.data is NULL, the value is not
 * initialised, and the caller must write it. expire_ms is 0 for an element that does not expire. */
struct element *element_new(struct bytes key, struct bytes value, int64_t expire_ms);
void element_free(struct element *element);
size_t element_memory(const struct element *element);

static inline size_t element_key_offset(const struct element *element)
{
    return element->has_expire ? sizeof(int64_t) : 0;
}

static inline struct bytes element_key(const struct element *element)
{
    return bytes_of(element->data + element_key_offset(element), element->key_size);
}

static inline struct bytes element_value(const struct element *element)
{
    return bytes_of(element->data + element_key_offset(element) + element->key_size,
                    element->value_size);
}

static inline int64_t element_expire_ms(const struct element *element)
{
    int64_t expire_ms = 0;
    if (element->has_expire)
        memcpy(&expire_ms, element->data, sizeof(expire_ms));
    return expire_ms;
}

/* Lua and PHP print only 14 digits of a double, and paged values need cursors of their own. */
enum { ELEMENTS_CURSOR_BITS = 45 };

struct elements;

/* Creates an empty table. The seed must be the same on every node and must never change, because
 * SCAN cursors depend on it. */
struct elements *elements_new(uint64_t seed);
/* Creates an empty table with the seed of `elements`. */
struct elements *elements_new_like(const struct elements *elements);
void elements_free(struct elements *elements); /* frees the elements too; NULL is legal */

uint64_t elements_count(const struct elements *elements);
size_t elements_memory(const struct elements *elements); /* including the elements; O(1) */

/* Returns the element with this key; NULL if there is none. */
struct element *elements_find(const struct elements *elements, struct bytes key);

/* Inserts the element and takes ownership of it. Its key must not be in the table. */
void elements_insert(struct elements *elements, struct element *element);

/* Inserts the element and takes ownership of it. If its key is already in the table, does nothing
 * and returns false, and the caller still owns the element. */
MUST_USE bool elements_add(struct elements *elements, struct element *element);

/* Inserts one of many elements while a large table is loaded. The function collects elements and
 * inserts a few dozen at a time, so that their cache misses overlap. It always takes ownership of
 * the element. It returns false if a key occurred twice; the caller must then free the table.
 *
 * After the last element, call elements_finish_load before any other function. It inserts the
 * elements that are still collected, and also returns false if a key occurred twice. elements_count
 * includes collected elements. */
MUST_USE bool elements_load(struct elements *elements, struct element *element);
MUST_USE bool elements_finish_load(struct elements *elements);

/* Enlarges the table for about `count` elements, up to an internal limit. `count` is an estimate;
 * any number of elements may follow. Call this before inserting many elements: a table that grows
 * step by step moves each element several times. O(elements in the table). */
void elements_reserve(struct elements *elements, uint64_t count);

/* Returns true if a load should call elements_reserve now. This is so after its first 512 elements,
 * if many more are expected. Earlier calls could waste memory, because the expected count comes
 * from the disk and may be wrong (L11). */
static inline bool elements_should_reserve(uint64_t loaded, uint64_t expected)
{
    return loaded == 512 && expected > 2 * loaded;
}

/* Replaces `old` by an element with the same key, and frees `old`. */
void elements_replace(struct elements *elements, struct element *old, struct element *element);

/* Removes the element from the table; the caller frees it. */
void elements_remove(struct elements *elements, struct element *element);

/* Tells the processor to fetch the place of an element that will probably be removed soon. */
void elements_prefetch_slot(const struct elements *elements, const struct element *element);

/* Returns a uniformly random element, or NULL if the table is empty. O(1) expected. */
struct element *elements_sample(const struct elements *elements, uint64_t random);

/* Returns the next element, or NULL at the end. *cursor is 0 for the first call. The table must not
 * change during the iteration. */
struct element *elements_next(const struct elements *elements, uint64_t *cursor);

/* Performs one step of a SCAN. Appends pointers (struct element *) to the next elements, which have
 * hashes at or above the cursor: at least `count` pointers, or fewer at the end of the table.
 * Returns the next cursor, or 0 at the end. An element that is in the table during the whole scan
 * is returned at least once. A cursor has ELEMENTS_CURSOR_BITS. O(count). */
struct buf;
uint64_t elements_scan(const struct elements *elements, uint64_t cursor, uint64_t count,
                       struct buf *out);

void elements_check(const struct elements *elements); /* asserts every invariant; O(n) */
