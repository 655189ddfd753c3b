/* The stream type (struct type in value.h): rows, loading, copies and checks. stream.h describes
 * the formats. */
#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_keys.h"
#include "data/stream/stream_paged.h"

enum { HEAD_SIZE = 16 + 8 + 16 + 4 + 4 + 4 + 8 };

/* ---- writing all rows ---- */

static void append_entry_rows(const struct value *value, struct buf *rows)
{
    struct stream_walk walk = stream_walk_begin(value, (struct stream_id){0}, STREAM_ID_MAX, false);
    struct stream_entry entry;
    struct buf out = {0};
    while (stream_next(&walk, &entry)) {
        uint8_t key[STREAM_ENTRY_KEY];
        struct pack *pack = pack_new();
        uint32_t pair_count = entry.pair_count;
        for (uint32_t i = 0; i < pair_count; i++) {
            struct stream_text field, text;
            stream_entry_next_pair(&entry, &field, &text);
            pack = pack_append(pack, field.bytes);
            pack = pack_append(pack, text.bytes);
        }
        buf_clear(&out);
        put_le32(buf_extend(&out, 4), pair_count);
        buf_append(&out, pack_bytes(pack));
        pack_free(pack);
        value_put_row(rows, value->object_id, stream_entry_key(key, entry.id), buf_bytes(&out));
    }
    buf_free(&out);
}

static void append_group_rows(const struct value *value, const struct stream_group *group,
                              struct buf *rows)
{
    struct edit edit = {.value = &as_stream(value)->value, .rows = rows};
    stream_put_group(&edit, group);
    for (uint32_t i = 0; i < group->consumer_count; i++)
        stream_put_consumer(&edit, group, group->consumers[i]);
    struct id_cursor cursor = id_map_first(&group->pending);
    for (const struct stream_pending *pending;
         (pending = id_map_at(&group->pending, cursor)) != NULL;
         id_map_next(&group->pending, &cursor))
        stream_put_pending(&edit, group, pending);
}

static void append_element_rows(const struct value *value, struct buf *rows)
{
    append_entry_rows(value, rows);
    for (uint32_t i = 0; i < as_stream(value)->group_count; i++)
        append_group_rows(value, as_stream(value)->groups[i], rows);
    message_history_append_rows(value, rows);
}

/* ---- K row ---- */

static size_t inline_size(const struct value *value)
{
    (void)value;
    return SIZE_MAX;
}

static void encode_inline(const struct value *value, struct buf *out)
{
    (void)value;
    (void)out;
    UNREACHABLE(); /* never called, because inline_size returns SIZE_MAX */
}

static struct value *decode_inline(struct bytes bytes, const struct type_env *env)
{
    (void)bytes;
    (void)env;
    return NULL;
}

static void encode_head(const struct value *value, struct buf *out)
{
    const struct stream *stream = as_stream(value);
    bool is_head =
        value->form == VALUE_FORM_HEAD || (value_is_paged(value) && !stream->paging->has_history);
    uint8_t *at = buf_extend(out, HEAD_SIZE);
    stream_put_value_id(at, stream->last_id);
    put_le64(at + 16, stream->entries_added);
    stream_put_value_id(at + 24, stream->max_deleted_id);
    put_le32(at + 40, stream->first_unused);
    put_le32(at + 44, stream->counts.groups);
    put_le32(at + 48, stream->counts.consumers);
    put_le64(at + 52, stream->counts.pending);
    if (stream->history != NULL)
        message_history_encode_head(stream->history, is_head, out);
}

static struct value *create_head(uint32_t count)
{
    struct stream *stream = as_stream(stream_create(NULL));
    stream->value.form = VALUE_FORM_HEAD;
    stream->value.count = count;
    return &stream->value;
}

static bool decode_head(struct value *value, struct bytes bytes)
{
    struct stream *stream = as_stream(value);
    if (bytes.size != HEAD_SIZE && bytes.size != HEAD_SIZE + MESSAGE_HISTORY_HEAD_SIZE)
        return false;
    stream->last_id = stream_value_id(bytes.data);
    stream->entries_added = get_le64(bytes.data + 16);
    stream->max_deleted_id = stream_value_id(bytes.data + 24);
    stream->first_unused = get_le32(bytes.data + 40);
    stream->counts.groups = get_le32(bytes.data + 44);
    stream->counts.consumers = get_le32(bytes.data + 48);
    stream->counts.pending = get_le64(bytes.data + 52);
    if (bytes.size == HEAD_SIZE)
        return true;
    stream->history = message_history_decode_head(bytes.data + HEAD_SIZE);
    return stream->history != NULL;
}

/* ---- loading ---- */

static void begin_load(struct value **value, const struct type_env *env)
{
    ASSERT((*value)->form == VALUE_FORM_HEAD && (*value)->object_id != 0);
    (void)env;
    as_stream(*value)->value.form = STREAM_FORM_WHOLE;
}

enum { PAIRS_ON_STACK = 16 };

void stream_add_entry_of_row(struct stream *stream, struct stream_entry entry,
                             const struct type_env *env)
{
    uint32_t pair_count = entry.pair_count;
    struct stream_text few_texts[2 * PAIRS_ON_STACK], *texts = few_texts;
    struct bytes few_pairs[2 * PAIRS_ON_STACK] = {0}, *pairs = few_pairs;
    if (pair_count > PAIRS_ON_STACK) {
        texts = mem_alloc(2 * pair_count * sizeof(*texts));
        pairs = mem_zero(2 * pair_count * sizeof(*pairs));
    }
    for (uint32_t i = 0; i < 2 * pair_count; i++)
        pairs[i] = pack_bytes_take(&entry.pairs, texts[i].scratch);
    stream_add_entry(stream, entry.id, pairs, pair_count, env);
    if (texts != few_texts) {
        mem_free(pairs);
        mem_free(texts);
    }
}

static bool load_entry(struct stream *stream, struct bytes element, struct bytes row_value,
                       const struct type_env *env)
{
    struct stream_entry entry;
    if (!stream_decode_entry_row(element, row_value, &entry) ||
        stream_id_compare(entry.id, stream->last_id) > 0 || stream->loaded == stream->value.count)
        return false;
    stream_add_entry_of_row(stream, entry, env);
    stream->loaded++;
    return true;
}

static bool load_pending(struct stream *stream, struct bytes element, struct bytes row_value)
{
    struct stream_pending pending;
    if (!stream_decode_pending_row(element, row_value, &pending))
        return false;
    struct stream_group *group = stream_group_by_number(stream, get_be32(element.data + 1));
    struct stream_consumer *consumer =
        group == NULL ? NULL : stream_consumer_by_number(group, pending.consumer);
    return group != NULL && (consumer != NULL || pending.consumer == 0) &&
           stream_pending_insert(stream, group, consumer, pending.id, pending.delivered_ms,
                                 pending.times);
}

/* Loads one row. Rows arrive in the order of their prefixes: entries, groups, consumers, pending
 * entries, producers, messages. So the group of a consumer is always loaded before the consumer. */
static bool load_row(struct value **value, struct bytes element, struct bytes row_value,
                     const struct type_env *env)
{
    struct stream *stream = as_stream(*value);
    switch (element.size == 0 ? UINT8_MAX : element.data[0]) {
    case STREAM_ROW_ENTRY:
        return load_entry(stream, element, row_value, env);
    case STREAM_ROW_GROUP:
        return stream_load_group_row(stream, element, row_value);
    case STREAM_ROW_CONSUMER:
        return stream_load_consumer_row(stream, element, row_value);
    case STREAM_ROW_PENDING:
        return load_pending(stream, element, row_value);
    case STREAM_ROW_PRODUCER:
        return message_history_load_producer(stream->history, element, row_value,
                                             stream->first_unused);
    case STREAM_ROW_MESSAGE:
        return message_history_load_message(stream->history, element, row_value, env);
    default:
        return false;
    }
}

static bool has_counted_rows(const struct stream *stream)
{
    return stream->group_count == stream->counts.groups &&
           stream_count_consumers(stream) == stream->counts.consumers &&
           stream_count_pending(stream) == stream->counts.pending;
}

static bool finish_load(struct value **value, const struct type_env *env)
{
    (void)env;
    const struct stream *stream = as_stream(*value);
    return stream->loaded == (*value)->count && has_counted_rows(stream) &&
           message_history_finish_load(stream->history);
}

/* ---- memory, copy, digest, check ---- */

static size_t allocated_size(const struct value *value)
{
    const struct stream *stream = as_stream(value);
    if (value_is_paged(value))
        return stream_paged_memory(stream);
    return mem_size_class(sizeof(*stream)) + stream->nodes.memory + stream->nodes_memory +
           stream->groups_memory + stream->maps_memory + message_history_memory(stream->history);
}

static const char *encoding_name(const struct value *value)
{
    (void)value;
    return "stream";
}

static void copy_nodes(const struct stream *stream, struct stream *twin)
{
    struct id_cursor cursor = id_map_first(&stream->nodes);
    for (const struct stream_node *node; (node = id_map_at(&stream->nodes, cursor)) != NULL;
         id_map_next(&stream->nodes, &cursor)) {
        bool is_new;
        struct stream_node *copy = id_map_put(&twin->nodes, node->first, &is_new);
        *copy = *node;
        copy->pack = pack_copy(node->pack);
        twin->nodes_memory += pack_memory(copy->pack);
    }
}

static void copy_group(const struct stream_group *group, struct stream *twin)
{
    struct stream_group *copy = stream_group_insert(twin, group->number, buf_bytes(&group->name));
    copy->last_id = group->last_id;
    copy->entries_read = group->entries_read;
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        struct stream_consumer *its =
            stream_consumer_insert(twin, copy, consumer->number, buf_bytes(&consumer->name));
        its->seen_ms = consumer->seen_ms;
        its->active_ms = consumer->active_ms;
    }
    struct id_cursor cursor = id_map_first(&group->pending);
    for (const struct stream_pending *pending;
         (pending = id_map_at(&group->pending, cursor)) != NULL;
         id_map_next(&group->pending, &cursor))
        (void)stream_pending_insert(twin, copy, stream_consumer_by_number(copy, pending->consumer),
                                    pending->id, pending->delivered_ms, pending->times);
}

/* Loads the rows into a stream that is not paged. The cursor is not transient, so the limit for
 * pinned pages also limits the copy. */
static struct value *copy_paged(const struct value *value)
{
    const struct stream_paging *paging = as_stream(value)->paging;
    struct value *twin = create_head(value->count);
    struct buf head = {0};
    encode_head(value, &head);
    bool is_valid = decode_head(twin, buf_bytes(&head));
    buf_free(&head);
    as_stream(twin)->value.form = STREAM_FORM_WHOLE;
    struct paged_cursor cursor = paged_seek_rank(paging->paged, PAGED_ELEMENTS, 0);
    for (struct paged_row row; is_valid && paged_next(&cursor, &row);)
        is_valid = load_row(&twin, row.key, row.value, &paging->env);
    if (stream_check_loaded(paging, is_valid && finish_load(&twin, &paging->env)))
        return twin;
    stream_free(twin);
    return stream_create(&paging->env);
}

static struct value *copy(const struct value *value)
{
    if (value_is_paged(value))
        return copy_paged(value);
    const struct stream *stream = as_stream(value);
    struct stream *twin = as_stream(stream_create(NULL));
    twin->value.count = value->count;
    twin->last_id = stream->last_id;
    twin->max_deleted_id = stream->max_deleted_id;
    twin->entries_added = stream->entries_added;
    twin->counts = stream->counts;
    twin->first_unused = stream->first_unused;
    twin->history = message_history_copy(stream->history);
    copy_nodes(stream, twin);
    for (uint32_t i = 0; i < stream->group_count; i++)
        copy_group(stream->groups[i], twin);
    return &twin->value;
}

static uint64_t digest_id(struct stream_id id, uint64_t hash)
{
    return hash_bytes(bytes_of(&id, sizeof(id)), hash);
}

/* Adds the pending entries of one consumer to the digest; NULL: the released entries. */
static uint64_t digest_pending(const struct stream_group *group,
                               const struct stream_consumer *consumer, uint64_t hash)
{
    struct stream_pending_walk walk =
        stream_pending_walk_begin(group, consumer, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);) {
        if (consumer != NULL || pending.consumer == 0)
            hash = digest_id(pending.id, hash ^ (uint64_t)pending.delivered_ms ^ pending.times);
    }
    return hash;
}

static uint64_t digest_group(const struct stream_group *group, uint64_t hash)
{
    hash = hash_bytes(buf_bytes(&group->name), digest_id(group->last_id, hash));
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        const struct stream_consumer *consumer = group->consumers[i];
        hash = hash_bytes(buf_bytes(&consumer->name), hash ^ (uint64_t)consumer->seen_ms);
        hash = hash_bytes(bytes_of(&consumer->active_ms, sizeof(consumer->active_ms)), hash);
        hash = digest_pending(group, consumer, hash);
    }
    if (stream_count_released(group) > 0)
        hash = digest_pending(group, NULL, hash);
    return hash ^ (uint64_t)group->entries_read;
}

static uint64_t digest_entries(const struct value *value)
{
    struct stream_walk walk = stream_walk_begin(value, (struct stream_id){0}, STREAM_ID_MAX, false);
    struct stream_entry entry;
    uint64_t hash = value->count;
    while (stream_next(&walk, &entry)) {
        walk.row.is_transient = true; /* The first step has set the cursor. */
        hash = digest_id(entry.id, hash);
        for (uint32_t i = entry.pair_count; i > 0; i--) {
            struct stream_text field, text;
            stream_entry_next_pair(&entry, &field, &text);
            hash = hash_bytes(field.bytes, hash_bytes(text.bytes, hash));
        }
    }
    return hash;
}

static uint64_t compute_digest(const struct value *value, enum digest_scope scope)
{
    const struct stream *stream = as_stream(value);
    uint64_t hash = digest_entries(value);
    if (scope == DIGEST_ELEMENTS || !stream_load_groups(value) || !stream_load_history(value))
        return hash;
    hash = hash_bytes(bytes_of(&stream->entries_added, sizeof(stream->entries_added)), hash);
    hash = digest_id(stream->last_id, digest_id(stream->max_deleted_id, hash));
    for (uint32_t i = 0; i < stream->group_count; i++)
        hash = digest_group(stream->groups[i], hash);
    return hash ^ message_history_digest(stream->history);
}

static uint64_t count_pending_of_consumer(const struct stream_group *group, uint32_t number)
{
    uint64_t count = 0;
    struct stream_pending_walk walk = stream_pending_walk_begin(group, NULL, (struct stream_id){0});
    for (struct stream_pending pending; stream_pending_next(&walk, &pending);)
        count += pending.consumer == number;
    return count;
}

static void check_group(const struct stream_group *group, uint32_t first_unused)
{
    id_map_check(&group->pending);
    ASSERT(group->number < first_unused);
    for (uint32_t i = 0; i < group->consumer_count; i++) {
        ASSERT(group->consumers[i]->number > 0 && group->consumers[i]->number < first_unused);
        id_map_check(&group->consumers[i]->pending);
    }
    ASSERT(count_pending_of_consumer(group, 0) == stream_count_released(group));
}

static void check_invariants(const struct value *value)
{
    const struct stream *stream = as_stream(value);
    struct stream_walk walk = stream_walk_begin(value, (struct stream_id){0}, STREAM_ID_MAX, false);
    struct stream_walk back = stream_walk_begin(value, (struct stream_id){0}, STREAM_ID_MAX, true);
    struct stream_entry entry;
    struct stream_id last = {0};
    uint32_t count = 0, count_back = 0;
    for (; stream_next(&walk, &entry); count++) {
        ASSERT(count == 0 || stream_id_compare(last, entry.id) < 0);
        last = entry.id;
    }
    while (stream_next(&back, &entry))
        count_back++;
    ASSERT(count == value->count && count_back == count);
    ASSERT(stream_id_compare(last, stream->last_id) <= 0);
    id_map_check(&stream->nodes);
    if (value_is_paged(value))
        paged_check(stream_paged_of(value));
    bool is_loaded = stream_load_groups(value) && stream_load_history(value);
    ASSERT(is_loaded && has_counted_rows(stream));
    for (uint32_t i = 0; i < stream->group_count; i++)
        check_group(stream->groups[i], stream->first_unused);
    message_history_check(stream->history);
}

static bool may_have_groups(const struct value *value)
{
    return as_stream(value)->group_count > 0 || value_is_paged(value);
}

const struct type stream_type = {
    .name = "stream",
    .may_be_empty = true,
    .content_offset = offsetof(struct stream, nodes.chunks),
    .create = stream_create,
    .free = stream_free,
    .memory = allocated_size,
    .copy = copy,
    .encoding = encoding_name,
    .inline_size = inline_size,
    .encode_inline = encode_inline,
    .decode_inline = decode_inline,
    .encode_head = encode_head,
    .decode_head = decode_head,
    .create_head = create_head,
    .emit = append_element_rows,
    .has_named_parts = may_have_groups,
    .append_piece = stream_append_piece,
    .begin_load = begin_load,
    .load_row = load_row,
    .finish_load = finish_load,
    .digest = compute_digest,
    .check = check_invariants,
    .paged = &stream_paged_type,
};
