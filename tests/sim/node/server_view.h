/* Reads private state of a server for the checkers. server/state.h cannot be included together with
 * cluster.h, because both have a struct listener. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct server;

/* Returns the number of requests that were refused for other reasons than a missing leader. */
uint64_t server_view_refusals(const struct server *server);

/* Returns whether the server has stopped waiting for its messages to some node. */
bool server_view_has_silent_link(const struct server *server);
