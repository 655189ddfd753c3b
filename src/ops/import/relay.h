/* Takes the batches of the mailbox to the leaders of their shards, and their replies back. Each
 * shard has an internal client. Only the loop calls these functions. */
#pragma once

#include "ops/import/mailbox.h"

struct internal_clients;
struct relay;

/* Borrows its arguments. */
struct relay *relay_new(struct internal_clients *clients, struct mailbox *mailbox);
void relay_free(struct relay *relay); /* NULL is legal. REQUIRES: exec executes nothing more. */

/* To be called after each mailbox_reset that has succeeded. */
void relay_update_shards(struct relay *relay);

/* Sends the slots that are REQUESTED. To be called in the phase that executes requests. */
void relay_send(struct relay *relay);
