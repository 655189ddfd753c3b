/* ROLE and INFO replication, in the formats of Redis. Shards and members belong to the node, which
 * registers a function that describes them. */
#pragma once

#include "base/buf.h"
#include "codec/members.h"

struct call;
struct server;

enum { REPLICATION_ID_SIZE = 40 };

/* Another node of the cluster. */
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
    char id[REPLICATION_ID_SIZE + 1]; /* the same on all nodes of a cluster */
    bool is_replica;                  /* clients that write should use another node */
    uint64_t offset;                  /* number of log entries, summed over all shards */
    bool is_installing;               /* this node has no data yet and receives a snapshot */
    struct replication_peer master;   /* set only if this node is a replica */
    uint32_t replica_count;           /* number of replicas; 0 if this node is a replica */
    struct replication_peer replicas[MEMBERS_MAX];
};

/* Describes this node and its role in *out, which is all zero before the call. Called while
 * requests are executed. */
typedef void replication_fn(void *ctx, struct replication *out);

/* Registers the function that describes this node. Borrows ctx. Called once. Without this call, the
 * server reports a master without replicas. */
void server_register_replication_function(struct server *server, replication_fn *fn, void *ctx);

/* Returns whether this node describes itself as a replica. */
bool replication_is_replica(const struct server *server);
void replication_reply_role(struct call *c); /* ROLE */
/* Appends INFO replication; ctx is the struct server. */
void replication_append_info(struct buf *out, void *ctx);
