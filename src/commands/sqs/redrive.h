/* The attributes RedrivePolicy and RedriveAllowPolicy. An empty text means that there is no policy.
 * The functions that return bool fill in the failure if they return false. */
#pragma once

#include "commands/sqs/queue_directory.h"

struct redrive_policy {
    struct sqs_name target; /* the dead-letter queue */
    uint32_t receive_count_max;
};

MUST_USE bool redrive_parse_policy(struct bytes text, struct redrive_policy *policy,
                                   struct sqs_failure *failure);
void redrive_append_policy(const struct redrive_policy *policy, struct buf *out);

/* Checks that the dead-letter queue exists, and accepts the messages of the queue `source`. `text`
 * is the policy as the client has sent it. */
MUST_USE bool redrive_check_target(struct call *c, struct bytes source, struct bytes text,
                                   const struct redrive_policy *policy,
                                   struct sqs_failure *failure);
extern const struct service_operation redrive_objection_query;

/* The name of the attribute, and of the QUEUE_TEXT that stores it. */
#define REDRIVE_ALLOW_POLICY "RedriveAllowPolicy"

/* Checks a RedriveAllowPolicy, and replaces the content of `stored` by its form without spaces. */
MUST_USE bool redrive_parse_allow_policy(struct bytes text, struct buf *stored,
                                         struct sqs_failure *failure);
