/* A sorted map of rows, for tests. Folding log entries into the map gives the rows that a store
 * must have. */
#pragma once

#include "base/util/buf.h"

struct row_map_item {
    struct buf key;
    struct buf value;
};

/* An all-zero map is valid and empty. */
struct row_map {
    struct row_map_item *items; /* in key order */
    size_t count;
    size_t capacity;
};

void row_map_free(struct row_map *map); /* leaves an empty map */
void row_map_copy(struct row_map *to, const struct row_map *from);
/* Applies encoded rows (base/codec/rows.h); ASSERTs that they are valid. */
void row_map_fold(struct row_map *map, struct bytes rows);

/* Returns the value of a row, borrowed until the map changes, or NULL if the row does not exist. */
const struct buf *row_map_find(const struct row_map *map, struct bytes key);

/* Returns the position of the first row whose key is >= `key`, or map->count if there is none. */
size_t row_map_seek(const struct row_map *map, struct bytes key);
bool row_map_equal(const struct row_map *a, const struct row_map *b);
