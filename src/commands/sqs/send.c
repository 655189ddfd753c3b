/* SendMessage and SendMessageBatch. All entries are checked first, and the valid ones are then
 * added in one edit. */
#include "commands/sqs/batch.h"
#include "commands/sqs/identity.h"
#include "commands/sqs/message_attributes.h"
#include "commands/sqs/message_commands.h"

enum { ID_OR_SENDER = SQS_ENTRY_ID, BODY, GROUP, DEDUPLICATION, DELAY, ATTRIBUTES, SYSTEM, TRACE };
enum { BATCH_TRACE = 1 };

#define MESSAGE_MEMBERS                                                                            \
    [BODY] = {"MessageBody", SQS_SINGLE}, [GROUP] = {"MessageGroupId", SQS_SINGLE},                \
    [DEDUPLICATION] = {"MessageDeduplicationId", SQS_SINGLE},                                      \
    [DELAY] = {"DelaySeconds", SQS_SINGLE}, [ATTRIBUTES] = {"MessageAttributes", SQS_ATTRIBUTES},  \
    [SYSTEM] = {"MessageSystemAttributes", SQS_ATTRIBUTES}

static const struct sqs_member SINGLE_MEMBERS[] = {
    {"SenderId", SQS_SINGLE}, MESSAGE_MEMBERS, {SQS_TRACE_HEADER, SQS_SINGLE}, {0}};
static const struct sqs_member BATCH_MEMBERS[] = {
    {"SenderId", SQS_SINGLE}, {SQS_TRACE_HEADER, SQS_SINGLE}, {"Entries", SQS_ENTRIES}, {0}};
static const struct sqs_member ENTRY_MEMBERS[] = {
    {"Id", SQS_SINGLE}, MESSAGE_MEMBERS, {"Entries", SQS_ENTRIES}, {0}};

#define WRONG_QUEUE_TYPE "The request include parameter that is not valid for this queue type."

/* The message of one entry. */
struct outgoing {
    struct queue_content content;
    struct bytes group;
    int64_t delay_seconds;
    struct buf attributes, system_attributes;
    uint8_t content_id[SQS_CONTENT_ID_SIZE];
    uint64_t sequence;
};

struct sending {
    struct queue_attributes queue;
    struct bytes sender;
    struct bytes trace_header; /* for messages without the system attribute */
    struct sqs_batch batch;
    struct outgoing messages[SQS_BATCH_MAX];
};

/* ---- checking ---- */

static struct bytes value_or_empty(const struct sqs_members *members, int member)
{
    const struct bytes *value = sqs_value(members, member);
    return value == NULL ? bytes_of(NULL, 0) : *value;
}

static size_t measure_message(const struct sqs_members *members)
{
    return value_or_empty(members, BODY).size + sqs_measure_attributes(members, ATTRIBUTES);
}

static bool check_body(const struct sending *sending, struct sqs_entry *entry)
{
    struct bytes body = value_or_empty(&entry->members, BODY);
    if (body.size == 0)
        return sqs_fail_missing(&entry->failure, "MessageBody");
    if (measure_message(&entry->members) > sending->queue.message_size_max)
        return sqs_fail(&entry->failure, SQS_INVALID_VALUE,
                        "One or more parameters are invalid. Reason: Message must be shorter than "
                        "%u bytes.",
                        sending->queue.message_size_max);
    return sqs_is_xml_text(body) ||
           sqs_fail(&entry->failure, "InvalidMessageContents",
                    "Invalid characters found. Valid unicode characters are " SQS_XML_CHARACTERS);
}

static bool check_fifo_members(const struct sending *sending, struct sqs_entry *entry)
{
    if (!sending->queue.is_fifo)
        return true;
    if (value_or_empty(&entry->members, GROUP).size == 0)
        return sqs_fail_missing(&entry->failure, "MessageGroupId");
    return sending->queue.deduplicates_by_content || entry->members.counts[DEDUPLICATION] > 0 ||
           sqs_fail(&entry->failure, SQS_INVALID_VALUE,
                    "The queue should either have ContentBasedDeduplication enabled or "
                    "MessageDeduplicationId provided explicitly");
}

/* A FIFO queue accepts DelaySeconds 0, and then applies its own delay. */
static bool check_queue_type(const struct sending *sending, struct sqs_entry *entry,
                             const struct outgoing *message)
{
    int member = sending->queue.is_fifo ? DELAY : DEDUPLICATION;
    const struct bytes *value = sqs_value(&entry->members, member);
    return value == NULL || (member == DELAY && message->delay_seconds == 0) ||
           sqs_fail_value(&entry->failure, ENTRY_MEMBERS[member].name, *value, WRONG_QUEUE_TYPE);
}

static bool prepare_message(const struct sending *sending, struct sqs_entry *entry,
                            struct outgoing *message)
{
    const struct sqs_members *members = &entry->members;
    struct sqs_failure *failure = &entry->failure;
    struct queue_content *content = &message->content;
    *message = (struct outgoing){.content.sender = sending->sender,
                                 .content.trace_header = sending->trace_header,
                                 .content.body = value_or_empty(members, BODY),
                                 .delay_seconds = sending->queue.delay_seconds};
    if (!check_body(sending, entry) ||
        !sqs_read_integer(members, DELAY, 0, SQS_DELAY_SECONDS_MAX,
                          "DelaySeconds must be >= 0 and <= 900.", &message->delay_seconds,
                          failure) ||
        !check_queue_type(sending, entry, message) || !check_fifo_members(sending, entry) ||
        !sqs_read_token(members, GROUP, &message->group, failure) ||
        !sqs_read_token(members, DEDUPLICATION, &content->deduplication_id, failure) ||
        !sqs_encode_attributes(members, ATTRIBUTES, &message->attributes, failure) ||
        !sqs_encode_system_attributes(members, SYSTEM, &message->system_attributes,
                                      &content->trace_header, failure))
        return false;
    content->attributes = buf_bytes(&message->attributes);
    sqs_md5(content->body, content->body_md5);
    if (sending->queue.is_fifo && content->deduplication_id.size == 0) {
        sqs_make_content_id(content->body, message->content_id);
        content->deduplication_id = bytes_of(message->content_id, SQS_CONTENT_ID_SIZE);
    }
    return true;
}

/* As at AWS, an entry without the members that a FIFO queue needs fails the whole batch. Otherwise
 * later messages of its group could overtake it. */
static bool check_whole_batch(struct call *c, struct sending *sending)
{
    size_t size = 0;
    for (int i = 0; i < sending->batch.count; i++) {
        struct sqs_entry *entry = &sending->batch.entries[i];
        size += measure_message(&entry->members);
        if (!check_fifo_members(sending, entry)) {
            sqs_error(c, SQS_INVALID_VALUE, "%s", entry->failure.message);
            return false;
        }
    }
    if (size <= SQS_MESSAGE_SIZE_MAX)
        return true;
    sqs_error(c, "BatchRequestTooLong",
              "Batch requests cannot be longer than %d bytes. You have sent %zu bytes.",
              SQS_MESSAGE_SIZE_MAX, size);
    return false;
}

/* ---- adding ---- */

/* Returns true if the message is a duplicate. It then gets the id of the original. */
static bool take_original(const struct value *queue, struct outgoing *message, int64_t now_ms)
{
    struct queue_original original;
    if (!queue_attributes(queue)->is_fifo ||
        !queue_find_original(queue, message->group, message->content.deduplication_id, now_ms,
                             &original))
        return false;
    memcpy(message->content.id, original.id, QUEUE_ID_SIZE);
    message->sequence = original.sequence;
    return true;
}

static void add_message(const struct call *c, struct edit *edit, struct outgoing *message)
{
    struct queue_message state = queue_new_message(message->group, c->now_ms);
    state.visible_ms = sqs_time_after(c, message->delay_seconds);
    sqs_make_id(c, edit->value, message->content.id);
    queue_add(edit, &state, &message->content);
    message->sequence = state.position.sequence;
    if (!queue_attributes(edit->value)->is_fifo)
        return;
    struct queue_original original = {.sequence = message->sequence};
    memcpy(original.id, message->content.id, QUEUE_ID_SIZE);
    queue_put_original(edit, message->group, message->content.deduplication_id, c->now_ms,
                       &original);
}

static bool add_messages(struct call *c, struct sending *sending)
{
    struct edit edit;
    bool has_changed = false;
    if (!call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return false;
    for (int i = 0; i < sending->batch.count; i++) {
        if (sqs_entry_has_failed(&sending->batch.entries[i]) ||
            take_original(edit.value, &sending->messages[i], c->now_ms))
            continue;
        add_message(c, &edit, &sending->messages[i]);
        call_count(c, COUNTER_MESSAGES_SENT);
        has_changed = true;
    }
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, has_changed);
    return true;
}

/* Returns false if it has replied an error. */
static bool send_entries(struct call *c, const struct value *queue, struct sending *sending)
{
    size_t size = 0;
    for (int i = 0; i < sending->batch.count; i++) {
        struct outgoing *message = &sending->messages[i];
        if (!prepare_message(sending, &sending->batch.entries[i], message))
            continue;
        size += queue_content_size(&message->content) + QUEUE_MESSAGE_OVERHEAD;
        queue_expect_add(queue, message->group, message->content.deduplication_id);
    }
    if (size == 0)
        return true;
    if (queue_length(queue) + SQS_BATCH_MAX > QUEUE_MESSAGES_MAX) {
        sqs_error(c, "OverLimit", "A queue can hold at most %d messages.", QUEUE_MESSAGES_MAX);
        return false;
    }
    queue_await_expected(queue);
    return call_check_entry_size(c, size) && add_messages(c, sending);
}

/* ---- the actions ---- */

static size_t reply_md5_of(struct reply *reply, const char *name, const struct buf *attributes)
{
    uint8_t md5[QUEUE_MD5_SIZE];
    if (attributes->size == 0)
        return 0;
    sqs_md5(buf_bytes(attributes), md5);
    reply_bulk_string(reply, name);
    sqs_reply_md5(reply, md5);
    return 1;
}

/* A duplicate gets the digests of its own content, because SDKs compare them with what they have
 * sent. */
static size_t reply_sent(struct reply *reply, const void *context, int entry)
{
    const struct sending *sending = context;
    const struct outgoing *message = &sending->messages[entry];
    size_t count = 2 + sending->queue.is_fifo;
    reply_bulk_string(reply, "MessageId");
    sqs_reply_id(reply, message->content.id);
    reply_bulk_string(reply, "MD5OfMessageBody");
    sqs_reply_md5(reply, message->content.body_md5);
    count += reply_md5_of(reply, "MD5OfMessageAttributes", &message->attributes);
    count += reply_md5_of(reply, "MD5OfMessageSystemAttributes", &message->system_attributes);
    if (sending->queue.is_fifo) {
        reply_bulk_string(reply, "SequenceNumber");
        sqs_reply_sequence(reply, message->sequence);
    }
    return count;
}

static const struct value *begin_sending(struct call *c, const struct sqs_members *members,
                                         int trace_member, struct sending *sending)
{
    struct sqs_failure failure;
    struct bytes trace = value_or_empty(members, trace_member);
    sending->trace_header = sqs_is_trace_header(trace) ? trace : bytes_of(NULL, 0);
    sending->sender = value_or_empty(members, ID_OR_SENDER);
    if (sending->sender.size > QUEUE_TOKEN_MAX || !sqs_is_xml_text(sending->sender)) {
        (void)sqs_fail_value(&failure, "SenderId", sending->sender,
                             "It must be a text of at most 128 bytes.");
        sqs_reply_failure(c, &failure);
        return NULL;
    }
    const struct value *queue = sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue != NULL)
        sending->queue = *queue_attributes(queue);
    return queue;
}

static void free_messages(struct sending *sending)
{
    for (int i = 0; i < sending->batch.count; i++) {
        buf_free(&sending->messages[i].attributes);
        buf_free(&sending->messages[i].system_attributes);
    }
}

void sqs_send_message(struct call *c)
{
    struct sending sending;
    if (!sqs_parse_single(c, SINGLE_MEMBERS, &sending.batch))
        return;
    const struct value *queue =
        begin_sending(c, &sending.batch.entries[0].members, TRACE, &sending);
    if (queue == NULL)
        return;
    if (send_entries(c, queue, &sending))
        sqs_reply_single(c, &sending.batch, reply_sent, &sending);
    free_messages(&sending);
}

void sqs_send_message_batch(struct call *c)
{
    struct sending sending;
    struct sqs_members members;
    if (!sqs_parse_members(c, BATCH_MEMBERS, SQS_MEMBERS_AT, &members))
        return;
    const struct value *queue = begin_sending(c, &members, BATCH_TRACE, &sending);
    if (queue == NULL ||
        !sqs_parse_batch(c, "SendMessageBatch", ENTRY_MEMBERS, members.to, &sending.batch) ||
        !check_whole_batch(c, &sending))
        return;
    if (send_entries(c, queue, &sending))
        sqs_reply_batch(c, &sending.batch, reply_sent, &sending);
    free_messages(&sending);
}
