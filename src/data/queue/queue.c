/* The head and the settings of a queue, and its struct type. */
#include "base/codec/fields.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "data/queue/queue_internal.h"

enum {
    FLAG_FIFO = 1 << 0,
    FLAG_BY_CONTENT = 1 << 1,
    FLAG_IN_GROUP = 1 << 2,
    FLAG_THROUGHPUT = 1 << 3,
    FLAG_ENCRYPTION = 1 << 4,
    FLAG_PREFERS_GROUPS = 1 << 5,
    FLAGS_END = 1 << 6,
};

/* ---- attributes ---- */

struct queue_attributes queue_default_attributes(int64_t now_ms)
{
    return (struct queue_attributes){
        .created_ms = now_ms,
        .modified_ms = now_ms,
        .visibility_seconds = 30,
        .retention_seconds = 4 * 24 * 60 * 60,
        .message_size_max = 1 << 20,
        .has_managed_encryption = true,
    };
}

void queue_init(struct edit *edit, const struct queue_attributes *attributes, uint64_t secret)
{
    struct queue_value *queue = queue_of_edit(edit);
    ASSERT(queue->length == 0);
    queue->attributes = *attributes;
    queue->secret = secret;
}

const struct queue_attributes *queue_attributes(const struct value *queue)
{
    return &queue_of(queue)->attributes;
}

void queue_set_attributes(struct edit *edit, const struct queue_attributes *attributes)
{
    struct queue_value *queue = queue_of_edit(edit);
    ASSERT(attributes->is_fifo == queue->attributes.is_fifo);
    bool expires_earlier = attributes->retention_seconds < queue->attributes.retention_seconds;
    queue->attributes = *attributes;
    if (expires_earlier)
        queue_note_oldest(queue);
}

uint64_t queue_secret(const struct value *queue)
{
    return queue_of(queue)->secret;
}

uint64_t queue_next_sequence(const struct value *queue)
{
    return queue_of(queue)->next_sequence;
}

static void encode_head(const struct value *value, struct buf *out)
{
    const struct queue_value *queue = queue_of(value);
    const struct queue_attributes *attributes = &queue->attributes;
    put_u8(out, (attributes->is_fifo ? FLAG_FIFO : 0) |
                    (attributes->deduplicates_by_content ? FLAG_BY_CONTENT : 0) |
                    (attributes->deduplicates_in_group ? FLAG_IN_GROUP : 0) |
                    (attributes->limits_throughput_by_group ? FLAG_THROUGHPUT : 0) |
                    (attributes->has_managed_encryption ? FLAG_ENCRYPTION : 0) |
                    (queue->prefers_groups ? FLAG_PREFERS_GROUPS : 0));
    put_u64(out, (uint64_t)attributes->created_ms);
    put_u64(out, (uint64_t)attributes->modified_ms);
    put_u64(out, (uint64_t)attributes->purged_ms);
    put_u32(out, attributes->visibility_seconds);
    put_u32(out, attributes->retention_seconds);
    put_u32(out, attributes->delay_seconds);
    put_u32(out, attributes->wait_seconds);
    put_u32(out, attributes->message_size_max);
    put_u32(out, attributes->receive_count_max);
    put_u64(out, queue->secret);
    put_u64(out, queue->next_sequence);
    put_u32(out, queue->length);
    put_u64(out, (uint64_t)queue->due_ms);
}

static bool read_head(struct queue_value *queue, struct fields *fields)
{
    struct queue_attributes *attributes = &queue->attributes;
    uint8_t flags = read_u8(fields);
    attributes->is_fifo = (flags & FLAG_FIFO) != 0;
    attributes->deduplicates_by_content = (flags & FLAG_BY_CONTENT) != 0;
    attributes->deduplicates_in_group = (flags & FLAG_IN_GROUP) != 0;
    attributes->limits_throughput_by_group = (flags & FLAG_THROUGHPUT) != 0;
    attributes->has_managed_encryption = (flags & FLAG_ENCRYPTION) != 0;
    queue->prefers_groups = (flags & FLAG_PREFERS_GROUPS) != 0;
    attributes->created_ms = (int64_t)read_u64(fields);
    attributes->modified_ms = (int64_t)read_u64(fields);
    attributes->purged_ms = (int64_t)read_u64(fields);
    attributes->visibility_seconds = read_u32(fields);
    attributes->retention_seconds = read_u32(fields);
    attributes->delay_seconds = read_u32(fields);
    attributes->wait_seconds = read_u32(fields);
    attributes->message_size_max = read_u32(fields);
    attributes->receive_count_max = read_u32(fields);
    queue->secret = read_u64(fields);
    queue->next_sequence = read_u64(fields);
    queue->length = read_u32(fields);
    queue->due_ms = (int64_t)read_u64(fields);
    return !fields->is_short && flags < FLAGS_END && queue_is_time(attributes->created_ms) &&
           queue_is_time(attributes->modified_ms) && queue_is_time(attributes->purged_ms) &&
           queue_is_time(queue->due_ms) && attributes->retention_seconds > 0 &&
           queue->length <= QUEUE_MESSAGES_MAX;
}

static bool decode_head(struct value *value, struct bytes bytes)
{
    struct queue_value *queue = (struct queue_value *)value;
    struct fields fields = fields_of(bytes);
    return read_head(queue, &fields) && fields_are_complete(&fields) &&
           queue->length <= value->count / PART_COUNT;
}

/* ---- settings ---- */

struct setting_key {
    uint8_t data[2 + QUEUE_SETTING_NAME_MAX];
};

static struct bytes key_of_setting(struct setting_key *key, int kind, struct bytes name)
{
    ASSERT(name.size <= QUEUE_SETTING_NAME_MAX);
    key->data[0] = ROW_SETTING;
    key->data[1] = (uint8_t)kind;
    if (name.size > 0)
        memcpy(key->data + 2, name.data, name.size);
    return bytes_of(key->data, 2 + name.size);
}

/* Returns the number of element rows before the settings of this kind. */
static uint64_t rank_of_settings(const struct value *queue, int kind)
{
    const uint8_t prefix[] = {ROW_SETTING, (uint8_t)kind};
    return paged_rank(queue_of(queue)->paged, PAGED_ELEMENTS, bytes_of(prefix, sizeof(prefix)));
}

bool queue_get_setting(const struct value *queue, enum queue_setting kind, struct bytes name,
                       struct bytes *text)
{
    struct setting_key key;
    return paged_get(queue_of(queue)->paged, PAGED_ELEMENTS, key_of_setting(&key, (int)kind, name),
                     text);
}

uint64_t queue_count_settings(const struct value *queue, enum queue_setting kind)
{
    uint64_t first = rank_of_settings(queue, (int)kind);
    uint64_t end = rank_of_settings(queue, (int)kind + 1);
    return end > first ? end - first : 0;
}

bool queue_setting_at(const struct value *queue, enum queue_setting kind, uint64_t index,
                      struct bytes *name, struct bytes *text)
{
    struct paged_row row;
    uint64_t rank = rank_of_settings(queue, (int)kind) + index;
    if (!paged_at(queue_of(queue)->paged, PAGED_ELEMENTS, rank, &row) ||
        row.key.data[0] != ROW_SETTING || row.key.data[1] != kind)
        return false;
    *name = bytes_of(row.key.data + 2, row.key.size - 2);
    *text = row.value;
    return true;
}

void queue_put_setting(struct edit *edit, enum queue_setting kind, struct bytes name,
                       struct bytes text)
{
    struct setting_key key;
    queue_put_row(edit, key_of_setting(&key, (int)kind, name), text);
}

bool queue_delete_setting(struct edit *edit, enum queue_setting kind, struct bytes name)
{
    struct setting_key key;
    return queue_delete_row(edit, key_of_setting(&key, (int)kind, name));
}

void queue_save_settings(const struct value *queue, struct buf *saved)
{
    const uint8_t prefix = ROW_SETTING;
    struct paged_cursor cursor =
        paged_seek(queue_of(queue)->paged, PAGED_ELEMENTS, bytes_of(&prefix, 1));
    encode_head(queue, saved);
    for (struct paged_row row; paged_next(&cursor, &row);) {
        put_sized(saved, row.key);
        put_sized(saved, row.value);
    }
}

void queue_restore_settings(struct edit *edit, struct bytes saved)
{
    struct queue_value *queue = queue_of_edit(edit);
    struct fields fields = fields_of(saved);
    ASSERT(queue->value.count == 0);
    bool is_valid = read_head(queue, &fields);
    ASSERT(is_valid);
    queue->length = 0;
    queue->due_ms = 0;
    while (fields.rest.size > 0) {
        struct bytes key = read_sized(&fields);
        queue_put_row(edit, key, read_sized(&fields));
    }
}

/* ---- struct type ---- */

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    (void)env;
    struct queue_value *queue = (struct queue_value *)head;
    queue->paged = paged;
    queue->value.form = VALUE_FORM_PAGED;
    return head;
}

static struct paged *paged_of(const struct value *value)
{
    return queue_of(value)->paged;
}

static const struct paged_type PAGED_QUEUE = {
    .order_count = ORDER_COUNT,
    .derive = queue_derive,
    .is_valid_derived = queue_is_valid_derived,
    .adopt = adopt,
    .paged_of = paged_of,
};

static struct value *create_head(uint32_t count)
{
    struct queue_value *queue = mem_alloc(sizeof(*queue));
    *queue = (struct queue_value){
        .value = {.count = count, .type = TYPE_QUEUE, .form = VALUE_FORM_HEAD},
        .attributes = queue_default_attributes(0),
        .next_sequence = 1,
    };
    return &queue->value;
}

static struct value *create(const struct type_env *env)
{
    return adopt(create_head(0), paged_new(&PAGED_QUEUE), env);
}

static void free_value(struct value *value)
{
    paged_free(paged_of(value));
    mem_free(value);
}

static size_t memory(const struct value *value)
{
    return mem_size(value) + (value_is_paged(value) ? paged_memory(paged_of(value)) : 0);
}

static struct paged_cursor begin_visit(const struct value *value)
{
    struct paged_cursor cursor = paged_seek_rank(paged_of(value), PAGED_ELEMENTS, 0);
    cursor.is_transient = true;
    return cursor;
}

static struct value *copy(const struct value *value)
{
    struct queue_value *twin = mem_alloc(sizeof(*twin));
    *twin = *queue_of(value);
    twin->value = (struct value){.type = TYPE_QUEUE, .form = VALUE_FORM_PAGED};
    twin->paged = paged_new(&PAGED_QUEUE);
    struct edit edit = {.value = &twin->value};
    struct paged_cursor cursor = begin_visit(value);
    for (struct paged_row row; paged_next(&cursor, &row);)
        queue_put_row(&edit, row.key, row.value);
    return edit.value;
}

static const char *encoding(const struct value *value)
{
    (void)value;
    return "paged";
}

/* A queue always has element rows. */
static size_t inline_size(const struct value *value)
{
    (void)value;
    return VALUE_INLINE_MAX + 1;
}

static struct value *decode_inline(struct bytes bytes, const struct type_env *env)
{
    (void)bytes;
    (void)env;
    return NULL;
}

static int64_t due_ms(const struct value *value)
{
    return queue_of(value)->due_ms;
}

/* Ids and times differ between two servers, so DIGEST_ELEMENTS covers only the bodies. */
static uint64_t digest(const struct value *value, enum digest_scope scope)
{
    struct paged_cursor cursor = begin_visit(value);
    struct buf head = {0};
    if (scope == DIGEST_EVERYTHING)
        encode_head(value, &head);
    uint64_t hash = hash_bytes(buf_bytes(&head), 0);
    buf_free(&head);
    for (struct paged_row row; paged_next(&cursor, &row);) {
        struct queue_content content;
        if (scope == DIGEST_EVERYTHING)
            hash = hash_bytes(row.value, hash_bytes(row.key, hash));
        else if (row.key.data[0] == ROW_MESSAGE && row.key.data[row.key.size - 1] == PART_CONTENT &&
                 queue_decode_content(row.value, &content))
            hash += hash_bytes(content.body, 0);
    }
    return hash;
}

static void check(const struct value *value)
{
    if (!value_is_paged(value))
        return;
    paged_check(paged_of(value));
    ASSERT(queue_is_consistent(queue_of(value)));
}

const struct type queue_type = {
    .name = "queue",
    .may_be_empty = true,
    .create = create,
    .free = free_value,
    .memory = memory,
    .copy = copy,
    .encoding = encoding,
    .inline_size = inline_size,
    .decode_inline = decode_inline,
    .encode_head = encode_head,
    .decode_head = decode_head,
    .create_head = create_head,
    .due_ms = due_ms,
    .expire = queue_expire,
    .digest = digest,
    .check = check,
    .paged = &PAGED_QUEUE,
};
