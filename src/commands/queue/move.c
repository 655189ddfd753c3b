#include "commands/queue/move.h"

#include "base/mutants.h"
#include "commands/queue/identity.h"

/* A copy of the content of a message. Looking up the target may drop the pages of the source. */
struct moved_content {
    struct queue_content content;
    struct buf bytes;
    uint8_t id_text[UUID_TEXT_SIZE];
};

static void copy_texts(struct moved_content *moved)
{
    struct queue_content *content = &moved->content;
    struct bytes *texts[] = {&content->body, &content->attributes, &content->sender,
                             &content->deduplication_id, &content->trace_header};
    (void)buf_reserve(&moved->bytes, queue_content_size(content) + 1);
    for (size_t i = 0; i < COUNT_OF(texts); i++) {
        const uint8_t *copy = moved->bytes.data + moved->bytes.size;
        buf_append(&moved->bytes, *texts[i]);
        texts[i]->data = copy;
    }
}

static void add_to_target(const struct call *c, struct edit *edit,
                          const struct queue_message *message, enum sqs_move how,
                          struct moved_content *moved)
{
    struct queue_message added = queue_new_message(queue_group_of(message), c->now_ms);
    bool is_fifo = queue_attributes(edit->value)->is_fifo;
    if (is_fifo) {
        /* As at AWS, the old id of the message becomes its deduplication id. */
        uuid_format(moved->content.id, moved->id_text);
        moved->content.deduplication_id = bytes_of(moved->id_text, UUID_TEXT_SIZE);
    }
    if (how == SQS_MOVE_AS_NEW) {
        sqs_make_id(c, edit->value, moved->content.id);
    } else {
        added.first_received_ms = message->first_received_ms;
        added.earlier_receipts = queue_receive_count(message);
        added.position.sent_ms = is_fifo ? c->now_ms : message->position.sent_ms;
    }
    queue_add(edit, &added, &moved->content);
}

static bool move_copy(struct call *c, struct bytes from, struct bytes to,
                      const struct queue_message *message, enum sqs_move how,
                      struct moved_content *moved)
{
    const struct value *target = sqs_look_up_queue(c, to);
    struct edit edit;
    if (target == NULL || queue_length(target) >= QUEUE_MESSAGES_MAX ||
        !call_edit_begin(c, to, TYPE_QUEUE, &edit))
        return false;
    add_to_target(c, &edit, message, how, moved);
    call_edit_end(c, to, &edit, true);
    if (NODE_MUTANT(dead_letters_stay_in_their_queue))
        return true;
    /* The second edit can only fail if the run is aborted, which undoes the first one. */
    if (!call_edit_begin(c, from, TYPE_QUEUE, &edit))
        return false;
    queue_remove(&edit, message);
    call_edit_end(c, from, &edit, true);
    call_count_message(c, MESSAGE_MOVED);
    return true;
}

bool sqs_move_message(struct call *c, struct bytes from, struct bytes to,
                      const struct queue_message *message, enum sqs_move how, size_t *size)
{
    const struct value *source = sqs_look_up_queue(c, from);
    struct moved_content moved = {0};
    ASSERT(!bytes_equal(from, to));
    if (source == NULL || !queue_read_content(source, message->position, &moved.content))
        return false;
    moved.content.source = how == SQS_MOVE_DEAD_LETTER ? from : bytes_of(NULL, 0);
    size_t rows_size = queue_content_size(&moved.content) + (size_t)2 * QUEUE_MESSAGE_OVERHEAD;
    if (!call_may_store_result(c, rows_size))
        return false;
    copy_texts(&moved);
    bool is_moved = move_copy(c, from, to, message, how, &moved);
    buf_free(&moved.bytes);
    *size += is_moved ? rows_size : 0;
    return is_moved;
}
