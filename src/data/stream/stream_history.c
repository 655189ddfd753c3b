/* The message history of a stream (XADD IDMP), and its rows. See stream_history.h. */
#include "data/stream/stream_history.h"

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "data/stream/stream_internal.h"
#include "data/stream/stream_paged.h"

enum {
    PRODUCER_KEY = 5,
    MESSAGE_KEY = 9,
    MESSAGE_HEAD = 4 + 16 + 8,
    BUCKETS_MIN = 16,
};

#define OF_ALL(node)      ((struct message *)((char *)(node)-offsetof(struct message, in_all)))
#define OF_PRODUCER(node) ((struct message *)((char *)(node)-offsetof(struct message, of_producer)))

struct message_history *message_history_new(void)
{
    struct message_history *history = mem_zero(sizeof(*history));
    history->duration_s = STREAM_IDMP_DURATION_DEFAULT;
    history->size_max = STREAM_IDMP_SIZE_DEFAULT;
    list_init(&history->messages);
    return history;
}

static size_t producer_memory(const struct producer *producer)
{
    return mem_size(producer) + mem_size(producer->name.data);
}

static void producer_free(struct producer *producer)
{
    buf_free(&producer->name);
    mem_free(producer);
}

void message_history_free(struct message_history *history)
{
    struct list *node, *after;
    if (history == NULL)
        return;
    LIST_FOR_EACH(node, after, &history->messages) {
        mem_free(OF_ALL(node));
    }
    for (uint32_t i = 0; i < history->producer_count; i++)
        producer_free(history->producers[i]);
    mem_free(history->producers);
    mem_free(history->buckets);
    buf_free(&history->by_number);
    mem_free(history);
}

size_t message_history_memory(const struct message_history *history)
{
    return history == NULL ? 0 : mem_size(history) + history->memory;
}

/* ---- producers ---- */

static uint32_t producer_index(const struct message_history *history, struct bytes name,
                               bool *exists)
{
    uint32_t from = 0, to = history->producer_count;
    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        if (bytes_compare(buf_bytes(&history->producers[middle]->name), name) < 0)
            from = middle + 1;
        else
            to = middle;
    }
    *exists = from < history->producer_count &&
              bytes_equal(buf_bytes(&history->producers[from]->name), name);
    return from;
}

static struct producer *find_producer(const struct message_history *history, struct bytes name)
{
    bool exists;
    uint32_t at = producer_index(history, name, &exists);
    return exists ? history->producers[at] : NULL;
}

static void make_room_for_producer(struct message_history *history)
{
    if (history->producer_count < history->producer_capacity)
        return;
    history->memory -= mem_size(history->producers);
    history->producer_capacity =
        history->producer_capacity == 0 ? 2 : 2 * history->producer_capacity;
    history->producers =
        mem_realloc(history->producers, history->producer_capacity * sizeof(*history->producers));
    history->memory += mem_size(history->producers);
}

static struct producer *insert_producer(struct message_history *history, uint32_t number,
                                        struct bytes name)
{
    bool exists;
    uint32_t at = producer_index(history, name, &exists);
    ASSERT(!exists);
    make_room_for_producer(history);
    struct producer *producer = mem_zero(sizeof(*producer));
    producer->number = number;
    buf_append(&producer->name, name);
    list_init(&producer->messages);
    memmove(history->producers + at + 1, history->producers + at,
            (history->producer_count - at) * sizeof(*history->producers));
    history->producers[at] = producer;
    history->producer_count++;
    history->memory += producer_memory(producer);
    return producer;
}

static void remove_producer(struct message_history *history, struct producer *producer)
{
    bool exists;
    uint32_t at = producer_index(history, buf_bytes(&producer->name), &exists);
    ASSERT(exists && producer->count == 0);
    history->producer_count--;
    memmove(history->producers + at, history->producers + at + 1,
            (history->producer_count - at) * sizeof(*history->producers));
    history->memory -= producer_memory(producer);
    producer_free(producer);
}

/* ---- messages ---- */

/* Hashes a message name. Clients do not know the seed, so they cannot construct many names that
 * fall into the same bucket. */
static uint64_t hash_message_name(const struct producer *producer, struct bytes name,
                                  const struct type_env *env)
{
    return hash_bytes(name, env->hash_seed ^ (uint64_t)producer->number << 32);
}

static struct bytes message_name(const struct message *message)
{
    return bytes_of(message->name, message->size);
}

static struct message *find_message(const struct message_history *history,
                                    const struct producer *producer, struct bytes name,
                                    const struct type_env *env)
{
    if (history->bucket_count == 0)
        return NULL;
    uint64_t hash = hash_message_name(producer, name, env);
    struct message *message = history->buckets[hash & (history->bucket_count - 1)];
    while (message != NULL && (message->hash != hash || message->producer != producer ||
                               !bytes_equal(message_name(message), name)))
        message = message->next;
    return message;
}

static void add_to_bucket(struct message_history *history, struct message *message)
{
    struct message **bucket = &history->buckets[message->hash & (history->bucket_count - 1)];
    message->next = *bucket;
    *bucket = message;
}

static void grow_buckets(struct message_history *history)
{
    struct list *node, *after;
    if (history->count < history->bucket_count)
        return;
    history->memory -= mem_size(history->buckets);
    mem_free(history->buckets);
    history->bucket_count = history->bucket_count == 0 ? BUCKETS_MIN : 2 * history->bucket_count;
    history->buckets = mem_zero(history->bucket_count * sizeof(*history->buckets));
    history->memory += mem_size(history->buckets);
    LIST_FOR_EACH(node, after, &history->messages) {
        add_to_bucket(history, OF_ALL(node));
    }
}

/* Adds a message to the history. Its number must be above all others, and `hash` must be the result
 * of hash_message_name. */
static struct message *insert_message(struct message_history *history, struct producer *producer,
                                      uint64_t number, struct stream_id id, int64_t added_ms,
                                      struct bytes name, uint64_t hash)
{
    grow_buckets(history);
    struct message *message = mem_alloc(sizeof(*message) + name.size);
    *message = (struct message){.producer = producer,
                                .number = number,
                                .hash = hash,
                                .id = id,
                                .added_ms = added_ms,
                                .size = (uint32_t)name.size};
    memcpy(message->name, name.data, name.size);
    list_push_back(&history->messages, &message->in_all);
    list_push_back(&producer->messages, &message->of_producer);
    add_to_bucket(history, message);
    producer->count++;
    history->count++;
    history->memory += mem_size(message);
    return message;
}

static void remove_from_bucket(struct message_history *history, const struct message *message)
{
    struct message **at = &history->buckets[message->hash & (history->bucket_count - 1)];
    while (*at != message)
        at = &(*at)->next;
    *at = message->next;
}

/* ---- rows ---- */

static void encode_message_key(uint8_t key[MESSAGE_KEY], uint64_t number)
{
    key[0] = STREAM_ROW_MESSAGE;
    put_be64(key + 1, number);
}

static void encode_producer_key(uint8_t key[PRODUCER_KEY], uint32_t number)
{
    key[0] = STREAM_ROW_PRODUCER;
    put_be32(key + 1, number);
}

static void put_producer(struct edit *edit, const struct producer *producer)
{
    uint8_t key[PRODUCER_KEY];
    encode_producer_key(key, producer->number);
    stream_put_row(edit, bytes_of(key, sizeof(key)), buf_bytes(&producer->name));
}

static void put_message(struct edit *edit, const struct message *message)
{
    uint8_t key[MESSAGE_KEY];
    struct buf value = {0};
    encode_message_key(key, message->number);
    uint8_t *at = buf_extend(&value, MESSAGE_HEAD);
    put_le32(at, message->producer->number);
    put_le64(at + 4, message->id.ms);
    put_le64(at + 12, message->id.seq);
    put_le64(at + 20, (uint64_t)message->added_ms);
    buf_append(&value, message_name(message));
    stream_put_row(edit, bytes_of(key, sizeof(key)), buf_bytes(&value));
    buf_free(&value);
}

void message_history_append_rows(const struct value *value, struct buf *rows)
{
    const struct message_history *history = as_stream(value)->history;
    struct edit edit = {.value = &as_stream(value)->value, .rows = rows};
    struct list *node, *after;
    if (history == NULL)
        return;
    for (uint32_t i = 0; i < history->producer_count; i++)
        put_producer(&edit, history->producers[i]);
    LIST_FOR_EACH(node, after, &history->messages) {
        put_message(&edit, OF_ALL(node));
    }
}

void message_history_encode_head(const struct message_history *history, bool is_head,
                                 struct buf *out)
{
    uint8_t *at = buf_extend(out, MESSAGE_HISTORY_HEAD_SIZE);
    put_le32(at, history->duration_s);
    put_le32(at + 4, history->size_max);
    put_le64(at + 8, history->added);
    put_le64(at + 16, history->duplicates);
    put_le32(at + 24, is_head ? history->expected_producers : history->producer_count);
    put_le32(at + 28, is_head ? history->expected_messages : history->count);
}

struct message_history *message_history_decode_head(const uint8_t *head)
{
    uint32_t duration_s = get_le32(head), size_max = get_le32(head + 4);
    if (duration_s < 1 || duration_s > STREAM_IDMP_DURATION_MAX || size_max < 1 ||
        size_max > STREAM_IDMP_SIZE_MAX)
        return NULL;
    struct message_history *history = message_history_new();
    history->duration_s = duration_s;
    history->size_max = size_max;
    history->added = get_le64(head + 8);
    history->duplicates = get_le64(head + 16);
    history->expected_producers = get_le32(head + 24);
    history->expected_messages = get_le32(head + 28);
    return history;
}

static struct producer *find_loaded_producer(const struct message_history *history, uint32_t number)
{
    struct producer **items = (void *)history->by_number.data;
    size_t from = 0, to = history->by_number.size / sizeof(*items);
    while (from < to) {
        size_t middle = from + (to - from) / 2;
        if (items[middle]->number == number)
            return items[middle];
        if (items[middle]->number < number)
            from = middle + 1;
        else
            to = middle;
    }
    return NULL;
}

bool message_history_load_producer(struct message_history *history, struct bytes element,
                                   struct bytes row_value, uint32_t first_unused)
{
    if (history == NULL || element.size != PRODUCER_KEY || row_value.size == 0 ||
        find_producer(history, row_value) != NULL || get_be32(element.data + 1) >= first_unused)
        return false;
    struct producer *producer = insert_producer(history, get_be32(element.data + 1), row_value);
    buf_append(&history->by_number, bytes_of(&producer, sizeof(producer)));
    return true;
}

static bool is_highest_number(const struct message_history *history, uint64_t number)
{
    return list_is_empty(&history->messages) || OF_ALL(history->messages.prev)->number < number;
}

bool message_history_load_message(struct message_history *history, struct bytes element,
                                  struct bytes row_value, const struct type_env *env)
{
    if (history == NULL || element.size != MESSAGE_KEY || row_value.size <= MESSAGE_HEAD)
        return false;
    uint64_t number = get_be64(element.data + 1);
    struct producer *producer = find_loaded_producer(history, get_le32(row_value.data));
    struct bytes name = bytes_of(row_value.data + MESSAGE_HEAD, row_value.size - MESSAGE_HEAD);
    struct stream_id id = {get_le64(row_value.data + 4), get_le64(row_value.data + 12)};
    if (producer == NULL || producer->count == history->size_max || number >= history->added ||
        !is_highest_number(history, number) || find_message(history, producer, name, env) != NULL)
        return false;
    (void)insert_message(history, producer, number, id, (int64_t)get_le64(row_value.data + 20),
                         name, hash_message_name(producer, name, env));
    return true;
}

bool message_history_finish_load(struct message_history *history)
{
    if (history == NULL)
        return true;
    buf_free(&history->by_number);
    for (uint32_t i = 0; i < history->producer_count; i++) {
        if (history->producers[i]->count == 0)
            return false;
    }
    return history->producer_count == history->expected_producers &&
           history->count == history->expected_messages;
}

/* The rows are loaded into a second history, so the stream does not change if a fault fails. */
bool stream_load_history(const struct value *value)
{
    struct stream *stream = as_stream(value);
    struct stream_paging *paging = stream->paging;
    if (paging == NULL || paging->has_history)
        return true;
    struct message_history *loaded = message_history_copy(stream->history);
    loaded->expected_producers = stream->history->expected_producers;
    loaded->expected_messages = stream->history->expected_messages;
    struct paged_cursor cursor = stream_seek_kind(paging, STREAM_ROW_PRODUCER);
    bool is_valid = true;
    for (struct paged_row row; is_valid && paged_next(&cursor, &row);)
        is_valid =
            row.key.data[0] == STREAM_ROW_PRODUCER
                ? message_history_load_producer(loaded, row.key, row.value, stream->first_unused)
                : message_history_load_message(loaded, row.key, row.value, &paging->env);
    paging->has_history =
        stream_check_loaded(paging, is_valid && message_history_finish_load(loaded));
    message_history_free(paging->has_history ? stream->history : loaded);
    if (paging->has_history)
        stream->history = loaded;
    return paging->has_history;
}

/* ---- changing ---- */

static struct message_history *get_or_create_history(struct edit *edit)
{
    struct stream *stream = as_stream(edit->value);
    if (stream->history == NULL)
        stream->history = message_history_new();
    return stream->history;
}

static void remove_message(struct edit *edit, struct message_history *history,
                           struct message *message)
{
    uint8_t key[MESSAGE_KEY], owner_key[PRODUCER_KEY];
    struct producer *producer = message->producer;
    encode_message_key(key, message->number);
    stream_delete_row(edit, bytes_of(key, sizeof(key)));
    remove_from_bucket(history, message);
    list_remove(&message->in_all);
    list_remove(&message->of_producer);
    history->count--;
    history->memory -= mem_size(message);
    mem_free(message);
    if (--producer->count > 0)
        return;
    encode_producer_key(owner_key, producer->number);
    stream_delete_row(edit, bytes_of(owner_key, sizeof(owner_key)));
    remove_producer(history, producer);
}

static bool is_expired(const struct message_history *history, const struct message *message,
                       int64_t now_ms)
{
    return now_ms - message->added_ms >= (int64_t)history->duration_s * 1000;
}

static void remove_expired_messages(struct edit *edit, struct message_history *history,
                                    int64_t now_ms)
{
    while (!list_is_empty(&history->messages)) {
        struct message *message = OF_ALL(history->messages.next);
        if (!is_expired(history, message, now_ms))
            return;
        remove_message(edit, history, message);
    }
}

bool stream_message_find(const struct edit *edit, struct bytes producer, struct bytes name,
                         int64_t now_ms, struct stream_id *id)
{
    (void)stream_load_history(edit->value);
    const struct message_history *history = as_stream(edit->value)->history;
    const struct producer *owner = history == NULL ? NULL : find_producer(history, producer);
    const struct message *message =
        owner == NULL ? NULL : find_message(history, owner, name, edit->env);
    if (message == NULL || is_expired(history, message, now_ms))
        return false;
    *id = message->id;
    return true;
}

uint64_t stream_visit_messages(const struct value *value,
                               void (*visit)(void *ctx, struct bytes producer, struct bytes name,
                                             struct stream_id id),
                               void *ctx)
{
    if (!stream_load_history(value) || as_stream(value)->history == NULL)
        return 0;
    const struct message_history *history = as_stream(value)->history;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &history->messages) {
        const struct message *message = OF_ALL(node);
        visit(ctx, buf_bytes(&message->producer->name), message_name(message), message->id);
    }
    return history->count;
}

void stream_message_add(struct edit *edit, struct bytes producer, struct bytes name,
                        struct stream_id id, int64_t now_ms)
{
    ASSERT(producer.size > 0 && name.size > 0);
    if (!stream_load_history(edit->value))
        return;
    struct stream *stream = as_stream(edit->value);
    struct message_history *history = get_or_create_history(edit);
    remove_expired_messages(edit, history, now_ms);
    struct producer *owner = find_producer(history, producer);
    if (owner == NULL) {
        owner = insert_producer(history, stream->first_unused++, producer);
        put_producer(edit, owner);
    }
    ASSERT(find_message(history, owner, name, edit->env) == NULL);
    struct message *message = insert_message(history, owner, history->added++, id, now_ms, name,
                                             hash_message_name(owner, name, edit->env));
    put_message(edit, message);
    while (owner->count > history->size_max)
        remove_message(edit, history, OF_PRODUCER(owner->messages.next));
}

void stream_message_count_duplicate(struct edit *edit)
{
    get_or_create_history(edit)->duplicates++;
}

void stream_raise_message_totals(struct edit *edit, uint64_t added, uint64_t duplicates)
{
    if (added == 0 && duplicates == 0)
        return;
    struct message_history *history = get_or_create_history(edit);
    history->added = added > history->added ? added : history->added;
    history->duplicates = duplicates > history->duplicates ? duplicates : history->duplicates;
}

bool stream_configure_message_history(struct edit *edit, uint32_t duration_s, uint32_t size_max)
{
    ASSERT(duration_s >= 1 && duration_s <= STREAM_IDMP_DURATION_MAX);
    ASSERT(size_max >= 1 && size_max <= STREAM_IDMP_SIZE_MAX);
    struct stream_message_history_info info = stream_message_history_info(edit->value, 0);
    if (info.duration_s == duration_s && info.size_max == size_max)
        return false;
    struct message_history *history = get_or_create_history(edit);
    while (!list_is_empty(&history->messages))
        remove_message(edit, history, OF_ALL(history->messages.next));
    history->duration_s = duration_s;
    history->size_max = size_max;
    return true;
}

void stream_message_digest(const struct bytes *pairs, uint32_t pair_count,
                           uint8_t digest[STREAM_MESSAGE_DIGEST])
{
    uint64_t sums[2] = {0};
    for (uint32_t i = 0; i < pair_count; i++) {
        for (uint64_t lane = 0; lane < 2; lane++)
            sums[lane] +=
                hash_bytes(pairs[2 * i + 1], hash_bytes(pairs[2 * i], 0x1d3a5c0f9e8b7246 + lane));
    }
    put_le64(digest, sums[0]);
    put_le64(digest + 8, sums[1]);
}

/* ---- info, copy, digest, check ---- */

/* Counts the messages that are not expired, and the producers that have such messages. Expired
 * messages stay in memory until the next message is added. */
static void count_unexpired(const struct message_history *history, int64_t now_ms,
                            struct stream_message_history_info *info)
{
    for (uint32_t i = 0; i < history->producer_count; i++) {
        const struct producer *producer = history->producers[i];
        const struct message *newest = OF_PRODUCER(producer->messages.prev);
        info->producers += !is_expired(history, newest, now_ms);
    }
    info->messages = history->count;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &history->messages) {
        if (!is_expired(history, OF_ALL(node), now_ms))
            return;
        info->messages--;
    }
}

struct stream_message_history_info stream_message_history_info(const struct value *value,
                                                               int64_t now_ms)
{
    (void)stream_load_history(value);
    const struct message_history *history = as_stream(value)->history;
    struct stream_message_history_info info = {.duration_s = STREAM_IDMP_DURATION_DEFAULT,
                                               .size_max = STREAM_IDMP_SIZE_DEFAULT};
    if (history == NULL)
        return info;
    info.duration_s = history->duration_s;
    info.size_max = history->size_max;
    info.added = history->added;
    info.duplicates = history->duplicates;
    count_unexpired(history, now_ms, &info);
    return info;
}

struct message_history *message_history_copy(const struct message_history *history)
{
    if (history == NULL)
        return NULL;
    struct message_history *twin = message_history_new();
    struct list *node, *after;
    twin->duration_s = history->duration_s;
    twin->size_max = history->size_max;
    twin->added = history->added;
    twin->duplicates = history->duplicates;
    for (uint32_t i = 0; i < history->producer_count; i++)
        (void)insert_producer(twin, history->producers[i]->number,
                              buf_bytes(&history->producers[i]->name));
    LIST_FOR_EACH(node, after, &history->messages) {
        const struct message *message = OF_ALL(node);
        (void)insert_message(twin, find_producer(twin, buf_bytes(&message->producer->name)),
                             message->number, message->id, message->added_ms, message_name(message),
                             message->hash);
    }
    return twin;
}

uint64_t message_history_digest(const struct message_history *history)
{
    struct list *node, *after;
    if (history == NULL)
        return 0;
    uint64_t numbers[] = {history->duration_s, history->size_max, history->added,
                          history->duplicates};
    uint64_t hash = hash_bytes(bytes_of(numbers, sizeof(numbers)), history->producer_count);
    LIST_FOR_EACH(node, after, &history->messages) {
        const struct message *message = OF_ALL(node);
        uint64_t owner[] = {message->number, message->id.ms, message->id.seq,
                            (uint64_t)message->added_ms, message->producer->number};
        hash = hash_bytes(bytes_of(owner, sizeof(owner)), hash);
        hash = hash_bytes(message_name(message), hash);
        hash = hash_bytes(buf_bytes(&message->producer->name), hash);
    }
    return hash;
}

static void check_producer(const struct producer *producer, uint32_t size_max)
{
    struct list *node, *after;
    uint64_t last = 0;
    uint32_t count = 0;
    LIST_FOR_EACH(node, after, &producer->messages) {
        const struct message *message = OF_PRODUCER(node);
        ASSERT(message->producer == producer && (count == 0 || message->number > last));
        last = message->number;
        count++;
    }
    ASSERT(count == producer->count && count >= 1 && count <= size_max);
}

void message_history_check(const struct message_history *history)
{
    struct list *node, *after;
    uint64_t last = 0;
    uint32_t count = 0, of_producers = 0, in_buckets = 0;
    if (history == NULL)
        return;
    LIST_FOR_EACH(node, after, &history->messages) {
        const struct message *message = OF_ALL(node);
        ASSERT(message->number < history->added && (count == 0 || message->number > last));
        last = message->number;
        count++;
    }
    for (uint32_t i = 0; i < history->bucket_count; i++) {
        for (const struct message *message = history->buckets[i]; message != NULL;
             message = message->next)
            in_buckets++;
    }
    for (uint32_t i = 0; i < history->producer_count; i++) {
        ASSERT(i == 0 || bytes_compare(buf_bytes(&history->producers[i - 1]->name),
                                       buf_bytes(&history->producers[i]->name)) < 0);
        check_producer(history->producers[i], history->size_max);
        of_producers += history->producers[i]->count;
    }
    ASSERT(count == history->count && of_producers == count && in_buckets == count);
}
