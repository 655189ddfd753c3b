/* The depths of many queues, for DescribeQueues and for the metrics. */
#pragma once

#include "commands/sqs/catalog.h"

struct sqs_description {
    struct sqs_name name;
    uint64_t visible, in_flight, delayed;
    uint64_t oldest_age_ms; /* 0 if there is no message */
};

/* Describes the first queue whose name is above description->name, which may be empty. Returns
 * false if there is none. With `is_for_client`, leaves out the queues that its user may not use. */
bool sqs_describe_next_queue(struct call *c, bool is_for_client,
                             struct sqs_description *description);
