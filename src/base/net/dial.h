/* Connects to other servers without blocking. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/socket.h>

#include "base/util/assert.h"

/* Parses a numeric address, such as "127.0.0.1" or "::1". Returns false for a host name or an
 * invalid address. */
MUST_USE bool dial_parse_address(const char *host, uint16_t port, struct sockaddr_storage *out);

/* Resolves a host name. Blocks, for seconds on a bad network, so only helper threads may call
 * it. */
MUST_USE bool dial_resolve_host(const char *host, uint16_t port, struct sockaddr_storage *out);

/* Starts to connect. Returns a descriptor (non-blocking, close-on-exec) that becomes writable when
 * the attempt has succeeded or failed. Then dial_result returns the outcome. Returns -1 with errno
 * if the attempt fails at once. */
MUST_USE int dial_begin(const struct sockaddr_storage *address);
/* Returns 0 if the socket is connected, EINPROGRESS while the attempt continues, and otherwise the
 * errno of the failure. */
MUST_USE int dial_result(int fd);

/* Makes the kernel close the connection if sent bytes are not acknowledged for patience_ms. The
 * kernel's default is about 15 minutes. */
void dial_set_user_timeout(int fd, uint32_t patience_ms);
