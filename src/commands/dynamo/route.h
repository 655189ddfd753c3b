/* The *route* of a request is the key in whose shard it starts. With the key of its item, a request
 * needs no other shard. Any other route gives the same result, but may need a transaction. */
#pragma once

#include "commands/dynamo/actions.h"

/* Appends the route, which is never empty for a write. The request may be any JSON object (L11),
 * and the definitions may be outdated. If they make the route of a write wrong, the write fails
 * with DYNAMO_WRONG_ROUTE.
 *
 * `invocation` is the id of the call of an SDK, or empty. It routes a write that may have several
 * tables, which must find its token even if one of them is created again with other keys. */
void route_append(struct buf *out, const struct dynamo_action *action,
                  const struct json_document *document, const struct definitions *definitions,
                  struct bytes invocation);

/* Appends the key of a ClientRequestToken. Its own hash chooses the slot, so that a request with
 * the same token and other items finds it. */
void route_append_token(struct buf *out, struct bytes token);

void route_append_slot(struct buf *out, uint16_t slot); /* a route that is no key of an item */
