/* A small set of numbers, in no particular order. Each operation costs O(count). A struct of zeros
 * is empty. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct id_list {
    uint64_t *ids;
    size_t count;
};

void id_list_clear(struct id_list *list); /* frees its memory */
bool id_list_has(const struct id_list *list, uint64_t id);
void id_list_add(struct id_list *list, uint64_t id);    /* no effect if it has the id */
bool id_list_remove(struct id_list *list, uint64_t id); /* returns whether it had the id */
