/* The order numbers of list elements (list.h): their form in the key of a row, and the rule for
 * renumbering. Only data/list/ uses this header. */
#pragma once

#include "base/util/endian.h"
#include "data/list/list.h"

enum {
    LIST_KEY_SIZE = 8,
    LIST_DISTANCE_MIN = 16, /* minimum distance between order numbers after renumbering */
};

/* The largest order number that is accepted from a row. It is half of the largest integer. So there
 * are always enough numbers for future pushes, even after a damaged row. */
#define LIST_ORDER_MAX (INT64_MAX / 2)

/* Writes the key of an element row to `key`, and returns it. */
static inline struct bytes list_encode_order(int64_t order, uint8_t key[static LIST_KEY_SIZE])
{
    put_be64(key, (uint64_t)order ^ (UINT64_C(1) << 63));
    return bytes_of(key, LIST_KEY_SIZE);
}

/* REQUIRES: the key has LIST_KEY_SIZE bytes. */
static inline int64_t list_decode_order(struct bytes key)
{
    return (int64_t)(get_be64(key.data) ^ (UINT64_C(1) << 63));
}

static inline bool list_is_valid_key(struct bytes key)
{
    return key.size == LIST_KEY_SIZE && list_decode_order(key) >= -LIST_ORDER_MAX &&
           list_decode_order(key) <= LIST_ORDER_MAX;
}

/* Returns the distance between order numbers if `count` old elements and one new element are
 * distributed evenly between two neighbours with the order numbers `before` and `after`. */
static inline int64_t list_order_spacing(int64_t before, int64_t after, uint64_t count)
{
    return (after - before) / (int64_t)(count + 2);
}
