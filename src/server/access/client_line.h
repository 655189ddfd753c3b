/* The line that describes a client in CLIENT LIST, CLIENT INFO and ACL LOG. */
#pragma once

#include "base/util/buf.h"

struct session;

/* Appends the client's line of CLIENT LIST ("id=7 addr=… cmd=get …"), without '\n'. While a
 * transaction runs, `database` may differ from that of the session, which changes at its end. */
void client_append_line(const struct session *session, int database, struct buf *out);

/* Appends the field "flags" of this line, which has at least one letter. */
void client_append_flags(const struct session *session, struct buf *out);

/* Returns the whole seconds since a time of the client, such as created_us. */
uint64_t client_seconds_since(const struct session *session, uint64_t then_us);
