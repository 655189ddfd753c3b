/* Parses the requests of connections, and passes them to their sessions.
 *
 * With many keys, the object of a key is rarely in the processor's cache. Reading it takes about as
 * long as executing a small command. So several requests, of one connection or of several, are
 * parsed and looked up before the first of them is executed (server/request/lookup.h). */
#pragma once

struct connections;

/* Executes the requests of the runnable connections. A connection stops when it has no complete
 * request, when a request must wait, or after CONNECTION_REQUESTS_PER_TURN requests. */
void connections_execute(struct connections *connections);
