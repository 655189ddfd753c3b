/* Functions that complete waiting requests. */
#pragma once

#include "codec/resp_reply.h"

struct session;

/* Completes a request that exec_next_finished_request has returned. Its reply is in the output
 * buffer. */
void session_complete_request(struct session *session);

/* Replies with an error ("ERR …") to a waiting SHUTDOWN or WAIT, and completes the request. */
void session_fail_waiting_request(struct session *session, const char *error);

/* Completes a request that was delayed by pubsub_wait_for_record_change. */
void session_complete_confirmed_request(struct session *session);

/* Completes a request that was forwarded to another node and for which the client does not wait.
 * Its reply is added to the output later. */
void session_finish_forwarded_request(struct session *session);

/* These functions complete a waiting request. The caller writes the reply between the two calls. */
struct reply session_begin_delayed_reply(struct session *session);
void session_finish_delayed_reply(struct session *session);
