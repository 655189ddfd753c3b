/* PUBSUB, and SUBSCRIBE, UNSUBSCRIBE and PUBLISH with their variants. */
#pragma once

#include "commands/command.h"

struct session;
struct subscription;

extern const struct command pubsub_commands[];

/* Replies to PING in the format for a RESP2 client with subscriptions. */
void pubsub_reply_pong(struct call *c);

/* Ends a subscription during another request of the client. The client receives the same message as
 * for UNSUBSCRIBE. */
void pubsub_end_subscription(struct session *session, struct subscription *subscription);
