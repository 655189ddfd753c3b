/* Requests that exec makes itself, for background work that needs a task: it may have to load keys
 * or pages. Such a request has no client and no permissions to check, and
 * dispatch_next_finished never returns it. exec_free cancels those that are active. */
#pragma once

#include "exec/state/request.h"

struct own_request;
typedef void own_request_end_fn(struct exec *exec, struct own_request *own);

/* The component that makes the request embeds this struct, zeroed at first. Only own_request.c
 * writes the fields. */
struct own_request {
    struct request request;
    struct bytes name; /* of the command; request.argv points here */
    struct buf reply;  /* kept until the next request begins */
    bool is_active;
    struct list link; /* on background.own_requests, while the request is active */
    own_request_end_fn *end;
};

/* Returns the request, which the caller may give arguments, and then starts. `end` may be NULL.
 * REQUIRES: !is_active. */
struct request *own_request_begin(struct exec *exec, struct own_request *own,
                                  const struct command *command, own_request_end_fn *end);

/* Costs O(active own requests): two for each shard, and one for each job of a service. */
bool own_request_matches(const struct exec *exec, const struct request *request);

/* If the complete request is an own request, makes it inactive, calls `end` and returns true. */
bool own_request_end(struct exec *exec, struct request *request);

/* Makes any active own request inactive without calling `end`, and returns it. NULL: none. */
struct request *own_request_take(struct exec *exec);

/* Makes a complete request inactive without calling `end`, and frees its buffers. The struct may be
 * used again. */
void own_request_clear(struct own_request *own);
