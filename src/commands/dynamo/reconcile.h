/* Until the shards have equal definitions again after a recovery, a shard that lacks a table
 * reports that the table does not exist. */
#pragma once

#include "commands/service/operation.h"

/* Calls service_reconcile. An index that a shard has lacked is filled again, and the items of a
 * table that no longer exists are deleted. It has no data and no answer. */
extern const struct service_operation dynamo_reconcile_order;
