/* A set with VALUE_FORM_PAGED. Its only order consists of the element rows. Only set.c uses this
 * header. The functions are those of set.h and struct type. */
#pragma once

#include "data/set/set.h"

extern const struct paged_type set_paged_type;

void set_paged_free(struct value *value);
size_t set_paged_memory(const struct value *value);
struct value *set_paged_copy(const struct value *value);
void set_paged_check(const struct value *value);

bool set_paged_has(const struct value *value, struct bytes member);
struct paged_cursor set_paged_begin_walk(const struct value *value, bool is_transient);
bool set_paged_next(struct paged_cursor *cursor, struct set_item *item);
bool set_paged_sample(const struct value *value, uint64_t random, struct set_item *item);
uint64_t set_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                        void (*visit)(void *context, const struct set_item *item), void *context);

/* These functions write the row, but neither describe the change nor update value.count. */
bool set_paged_add(struct edit *edit, struct bytes member);
bool set_paged_remove(struct edit *edit, struct bytes member);
