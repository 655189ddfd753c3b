/* PeekMessages, which shows messages without receiving them. */
#include "commands/sqs/message_commands.h"
#include "commands/sqs/message_reply.h"

enum { PEEK_DEFAULT = 10, PEEK_MAX = 100 };
enum { OFFSET, COUNT, BODY_SIZE };

static const struct sqs_member MEMBERS[] = {
    [OFFSET] = {"Offset", SQS_SINGLE},
    [COUNT] = {"MaxNumberOfMessages", SQS_SINGLE},
    [BODY_SIZE] = {"MaxBodySize", SQS_SINGLE},
    {0},
};

/* Returns the bytes that the message has needed in memory. */
static size_t reply_peeked(struct call *c, const struct value *queue,
                           const struct queue_message *message, size_t body_size_max)
{
    struct queue_content content = {0};
    (void)queue_read_content(queue, message->position, &content);
    size_t size = queue_content_size(&content), head_at = reply_defer(&c->reply);
    int64_t visible_ms = queue_visible_ms(queue, message);
    const char *hidden = message->receipts > 0 ? "in-flight" : "delayed";
    reply_bulk_string(&c->reply, "State");
    reply_bulk_string(&c->reply, visible_ms <= c->now_ms ? "visible" : hidden);
    reply_bulk_string(&c->reply, "VisibleTimestamp");
    reply_int(&c->reply, visible_ms);
    reply_bulk_string(&c->reply, "BodySize");
    reply_int(&c->reply, (int64_t)content.body.size);
    if (content.body.size > body_size_max)
        content.body.size = sqs_xml_text_size(bytes_of(content.body.data, body_size_max));
    size_t count =
        sqs_reply_message(&c->reply, queue, message, &content, SQS_ALL_SYSTEM_ATTRIBUTES);
    reply_defer_map(&c->reply, head_at, 3 + count);
    return size;
}

/* It reads no more bytes than the largest receive. */
static void reply_messages(struct call *c, const struct value *queue, uint64_t offset,
                           size_t count_max, size_t body_size_max)
{
    struct queue_message message;
    if (!queue_message_at(queue, offset, c->now_ms, &message)) {
        reply_map(&c->reply, 0);
        return;
    }
    reply_map(&c->reply, 1);
    reply_bulk_string(&c->reply, "Messages");
    size_t head_at = reply_defer(&c->reply), count = 0, size = 0;
    do
        size += reply_peeked(c, queue, &message, body_size_max);
    while (++count < count_max && size < (size_t)QUEUE_RECEIVE_MAX * SQS_MESSAGE_SIZE_MAX &&
           queue_message_at(queue, offset + count, c->now_ms, &message));
    reply_defer_array(&c->reply, head_at, count);
}

void sqs_peek_messages(struct call *c)
{
    struct sqs_members members;
    struct sqs_failure failure;
    int64_t offset = 0, count = PEEK_DEFAULT, body_size = SQS_MESSAGE_SIZE_MAX;
    if (!sqs_parse_members(c, MEMBERS, SQS_MEMBERS_AT, &members))
        return;
    if (!sqs_read_integer(&members, OFFSET, 0, INT64_MAX, "Must be >= 0, if provided.", &offset,
                          &failure) ||
        !sqs_read_integer(&members, COUNT, 1, PEEK_MAX, "Must be between 1 and 100, if provided.",
                          &count, &failure) ||
        !sqs_read_integer(&members, BODY_SIZE, 0, SQS_MESSAGE_SIZE_MAX,
                          "Must be between 0 and 1048576, if provided.", &body_size, &failure)) {
        sqs_reply_failure(c, &failure);
        return;
    }
    const struct value *queue = sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue != NULL)
        reply_messages(c, queue, (uint64_t)offset, (size_t)count, (size_t)body_size);
}
