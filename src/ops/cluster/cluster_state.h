/* What the commands of operators see of the cluster: the components of this node that describe
 * shards, members and links. ops/admin/ changes them only through their own functions. */
#pragma once

#include "base/config/config.h"
#include "base/util/turn_time.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"
#include "raft/health/health.h"
#include "raft/membership/membership.h"
#include "raft/peers/peers.h"
#include "raft/wal/wal.h"

struct archive;
struct cuts;
struct exec;
struct origin;
struct placement;
struct saves;
struct redis_replicas;
struct upgrade;
struct watermarks;

/* All pointers are borrowed. */
struct cluster_state {
    const struct config *config;
    struct log *log;
    const struct identity *identity;
    const struct turn_time *now; /* the time of the current turn */
    uint64_t start_us; /* when the process started, in microseconds since the machine started */
    const struct replicas *replicas;
    const struct slot_map *slot_map;
    struct wal *wal;
    struct exec *exec;
    struct watermarks *watermarks;
    struct cuts *cuts;
    struct archive *archive;
    struct saves *saves;
    const struct redis_replicas *redis_replicas; /* admin_open sets it */
    struct membership *membership;
    struct placement *placement;
    const struct upgrade *upgrade;
    const struct health *health;
    const struct peers *peers;   /* NULL: this node has no links */
    const struct origin *origin; /* NULL: this node has no links */
    /* The other node that sentinel-port names as the master; host "": none. May be NULL. */
    const struct member *named_master;
};

static inline struct shard *cluster_shard(const struct cluster_state *cluster, uint32_t id)
{
    return replicas_get(cluster->replicas, id);
}

/* Returns the members of shard 0, which are the members of the cluster. */
const struct members *cluster_members(const struct cluster_state *cluster);

/* Return members with their current addresses. For this node, the configured address is newer than
 * the address in the log. */
struct members cluster_current_members(const struct cluster_state *cluster);
struct member cluster_with_current_address(const struct cluster_state *cluster,
                                           const struct member *member);

/* Returns the port at which a client reaches the member: with has_tls its TLS port. If that port is
 * unknown, returns the port in the log: nodes without a plain port store their TLS port there. */
uint16_t cluster_client_port(const struct cluster_state *cluster, const struct member *member,
                             bool has_tls);

/* Returns whether the control channel to the node is connected; always true for this node.
 * *contact_us receives the time of the last message from the node, in microseconds since the
 * machine started; 0: there was no message. */
bool cluster_is_linked(const struct cluster_state *cluster, uint64_t id, uint64_t *contact_us);

/* Returns the newest version that the program of the node knows; 0: there is no link to it. */
uint16_t cluster_program_version(const struct cluster_state *cluster, uint64_t id);

enum { CLUSTER_NAME_SIZE = 40 };

/* Write the name of a node or shard in hexadecimal digits, as in Redis. The name of a node contains
 * its store id, because several nodes may have had the same number one after the other. */
void cluster_write_member_name(const struct member *member, char out[static CLUSTER_NAME_SIZE + 1]);
void cluster_write_shard_name(const struct cluster_state *cluster, uint32_t id,
                              char out[static CLUSTER_NAME_SIZE + 1]);
