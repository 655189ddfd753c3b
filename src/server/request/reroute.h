/* Finds the shard of a forwarded request again, because `shard` may have split since the request
 * was routed. The result is this shard or one of its descendants. */
#pragma once

#include "router/forward/request.h"

struct sessions;

uint32_t reroute_request(const struct sessions *sessions, uint32_t shard,
                         const struct forward_request *request);

/* An origin_route_fn, whose context is the struct sessions. */
uint32_t reroute_encoded_request(void *sessions, uint32_t shard, struct bytes request);
