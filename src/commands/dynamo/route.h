/* The *route* of a request is the key in whose shard it starts. With the key of its item, a request
 * needs no other shard. Any other route gives the same result, but may need a transaction.
 *
 * The token of a write is stored in the shard of its route. If the table of a retry is gone or was
 * replaced, this shard is not known any more. Then the port sends the write to each shard in turn,
 * by routes of the kind NOTE_SEARCH, and at last by one of the kind NOTE_SEARCHED. */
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

/* Returns false if the definitions show that a write with this route may need a search. */
bool route_is_certain(struct bytes route, const struct definitions *definitions);
