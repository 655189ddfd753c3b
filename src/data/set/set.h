/* Sets. In memory, a set is a sorted array of integers if all members are integers and there are at
 * most set-max-intset-entries. Otherwise it is a pack up to the limits set-max-listpack-*, and a
 * table of elements above them. A set may also be paged (set_paged.h). If a paged set fails, it
 * seems to have no members, but keeps its count.
 *
 * Rows (fsm/store/FORMAT.md): E 0x00 member -> nothing
 *     inline := 0x01 width:u8 count:le16 integers      sorted, little-endian, of that width
 *             | 0x02 count:le16 pack */
#pragma once

#include "data/paged/paged.h"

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

/* An iterator over all members. It is valid until the next change of the set. */
struct set_walk {
    const struct value *value;
    uint64_t at;              /* the position; its meaning depends on the form */
    struct paged_cursor rows; /* only for a paged set */
};

/* set_walk_begin creates an iterator; NULL is an empty set. set_next reads its next member, and
 * returns false at the end. */
struct set_walk set_walk_begin(const struct value *value);
bool set_next(struct set_walk *walk, struct set_item *item);

/* Like set_walk_begin, for a caller that keeps no member after the next step. The iterator can
 * visit a paged set that does not fit into memory. */
struct set_walk set_search_begin(const struct value *value);

/* Reads a uniformly random member. The set must not be empty. Returns false only if it is paged and
 * has failed. */
bool set_sample(const struct value *value, uint64_t random, struct set_item *item);

/* Performs one step of SSCAN: calls `visit` for at least `count` members and returns the next
 * cursor, or 0 at the end. A small set is visited completely in one step. */
uint64_t set_scan(const struct value *value, uint64_t cursor, uint64_t count,
                  void (*visit)(void *context, const struct set_item *item), void *context);

/* Returns true if the set is a pack or an array of integers. */
bool set_is_packed(const struct value *value);
