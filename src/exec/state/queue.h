/* Lists of waiting requests. Each request is on at most one of these lists, by wait.link. */
#pragma once

#include "exec/internal.h"

/* Puts the request on the list from which exec_next_finished_request continues requests in this
 * turn. */
void exec_make_request_ready(struct exec *exec, struct request *request);

/* Puts the request into the queue of the shard. When the queue is woken, the request is admitted
 * again. */
enum exec_result exec_wait_in_queue(struct exec_shard *es, struct request *request);
void exec_wake_queued_requests(struct exec_shard *es);

/* Stores a completed request until exec_next_finished_request returns it. Needed when the request
 * completes outside of exec_run and exec_next_finished_request. */
void exec_add_finished_request(struct exec *exec, struct request *request);
