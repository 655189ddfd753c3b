/* The commands WAIT and WAITAOF. */
#pragma once

#include "commands/command.h"

struct session;
struct server;

extern const struct command wait_commands[];

/* Completes each WAIT and WAITAOF whose condition is fulfilled or whose timeout has passed. To be
 * called in each turn after entries were applied. O(waiting clients). */
void wait_check_waiting_clients(struct server *server);

/* Returns whether the client's WAIT or WAITAOF has a timeout. client->wait must not be NULL. */
bool wait_has_deadline(const struct session *session);

/* CLIENT UNBLOCK: completes the command like a timeout, or with the error if it is not NULL.
 * Returns false if the client does not wait in WAIT or WAITAOF. */
bool wait_unblock(struct session *session, const char *error);

/* Frees client->wait, if there is one. */
void wait_free(struct session *session);
