/* The entries of a paged stream: finding, iterating, deleting and trimming. */
#include "types/stream/stream_keys.h"
#include "types/stream/stream_paged.h"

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

/* A consumer that waits for new entries needs no page. */
static bool is_beyond_last_id(const struct stream_walk *walk)
{
    return stream_id_compare(walk->from, stream_last_id(walk->value)) > 0;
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

/* ---- trimming ---- */

struct trimming {
    struct edit *edit;
    const struct stream_trim *trim;
    uint64_t kept; /* entries that groups still reference; the rank of the next entry to examine */
    uint64_t removed;
};

/* Reads the row of the entry with this rank, which is below the number of entries. Returns false
 * if the value has failed. */
static bool read_entry_at(const struct value *value, uint64_t rank, struct paged_row *row)
{
    struct paged *paged = stream_paged_of(value);
    if (paged_at(paged, PAGED_ELEMENTS, rank, row) && stream_is_entry_row(row->key))
        return true;
    if (!paged_has_failed(paged))
        paged_report_damage(paged);
    return false;
}

/* An approximate trim deletes as many entries at once as a node would
 * have if all entries were like the first one. */
static uint64_t count_entries_of_node(const struct edit *edit)
{
    int64_t entries_max = edit->env->stream_node_max_entries;
    uint64_t count = entries_max > 0 ? (uint64_t)entries_max : STREAM_NODE_ENTRIES;
    struct paged_row first;
    if (edit->env->stream_node_max_bytes == 0 || !read_entry_at(edit->value, 0, &first))
        return count;
    uint64_t fitting = (edit->env->stream_node_max_bytes - 1) / first.value.size + 1;
    return fitting < count ? fitting : count;
}

/* Returns true if the trim concerns all of the next `count` entries, which exist. */
static bool must_trim(const struct trimming *trimming, uint64_t count)
{
    const struct value *value = trimming->edit->value;
    struct paged_row last;
    if (!trimming->trim->by_id)
        return value->count - count >= trimming->trim->max_count;
    return read_entry_at(value, trimming->kept + count - 1, &last) &&
           stream_id_compare(stream_key_id(last.key), trimming->trim->min_id) < 0;
}

static bool is_delivered_to_all_groups(const struct stream *stream, struct stream_id id)
{
    for (uint32_t i = 0; i < stream->group_count; i++) {
        if (stream_id_compare(stream->groups[i]->last_id, id) < 0)
            return false;
    }
    return true;
}

/* Deletes or keeps the next entry. Returns false if no later entry can be deleted. */
static bool trim_next_entry(struct trimming *trimming)
{
    struct edit *edit = trimming->edit;
    struct paged_row row;
    if (!read_entry_at(edit->value, trimming->kept, &row))
        return false;
    struct stream_id id = stream_key_id(row.key);
    if (trimming->trim->references == STREAM_ONLY_ACKED &&
        !stream_entry_is_acked(edit->value, id)) {
        trimming->kept++;
        return is_delivered_to_all_groups(as_stream(edit->value), id);
    }
    /* Behind an entry that was kept, the deletion leaves a gap, like that of XDEL. */
    if (!(trimming->kept > 0 ? stream_remove(edit, id) : stream_paged_remove(edit, id)))
        return false;
    if (trimming->trim->references == STREAM_DROP_REFERENCES)
        (void)stream_remove_references(edit, id);
    trimming->removed++;
    return true;
}

uint64_t stream_paged_trim(struct edit *edit, const struct stream_trim *trim)
{
    struct trimming trimming = {.edit = edit, .trim = trim};
    bool has_limit = trim->is_approximate && trim->limit > 0;
    uint64_t step =
        trim->is_approximate && edit->value->count > 0 ? count_entries_of_node(edit) : 1;
    for (;;) {
        uint64_t left = edit->value->count - trimming.kept, count = left < step ? left : step;
        if (count == 0 || (has_limit && trimming.kept + trimming.removed + count > trim->limit) ||
            !must_trim(&trimming, count))
            return trimming.removed;
        for (; count > 0; count--) {
            if (!trim_next_entry(&trimming))
                return trimming.removed;
        }
    }
}
