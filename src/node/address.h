/* Derives the addresses of this node from its configuration. */
#pragma once

#include "config/config.h"
#include "membership/identity.h"

/* Returns the port on which clients connect. If they can only use TLS, this is the TLS port. */
int64_t address_client_port(const struct config *config);

/* Returns the port that is announced to clients with TLS; 0: none. */
uint16_t address_tls_port(const struct config *config);

/* Returns the port that this node opens for other nodes; 0: the configuration has no valid one. */
uint16_t address_peer_port(const struct config *config, const struct identity *identity);

/* Writes the address, the number and the store id of this node to `out`. */
void address_describe_node(const struct config *config, const struct identity *identity,
                           struct member *out);
