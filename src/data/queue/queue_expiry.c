/* What expires in a queue: messages after the retention period, and deduplication ids.
 *
 * due_ms is only lowered between two calls of queue_expire, so that deleting the oldest message
 * does not move the T row of the key. */
#include "data/queue/queue_internal.h"

/* One call of queue_expire removes at most this many messages, and as many ids. */
enum { EXPIRE_SLICE = 128 };

/* ---- deduplication ids ---- */

bool queue_find_original(const struct value *value, struct bytes group, struct bytes id,
                         int64_t now_ms, struct queue_original *original)
{
    const struct queue_value *queue = queue_of(value);
    struct queue_key key;
    struct bytes row;
    int64_t expire_ms;
    queue_key_of_original(&key, &queue->attributes, group, id);
    return paged_get(queue->paged, PAGED_ELEMENTS, queue_key_bytes(&key), &row) &&
           queue_decode_original(row, original, &expire_ms) && expire_ms > now_ms;
}

void queue_put_original(struct edit *edit, struct bytes group, struct bytes id, int64_t now_ms,
                        const struct queue_original *original)
{
    struct queue_value *queue = queue_of_edit(edit);
    struct queue_key key, row;
    queue_key_of_original(&key, &queue->attributes, group, id);
    queue_encode_original(&row, original, now_ms + QUEUE_DEDUPLICATION_MS);
    queue_put_row(edit, queue_key_bytes(&key), queue_key_bytes(&row));
    queue_note_expiry(queue, now_ms + QUEUE_DEDUPLICATION_MS);
}

/* The rows of the ids are scattered, so their pages are loaded at the same time. Returns the number
 * of ids that the slice removes. */
static uint32_t load_expired_originals(struct queue_value *queue, int64_t now_ms)
{
    struct paged_cursor cursor = paged_seek_rank(queue->paged, ORDER_ORIGINALS, 0);
    struct paged_row row;
    struct bytes element;
    uint32_t count = 0;
    for (; count < EXPIRE_SLICE && paged_next(&cursor, &row) &&
           queue_expiry_of_key(row.key, &element) <= now_ms;
         count++)
        paged_expect_key(queue->paged, PAGED_ELEMENTS, element);
    paged_await_expected(queue->paged);
    return count;
}

static void expire_originals(struct edit *edit, int64_t now_ms)
{
    struct queue_value *queue = queue_of_edit(edit);
    uint32_t count = load_expired_originals(queue, now_ms);
    struct paged_row row;
    for (uint32_t i = 0; paged_at(queue->paged, ORDER_ORIGINALS, 0, &row); i++) {
        struct bytes element;
        int64_t expire_ms = queue_expiry_of_key(row.key, &element);
        if (i == count) {
            queue_note_expiry(queue, expire_ms > now_ms ? expire_ms : now_ms + 1);
            return;
        }
        struct queue_key key = {.size = element.size};
        memcpy(key.data, element.data, element.size);
        if (!queue_delete_row(edit, queue_key_bytes(&key)) && !paged_has_failed(queue->paged))
            paged_report_damage(queue->paged);
    }
}

/* ---- messages ---- */

static bool find_oldest(const struct queue_value *queue, struct queue_position *position)
{
    struct paged_row row;
    if (!paged_at(queue->paged, PAGED_ELEMENTS, 0, &row) || row.key.data[0] != ROW_MESSAGE)
        return false;
    *position = queue_position_of_element(row.key);
    return true;
}

void queue_note_oldest(struct queue_value *queue)
{
    struct queue_position oldest;
    if (find_oldest(queue, &oldest))
        queue_note_expiry(queue,
                          oldest.sent_ms + (int64_t)queue->attributes.retention_seconds * 1000);
}

static uint32_t expire_messages(struct edit *edit, int64_t now_ms)
{
    struct queue_value *queue = queue_of_edit(edit);
    int64_t until_ms = queue_expired_until_ms(queue, now_ms);
    struct queue_position oldest;
    struct queue_message message;
    uint32_t count = 0;
    for (; count < EXPIRE_SLICE && find_oldest(queue, &oldest) && oldest.sent_ms <= until_ms &&
           queue_read_message(queue, oldest, &message);
         count++)
        queue_remove(edit, &message);
    queue_note_oldest(queue);
    return count;
}

/* If more has expired than a slice, the rest is due in the next millisecond, so that no single
 * request removes all of it. The functions that find messages skip the rest. */
uint32_t queue_expire(struct edit *edit, int64_t now_ms)
{
    struct queue_value *queue = (struct queue_value *)edit->value;
    bool is_replica = edit->rows == NULL && queue->value.object_id != 0;
    if (is_replica) {
        queue->due_ms = now_ms + 1;
        return 0;
    }
    queue->due_ms = 0;
    uint32_t count = expire_messages(edit, now_ms);
    expire_originals(edit, now_ms);
    if (queue->due_ms != 0 && queue->due_ms <= now_ms)
        queue->due_ms = now_ms + 1;
    return count;
}
