/* Reads private state of a server for the checkers. Its headers cannot be included together with
 * cluster.h, because some structs have the same names. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct server;
struct session;

/* Returns the number of requests that were refused for other reasons than a missing leader. */
uint64_t server_view_refusals(struct server *server);

/* Returns whether the server has stopped waiting for its messages to some node. */
bool server_view_has_silent_link(struct server *server);

/* Returns the number of the forwarded request for which the client waits; 0: none. */
uint64_t server_view_awaited_number(const struct session *client);
