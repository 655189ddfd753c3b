/* A blocking stream of bytes to a server, plain or with TLS. Unlike the links between nodes
 * (base/net/tls.h), it checks the name in the certificate of the server, and its own certificate is
 * optional. Each function that fails appends the reason to `error`. */
#pragma once

#include <openssl/types.h>

#include "tool.h"

struct wire {
    int fd; /* -1: not connected */
    uint32_t timeout_ms;
    SSL_CTX *context; /* NULL: no TLS */
    SSL *ssl;
    const char *server_name; /* the name that the certificate must have; NULL: the host */
};

/* Reads the files that the options --cacert, --cacertdir, --cert and --key name. */
MUST_USE bool wire_use_tls(struct wire *wire, const struct tool *tool, struct buf *error);
void wire_fini(struct wire *wire);

/* Tries each address of the host. REQUIRES: not connected. */
MUST_USE bool wire_connect(struct wire *wire, const char *host, uint16_t port, struct buf *error);
void wire_close(struct wire *wire); /* harmless if not connected */
void wire_set_timeout(struct wire *wire, uint32_t timeout_ms);

MUST_USE bool wire_send(struct wire *wire, struct bytes bytes, struct buf *error);
/* Appends at least one byte to `input`. */
MUST_USE bool wire_receive(struct wire *wire, struct buf *input, struct buf *error);
