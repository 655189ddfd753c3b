/* Texts about a client: its addresses, its line in CLIENT LIST, and log messages. */
#pragma once

#include "base/buf.h"
#include "base/log.h"
#include "net/address.h"

struct client;

/* client_format_peer_address writes the client's address to `text`, such as "127.0.0.1:50123".
 * client_format_local_address writes the address of this server to which the client is connected.
 * Without a socket, both write "?:0". */
void client_format_peer_address(const struct client *client,
                                char text[static NET_ADDRESS_TEXT_SIZE]);
void client_format_local_address(const struct client *client,
                                 char text[static NET_ADDRESS_TEXT_SIZE]);

/* Appends the client's line of CLIENT LIST ("id=7 addr=… cmd=get …"), without '\n'. */
void client_append_line(const struct client *client, struct buf *out);

/* Appends the field "flags" of this line, which has at least one letter. */
void client_append_flags(const struct client *client, struct buf *out);

/* Returns the whole seconds since a time of the client, such as created_us. */
uint64_t client_seconds_since(const struct client *client, uint64_t then_us);

/* Logs why the server closes this client's connection. */
void client_log_close_reason(const struct client *client, enum log_level level, const char *why);
