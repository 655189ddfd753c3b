/* Clients without a socket, for the simulator and for tests. server_client_new creates them. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct session;

void server_client_free(struct session *session);

/* For simulators that check what this node itself replies: no request of the client is
 * forwarded. */
void server_client_disable_forwarding(struct session *session);

/* Copies bytes to the client's input. Returns false and copies nothing while the server would not
 * read from a socket: the client has a waiting request or too much unsent output. */
MUST_USE bool server_client_add_input(struct session *session, struct bytes bytes);

/* Ends the input. Complete requests are still executed, then the client is closed. */
void server_client_end_input(struct session *session);

/* Removes the output that may be sent now from the client, and appends it to `out`. Returns its
 * size. */
size_t server_client_read_output(struct session *session, struct buf *out);

/* Returns whether the server has closed the client (QUIT, protocol error, CLIENT KILL). */
bool server_client_is_closed(const struct session *session);

/* Returns the bytes of unsent output, including replies that wait at gates. */
size_t server_client_unsent_size(const struct session *session);
