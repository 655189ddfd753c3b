/* The element rows of a set (set.h). Only data/set/ uses this header. */
#pragma once

#include "data/value/value.h"

/* Replaces the content of the buffers by the row of a member. */
static inline void set_encode_row(struct bytes member, struct buf *element, struct buf *row_value)
{
    buf_clear(element);
    buf_clear(row_value);
    value_encode_name(0, member, element, row_value);
}

/* Returns false if the row is damaged (L11). *member points into the row. */
MUST_USE static inline bool set_decode_row(struct bytes element, struct bytes row_value,
                                           struct bytes *member)
{
    uint8_t prefix;
    struct bytes rest;
    return value_decode_name(element, row_value, &prefix, member, &rest) && prefix == 0 &&
           rest.size == 0;
}
