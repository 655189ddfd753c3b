/* The rule for the actions of services (commands/service/operation.h). The action runs as a step in
 * the shard of its subject. The rule executes the orders that the step returns, and repeats the
 * step with the answers to its queries. */
#pragma once

#include "exec/coordinator/steps.h"

/* Like multikey_run, for the command of a service. */
MUST_USE bool multikey_run_service_action(struct txn *txn, struct call *c);
