/* Decides which node is named as the master, together with the other nodes that have a
 * sentinel-port. Every node can execute every request, so the choice needs no consensus: if two
 * nodes are named for a moment, no write is lost. README.md has the rules, and base/net/PEER.md the
 * format of the reports. */
#pragma once

#include "ops/cluster/cluster_state.h"
#include "ops/sentinel/report.h"
#include "raft/rpc/rpc.h"

/* A live node sends a heartbeat or a keepalive every 50 ms. */
enum { MONITOR_SILENCE_MAX_US = 1000000 };

struct monitor_peer {
    uint64_t node; /* 0: unused */
    bool is_linked;
    bool has_report;   /* The report is kept while the node is down, for its address. */
    bool has_reported; /* on the present link; or the node will send no report */
    bool needs_report; /* The own report must be sent again. */
    bool is_unanswered;
    /* When the newest own report was sent, and the newest one that the node has answered, in
     * microseconds since boot. */
    uint64_t sent_us, answered_us;
    struct sentinel_report report;
};

struct monitor {
    const struct cluster_state *cluster;
    struct rpc *rpc; /* NULL: there are no other nodes */
    struct sentinel_report own;
    bool has_majority;
    bool has_news; /* A report or a link has changed since monitor_update. */
    struct monitor_peer peers[RPC_NODES_MAX + MEMBERS_MAX];
};

/* Registers RPC_SENTINEL. Borrows cluster and rpc. */
void monitor_init(struct monitor *monitor, const struct cluster_state *cluster, struct rpc *rpc);

/* Sets the state of this node, chooses another master if necessary, and sends the changes.
 * is_willing: this node can serve, provided that it has contact to a majority. */
void monitor_update(struct monitor *monitor, const struct sentinel_address *address,
                    bool is_willing);

/* Returns the last report of a node, which may be this one, or NULL if there is none. */
const struct sentinel_report *monitor_find_report(const struct monitor *monitor, uint64_t node);

/* Return whether the node is a member with a sentinel-port to which this node has contact, and
 * whether it also reports that it can serve. */
bool monitor_is_up(const struct monitor *monitor, uint64_t node);
bool monitor_can_serve(const struct monitor *monitor, uint64_t node);

/* Returns a node other than the named one that can serve; 0: there is none. */
uint64_t monitor_find_successor(const struct monitor *monitor);

/* Names this node, with a new epoch. The next monitor_update sends the change. */
void monitor_name(struct monitor *monitor, uint64_t node);

/* Returns whether the named node has answered a report that was sent at since_us or later, which
 * proves that it was alive then and has received its name. If not, sends such a report. */
bool monitor_verify_named(struct monitor *monitor, uint64_t since_us);

/* Returns whether all nodes that are up have received the present report of this node. */
bool monitor_is_delivered(const struct monitor *monitor);
