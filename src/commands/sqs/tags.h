/* The tags of the queue that a request names. `member` is a map of keys to values. */
#pragma once

#include "commands/sqs/request.h"

/* Replies an error and returns false if a tag is invalid, or if the queue would have too many tags.
 * queue NULL: the queue is new. */
MUST_USE bool sqs_check_tags(struct call *c, const struct value *queue,
                             const struct sqs_members *members, int member);

/* Adds the tags to the queue, which exists. Returns false if the command has failed. */
MUST_USE bool sqs_store_tags(struct call *c, const struct sqs_members *members, int member);

/* Returns whether the queue has each of these tags, with the same value. */
bool sqs_has_tags(const struct value *queue, const struct sqs_members *members, int member);
