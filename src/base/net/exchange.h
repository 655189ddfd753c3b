/* A blocking connection to another server, for helper threads. It sends requests, and receives the
 * responses line by line. All functions block until there was no progress for `patience_ms`, or
 * until another thread sets *is_given_up, which is checked ten times a second. */
#pragma once

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

#include "base/net/tls.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    EXCHANGE_LINE_MAX = 64 << 10, /* largest size of a response line */
    /* Largest size of the responses that are buffered while a request is sent. At this limit, the
     * exchange continues to send, but does not receive. */
    EXCHANGE_UNREAD_MAX = 4 << 20,
};

enum exchange_err {
    EXCHANGE_OK = 0,
    EXCHANGE_UNREACHABLE, /* unknown host, no response in time, or a failed handshake of TLS */
    EXCHANGE_REFUSED,     /* the connection was refused */
    /* The connection ended, made no progress in time, or delivered an overlong line. */
    EXCHANGE_BROKEN,
};

struct exchange {
    struct conn conn;
    uint32_t patience_ms;
    const atomic_bool *is_given_up; /* borrowed; NULL: the exchange cannot be cancelled */
    struct buf unread;
    size_t taken; /* bytes of `unread` that were returned as lines */
};

/* Resolves the host and connects, with TLS unless `tls` is NULL. Resolving a name may take longer
 * than patience_ms. */
MUST_USE enum exchange_err exchange_open(struct exchange *exchange, const char *host, uint16_t port,
                                         struct tls *tls, uint32_t patience_ms,
                                         const atomic_bool *is_given_up);
/* Closes the connection and frees the buffer. Call it also after a failed exchange_open. */
void exchange_close(struct exchange *exchange);

/* Sends all bytes. */
MUST_USE enum exchange_err exchange_send(struct exchange *exchange, struct bytes bytes);

/* Returns the next line without its line end; borrowed until the next call. */
MUST_USE enum exchange_err exchange_read_line(struct exchange *exchange, struct bytes *line);
