#include "commands/sqs/batch.h"

/* ---- reading ---- */

static const struct bytes *id_of(const struct sqs_entry *entry)
{
    return sqs_value(&entry->members, SQS_ENTRY_ID);
}

static bool check_ids(struct call *c, const struct sqs_batch *batch)
{
    for (int i = 0; i < batch->count; i++) {
        const struct bytes *id = id_of(&batch->entries[i]);
        if (id == NULL || !sqs_is_identifier(*id)) {
            sqs_error(c, "InvalidBatchEntryId",
                      "A batch entry id can only contain alphanumeric characters, hyphens and "
                      "underscores. It can be at most 80 letters long.");
            return false;
        }
        for (int earlier = 0; earlier < i; earlier++) {
            if (bytes_equal(*id, *id_of(&batch->entries[earlier]))) {
                sqs_error(c, "BatchEntryIdsNotDistinct", "Id %.*s repeated.", SQS_SHOW(*id));
                return false;
            }
        }
    }
    return true;
}

bool sqs_parse_batch(struct call *c, const char *action, const struct sqs_member *table, int from,
                     struct sqs_batch *batch)
{
    int count = 0;
    for (int at = from; at < c->argc; count++) {
        struct sqs_entry *entry = &batch->entries[count % SQS_BATCH_MAX];
        if (!sqs_parse_members(c, table, at + 1, &entry->members))
            return false;
        entry->failure.code = NULL;
        at = entry->members.to;
    }
    if (count == 0) {
        sqs_error(c, "EmptyBatchRequest",
                  "There should be at least one %sRequestEntry in the request.", action);
        return false;
    }
    if (count > SQS_BATCH_MAX) {
        sqs_error(c, "TooManyEntriesInBatchRequest",
                  "Maximum number of entries per request are %d. You have sent %d.", SQS_BATCH_MAX,
                  count);
        return false;
    }
    batch->count = count;
    return check_ids(c, batch);
}

bool sqs_parse_single(struct call *c, const struct sqs_member *table, struct sqs_batch *batch)
{
    batch->count = 1;
    batch->entries[0].failure.code = NULL;
    return sqs_parse_members(c, table, SQS_MEMBERS_AT, &batch->entries[0].members);
}

/* ---- replying ---- */

static void reply_successful(struct reply *reply, const struct sqs_batch *batch, int index,
                             sqs_result_fn *reply_result, const void *context)
{
    size_t head_at = reply_defer(reply);
    reply_bulk_string(reply, "Id");
    reply_bulk(reply, *id_of(&batch->entries[index]));
    reply_defer_map(reply, head_at,
                    1 + (reply_result == NULL ? 0 : reply_result(reply, context, index)));
}

/* Of the codes that an entry can have, only one has another name in the query protocol. */
static void reply_failed(struct reply *reply, const struct sqs_entry *entry)
{
    const char *code = entry->failure.code;
    reply_map(reply, 4);
    reply_bulk_string(reply, "Id");
    reply_bulk(reply, *id_of(entry));
    reply_bulk_string(reply, "SenderFault");
    reply_bool(reply, true);
    reply_bulk_string(reply, "Code");
    reply_bulk_string(reply, strcmp(code, SQS_NOT_IN_FLIGHT) == 0
                                 ? "AWS.SimpleQueueService." SQS_NOT_IN_FLIGHT
                                 : code);
    reply_bulk_string(reply, "Message");
    reply_bulk_string(reply, entry->failure.message);
}

void sqs_reply_batch(struct call *c, const struct sqs_batch *batch, sqs_result_fn *reply_result,
                     const void *context)
{
    size_t failed_count = 0;
    for (int i = 0; i < batch->count; i++)
        failed_count += sqs_entry_has_failed(&batch->entries[i]);
    reply_map(&c->reply, 2);
    reply_bulk_string(&c->reply, "Successful");
    reply_array(&c->reply, (size_t)batch->count - failed_count);
    for (int i = 0; i < batch->count; i++) {
        if (!sqs_entry_has_failed(&batch->entries[i]))
            reply_successful(&c->reply, batch, i, reply_result, context);
    }
    reply_bulk_string(&c->reply, "Failed");
    reply_array(&c->reply, failed_count);
    for (int i = 0; i < batch->count; i++) {
        if (sqs_entry_has_failed(&batch->entries[i]))
            reply_failed(&c->reply, &batch->entries[i]);
    }
}

void sqs_reply_single(struct call *c, const struct sqs_batch *batch, sqs_result_fn *reply_result,
                      const void *context)
{
    if (sqs_entry_has_failed(&batch->entries[0])) {
        sqs_reply_failure(c, &batch->entries[0].failure);
        return;
    }
    size_t head_at = reply_defer(&c->reply);
    reply_defer_map(&c->reply, head_at,
                    reply_result == NULL ? 0 : reply_result(&c->reply, context, 0));
}
