/* The depths of many queues, for DescribeQueues and for the metrics. */
#pragma once

#include "commands/sqs/queue_directory.h"

struct sqs_description {
    struct sqs_name name;
    uint64_t visible, in_flight, delayed;
    uint64_t oldest_age_ms; /* 0 if there is no message */
};

/* Answers with the depths of a queue. sqs_decode_depths fills in the numbers of the description,
 * and returns false if there is no such queue. */
extern const struct service_operation sqs_depths_query;
MUST_USE bool sqs_decode_depths(struct bytes answer, struct sqs_description *description);
