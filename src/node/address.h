/* Derives the addresses of this node from its configuration. */
#pragma once

#include "base/config/config.h"
#include "raft/membership/identity.h"

/* Returns the port on which clients connect. If they can only use TLS, this is the TLS port. */
int64_t address_client_port(const struct config *config);

/* Returns the port that is announced to clients with TLS; 0: none. */
uint16_t address_tls_port(const struct config *config);

/* Returns the port that this node opens for other nodes; 0: the configuration has no valid one. */
uint16_t address_peer_port(const struct config *config, const struct identity *identity);

/* Returns whether the operator has stated the address of this node, in the directive `cluster` or
 * `cluster-announce-ip`. */
bool address_is_stated(const struct config *config, const struct identity *identity);

/* Returns whether the directive `cluster` lists this node with another host than
 * `cluster-announce-ip`, which then has no effect. */
bool address_overrides_announced_ip(const struct config *config, const struct identity *identity);

/* Returns the number of the only listed node that has the client port of this node, and one of its
 * hosts: an address of `bind`, `cluster-announce-ip`, or the name of this machine. Returns 0 if
 * there is none, or more than one. */
uint64_t address_find_own_number(const struct config *config, const struct members *listed);

/* Writes the address, the number and the store id of this node to `out`. */
void address_describe_node(const struct config *config, const struct identity *identity,
                           struct member *out);
