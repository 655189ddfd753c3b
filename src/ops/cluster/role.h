/* Describes this node as a master or a replica of Redis, for ROLE, HELLO and INFO replication. */
#pragma once

#include "commands/core/call.h"
#include "ops/cluster/cluster_state.h"
#include "ops/export/replicas.h"

/* Another node of the cluster, or a replica of Redis. */
struct replication_peer {
    char host[MEMBERS_HOST_MAX + 1]; /* "": unknown */
    uint16_t port;
    uint64_t offset;         /* of a replica: number of log entries that it has stored */
    uint64_t last_message_s; /* time since the last message of this node, in seconds */
    const char *state;       /* of a replica: why it is not "online"; NULL: it is */
    uint64_t lag_s;          /* of a replica: for how long it has lacked entries, in seconds */
    bool is_linked;
};

struct replication {
    char id[CLUSTER_NAME_SIZE + 1]; /* the same on all nodes of a cluster */
    bool is_replica;                /* clients that write should use another node */
    uint64_t offset;                /* number of log entries, summed over all shards */
    bool is_installing;             /* this node has no data yet and receives a snapshot */
    struct replication_peer master; /* set only if this node is a replica */
    bool has_upstream;              /* The master is the Redis server of REPLICAOF. */
    uint64_t read_offset;           /* of a replica: what it has received */
    uint32_t replica_count;         /* number of replicas */
    uint32_t member_count;          /* the first replicas, which are members */
    struct replication_peer replicas[MEMBERS_MAX + REDIS_REPLICAS_MAX];
};

void role_describe(const struct cluster_state *cluster, struct replication *out);
bool role_has_upstream(const struct cluster_state *cluster);
bool role_is_replica(const struct cluster_state *cluster);
/* Returns whether sentinel-port names another node. This node is then described as a replica,
 * although it executes all requests. */
bool role_names_other_master(const struct cluster_state *cluster);

/* Returns the number of log entries that a member has stored, as far as this node knows. */
uint64_t role_offset_of_member(const struct cluster_state *cluster, uint64_t peer);

void role_command(struct call *c); /* ROLE; the context is the struct cluster_state */
