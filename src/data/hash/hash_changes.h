/* Describes the changes of a hash as commands. Only data/hash/ uses this header. */
#pragma once

#include "data/hash/hash.h"

/* Describes hash_put before the hash changes. `old` is NULL if the field is new. */
void hash_describe_put(struct edit *edit, const struct hash_item *old, struct bytes field,
                       struct bytes value, int64_t expire_ms);

void hash_describe_removal(struct edit *edit, struct bytes field);

void hash_describe(const struct value *value, struct change_writer *changes); /* type.describe */
