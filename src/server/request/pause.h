/* CLIENT PAUSE: requests that may change data, or all requests, wait on server->paused. Expired
 * keys are not deleted in the meantime, because the data must not change. */
#pragma once

#include "commands/command.h"

struct session;
struct server;

/* To be called while the server is paused. Returns whether the request must wait, and then puts the
 * client on server->paused. Scripts with the flag no-writes count as reads. */
bool pause_delay_if_needed(struct session *session, const struct command *command);

/* Starts the pause, or extends it. until_us is its end in microseconds since boot. is_all: all
 * requests wait, not only writes. A second call during a pause can only make the pause longer or
 * stricter. */
void pause_begin(struct server *server, uint64_t until_us, bool is_all);
void pause_end(struct server *server); /* Ends the pause. The delayed requests run. */
