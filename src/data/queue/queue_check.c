/* Checks that the rows of a queue fit together. paged/ checks each row, and the derived orders. */
#include "data/queue/queue_internal.h"

struct totals {
    uint64_t states, contents;
};

/* Checks that the group of the message exists, and is not delayed if a FIFO message was received.
 */
static bool fits_group(const struct queue_value *queue, const struct queue_message *message)
{
    struct queue_key key;
    struct queue_group group;
    struct bytes row;
    queue_key_of_group(&key, queue_group_of(message));
    if (!paged_get(queue->paged, PAGED_ELEMENTS, queue_key_bytes(&key), &row) ||
        !queue_decode_group(row, &group))
        return false;
    return !queue->attributes.is_fifo || message->receipts == 0 || group.readiness == READY_AT;
}

static bool is_consistent_message(const struct queue_value *queue, struct paged_row row,
                                  struct totals *totals)
{
    struct queue_message message;
    struct queue_key key;
    struct bytes content;
    bool is_fifo;
    if (row.key.data[row.key.size - 1] == PART_CONTENT) {
        totals->contents++;
        return true;
    }
    totals->states++;
    if (!queue_decode_state(row, &message, &is_fifo) || is_fifo != queue->attributes.is_fifo)
        return false;
    queue_key_of_message(&key, message.position, PART_CONTENT);
    return paged_get(queue->paged, PAGED_ELEMENTS, queue_key_bytes(&key), &content) &&
           message.position.sequence < queue->next_sequence && queue->due_ms != 0 &&
           (message.group_size == 0 || fits_group(queue, &message));
}

static bool is_consistent_row(const struct queue_value *queue, struct paged_row row,
                              struct totals *totals)
{
    if (row.key.data[0] == ROW_MESSAGE)
        return is_consistent_message(queue, row, totals);
    if (row.key.data[0] != ROW_GROUP)
        return row.key.data[0] == ROW_SETTING || queue->due_ms != 0;
    struct queue_key prefix;
    struct paged_row member;
    queue_key_of_members(&prefix, bytes_of(row.key.data + 1, row.key.size - 1));
    return queue_first_row(queue, ORDER_MEMBERS, queue_key_bytes(&prefix), prefix.size, &member);
}

bool queue_is_consistent(const struct queue_value *queue)
{
    struct paged_cursor cursor = paged_seek_rank(queue->paged, PAGED_ELEMENTS, 0);
    struct totals totals = {0};
    for (struct paged_row row; paged_next(&cursor, &row);) {
        if (!is_consistent_row(queue, row, &totals))
            return false;
    }
    return totals.states == queue->length && totals.contents == queue->length &&
           queue->value.count == paged_count(queue->paged, PAGED_ELEMENTS);
}
