/* The end of every request: its errors are counted, its front end is notified, and its reply waits
 * for its gates. */
#pragma once

#include "exec/state/request.h"

/* Completes the request, whose reply is open. The reply is sent when the gates are open. */
void session_finish_request(struct session *session, const struct exec_gate *gates, int gate_count);

/* For wait_kind.resume: completes the request with the reply that the caller has written after
 * session_begin_reply, or with an error ("ERR …"). */
void session_finish_delayed_reply(struct session *session);
void session_fail_waiting_request(struct session *session, const char *error);

/* Completes a request that has waited in catalog_wait_for_entry. */
void session_complete_confirmed_request(struct session *session, struct exec_gate gate);

/* Completes a request that was forwarded to another node and for which the client does not wait.
 * Its reply is added to the output later. */
void session_finish_forwarded_request(struct session *session);
