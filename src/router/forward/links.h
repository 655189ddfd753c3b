/* Connects the origin of forwarded requests (router/forward/origin.h) and the leader's side of them
 * (router/forward/forward_server.h) with the other nodes: handles RPC_FORWARD, and reports new and
 * lost links.
 *
 * A node may lead a shard and also be the origin of requests for it. So there is also a link from
 * this node to itself, whose batches are delivered at once. */
#pragma once

#include "raft/rpc/rpc.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

struct forward_links_options { /* all pointers are borrowed until forward_links_free */
    struct rpc *rpc;
    struct transport *transport; /* has no links yet */
    struct origin *origin;
    struct forward_server *forward_server;
    uint64_t node; /* id of this node */
};

struct forward_links;

struct forward_links *forward_links_new(const struct forward_links_options *options);
void forward_links_free(struct forward_links *links); /* NULL is legal */

/* Sends the queued requests and results, as far as the windows of the links allow. */
void forward_links_send(struct forward_links *links);
