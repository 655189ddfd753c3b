/* A sorted map from stream ids to records of a fixed size: an array of chunks with at most
 * ID_MAP_CHUNK records each. A search is O(log n). An insertion or removal moves the records of at
 * most one chunk. If it adds or removes a chunk, it also moves pointers in the array of chunks, on
 * average about 32 KiB for a million records.
 *
 * A record begins with its struct stream_id. Pointers to records are valid until the next
 * id_map_put or id_map_remove. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct stream_id {
    uint64_t ms, seq;
};

static inline int stream_id_compare(struct stream_id a, struct stream_id b)
{
    if (a.ms != b.ms)
        return a.ms < b.ms ? -1 : 1;
    return a.seq == b.seq ? 0 : a.seq < b.seq ? -1 : 1;
}

enum { ID_MAP_CHUNK = 128 };

struct id_map {
    struct id_chunk **chunks;
    size_t chunk_count, chunk_capacity;
    uint64_t count;
    size_t record_size;
    size_t memory; /* allocated size, without the struct itself */
};

struct id_cursor {
    size_t chunk;
    uint32_t at;
};

void id_map_init(struct id_map *map, size_t record_size);
void id_map_fini(struct id_map *map);

/* Returns the record with this id; NULL if there is none. */
void *id_map_find(const struct id_map *map, struct stream_id id);

/* Returns the record with this id. If there is none, adds a record that is zero except for its id,
 * and sets *is_new to true. */
void *id_map_put(struct id_map *map, struct stream_id id, bool *is_new);
bool id_map_remove(struct id_map *map, struct stream_id id); /* false if there was no such record */

/* id_map_seek_at_or_after returns the position of the first record whose id is `id` or higher.
 * id_map_seek_at_or_before returns the position of the last record whose id is `id` or lower. */
struct id_cursor id_map_seek_at_or_after(const struct id_map *map, struct stream_id id);
struct id_cursor id_map_seek_at_or_before(const struct id_map *map, struct stream_id id);
struct id_cursor id_map_first(const struct id_map *map);
struct id_cursor id_map_last(const struct id_map *map);

/* Returns the record at the cursor. Returns NULL if the cursor is before the first record or after
 * the last one. */
void *id_map_at(const struct id_map *map, struct id_cursor cursor);
void id_map_next(const struct id_map *map, struct id_cursor *cursor);
void id_map_prev(const struct id_map *map, struct id_cursor *cursor);

void id_map_check(const struct id_map *map); /* asserts every invariant; O(n) */
