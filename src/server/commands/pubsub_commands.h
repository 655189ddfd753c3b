/* PUBSUB, and SUBSCRIBE, UNSUBSCRIBE and PUBLISH with their variants. */
#pragma once

#include "commands/core/command.h"

extern const struct command pubsub_commands[];

/* Replies to PING in the format for a RESP2 client with subscriptions. */
void pubsub_reply_pong(struct call *c);
