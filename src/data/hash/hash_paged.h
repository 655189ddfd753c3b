/* A hash with VALUE_FORM_PAGED. Only hash.c uses this header. The functions are those of hash.h and
 * struct type. Each field with an expiry has a row in a second order:
 *
 *     expire_ms:be64 element -> nothing          element: the key of the field's element row
 *
 * A replica must not show expired fields, but cannot remove them from pages, which may be loaded
 * again at any time. So on a replica, type.expire only stores the time and reduces value.count, and
 * the other functions skip the fields that have expired by that time. */
#pragma once

#include "data/hash/hash.h"

extern const struct paged_type hash_paged_type;

void hash_paged_free(struct value *value);
size_t hash_paged_memory(const struct value *value);
struct value *hash_paged_copy(const struct value *value);
void hash_paged_check(const struct value *value);

bool hash_paged_get(const struct value *value, struct bytes field, struct hash_item *item);
struct paged_cursor hash_paged_begin_walk(const struct value *value, bool is_transient);
bool hash_paged_next(struct hash_walk *walk, struct hash_item *item);
bool hash_paged_sample(const struct value *value, uint64_t random, struct hash_item *item);
uint64_t hash_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                         void (*visit)(void *context, const struct hash_item *item), void *context);

/* The caller describes the change, and resolves HASH_KEEP_EXPIRE. */
bool hash_paged_put(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms);
bool hash_paged_remove(struct edit *edit, struct bytes field);

int64_t hash_paged_due_ms(const struct value *value);
uint32_t hash_paged_expire(struct edit *edit, int64_t now_ms);
