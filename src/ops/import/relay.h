/* Takes the batches of the mailbox to the leaders of their shards, and their replies back. A node
 * with links passes them to its origin node, like the writes of the catalog. On a node without
 * links, the relay is a front end with one session for each shard. Only the loop calls these
 * functions. */
#pragma once

#include "ops/import/mailbox.h"
#include "server/request/requests.h"

struct relay;

/* Borrows its arguments. */
struct relay *relay_new(struct requests *requests, struct mailbox *mailbox);
void relay_free(struct relay *relay); /* NULL is legal. REQUIRES: exec executes nothing more. */

/* Sends the slots that are REQUESTED. To be called in the phase that executes requests. */
void relay_send(struct relay *relay);
/* Answers the slots whose log entries are applied. To be called after the server has done so. */
void relay_receive(struct relay *relay);
