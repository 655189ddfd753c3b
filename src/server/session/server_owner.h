/* What the server needs from the node that owns it. A function may be NULL. */
#pragma once

#include "base/util/buf.h"

struct server_owner {
    void *context;
    bool (*is_replica)(void *context);   /* the role that HELLO reports */
    void (*apply_config)(void *context); /* called after each successful CONFIG SET */
    /* Loads the certificates for links between nodes and for HTTP, when a directive for TLS is set.
     * If it returns false, both must continue to use the old certificates; error has one line with
     * the reason, for the client. */
    bool (*load_certificates)(void *context, struct buf *error);
    /* Returns the port to which clients with TLS are redirected for a shard; 0: unknown. */
    uint16_t (*find_tls_port)(void *context, uint32_t shard);
};
