/* ReceiveMessage. On its way to a message that it can deliver, a receive removes expired messages,
 * and moves those with too many receipts to the dead-letter queue. This work has a limit for each
 * run. At the limit, a short poll returns what it has, and a long poll runs again. */
#include "base/util/hash.h"
#include "base/util/mutants.h"
#include "commands/sqs/identity.h"
#include "commands/sqs/message_attributes.h"
#include "commands/sqs/message_commands.h"
#include "commands/sqs/message_reply.h"
#include "commands/sqs/move.h"

enum {
    SKIPS_MAX = 100,
    MOVED_SIZE_MAX = 4 << 20,
    MEMBERS_MAX = 200, /* each attribute of each message is compared with all of them */
};

enum { COUNT, WAIT, VISIBILITY, INVOCATION, NAMES, SYSTEM_NAMES, MESSAGE_NAMES, ATTEMPT };

static const struct sqs_member MEMBERS[] = {
    [COUNT] = {"MaxNumberOfMessages", SQS_SINGLE},
    [WAIT] = {"WaitTimeSeconds", SQS_SINGLE},
    [VISIBILITY] = {"VisibilityTimeout", SQS_SINGLE},
    [INVOCATION] = {"InvocationId", SQS_SINGLE},
    [NAMES] = {"AttributeNames", SQS_LIST},
    [SYSTEM_NAMES] = {"MessageSystemAttributeNames", SQS_LIST},
    [MESSAGE_NAMES] = {"MessageAttributeNames", SQS_LIST},
    [ATTEMPT] = {"ReceiveRequestAttemptId", SQS_SINGLE},
    {0},
};

struct receiving {
    struct sqs_members members;
    int64_t count_max, wait_seconds, visibility_seconds;
    uint64_t attempt;           /* 0: the request cannot be repeated */
    uint32_t receive_count_max; /* 0: this run moves no messages */

    int count;
    struct queue_message taken[QUEUE_RECEIVE_MAX];
    int skipped_count; /* messages that were removed or moved */
    size_t moved_size;
};

/* ---- the members ---- */

static bool read_attempt(const struct value *queue, struct receiving *receiving,
                         struct sqs_failure *failure)
{
    const struct bytes *invocation = sqs_value(&receiving->members, INVOCATION);
    struct bytes id = {0};
    if (queue_attributes(queue)->is_fifo &&
        !sqs_read_token(&receiving->members, ATTEMPT, &id, failure))
        return false;
    if (id.size > 0)
        receiving->attempt = hash_bytes(id, queue_secret(queue)) | 1;
    else if (invocation != NULL && invocation->size > 0)
        receiving->attempt = hash_bytes(*invocation, ~queue_secret(queue)) | 1;
    return true;
}

static bool read_members(const struct value *queue, struct receiving *receiving,
                         struct sqs_failure *failure)
{
    const struct queue_attributes *attributes = queue_attributes(queue);
    const struct sqs_members *members = &receiving->members;
    if (members->to - members->from > 2 * MEMBERS_MAX)
        return sqs_fail(failure, SQS_INVALID_VALUE,
                        "A receive can have at most %d parameters and attribute names.",
                        MEMBERS_MAX);
    receiving->count_max = 1;
    receiving->wait_seconds = attributes->wait_seconds;
    receiving->visibility_seconds = attributes->visibility_seconds;
    receiving->receive_count_max = attributes->receive_count_max;
    return sqs_read_integer(members, COUNT, 1, QUEUE_RECEIVE_MAX,
                            "Must be between 1 and 10, if provided.", &receiving->count_max,
                            failure) &&
           sqs_read_integer(members, WAIT, 0, SQS_WAIT_SECONDS_MAX,
                            "Must be >= 0 and <= 20, if provided.", &receiving->wait_seconds,
                            failure) &&
           sqs_read_integer(members, VISIBILITY, 0, SQS_VISIBILITY_SECONDS_MAX,
                            "Must be between 0 and 43200, if provided.",
                            &receiving->visibility_seconds, failure) &&
           read_attempt(queue, receiving, failure);
}

/* As at AWS, only a short poll of a standard queue gets an error at the limit. */
static bool apply_in_flight_limit(struct call *c, const struct value *queue,
                                  struct receiving *receiving)
{
    uint64_t max = c->env->limits.sqs_in_flight_max;
    int64_t room =
        max == 0 ? QUEUE_RECEIVE_MAX : (int64_t)queue_room_in_flight(queue, max, c->now_ms);
    if (room < receiving->count_max)
        receiving->count_max = room;
    if (room > 0 || receiving->wait_seconds > 0 || queue_attributes(queue)->is_fifo)
        return true;
    sqs_error(c, "OverLimit",
              "The maximum number of in flight messages is reached (sqs-in-flight-max).");
    return false;
}

/* ---- taking messages ---- */

static bool is_at_work_limit(const struct receiving *receiving)
{
    return receiving->skipped_count >= SKIPS_MAX || receiving->moved_size >= MOVED_SIZE_MAX;
}

static bool find_next(const struct call *c, const struct value *queue,
                      const struct receiving *receiving, struct queue_message *next)
{
    const struct queue_message *previous =
        receiving->count == 0 ? NULL : &receiving->taken[receiving->count - 1];
    return queue != NULL && receiving->count < receiving->count_max &&
           !is_at_work_limit(receiving) && queue_next(queue, previous, c->now_ms, next);
}

static bool is_dead_letter(const struct call *c, const struct value *queue,
                           const struct receiving *receiving, const struct queue_message *message)
{
    return receiving->receive_count_max > 0 && message->receipts >= receiving->receive_count_max &&
           !queue_has_expired(queue, message, c->now_ms);
}

/* Queries the dead-letter queue, and appends its name. Returns false if there is no answer yet. */
static bool query_dead_letter_queue(struct call *c, const struct value *queue, struct buf *name,
                                    bool *takes_messages)
{
    struct bytes source = c->argv[SQS_QUEUE_AT], stored = {0};
    struct sqs_target target = {0};
    bool is_fifo = queue_attributes(queue)->is_fifo;
    (void)queue_get_setting(queue, QUEUE_TEXT, QUEUE_DEAD_LETTER_TARGET, &stored);
    buf_append(name, stored);
    bool is_known = stored.size == 0 || bytes_equal(stored, source) ||
                    !call_may_store_result(c, 0) ||
                    sqs_query_target(c, source, buf_bytes(name), &target);
    *takes_messages = target.has_room && target.is_fifo == is_fifo;
    return is_known;
}

/* A step cannot be repeated after it has taken a message, so it needs the answer first. */
static bool prepare_step(struct call *c, const struct value **queue)
{
    struct buf name = {0};
    bool takes_messages, is_known = query_dead_letter_queue(c, *queue, &name, &takes_messages);
    buf_free(&name);
    *queue = sqs_look_up_queue(c, c->argv[SQS_QUEUE_AT]);
    return is_known && *queue != NULL;
}

/* If the dead-letter queue is deleted or cannot take the message, this run delivers it instead. */
static void move_dead_letter(struct call *c, const struct value *queue, struct receiving *receiving,
                             const struct queue_message *message)
{
    struct buf name = {0};
    bool takes_messages;
    if (query_dead_letter_queue(c, queue, &name, &takes_messages) && takes_messages &&
        sqs_move_message(c, c->argv[SQS_QUEUE_AT], buf_bytes(&name), message, SQS_MOVE_DEAD_LETTER,
                         &receiving->moved_size))
        receiving->skipped_count++;
    else if (receiving->moved_size > 0)
        receiving->moved_size = MOVED_SIZE_MAX; /* The next log entry may have room. */
    else
        receiving->receive_count_max = 0;
    buf_free(&name);
}

/* Even with a timeout of 0, the message is hidden at first, so that this run does not find it
 * again. */
static void take_message(struct call *c, struct edit *edit, struct receiving *receiving,
                         struct queue_message *message)
{
    if (queue_has_expired(edit->value, message, c->now_ms)) {
        queue_remove(edit, message);
        receiving->skipped_count++;
        return;
    }
    int64_t seconds = receiving->visibility_seconds / (NODE_MUTANT(messages_return_early) ? 2 : 1);
    message->attempt = seconds == 0 ? 0 : receiving->attempt;
    message->attempt_index = (uint8_t)receiving->count;
    queue_receive(edit, message, c->now_ms,
                  seconds == 0 ? c->now_ms + 1 : sqs_time_after(c, seconds));
    receiving->taken[receiving->count++] = *message;
    call_count(c, COUNTER_MESSAGES_RECEIVED);
}

/* Takes *next and the following messages in one edit. Returns true if *next is a dead letter. */
static bool take_until_dead_letter(struct call *c, struct receiving *receiving,
                                   struct queue_message *next)
{
    struct edit edit;
    bool has_next;
    if (!call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return false;
    do {
        take_message(c, &edit, receiving, next);
        has_next = find_next(c, edit.value, receiving, next);
    } while (has_next && !is_dead_letter(c, edit.value, receiving, next));
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, true);
    return has_next;
}

static void take_messages(struct call *c, const struct value *queue, struct receiving *receiving)
{
    struct queue_message next;
    while (find_next(c, queue, receiving, &next)) {
        queue_expect_receive(queue, &next);
        queue_await_expected(queue);
        if (is_dead_letter(c, queue, receiving, &next))
            move_dead_letter(c, queue, receiving, &next);
        else if (!take_until_dead_letter(c, receiving, &next))
            return;
        queue = sqs_look_up_queue(c, c->argv[SQS_QUEUE_AT]);
    }
}

/* Lets the visibility timeout of the taken messages begin now. */
static void restart_timeouts(struct call *c, struct receiving *receiving)
{
    struct edit edit;
    if (receiving->count == 0 || !call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return;
    for (int i = 0; i < receiving->count; i++)
        queue_hide(&edit, &receiving->taken[i], sqs_time_after(c, receiving->visibility_seconds));
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, true);
}

static void receive_messages(struct call *c, const struct value *queue, struct receiving *receiving)
{
    if (receiving->attempt != 0)
        receiving->count =
            queue_find_attempt(queue, receiving->attempt, c->now_ms, receiving->taken);
    bool is_repeat = receiving->count > 0;
    if (!is_repeat && apply_in_flight_limit(c, queue, receiving))
        take_messages(c, queue, receiving);
    if (is_repeat || receiving->visibility_seconds == 0)
        restart_timeouts(c, receiving);
}

/* ---- waiting and replying ---- */

static bool wait_for_messages(struct call *c, const struct value *queue,
                              const struct receiving *receiving)
{
    if (receiving->wait_seconds == 0)
        return false;
    if (c->step != NULL) {
        service_note_wait(c, receiving->wait_seconds * 1000);
        return false;
    }
    int64_t change_ms =
        is_at_work_limit(receiving) ? c->now_ms + 1 : queue_next_change_ms(queue, c->now_ms);
    if (change_ms > c->now_ms)
        call_retry_after(c, change_ms - c->now_ms);
    call_await_service_key(c);
    return !c->is_aborted && call_block(c, receiving->wait_seconds * 1000, bytes_of(NULL, 0));
}

static void reply_taken(struct call *c, const struct value *queue,
                        const struct receiving *receiving)
{
    const struct sqs_members *members = &receiving->members;
    uint32_t system_attributes = sqs_select_system_attributes(members, NAMES) |
                                 sqs_select_system_attributes(members, SYSTEM_NAMES);
    struct buf selected = {0};
    reply_map(&c->reply, 1);
    reply_bulk_string(&c->reply, "Messages");
    reply_array(&c->reply, (size_t)receiving->count);
    for (int i = 0; i < receiving->count; i++) {
        const struct queue_message *message = &receiving->taken[i];
        struct queue_content content = {0};
        (void)queue_read_content(queue, message->position, &content);
        buf_clear(&selected);
        sqs_select_attributes(content.attributes, members, MESSAGE_NAMES, &selected);
        content.attributes = buf_bytes(&selected);
        size_t head_at = reply_defer(&c->reply);
        reply_bulk_string(&c->reply, "ReceiptHandle");
        sqs_reply_handle(&c->reply, queue, message);
        size_t count = sqs_reply_message(&c->reply, queue, message, &content, system_attributes);
        reply_defer_map(&c->reply, head_at, 1 + count);
    }
    buf_free(&selected);
}

void sqs_receive_message(struct call *c)
{
    struct receiving receiving = {0};
    struct sqs_failure failure;
    if (!sqs_parse_members(c, MEMBERS, SQS_MEMBERS_AT, &receiving.members))
        return;
    const struct value *queue = sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue == NULL)
        return;
    if (!read_members(queue, &receiving, &failure)) {
        sqs_reply_failure(c, &failure);
        return;
    }
    if (c->step != NULL && !prepare_step(c, &queue))
        return;
    receive_messages(c, queue, &receiving);
    queue = c->has_failed ? NULL : sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue == NULL)
        return;
    if (receiving.count > 0)
        reply_taken(c, queue, &receiving);
    else if (!wait_for_messages(c, queue, &receiving))
        reply_map(&c->reply, 0);
}
