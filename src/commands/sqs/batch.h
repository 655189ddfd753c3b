/* The entries of a batch. An action on a single message is executed as a batch of one entry, and
 * differs only in its reply. */
#pragma once

#include "commands/sqs/request.h"

enum {
    SQS_BATCH_MAX = 10,
    /* The table of the members of an entry begins with Id, and ends with Entries. */
    SQS_ENTRY_ID = 0,
};

struct sqs_entry {
    struct sqs_members members;
    struct sqs_failure failure; /* `code` is NULL unless the entry has failed */
};

struct sqs_batch {
    int count;
    struct sqs_entry entries[SQS_BATCH_MAX];
};

static inline bool sqs_entry_has_failed(const struct sqs_entry *entry)
{
    return entry->failure.code != NULL;
}

/* Reads the entries from argument `from` on, which is the end or the word Entries. Replies an error
 * and returns false if their number or an id is invalid. `action` is the name for errors. */
MUST_USE bool sqs_parse_batch(struct call *c, const char *action, const struct sqs_member *table,
                              int from, struct sqs_batch *batch);

/* Makes the members of the request the only entry. Replies an error and returns false if they are
 * invalid. */
MUST_USE bool sqs_parse_single(struct call *c, const struct sqs_member *table,
                               struct sqs_batch *batch);

/* Replies the further pairs of a successful entry, and returns their number. */
typedef size_t sqs_result_fn(struct reply *reply, const void *context, int entry);

/* Replies Successful and Failed. `reply_result` may be NULL. */
void sqs_reply_batch(struct call *c, const struct sqs_batch *batch, sqs_result_fn *reply_result,
                     const void *context);
/* Replies the result or the error of the only entry. */
void sqs_reply_single(struct call *c, const struct sqs_batch *batch, sqs_result_fn *reply_result,
                      const void *context);
