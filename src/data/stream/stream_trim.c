/* Trims a stream. A stream in memory is trimmed node by node (stream.c), and a paged one here. */
#include "data/stream/stream_changes.h"
#include "data/stream/stream_keys.h"
#include "data/stream/stream_paged.h"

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

/* An approximate trim deletes whole nodes, which a paged stream lacks. Their ends depend on the
 * encoded sizes, so this function builds the next node as a load of the stream would. It returns
 * the number of its entries, but counts only up to the first one that the trim does not concern. */
static uint64_t count_entries_of_node(const struct trimming *trimming)
{
    const struct edit *edit = trimming->edit;
    struct stream *built = as_stream(stream_create(edit->env));
    struct paged_row row;
    uint64_t count = 0;
    while (trimming->kept + count < edit->value->count &&
           read_entry_at(edit->value, trimming->kept + count, &row)) {
        stream_add_entry_of_row(built, stream_decode_entry(row.key, row.value), edit->env);
        if (built->nodes.count > 1 || !must_trim(trimming, ++count))
            break;
    }
    stream_free(&built->value);
    return count;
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
    struct stream_id max_deleted_id = as_stream(edit->value)->max_deleted_id;
    if (!(trimming->kept > 0 ? stream_remove(edit, id) : stream_paged_remove(edit, id)))
        return false;
    if (trimming->trim->keeps_max_deleted_id)
        as_stream(edit->value)->max_deleted_id = max_deleted_id;
    if (trimming->trim->references == STREAM_DROP_REFERENCES)
        (void)stream_remove_references(edit, id);
    trimming->removed++;
    return true;
}

static uint64_t trim_pages(struct edit *edit, const struct stream_trim *trim)
{
    struct trimming trimming = {.edit = edit, .trim = trim};
    bool has_limit = trim->is_approximate && trim->limit > 0;
    for (;;) {
        uint64_t count = trim->is_approximate ? count_entries_of_node(&trimming)
                                              : trimming.kept < edit->value->count;
        if (count == 0 || (has_limit && trimming.kept + trimming.removed + count > trim->limit) ||
            !must_trim(&trimming, count))
            return trimming.removed;
        for (; count > 0; count--) {
            if (!trim_next_entry(&trimming))
                return trimming.removed;
        }
    }
}

uint64_t stream_trim(struct edit *edit, const struct stream_trim *trim)
{
    if (!trim->by_id && edit->value->count <= trim->max_count)
        return 0;
    uint64_t removed =
        value_is_paged(edit->value) ? trim_pages(edit, trim) : stream_trim_nodes(edit, trim);
    if (removed > 0 && edit->changes != NULL)
        stream_describe_trim(edit, stream_first_id(edit->value));
    return removed;
}
