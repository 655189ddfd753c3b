/* Encodes the element rows of a hash (hash.h). Only hash.c uses this header. */
#pragma once

#include "types/hash/hash.h"

enum { HASH_ROW_HAS_EXPIRE = 1 }; /* in the flags of a row */

/* These functions put or delete the row of a field, if the hash has element rows. */
void hash_put_row(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms);
void hash_delete_row(struct edit *edit, struct bytes field);

void hash_append_rows(const struct value *value, struct buf *rows); /* type.emit */
