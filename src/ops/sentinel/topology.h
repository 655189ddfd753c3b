/* The cluster in the terms of Sentinel: one master, and each node as a sentinel and, unless it is
 * the master, as a replica. The commands reply with it, and its changes are published. */
#pragma once

#include "ops/sentinel/monitor.h"

struct pubsub;

struct topology_node {
    uint64_t node; /* 0: the master is the upstream of REPLICAOF */
    char id[CLUSTER_NAME_SIZE + 1];
    struct sentinel_address address;
    bool is_up, can_serve;
};

struct topology {
    /* While no node can be named, this is the last master, and its can_serve is false. */
    struct topology_node master;
    uint64_t epoch;
    uint64_t epoch_us; /* when this node has received the epoch, in microseconds since boot */
    uint64_t own_node;
    uint32_t quorum; /* a majority of the voters */
    uint32_t count;
    struct topology_node nodes[MEMBERS_MAX]; /* the members that have reported a sentinel-port */
};

/* Replaces the topology, which is all zero at first, with the present one. */
void topology_update(struct topology *topology, const struct monitor *monitor);

/* While the cluster follows an upstream, its nodes are no replicas for clients. */
static inline bool topology_is_replica(const struct topology *topology,
                                       const struct topology_node *node)
{
    return topology->master.node != 0 && node->node != topology->master.node;
}

uint32_t topology_count_replicas(const struct topology *topology);
uint32_t topology_count_other_sentinels(const struct topology *topology);

/* Publishes the differences as the events of Sentinel, and logs those of the master. */
void topology_publish_changes(const struct topology *before, const struct topology *after,
                              struct pubsub *pubsub);
