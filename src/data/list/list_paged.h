/* A list with VALUE_FORM_PAGED. Its only order consists of the element rows, so the index of an
 * element is the rank of its row. Only list.c uses this header.
 *
 * The functions are those of list.h and struct type. They write the rows and update value.count,
 * but do not describe their changes. */
#pragma once

#include "data/paged/paged.h"

extern const struct paged_type list_paged_type;

void list_paged_free(struct value *value);
size_t list_paged_memory(const struct value *value);
struct value *list_paged_copy(const struct value *value);
void list_paged_append_rows(const struct value *value, struct buf *rows);
void list_paged_check(const struct value *value);

struct bytes list_paged_get(const struct value *value, uint64_t index);
struct paged_cursor list_paged_begin_walk(const struct value *value, uint64_t index,
                                          bool is_reverse, bool is_transient);

void list_paged_push(struct edit *edit, struct bytes element, bool at_head);
void list_paged_set(struct edit *edit, uint64_t index, struct bytes element);
/* Inserts an element between those at index - 1 and `index`. Both must exist. */
void list_paged_insert(struct edit *edit, uint64_t index, struct bytes element);
void list_paged_remove(struct edit *edit, uint64_t from, uint64_t count);
uint64_t list_paged_remove_equal(struct edit *edit, struct bytes element, uint64_t most,
                                 bool from_tail);
