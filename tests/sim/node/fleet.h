/* Up to MEMBERS_MAX simulated machines without random faults. Unlike in cluster.h, a node runs a
 * turn only when its event loop would wake up, so that long runs with many nodes are affordable.
 *
 * The time advances in steps of FLEET_STEP_US. A message between two nodes takes one step, and so
 * does a job of a helper thread. A turn takes no time, and all clocks agree. */
#pragma once

#include "wires.h"
#include "world.h"

enum { FLEET_STEP_US = 5000, FLEET_ZONES = 4 };

struct fleet_node {
    struct world world; /* world.node is NULL while the node is not running */
    uint64_t turned_at_us, wakes_at_us;
};

struct fleet {
    int count;
    struct fleet_node nodes[MEMBERS_MAX];
    struct wires wires;
    struct prng prng;
    uint64_t now_us;
};

/* Prepares the machines, but starts none. The first node of each zone is a founder. The cluster has
 * one shard, and does not split beyond shards_max. */
struct fleet *fleet_new(int count, uint32_t shards_max);
void fleet_free(struct fleet *fleet);

static inline int fleet_zone_of(int at)
{
    return at % FLEET_ZONES;
}

static inline struct node *fleet_node_at(const struct fleet *fleet, int at)
{
    return fleet->nodes[at].world.node;
}

void fleet_start(struct fleet *fleet, int at);
/* Ends the node without a last message. REQUIRES: it has no clients. */
void fleet_kill(struct fleet *fleet, int at);
void fleet_step(struct fleet *fleet);
void fleet_run_for(struct fleet *fleet, uint64_t us);

/* Returns the node that executes the requests of the shard, or -1. */
int fleet_leader(const struct fleet *fleet, uint32_t shard);

/* One inline command with its line end, and its reply. */
struct fleet_call {
    struct buf command, reply;
};

/* Sends each command to the node on a connection of its own, and runs until all have a reply. */
void fleet_call(struct fleet *fleet, int at, struct fleet_call *calls, size_t count);
void fleet_call_fini(struct fleet_call *call);

/* fleet_report prints a comment of TAP. fleet_violation prints a failure, and exits. */
void fleet_report(const struct fleet *fleet, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
void fleet_violation(const struct fleet *fleet, const char *format, ...)
    __attribute__((format(printf, 2, 3), noreturn));
