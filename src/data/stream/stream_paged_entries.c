/* The entries of a paged stream: finding, iterating and deleting. */
#include "data/stream/stream_keys.h"
#include "data/stream/stream_paged.h"

void stream_expect_entry(const struct value *value, struct stream_id id)
{
    uint8_t key[STREAM_ENTRY_KEY];
    paged_expect_key(stream_paged_of(value), PAGED_ELEMENTS, stream_entry_key(key, id));
}

bool stream_paged_find(const struct value *value, struct stream_id id, struct stream_entry *entry)
{
    uint8_t buffer[STREAM_ENTRY_KEY];
    struct bytes key = stream_entry_key(buffer, id), row;
    if (!paged_get(stream_paged_of(value), PAGED_ELEMENTS, key, &row))
        return false;
    *entry = stream_decode_entry(key, row);
    return true;
}

uint64_t stream_paged_count_before(const struct value *value, struct stream_id id)
{
    uint8_t key[STREAM_ENTRY_KEY];
    return paged_rank(stream_paged_of(value), PAGED_ELEMENTS, stream_entry_key(key, id));
}

/* A consumer that waits for new entries needs no page. */
static bool is_beyond_last_id(const struct stream_walk *walk)
{
    return stream_id_compare(walk->from, as_stream(walk->value)->last_id) > 0;
}

void stream_paged_begin_walk(struct stream_walk *walk)
{
    if (is_beyond_last_id(walk))
        return;
    /* With one more byte, the key is above the row of the entry and below all later rows. */
    uint8_t key[STREAM_ENTRY_KEY + 1] = {0};
    size_t size = stream_entry_key(key, walk->is_reverse ? walk->to : walk->from).size;
    walk->row = paged_seek(stream_paged_of(walk->value), PAGED_ELEMENTS,
                           bytes_of(key, size + walk->is_reverse));
}

bool stream_paged_step(struct stream_walk *walk, struct stream_entry *entry)
{
    struct paged_row row;
    if (is_beyond_last_id(walk))
        return false;
    bool exists = walk->is_reverse ? paged_prev(&walk->row, &row) : paged_next(&walk->row, &row);
    if (!exists || !stream_is_entry_row(row.key))
        return false;
    *entry = stream_decode_entry(row.key, row.value);
    return true;
}

bool stream_paged_remove(struct edit *edit, struct stream_id id)
{
    uint8_t key[STREAM_ENTRY_KEY];
    struct stream *stream = as_stream(edit->value);
    if (stream->value.count == 0 ||
        !paged_delete(stream->paging->paged, edit, stream_entry_key(key, id)))
        return false;
    stream->value.count--;
    return true;
}
