/* Buckets are definitions, so each shard has all of them. */
#pragma once

#include "commands/service/operation.h"

/* Calls service_reconcile. Each bucket that any shard has is kept, because that shard may have its
 * objects. It has no data and no answer. */
extern const struct service_operation s3_reconcile_order;
