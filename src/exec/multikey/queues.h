/* The rule for the actions of SQS (commands/sqs/remote.h). The action runs as a step in the shard
 * of its queue. The rule executes the orders that the step returns, and repeats the step with the
 * answers to its queries. */
#pragma once

#include "exec/coordinator/steps.h"

/* Like spread_run, for a RUN_SQS command. */
MUST_USE bool spread_run_queue_action(struct txn *txn, struct call *c);
