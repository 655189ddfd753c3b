/* Encodes and decodes the element rows of a hash (hash.h). Only data/hash/ uses this header. */
#pragma once

#include "data/hash/hash.h"

/* Appends the row of a field to the buffers, which must be empty. */
void hash_encode_row(struct bytes field, struct bytes value, int64_t expire_ms, struct buf *element,
                     struct buf *row_value);

/* Decodes the part of a row's value that follows the name, and sets the value and the expiry of
 * the item. Returns false if the bytes are damaged (L11). */
MUST_USE bool hash_decode_rest(struct bytes rest, struct hash_item *item);

/* These functions put or delete the row of a field, if the hash has element rows. */
void hash_put_row(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms);
void hash_delete_row(struct edit *edit, struct bytes field);

void hash_append_rows(const struct value *value, struct buf *rows); /* type.emit */
