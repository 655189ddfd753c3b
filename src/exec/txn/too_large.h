/* The error of a request that exceeds a limit which only transactions over several shards have. */
#pragma once

#include "base/util/bytes.h"

/* Begins each such error, and no other one; the limit follows. An import recognizes by this text
 * that the shards may still be able to apply the commands one by one
 * (ops/import/shard_queues.c). */
#define TXN_TOO_LARGE "ERR the request is too large for a transaction over several shards: "

/* `error` has no '-' at its beginning. */
static inline bool txn_is_too_large(struct bytes error)
{
    return bytes_start_with(error, BYTES_LITERAL(TXN_TOO_LARGE));
}
