/* Texts about a client: its addresses, its line in CLIENT LIST, and log messages. */
#pragma once

#include "base/buf.h"
#include "base/log.h"
#include "net/address.h"

struct session;

/* session_format_peer_address writes the client's address to `text`, such as "127.0.0.1:50123".
 * session_format_local_address writes the address of this server to which the client is connected.
 * Without a socket, both write "?:0". */
void session_format_peer_address(const struct session *session,
                                 char text[static NET_ADDRESS_TEXT_SIZE]);
void session_format_local_address(const struct session *session,
                                  char text[static NET_ADDRESS_TEXT_SIZE]);

/* Appends the client's line of CLIENT LIST ("id=7 addr=… cmd=get …"), without '\n'. */
void client_append_line(const struct session *session, struct buf *out);

/* Appends the field "flags" of this line, which has at least one letter. */
void client_append_flags(const struct session *session, struct buf *out);

/* Returns the whole seconds since a time of the client, such as created_us. */
uint64_t client_seconds_since(const struct session *session, uint64_t then_us);

/* Logs why the server closes this client's connection. */
void session_log_close_reason(const struct session *session, enum log_level level, const char *why);
