/* The section "clients" of INFO. */
#pragma once

#include "base/buf.h"

struct server;

/* Appends the section. It is an info_fn, whose ctx is the struct server. */
void info_clients_append_section(struct buf *out, void *ctx);
/* Returns the memory of all clients in bytes. */
uint64_t info_clients_memory(const struct server *server);
