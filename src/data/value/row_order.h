/* The insertion order of small hashes and sets, stored in the head of their K row.
 *
 * Redis returns the elements of a listpack in the order of insertion, but element rows are sorted
 * by name. The head of the K row therefore contains one byte for each element, in the order of the
 * element rows: the element's index in the order of insertion. These bytes are omitted if a value
 * has more than ROW_ORDER_MAX elements, or a name so long that its row key contains a digest. Such
 * a value is loaded in the order of the rows. */
#pragma once

#include "base/util/buf.h"
#include "data/containers/pack.h"

enum { ROW_ORDER_MAX = 256 };

/* Appends the insertion order of the elements of a pack, as the K row stores it. Each element has
 * `stride` entries in the pack, and the first of them is its name. Appends nothing if there are too
 * many elements or a name is too long. */
void row_order_append(const struct pack *pack, uint32_t stride, struct buf *out);

/* Returns true if `places` is empty or contains each number from 0 to count - 1 once. The bytes
 * come from the disk, so they may be damaged (L11). */
bool row_order_is_valid(struct bytes places, uint32_t count);
