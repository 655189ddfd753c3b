/* Finds the end of a reply in RESP, protocol 2 or 3. All bytes may come from another node (L11). */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

/* Returns the size of the first reply in `bytes`, with all elements that it contains. Returns 0 if
 * the reply is incomplete or invalid. */
size_t resp_reply_size(struct bytes bytes);

/* Removes the first line from *rest. *line is the line without its end. Returns false if the first
 * line is empty or has no end. */
MUST_USE bool resp_take_line(struct bytes *rest, struct bytes *line);

/* If `bytes` begins with the head of an array, sets *count to its number of elements, and returns
 * the size of the head. Returns 0 for all other replies, also for a null array. */
size_t resp_array_head_size(struct bytes bytes, size_t *count);
