/* The actions that take a receipt handle: DeleteMessage, ChangeMessageVisibility and their batches.
 *
 * In a FIFO queue, a handle is valid only during its visibility timeout. In a standard queue, each
 * handle of a message deletes it, so that no message is delivered after its delete has succeeded.
 * Only the newest handle changes the visibility, because an older one would release the message of
 * another consumer. */
#include "commands/sqs/batch.h"
#include "commands/sqs/identity.h"
#include "commands/sqs/message_commands.h"

/* The first member of an entry of a batch is its Id, so the others move by one. */
enum { HANDLE, TIMEOUT };

static const struct sqs_member BATCH_MEMBERS[] = {{"Entries", SQS_ENTRIES}, {0}};
static const struct sqs_member DELETE_MEMBERS[] = {{"ReceiptHandle", SQS_SINGLE}, {0}};
static const struct sqs_member DELETE_ENTRY_MEMBERS[] = {
    {"Id", SQS_SINGLE}, {"ReceiptHandle", SQS_SINGLE}, {"Entries", SQS_ENTRIES}, {0}};
static const struct sqs_member CHANGE_MEMBERS[] = {
    {"ReceiptHandle", SQS_SINGLE}, {"VisibilityTimeout", SQS_SINGLE}, {0}};
static const struct sqs_member CHANGE_ENTRY_MEMBERS[] = {{"Id", SQS_SINGLE},
                                                         {"ReceiptHandle", SQS_SINGLE},
                                                         {"VisibilityTimeout", SQS_SINGLE},
                                                         {"Entries", SQS_ENTRIES},
                                                         {0}};

#define NOT_AVAILABLE "Message does not exist or is not available for visibility timeout change."

/* The message that the handle of an entry names. */
struct target {
    struct sqs_entry *entry;
    int first_member; /* the index of ReceiptHandle */
    struct bytes handle;
    bool exists, is_newest, is_in_flight;
    struct queue_message message;
    int64_t timeout_seconds;
};

struct action {
    const char *batch_name;
    const struct sqs_member *members, *entry_members;
    /* Returns true if the message must be changed. Otherwise it may have failed the entry. */
    bool (*check)(const struct call *c, const struct value *queue, struct target *target);
    void (*change)(struct call *c, struct edit *edit, struct target *target);
};

static bool find_target(const struct call *c, const struct value *queue, struct target *target)
{
    struct sqs_entry *entry = target->entry;
    const struct bytes *handle = sqs_value(&entry->members, target->first_member + HANDLE);
    struct sqs_receipt receipt;
    if (handle == NULL || handle->size == 0)
        return sqs_fail_missing(&entry->failure, "ReceiptHandle");
    if (!sqs_parse_handle(queue, *handle, &receipt))
        return sqs_fail(&entry->failure, "ReceiptHandleIsInvalid",
                        "The input receipt handle \"%.*s\" is not a valid receipt handle.",
                        SQS_SHOW(*handle));
    target->handle = *handle;
    target->exists = queue_find(queue, receipt.position, c->now_ms, &target->message) &&
                     target->message.receipts > 0;
    target->is_newest = target->exists && target->message.receipts == receipt.number;
    target->is_in_flight = target->exists && target->message.visible_ms > c->now_ms;
    return true;
}

static bool fail_handle(struct target *target, const char *reason)
{
    return sqs_fail_value(&target->entry->failure, "ReceiptHandle", target->handle, reason);
}

static bool check_fifo_handle(const struct value *queue, struct target *target)
{
    return !queue_attributes(queue)->is_fifo || (target->is_newest && target->is_in_flight) ||
           fail_handle(target, "The receipt handle has expired.");
}

/* ---- deleting ---- */

static bool check_delete(const struct call *c, const struct value *queue, struct target *target)
{
    return find_target(c, queue, target) && target->exists && check_fifo_handle(queue, target);
}

static void delete_target(struct call *c, struct edit *edit, struct target *target)
{
    queue_remove(edit, &target->message);
    call_count(c, COUNTER_MESSAGES_DELETED);
}

static const struct action DELETE = {"DeleteMessageBatch", DELETE_MEMBERS, DELETE_ENTRY_MEMBERS,
                                     check_delete, delete_target};

/* ---- changing the visibility ---- */

static bool check_change(const struct call *c, const struct value *queue, struct target *target)
{
    const struct sqs_members *members = &target->entry->members;
    struct sqs_failure *failure = &target->entry->failure;
    int member = target->first_member + TIMEOUT;
    if (members->counts[member] == 0)
        return sqs_fail_missing(failure, "VisibilityTimeout");
    if (!sqs_read_integer(members, member, 0, SQS_VISIBILITY_SECONDS_MAX,
                          "VisibilityTimeout must be an integer between 0 and 43200",
                          &target->timeout_seconds, failure) ||
        !find_target(c, queue, target))
        return false;
    if (!target->exists)
        return fail_handle(target, NOT_AVAILABLE);
    if (!check_fifo_handle(queue, target))
        return false;
    if (!target->is_newest)
        return target->is_in_flight
                   ? fail_handle(target, NOT_AVAILABLE)
                   : sqs_fail(failure, SQS_NOT_IN_FLIGHT, "The message is not in flight.");
    int64_t passed_seconds = (c->now_ms - target->message.received_ms) / 1000;
    return passed_seconds + target->timeout_seconds <= SQS_VISIBILITY_SECONDS_MAX ||
           sqs_fail_value(failure, "VisibilityTimeout", *sqs_value(members, member),
                          "Total VisibilityTimeout for the message is beyond the limit [43200 "
                          "seconds]");
}

/* The consumer evidently has the message, so a repeat of its receive no longer returns it. */
static void change_target(struct call *c, struct edit *edit, struct target *target)
{
    target->message.attempt = 0;
    queue_hide(edit, &target->message, sqs_time_after(c, target->timeout_seconds));
}

static const struct action CHANGE = {"ChangeMessageVisibilityBatch", CHANGE_MEMBERS,
                                     CHANGE_ENTRY_MEMBERS, check_change, change_target};

/* ---- executing ---- */

/* Of several entries for one message, the last one takes effect. */
static bool is_named_again(const struct target *targets, int index, int count)
{
    for (int later = index + 1; later < count; later++) {
        if (targets[later].message.position.sequence == targets[index].message.position.sequence)
            return true;
    }
    return false;
}

/* Returns false if it has replied an error. */
static bool execute_entries(struct call *c, const struct action *action, const struct value *queue,
                            struct sqs_batch *batch, int first_member)
{
    struct target targets[SQS_BATCH_MAX];
    struct edit edit;
    int count = 0;
    for (int i = 0; i < batch->count; i++) {
        targets[count] = (struct target){.entry = &batch->entries[i], .first_member = first_member};
        if (action->check(c, queue, &targets[count]))
            queue_expect_change(queue, &targets[count++].message);
    }
    if (count == 0)
        return true;
    queue_await_expected(queue);
    if (!call_edit_begin(c, c->argv[SQS_QUEUE_AT], TYPE_QUEUE, &edit))
        return false;
    for (int i = 0; i < count; i++) {
        if (!is_named_again(targets, i, count))
            action->change(c, &edit, &targets[i]);
    }
    call_edit_end(c, c->argv[SQS_QUEUE_AT], &edit, true);
    return true;
}

static void execute_single(struct call *c, const struct action *action)
{
    struct sqs_batch batch;
    if (!sqs_parse_single(c, action->members, &batch))
        return;
    const struct value *queue = sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue != NULL && execute_entries(c, action, queue, &batch, 0))
        sqs_reply_single(c, &batch, NULL, NULL);
}

static void execute_batch(struct call *c, const struct action *action)
{
    struct sqs_members members;
    struct sqs_batch batch;
    if (!sqs_parse_members(c, BATCH_MEMBERS, SQS_MEMBERS_AT, &members))
        return;
    const struct value *queue = sqs_find_queue(c, c->argv[SQS_QUEUE_AT]);
    if (queue != NULL &&
        sqs_parse_batch(c, action->batch_name, action->entry_members, members.to, &batch) &&
        execute_entries(c, action, queue, &batch, SQS_ENTRY_ID + 1))
        sqs_reply_batch(c, &batch, NULL, NULL);
}

void sqs_delete_message(struct call *c)
{
    execute_single(c, &DELETE);
}

void sqs_delete_message_batch(struct call *c)
{
    execute_batch(c, &DELETE);
}

void sqs_change_message_visibility(struct call *c)
{
    execute_single(c, &CHANGE);
}

void sqs_change_message_visibility_batch(struct call *c)
{
    execute_batch(c, &CHANGE);
}
