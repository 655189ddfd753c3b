/* The table of all types (data/value/registry.h), and the functions for a value of any type. The
 * folder of a type does not use this file. */
#pragma once

#include "data/value/value.h"

/* Returns the implementation of a type. Returns NULL for strings and for invalid numbers. */
const struct type *type_of(uint8_t object_type);
/* Returns the name of any type, including "string", and "none" for TYPE_NONE. */
const char *type_name(uint8_t object_type);

/* Finds a type by its name, ignoring case. Returns TYPE_NONE if there is no such type. */
enum object_type type_by_name(struct bytes name);

/* Creates an empty value that belongs to no key yet, for example for the result of SINTERSTORE or
 * RESTORE, and begins an edit of it. The caller owns the value. */
struct edit edit_begin_detached(enum object_type type, const struct type_env *env);

/* Returns an upper estimate of the size of all rows of the value. O(1). */
uint64_t value_rows_size(const struct value *value);

/* Returns the Unix time in ms before which no element of the value expires, or 0 if no element has
 * an expiry. */
int64_t value_earliest_expiry_ms(const struct value *value);
size_t value_memory(const struct value *value);
void value_free(struct value *value); /* NULL is legal */

/* Returns true if the value is empty and its type does not keep empty values. */
bool value_must_be_deleted(const struct value *value);

/* Appends the part of the K row that follows type, flags and expiry. It begins with the object id
 * if the value has one. */
void value_encode(const struct value *value, struct buf *out);

/* Decodes the part of the K row that follows type, flags, expiry and object id. Returns the
 * complete value if it is inline, and a value with VALUE_FORM_HEAD if it has element rows. Returns
 * NULL if the bytes are damaged. */
struct value *value_decode(uint8_t object_type, uint64_t object_id, struct bytes bytes,
                           const struct type_env *env);

/* Returns a new value with VALUE_FORM_HEAD for a value that has element rows. */
struct value *value_copy_head(const struct value *value, const struct type_env *env);

/* Returns whether type.expire has work at this time. */
bool value_has_expired_elements(const struct value *value, int64_t now_ms);

/* Returns whether values of this type cannot be loaded completely, so that they need a page index.
 * Such a type has no begin_load. */
bool type_is_always_paged(uint8_t object_type);

/* Returns whether a value without element rows is stored inline (data/value/value.h). */
bool type_fits_key_row(const struct value *value);
