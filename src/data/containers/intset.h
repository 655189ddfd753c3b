/* A sorted array of distinct integers. All integers of an array have the same width: 2, 4 or 8
 * bytes, as the widest of them needs. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

struct intset;

struct intset *intset_new(void);
void intset_free(struct intset *set); /* NULL is legal */
struct intset *intset_copy(const struct intset *set);

uint32_t intset_count(const struct intset *set);
size_t intset_memory(const struct intset *set);
int64_t intset_at(const struct intset *set, uint32_t index);
bool intset_has(const struct intset *set, int64_t value); /* O(log n) */

/* intset_add adds a value, and intset_remove removes one. Both may move the set and return its new
 * address. They set *changed to false if the set is unchanged, because the value was already in the
 * set (intset_add) or was not in it (intset_remove). */
MUST_USE struct intset *intset_add(struct intset *set, int64_t value, bool *changed);
MUST_USE struct intset *intset_remove(struct intset *set, int64_t value, bool *changed);

uint8_t intset_width(const struct intset *set);

/* Returns the integers as they are stored: intset_count little-endian numbers of intset_width
 * bytes. */
struct bytes intset_bytes(const struct intset *set);

/* Creates a set from a copy of the bytes. Returns NULL if the integers are not sorted and distinct,
 * or if the size is wrong (L11). */
MUST_USE struct intset *intset_from_bytes(struct bytes bytes, uint8_t width, uint32_t count);
