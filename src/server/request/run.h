/* Functions that complete waiting requests. */
#pragma once

#include "codec/resp_reply.h"

struct client;

/* Completes a request that exec_next_finished_request has returned. Its reply is in the output
 * buffer. */
void client_complete_request(struct client *client);

/* Replies with an error ("ERR …") to a waiting SHUTDOWN or WAIT, and completes the request. */
void client_fail_waiting_request(struct client *client, const char *error);

/* Completes a request that was delayed by pubsub_wait_for_record_change. */
void client_complete_confirmed_request(struct client *client);

/* Completes a request that was forwarded to another node and for which the client does not wait.
 * Its reply is added to the output later. */
void client_finish_forwarded_request(struct client *client);

/* These functions complete a waiting request. The caller writes the reply between the two calls. */
struct reply client_begin_delayed_reply(struct client *client);
void client_finish_delayed_reply(struct client *client);
