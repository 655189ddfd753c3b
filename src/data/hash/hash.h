/* Hashes: fields with values; each field may have an expiry.
 *
 * In memory, a small hash is a pack of field, value pairs. As soon as one field has an expiry, each
 * field has its expiry as a third entry. A hash above the limits hash-max-listpack-entries or
 * hash-max-listpack-value is a table of elements, with a heap of the fields that expire. A hash
 * may also be paged (hash_paged.h). If a paged hash fails, it seems to have no fields, but keeps
 * its count.
 *
 * Rows (fsm/store/FORMAT.md): E 0x00 name -> flags:u8 [expire_ms:le64] value
 *     inline := stride:u8 count:le16 pack        stride 2, or 3 with expiries
 *     head   := [due_ms:le64 [places]]           due_ms 0: no field expires; places: row_order.h */
#pragma once

#include "data/paged/paged.h"

enum {
    HASH_SCRATCH = 24,        /* buffer size for an integer as text */
    HASH_EXPIRE_BATCH = 4096, /* maximum number of fields that one call of type.expire removes */
};

#define HASH_KEEP_EXPIRE INT64_MIN
/* The latest expiry of a field in ms, a time in the year 4199. Redis 8 refuses later ones, and
 * Valkey does not. So an import lowers them to this time. */
#define HASH_EXPIRE_MAX ((INT64_C(1) << 46) - 1)

/* One field of a hash. `field` and `value` point into the hash or to the scratch buffers below.
 * They are valid until the hash changes. */
struct hash_item {
    struct bytes field, value;
    int64_t expire_ms; /* 0 if the field does not expire */
    char field_scratch[HASH_SCRATCH], value_scratch[HASH_SCRATCH];
};

/* Reads a field into *item. Returns false if the field does not exist. Do not copy the item,
 * because its `field` and `value` may point into the item itself, or to the argument. */
bool hash_get(const struct value *value, struct bytes field, struct hash_item *item);

/* Decodes an E row. *item points into the row. Returns false if the row is damaged (L11). */
MUST_USE bool hash_decode_row(struct bytes element, struct bytes row_value, struct hash_item *item);

/* Adds a field or replaces its value. Returns true if the field is new. With expire_ms 0 the field
 * does not expire; with HASH_KEEP_EXPIRE its expiry is unchanged. */
bool hash_put(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms);
bool hash_remove(struct edit *edit, struct bytes field); /* false if there was no such field */

/* Like hash_put, but without the search, which is O(n) in a pack. REQUIRES: the field does not
 * exist, and the hash belongs to no key. */
void hash_add_new(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms);

/* Fills a new hash, which belongs to no key, with a pack of field, value pairs, and takes the pack.
 * `longest_size` is the size of its longest text. Returns false if a field has no value or occurs
 * twice; the hash is then still empty. */
struct pack;
MUST_USE bool hash_fill(struct edit *edit, struct pack *pairs, size_t longest_size);

/* Makes room in an empty hash for about `count` fields, which the caller will add. */
void hash_reserve(struct edit *edit, uint64_t count);

/* An iterator over all fields, in no particular order. It is valid until the next change of the
 * hash. */
struct hash_walk {
    const struct value *value;
    uint64_t at;              /* the position; its meaning depends on the form */
    struct paged_cursor rows; /* only for a paged hash */
};

/* hash_walk_begin creates an iterator; NULL is an empty hash. hash_next reads its next field, and
 * returns false at the end. */
struct hash_walk hash_walk_begin(const struct value *value);
bool hash_next(struct hash_walk *walk, struct hash_item *item);

/* Reads a uniformly random field. The hash must not be empty. Returns false only if it is paged and
 * has failed. */
bool hash_sample(const struct value *value, uint64_t random, struct hash_item *item);

/* Performs one step of HSCAN: calls `visit` for at least `count` fields and returns the next
 * cursor, or 0 at the end. A small hash is visited completely in one step. */
uint64_t hash_scan(const struct value *value, uint64_t cursor, uint64_t count,
                   void (*visit)(void *context, const struct hash_item *item), void *context);

/* Returns true if the hash is a pack, which has the encoding listpack or listpackex in Redis. */
bool hash_is_packed(const struct value *value);
