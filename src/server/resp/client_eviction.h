/* maxmemory-clients: a limit for the memory of all connections together. Above it, the largest ones
 * are closed.
 *
 * Each connection is on the list of its size class, so a victim is found without a
 * visit to the others. Only clients that may use the data count. Otherwise a stranger could have
 * them evicted. Nor do the clients of CLIENT NO-EVICT: one of them could keep all others out.
 * Replicas of Redis and requests over HTTP have limits of their own. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/util/list.h"

struct connection;
struct connections;

/* Each power of two is divided into eight classes. */
enum { CLIENT_SIZE_CLASS_BITS = 3, CLIENT_SIZE_CLASSES = 64 << CLIENT_SIZE_CLASS_BITS };

struct client_eviction {
    uint64_t memory_max; /* in bytes; 0: there is no limit, and nothing is counted */
    uint64_t memory;     /* the sum of connection.counted_memory */
    struct list by_size[CLIENT_SIZE_CLASSES];
};

void client_eviction_init(struct client_eviction *eviction);

/* Reads the limit from the configuration. O(connections) if it has changed. */
void client_eviction_update_limit(struct connections *connections);

/* To be called after the memory of a connection has changed, and when it is closed. Closes no
 * connection, so the caller may be visiting a list of them. */
void client_eviction_count(struct connection *connection);

static inline bool client_eviction_is_due(const struct client_eviction *eviction)
{
    return eviction->memory > eviction->memory_max;
}

/* Closes and frees connections until the others fit into the limit. REQUIRES: no caller on the
 * stack uses a connection. */
void client_eviction_run(struct connections *connections);
