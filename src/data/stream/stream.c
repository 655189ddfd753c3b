/* The entries of streams: adding, iterating, deleting and trimming, and the number of entries that
 * a group has read. A node stores the fields of its first entry once; they are called shared
 * fields. stream.h and stream_internal.h describe the formats. */
#include "data/stream/stream.h"

#include "base/util/mem.h"
#include "base/util/number.h"
#include "data/stream/stream_changes.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_paged.h"

struct value *stream_create(const struct type_env *env)
{
    (void)env;
    struct stream *stream = mem_zero(sizeof(*stream));
    stream->value.type = TYPE_STREAM;
    stream->value.form = STREAM_FORM_WHOLE;
    stream->first_unused = 1;
    id_map_init(&stream->nodes, sizeof(struct stream_node));
    return &stream->value;
}

void stream_free(struct value *value)
{
    struct stream *stream = as_stream(value);
    struct id_cursor cursor = id_map_first(&stream->nodes);
    for (struct stream_node *node; (node = id_map_at(&stream->nodes, cursor)) != NULL;
         id_map_next(&stream->nodes, &cursor))
        pack_free(node->pack);
    id_map_fini(&stream->nodes);
    stream_groups_free(stream);
    message_history_free(stream->history);
    if (stream->paging != NULL)
        paged_free(stream->paging->paged);
    mem_free(stream->paging);
    mem_free(stream);
}

/* ---- entries in a node ---- */

static uint64_t read_number(const struct pack *pack, pack_position at)
{
    char scratch[PACK_INT_TEXT_MAX];
    int64_t number;
    if (pack_get_int(pack, at, &number))
        return (uint64_t)number;
    uint64_t large = 0; /* a pack stores numbers above INT64_MAX as text */
    bool is_number = number_parse_u64(pack_get(pack, at, scratch), &large);
    ASSERT(is_number);
    return large;
}

static struct pack *append_number(struct pack *pack, uint64_t number)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    if (number <= INT64_MAX)
        return pack_append_integer(pack, (int64_t)number);
    return pack_append(pack, bytes_of(text, number_format_u64(text, number)));
}

static uint32_t count_shared_fields(const struct stream_node *node)
{
    return (uint32_t)read_number(node->pack, pack_first(node->pack));
}

static pack_position skip_pack_entries(const struct pack *pack, pack_position at, uint32_t count)
{
    for (; count > 0; count--)
        at = pack_next(pack, at);
    return at;
}

/* Returns the position of the first stream entry in the pack of the node. It follows the fields
 * that the node stores once for all its entries. */
static pack_position first_entry(const struct stream_node *node)
{
    return skip_pack_entries(node->pack, pack_first(node->pack), 1 + count_shared_fields(node));
}

/* Decodes the entry at `at` and returns the position of the next entry. */
static pack_position read_entry(const struct stream_node *node, pack_position at,
                                struct stream_entry *entry)
{
    const struct pack *pack = node->pack;
    uint64_t flags = read_number(pack, at);
    at = pack_next(pack, at);
    entry->id.ms = node->first.ms + read_number(pack, at);
    at = pack_next(pack, at);
    /* This sum may wrap around, because the difference in stream_add_entry may do so too. */
    entry->id.seq = node->first.seq + read_number(pack, at);
    at = pack_next(pack, at);
    entry->pack = pack;
    entry->has_own_fields = (flags & STREAM_ENTRY_SAME_FIELDS) == 0;
    uint32_t items;
    if (entry->has_own_fields) {
        entry->pair_count = (uint32_t)read_number(pack, at);
        at = pack_next(pack, at);
        entry->field = at;
        items = 2 * entry->pair_count;
    } else {
        entry->pair_count = count_shared_fields(node);
        entry->field = pack_next(pack, pack_first(pack));
        entry->value = at;
        items = entry->pair_count;
    }
    return skip_pack_entries(pack, at, items + 1);
}

void stream_entry_next_pair(struct stream_entry *entry, struct stream_text *field,
                            struct stream_text *value)
{
    const struct pack *pack = entry->pack;
    if (pack == NULL) {
        field->bytes = pack_bytes_take(&entry->pairs, field->scratch);
        value->bytes = pack_bytes_take(&entry->pairs, value->scratch);
        return;
    }
    field->bytes = pack_get(pack, entry->field, field->scratch);
    if (entry->has_own_fields) {
        pack_position at = pack_next(pack, entry->field);
        value->bytes = pack_get(pack, at, value->scratch);
        entry->field = pack_next(pack, at);
    } else {
        value->bytes = pack_get(pack, entry->value, value->scratch);
        entry->value = pack_next(pack, entry->value);
        entry->field = pack_next(pack, entry->field);
    }
}

/* ---- appending ---- */

static bool has_shared_fields(const struct stream_node *node, const struct bytes *pairs,
                              uint32_t pair_count)
{
    if (count_shared_fields(node) != pair_count)
        return false;
    pack_position at = pack_next(node->pack, pack_first(node->pack));
    for (uint32_t i = 0; i < pair_count; i++, at = pack_next(node->pack, at)) {
        if (!pack_entry_equals(node->pack, at, pairs[2 * i]))
            return false;
    }
    return true;
}

enum { NODE_SIZE_MAX = 1 << 24 };

/* Returns true if this entry needs a new node. NODE_SIZE_MAX limits the size even if the
 * directives do not. So a node stays below PACK_SIZE_MAX even after one more entry of the maximum
 * size (entry-max). */
static bool needs_new_node(const struct stream_node *node, const struct bytes *pairs,
                           uint32_t pair_count, const struct type_env *env)
{
    uint64_t size_with_entry = pack_size(node->pack);
    for (uint32_t i = 0; i < 2 * pair_count; i++)
        size_with_entry += pairs[i].size;
    return pack_size(node->pack) >= NODE_SIZE_MAX ||
           (env->stream_node_max_bytes > 0 && size_with_entry >= env->stream_node_max_bytes) ||
           (env->stream_node_max_entries > 0 &&
            (int64_t)node->added >= env->stream_node_max_entries);
}

static struct stream_node *create_node(struct stream *stream, struct stream_id id,
                                       const struct bytes *pairs, uint32_t pair_count)
{
    bool is_new;
    struct stream_node *node = id_map_put(&stream->nodes, id, &is_new);
    ASSERT(is_new);
    node->pack = append_number(pack_new(), pair_count);
    for (uint32_t i = 0; i < pair_count; i++)
        node->pack = pack_append(node->pack, pairs[2 * i]);
    stream->nodes_memory += pack_memory(node->pack);
    return node;
}

static struct stream_node *last_node(const struct stream *stream)
{
    return id_map_at(&stream->nodes, id_map_last(&stream->nodes));
}

void stream_add_entry(struct stream *stream, struct stream_id id, const struct bytes *pairs,
                      uint32_t pair_count, const struct type_env *env)
{
    struct stream_node *node = last_node(stream);
    if (node == NULL || needs_new_node(node, pairs, pair_count, env))
        node = create_node(stream, id, pairs, pair_count);
    stream->nodes_memory -= pack_memory(node->pack);
    bool is_same = has_shared_fields(node, pairs, pair_count);
    struct pack *pack = append_number(node->pack, is_same ? STREAM_ENTRY_SAME_FIELDS : 0);
    pack = append_number(pack, id.ms - node->first.ms);
    pack = append_number(pack, id.seq - node->first.seq);
    if (!is_same)
        pack = append_number(pack, pair_count);
    for (uint32_t i = 0; i < pair_count; i++) {
        if (!is_same)
            pack = pack_append(pack, pairs[2 * i]);
        pack = pack_append(pack, pairs[2 * i + 1]);
    }
    node->pack = append_number(pack, is_same ? 3 + pair_count : 4 + 2 * pair_count);
    stream->nodes_memory += pack_memory(node->pack);
    node->count++;
    node->added++;
}

void stream_append(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                   uint32_t pair_count)
{
    ASSERT(pair_count > 0 && edit->value->form != VALUE_FORM_HEAD);
    struct stream *stream = as_stream(edit->value);
    ASSERT(stream_id_compare(id, stream->last_id) > 0);
    if (stream->paging == NULL)
        stream_add_entry(stream, id, pairs, pair_count, edit->env);
    stream->last_id = id;
    stream->entries_added++;
    stream->value.count++;
    stream_put_entry(edit, id, pairs, pair_count);
    if (edit->changes != NULL)
        stream_describe_entry(edit, id, pairs, pair_count);
}

/* ---- iterating ---- */

struct stream_walk stream_walk_begin(const struct value *value, struct stream_id from,
                                     struct stream_id to, bool is_reverse)
{
    return (struct stream_walk){.value = value, .from = from, .to = to, .is_reverse = is_reverse};
}

/* Returns the position of the entry that ends directly before `end`. */
static pack_position find_entry_before(const struct stream_node *node, pack_position end)
{
    pack_position at = pack_prev(node->pack, end);
    uint64_t items = read_number(node->pack, at);
    for (; items > 0; items--)
        at = pack_prev(node->pack, at);
    return at;
}

/* Moves the iterator to the node in which its iteration begins. */
static void begin_walk(struct stream_walk *walk)
{
    ASSERT(walk->value->form == STREAM_FORM_WHOLE);
    const struct stream *stream = as_stream(walk->value);
    struct stream_id id = walk->is_reverse ? walk->to : walk->from;
    walk->node = id_map_seek_at_or_before(&stream->nodes, id);
    struct stream_node *node = id_map_at(&stream->nodes, walk->node);
    if (node == NULL && !walk->is_reverse) {
        walk->node = id_map_first(&stream->nodes);
        node = id_map_at(&stream->nodes, walk->node);
    }
    if (node != NULL)
        walk->at = walk->is_reverse ? PACK_END : first_entry(node);
}

static bool step_forward(struct stream_walk *walk, struct stream_entry *entry)
{
    const struct stream *stream = as_stream(walk->value);
    struct stream_node *node = id_map_at(&stream->nodes, walk->node);
    while (node != NULL && walk->at == PACK_END) {
        id_map_next(&stream->nodes, &walk->node);
        node = id_map_at(&stream->nodes, walk->node);
        if (node != NULL)
            walk->at = first_entry(node);
    }
    if (node == NULL)
        return false;
    walk->at = read_entry(node, walk->at, entry);
    return true;
}

static bool step_back(struct stream_walk *walk, struct stream_entry *entry)
{
    const struct stream *stream = as_stream(walk->value);
    struct stream_node *node = id_map_at(&stream->nodes, walk->node);
    while (node != NULL && walk->at == first_entry(node)) {
        id_map_prev(&stream->nodes, &walk->node);
        node = id_map_at(&stream->nodes, walk->node);
        walk->at = PACK_END;
    }
    if (node == NULL)
        return false;
    walk->at = find_entry_before(node, walk->at);
    (void)read_entry(node, walk->at, entry);
    return true;
}

static bool step(struct stream_walk *walk, struct stream_entry *entry)
{
    if (value_is_paged(walk->value))
        return stream_paged_step(walk, entry);
    return walk->is_reverse ? step_back(walk, entry) : step_forward(walk, entry);
}

bool stream_next(struct stream_walk *walk, struct stream_entry *entry)
{
    if (!walk->has_begun && value_is_paged(walk->value))
        stream_paged_begin_walk(walk);
    else if (!walk->has_begun)
        begin_walk(walk);
    walk->has_begun = true;
    for (;;) {
        if (!step(walk, entry))
            return false;
        bool is_below = stream_id_compare(entry->id, walk->from) < 0;
        bool is_above = stream_id_compare(entry->id, walk->to) > 0;
        if (walk->is_reverse ? is_below : is_above)
            return false;
        if (!is_below && !is_above)
            return true;
    }
}

bool stream_find_entry(const struct value *value, struct stream_id id, struct stream_entry *entry)
{
    if (value_is_paged(value))
        return stream_paged_find(value, id, entry);
    struct stream_walk walk = stream_walk_begin(value, id, id, false);
    return stream_next(&walk, entry);
}

bool stream_has_entry(const struct value *value, struct stream_id id)
{
    struct stream_entry entry;
    return stream_find_entry(value, id, &entry);
}

bool stream_has_failed(const struct value *value)
{
    return value_is_paged(value) && paged_has_failed(stream_paged_of(value));
}

struct stream_id stream_first_id(const struct value *value)
{
    struct stream_walk walk = stream_walk_begin(value, (struct stream_id){0}, STREAM_ID_MAX, false);
    struct stream_entry entry;
    bool exists = value->form != VALUE_FORM_HEAD && stream_next(&walk, &entry);
    return exists ? entry.id : (struct stream_id){0};
}

struct stream_info stream_info(const struct value *value)
{
    const struct stream *stream = as_stream(value);
    (void)stream_load_groups(value);
    uint64_t nodes = stream->nodes.count;
    if (value_is_paged(value))
        nodes = ((uint64_t)value->count + STREAM_NODE_ENTRIES - 1) / STREAM_NODE_ENTRIES;
    return (struct stream_info){.last_id = stream->last_id,
                                .max_deleted_id = stream->max_deleted_id,
                                .first_id = stream_first_id(value),
                                .entries_added = stream->entries_added,
                                .nodes = nodes,
                                .groups = stream->group_count};
}

struct stream_id stream_last_id(const struct value *value)
{
    return as_stream(value)->last_id;
}

void stream_set_ids(struct edit *edit, struct stream_id last_id, uint64_t entries_added,
                    struct stream_id max_deleted_id)
{
    struct stream *stream = as_stream(edit->value);
    stream->last_id = last_id;
    stream->entries_added = entries_added;
    stream->max_deleted_id = max_deleted_id;
    if (edit->changes != NULL)
        stream_describe_ids(edit, stream_info(edit->value));
}

/* ---- removing ---- */

static void remove_node(struct stream *stream, struct stream_node *node)
{
    struct stream_id first = node->first;
    stream->nodes_memory -= pack_memory(node->pack);
    pack_free(node->pack);
    bool existed = id_map_remove(&stream->nodes, first);
    ASSERT(existed);
}

/* Removes the entry at position `at`. Frees the node if this was its last entry. */
static void remove_entry(struct stream *stream, struct stream_node *node, pack_position at)
{
    struct stream_entry entry;
    uint32_t items = 1;
    pack_position after = read_entry(node, at, &entry);
    for (pack_position i = at; (i = pack_next(node->pack, i)) != after;)
        items++;
    stream->value.count--;
    if (--node->count == 0) {
        remove_node(stream, node);
        return;
    }
    stream->nodes_memory -= pack_memory(node->pack);
    node->pack = pack_remove(node->pack, at, items);
    stream->nodes_memory += pack_memory(node->pack);
}

static void raise_max_deleted_id(struct stream *stream, struct stream_id id)
{
    if (stream_id_compare(id, stream->max_deleted_id) > 0)
        stream->max_deleted_id = id;
}

static bool remove_from_node(struct edit *edit, struct stream_id id)
{
    ASSERT(edit->value->form == STREAM_FORM_WHOLE);
    struct stream *stream = as_stream(edit->value);
    struct stream_node *node =
        id_map_at(&stream->nodes, id_map_seek_at_or_before(&stream->nodes, id));
    if (node == NULL)
        return false;
    for (pack_position at = first_entry(node); at != PACK_END;) {
        struct stream_entry entry;
        pack_position after = read_entry(node, at, &entry);
        int order = stream_id_compare(entry.id, id);
        if (order == 0) {
            remove_entry(stream, node, at);
            stream_delete_entry(edit, id);
            return true;
        }
        at = order > 0 ? PACK_END : after;
    }
    return false;
}

bool stream_remove(struct edit *edit, struct stream_id id)
{
    if (!(value_is_paged(edit->value) ? stream_paged_remove(edit, id) : remove_from_node(edit, id)))
        return false;
    raise_max_deleted_id(as_stream(edit->value), id);
    if (edit->changes != NULL)
        stream_describe_deletion(edit, id);
    return true;
}

/* ---- trimming ---- */

static struct stream_id last_id_in_node(const struct stream_node *node)
{
    struct stream_entry entry;
    (void)read_entry(node, find_entry_before(node, PACK_END), &entry);
    return entry.id;
}

/* Returns true if this trim deletes all entries of the node. */
static bool must_trim_whole_node(const struct stream *stream, const struct stream_node *node,
                                 const struct stream_trim *trim)
{
    if (trim->by_id)
        return stream_id_compare(last_id_in_node(node), trim->min_id) < 0;
    return stream->value.count - node->count >= trim->max_count;
}

static bool must_trim_entry(const struct stream *stream, const struct stream_entry *entry,
                            const struct stream_trim *trim)
{
    if (trim->by_id)
        return stream_id_compare(entry->id, trim->min_id) < 0;
    return stream->value.count > trim->max_count;
}

/* Deletes the rows of a trimmed entry. max_deleted_id stays unchanged, because it is needed only
 * for gaps between entries. A trim deletes entries at the beginning of the stream, which leaves no
 * gap. */
static void delete_entry_rows(struct edit *edit, struct stream_id id,
                              const struct stream_trim *trim)
{
    stream_delete_entry(edit, id);
    if (trim->references == STREAM_DROP_REFERENCES)
        (void)stream_remove_references(edit, id);
}

static uint64_t trim_whole_node(struct edit *edit, struct stream_node *node,
                                const struct stream_trim *trim)
{
    struct stream *stream = as_stream(edit->value);
    struct stream_entry entry;
    uint64_t count = node->count;
    for (pack_position at = first_entry(node); at != PACK_END;) {
        at = read_entry(node, at, &entry);
        delete_entry_rows(edit, entry.id, trim);
    }
    stream->value.count -= node->count;
    remove_node(stream, node);
    return count;
}

static uint64_t trim_within_node(struct edit *edit, struct stream_node *node,
                                 const struct stream_trim *trim)
{
    struct stream *stream = as_stream(edit->value);
    uint64_t count = 0;
    pack_position at = first_entry(node);
    struct stream_entry entry;
    for (;; count++) {
        (void)read_entry(node, at, &entry);
        if (!must_trim_entry(stream, &entry, trim))
            return count;
        delete_entry_rows(edit, entry.id, trim);
        /* At least one entry remains, because stream_trim handles whole nodes separately. */
        remove_entry(stream, node, at);
    }
}

/* The state of a trim with the option ACKED. It deletes only acknowledged entries, so it examines
 * entries one by one. */
struct acked_trim {
    const struct stream_trim *trim;
    uint64_t seen, removed;
    bool has_kept, is_over;
};

/* Removes one acknowledged entry. If an older entry was kept, this leaves a gap. max_deleted_id
 * must then include the removed entry, because the entries_read counters of groups depend on
 * gaps. */
static void remove_acked_entry(struct edit *edit, struct stream_node *node, pack_position at,
                               struct stream_id id, struct acked_trim *acked)
{
    struct stream *stream = as_stream(edit->value);
    remove_entry(stream, node, at);
    stream_delete_entry(edit, id);
    if (acked->has_kept && !acked->trim->keeps_max_deleted_id)
        raise_max_deleted_id(stream, id);
    if (acked->has_kept && edit->changes != NULL)
        stream_describe_deletion(edit, id);
    acked->removed++;
}

static void trim_acked_entries_in_node(struct edit *edit, struct stream_node *node,
                                       struct acked_trim *acked)
{
    struct stream *stream = as_stream(edit->value);
    pack_position at = first_entry(node);
    for (uint32_t left = node->count; left > 0; left--) {
        struct stream_entry entry;
        pack_position after = read_entry(node, at, &entry);
        if (!must_trim_entry(stream, &entry, acked->trim)) {
            acked->is_over = true;
            return;
        }
        if (stream_entry_is_acked(edit->value, entry.id)) {
            bool is_last = node->count == 1; /* if so, remove_acked_entry frees the node */
            remove_acked_entry(edit, node, at, entry.id, acked);
            if (is_last)
                return;
            at = pack_at_or_end(node->pack, at);
        } else {
            acked->has_kept = true;
            at = after;
        }
    }
}

static uint64_t trim_acked_entries(struct edit *edit, const struct stream_trim *trim)
{
    struct stream *stream = as_stream(edit->value);
    struct acked_trim acked = {.trim = trim};
    struct stream_id from = {0};
    while (!acked.is_over) {
        struct stream_node *node =
            id_map_at(&stream->nodes, id_map_seek_at_or_after(&stream->nodes, from));
        if (node == NULL || (trim->is_approximate && !must_trim_whole_node(stream, node, trim)))
            break;
        acked.seen += node->count;
        if (trim->is_approximate && trim->limit > 0 && acked.seen > trim->limit)
            break;
        from = node->first;
        bool is_last = !stream_id_increment(&from);
        trim_acked_entries_in_node(edit, node, &acked);
        if (is_last)
            break;
    }
    return acked.removed;
}

uint64_t stream_trim_nodes(struct edit *edit, const struct stream_trim *trim)
{
    ASSERT(edit->value->form == STREAM_FORM_WHOLE);
    struct stream *stream = as_stream(edit->value);
    uint64_t removed = 0;
    if (trim->references == STREAM_ONLY_ACKED)
        return trim_acked_entries(edit, trim);
    for (;;) {
        struct stream_node *node = id_map_at(&stream->nodes, id_map_first(&stream->nodes));
        if (node == NULL)
            return removed;
        bool is_over =
            trim->is_approximate && trim->limit > 0 && removed + node->count > trim->limit;
        if (is_over)
            return removed;
        if (!must_trim_whole_node(stream, node, trim))
            return trim->is_approximate ? removed : removed + trim_within_node(edit, node, trim);
        removed += trim_whole_node(edit, node, trim);
    }
}

/* ---- the number of entries that groups have read ---- */

/* A paged stream needs only the pages of this entry, and not those of its first one. */
static bool is_first_entry(const struct value *value, struct stream_id id)
{
    if (value_is_paged(value))
        return stream_paged_count_before(value, id) == 0;
    return stream_id_compare(id, stream_first_id(value)) == 0;
}

int64_t stream_entries_read_after(const struct value *value, struct stream_id last, int64_t read,
                                  struct stream_id next)
{
    /* Before the first entry, a trim may have deleted entries that the group has not read. */
    if (stream_continues_count(value, last, read) && !is_first_entry(value, next))
        return read + 1;
    return as_stream(value)->entries_added > 0 ? stream_entries_read_at(value, next) : read;
}

int64_t stream_entries_read_at(const struct value *value, struct stream_id id)
{
    const struct stream *stream = as_stream(value);
    struct stream_id none = {0};
    struct stream_id first = stream_first_id(value);
    if (stream->entries_added == 0)
        return 0;
    if (value->count == 0 && stream_id_compare(id, stream->last_id) < 1)
        return (int64_t)stream->entries_added;
    int to_last = stream_id_compare(id, stream->last_id);
    if (to_last == 0)
        return (int64_t)stream->entries_added;
    if (to_last > 0)
        return STREAM_READ_UNKNOWN;
    bool has_no_gap = stream_id_compare(stream->max_deleted_id, none) == 0 ||
                      stream_id_compare(stream->max_deleted_id, first) < 0;
    if (!has_no_gap)
        return STREAM_READ_UNKNOWN;
    int to_first = stream_id_compare(id, first);
    if (to_first > 0)
        return STREAM_READ_UNKNOWN;
    uint64_t before = stream->entries_added - value->count;
    return (int64_t)(to_first < 0 ? before : before + 1);
}

bool stream_lag(const struct value *value, struct stream_id last, int64_t read, uint64_t *lag)
{
    const struct stream *stream = as_stream(value);
    struct stream_id first = stream_first_id(value);
    *lag = value->count;
    if (stream->entries_added == 0 || value->count == 0)
        return true;
    if (stream_id_compare(last, first) < 0 && stream_id_compare(stream->max_deleted_id, first) < 0)
        return true; /* the group has read none of the existing entries */
    struct stream_id none = {0};
    bool has_deleted = stream_id_compare(stream->max_deleted_id, none) != 0;
    if (read == STREAM_READ_UNKNOWN ||
        (has_deleted && stream_id_compare(last, stream->max_deleted_id) <= 0))
        read = stream_entries_read_at(value, last);
    if (read == STREAM_READ_UNKNOWN)
        return false;
    *lag = stream->entries_added - (uint64_t)read;
    return true;
}
