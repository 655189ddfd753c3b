/* The messages of CLIENT TRACKING. tracking.h decides when they are sent. */
#pragma once

#include "server/session/session.h"

/* Returns the client with this id, or NULL if it does not exist or is being closed. A client of
 * sentinel-port is not found either: it may have no login, and must not receive names of keys. */
struct session *invalidation_find_receiver(const struct sessions *sessions, uint64_t id);

/* Returns whether an invalidation message for the client may contain the name of the key. The user
 * of the client must be permitted to read the key, and so must the user who receives the
 * message. */
bool invalidation_may_name_key(const struct session *session, struct bytes key);

/* Sends an invalidation message to the client, or to the client of its option REDIRECT.
 * `write_keys` writes the array of invalid keys, or a null if all keys are invalid. RESP2 has no
 * push messages, so a RESP2 client receives the message only if it has subscriptions: as a message
 * of the channel __redis__:invalidate. */
void invalidation_send(struct session *session,
                       void (*write_keys)(struct reply *reply, const void *ctx), const void *ctx);

/* Sends complete messages to the client. If the client's current request has read keys, the
 * messages are stored in tracking->held until the reply is complete. */
void invalidation_push(struct session *session, struct bytes message);

/* Functions for `write_keys`. For the first one, ctx points to a struct bytes. */
void invalidation_write_key(struct reply *reply, const void *ctx);
void invalidation_write_null(struct reply *reply, const void *ctx);
