/* Sets. In memory, a set is a sorted array of integers if all members are integers and there are at
 * most set-max-intset-entries. Otherwise it is a pack up to the limits set-max-listpack-*, and a
 * table of elements above them.
 *
 * Rows (store/FORMAT.md): E 0x00 member -> nothing
 *     inline := 0x01 width:u8 count:le16 integers      sorted, little-endian, of that width
 *             | 0x02 count:le16 pack */
#pragma once

#include "types/value.h"

enum { SET_SCRATCH = 24 };

/* One member of a set. `member` points into the set or to `scratch`. It is valid until the set
 * changes. */
struct set_item {
    struct bytes member;
    char scratch[SET_SCRATCH];
};

bool set_has(const struct value *value, struct bytes member);
bool set_add(struct edit *edit, struct bytes member);    /* false if it already was a member */
bool set_remove(struct edit *edit, struct bytes member); /* false if it was not a member */

/* Like set_add, without the search for the member. REQUIRES: the member is new, and the edit has no
 * rows and no changes. */
void set_add_new(struct edit *edit, struct bytes member);

/* Makes room in an empty set for about `count` members, which the caller will add. */
void set_reserve(struct edit *edit, uint64_t count);

/* Reads the next member. *cursor is 0 for the first call. Returns false at the end. The set must
 * not change during the iteration. */
bool set_next(const struct value *value, uint64_t *cursor, struct set_item *item);

/* Reads a uniformly random member. The set must not be empty. */
void set_sample(const struct value *value, uint64_t random, struct set_item *item);

/* Performs one step of SSCAN: calls `visit` for at least `count` members and returns the next
 * cursor, or 0 at the end. A small set is visited completely in one step. */
uint64_t set_scan(const struct value *value, uint64_t cursor, uint64_t count,
                  void (*visit)(void *context, const struct set_item *item), void *context);

/* Returns true if the set is a table of elements. Only then do members stay at the same address, so
 * that callers of set_sample can recognize a repeated member by its address. */
bool set_is_table(const struct value *value);
