/* A copy of the attributes of a queue. A command changes the copy, and stores it only when all
 * changes have turned out to be valid (L6). */
#pragma once

#include "commands/sqs/redrive.h"

/* In the order in which GetQueueAttributes replies them. */
enum sqs_attribute {
    SQS_QUEUE_ARN,
    SQS_VISIBLE_COUNT,
    SQS_IN_FLIGHT_COUNT,
    SQS_DELAYED_COUNT,
    SQS_CREATED,
    SQS_MODIFIED,
    SQS_VISIBILITY, /* the first attribute that clients can set */
    SQS_MESSAGE_SIZE,
    SQS_RETENTION,
    SQS_DELAY,
    SQS_POLICY,
    SQS_REDRIVE_POLICY,
    SQS_REDRIVE_ALLOW_POLICY,
    SQS_WAIT,
    SQS_KMS_KEY,
    SQS_KMS_REUSE,
    SQS_MANAGED_ENCRYPTION,
    SQS_FIFO, /* the first attribute that only FIFO queues have */
    SQS_DEDUPLICATION_SCOPE,
    SQS_THROUGHPUT_LIMIT,
    SQS_CONTENT_DEDUPLICATION,
};
enum { SQS_ATTRIBUTE_COUNT = SQS_CONTENT_DEDUPLICATION + 1 };

struct sqs_settings {
    struct bytes name; /* of the queue; borrowed */
    struct queue_attributes attributes;
    struct redrive_policy redrive;
    struct sqs_name stored_target;         /* the dead-letter queue before the changes */
    struct buf texts[SQS_ATTRIBUTE_COUNT]; /* of the attributes that are a QUEUE_TEXT */
    struct queue_depth depth;              /* the caller sets it if it formats the counts */
};

/* queue NULL: the defaults for a new queue with this name. */
void sqs_settings_init(struct sqs_settings *settings, const struct call *c, struct bytes name,
                       const struct value *queue);
void sqs_settings_fini(struct sqs_settings *settings);

const char *sqs_attribute_name(enum sqs_attribute attribute);

/* Replies an error and returns false if the queue has no attribute with this name. */
MUST_USE bool sqs_settings_find(const struct sqs_settings *settings, struct call *c,
                                struct bytes name, enum sqs_attribute *attribute);

/* Appends the value of an attribute; nothing if it is not set. */
void sqs_settings_format(const struct sqs_settings *settings, enum sqs_attribute attribute,
                         struct buf *out);

/* Applies the names and values of a member. Replies an error and returns false if one is invalid,
 * or if they contradict each other. May look up the dead-letter queue. */
MUST_USE bool sqs_settings_apply(struct sqs_settings *settings, struct call *c,
                                 const struct sqs_members *members, int member);

/* Sets Policy to a JSON object without white space; no bytes remove it. Replies an error and
 * returns false if the policy is too large, or has a character that XML lacks. */
MUST_USE bool sqs_settings_set_policy(struct sqs_settings *settings, struct call *c,
                                      struct bytes policy);

/* Writes the settings to the queue and to the directory. Creates the queue if it does not exist.
 * Returns false if the command has failed. */
MUST_USE bool sqs_settings_store(const struct sqs_settings *settings, struct call *c);
