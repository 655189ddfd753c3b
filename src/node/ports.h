/* The ports of a node besides those for the Redis protocol and for other nodes: http-port,
 * sentinel-port and the gateways, such as aws-port. Each of them may be missing.
 *
 *   ports_open --> ports_connect --> ports_attach --> ports_detach --> ports_close
 *
 * http-port answers probes from ports_open on. So the ports outlive an attempt to open the node,
 * and ports_detach is also called after an attempt that has failed. */
#pragma once

#include "base/net/loop.h"
#include "ops/cluster/cluster_state.h"
#include "server/web/web.h"

struct ports;
struct rpc;
struct sentinel;
struct worker;

/* Returns how many descriptors the ports need at most, besides those that maxclients limits. */
uint64_t ports_count_descriptors(const struct config *config);

/* Checks the directives, and opens http-port. Borrows both pointers. On failure returns NULL, and
 * `error` has the reason in one line. */
MUST_USE struct ports *ports_open(const struct config *config, struct log *log, bool has_sockets,
                                  struct buf *error);

/* See web_set_start_phase. */
void ports_set_start_phase(struct ports *ports, const char *phase);

/* Creates the components that need the server, with the arguments of sentinel_new, and the worker
 * of struct gateway_context. Fails like ports_open. */
MUST_USE bool ports_connect(struct ports *ports, const struct cluster_state *cluster,
                            struct server *server, struct worker *worker, struct rpc *rpc,
                            uint64_t seed, struct buf *error);

/* Returns NULL without sentinel-port. */
const struct sentinel *ports_sentinel(const struct ports *ports);

/* Lets the loop serve the ports; their sources get this kind. REQUIRES: all components of the node
 * are open. */
void ports_attach(struct ports *ports, const struct web_node *node, struct loop *loop, int kind);

/* In each turn: ports_serve before the clock is read (L9), and ports_update after the input of
 * other nodes and before requests are executed. */
void ports_serve(struct ports *ports, struct net_events events);
void ports_update(struct ports *ports, bool is_stopping);

/* Listens on other addresses if bind has changed. */
void ports_apply_config(struct ports *ports);

/* Certificates are replaced in two steps, so that all ports and the links change them together.
 * ports_load_certificates reads the files; if one is invalid, it returns false with an error.
 * ports_finish_certificates then uses or frees what was read. */
MUST_USE bool ports_load_certificates(struct ports *ports, struct buf *error);
void ports_finish_certificates(struct ports *ports, bool are_accepted);

/* ports_detach is called before the first component of the node is freed, and ports_disconnect
 * after server_free. */
void ports_detach(struct ports *ports);
void ports_disconnect(struct ports *ports);
void ports_close(struct ports *ports);
