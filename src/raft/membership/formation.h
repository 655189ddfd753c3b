/* Formation: how a node becomes a member of a cluster. For a new cluster, the node with the
 * smallest number in the directive `cluster` founds it, as soon as it is linked to all listed nodes
 * and none of them belongs to a cluster. In an existing cluster, the leader adds the nodes that
 * RAFT ADD names. In both cases the other nodes receive the same kind of request:
 *
 *   form    := head cluster:le64 seed:le64 shards:le32 store_id:le64 founds:u8 members
 *   head    := format:u8=3 required:le16 used:le16 size:le16 rules{size}
 *   answer  := ""              the cluster is durable in the receiver's identity
 *            | text            why the receiver refused
 *
 * store_id identifies the data directory of the receiver. A node refuses a request for an earlier
 * data directory. If founds is 1, the receiver is a founder, and `members` (base/codec/members.h)
 * has the first voters of each shard. If founds is 0, `members` has the nodes to connect to. */
#pragma once

#include "base/util/log.h"
#include "raft/membership/identity.h"
#include "raft/membership/slot_setting.h"
#include "raft/peers/peers.h"

struct formation {
    struct cluster_version version;
    uint64_t cluster_id;
    uint64_t seed;
    uint32_t shards;
    struct slot_rules slot_rules;
    uint64_t store_id;
    bool founds;
    struct members members;
};

void formation_append(struct buf *out, const struct formation *formation);
MUST_USE bool formation_decode(struct bytes bytes, struct formation *out);

/* Returns whether the node has joined already as this invitation asks. Several members may invite a
 * node at the same time. */
bool formation_is_repeated(struct bytes invitation, const struct identity *identity);

/* Invites a node that belongs to no cluster to join the cluster of `identity`. members: the current
 * members. If there is no link to the node, the caller repeats the call when there is one. */
void formation_send_invitation(struct peers *peers, struct log *log,
                               const struct identity *identity, const struct members *members,
                               uint64_t node, uint64_t store_id);

/* ---- a node without a cluster ---- */

#define FORMATION_WAITING_TEXT "is waiting for its cluster" /* in the answer of /ready */

struct formation_options {     /* all pointers must remain valid until the node has its cluster */
    struct identity *identity; /* changed and written to `dir` when this node gets its cluster */
    struct disk *disk;
    const char *dir;
    const char *node_max_file; /* NULL: the founders wait for no other node */
    struct peers *peers;
    struct log *log;
    uint32_t shards; /* the configured number; a cluster with another number is refused */
    struct slot_setting slot_setting;
    uint64_t seed;
    uint64_t hash_secret; /* is mixed into the hash seed, because the id of the cluster is public */
    uint16_t allowed_version; /* a cluster that this node founds has at most this version */
};

struct formation_wait {
    struct formation_options options;
    struct members listed; /* the nodes in the directive `cluster` */
    uint64_t census;       /* a hash of the store ids that were last found empty; 0: none */
    bool may_found;
    uint64_t logged_us, checked_us;
};

/* Prepares `wait` for formation_continue_waiting. REQUIRES: identity->cluster_id is 0.
 * */
void formation_begin_waiting(struct formation_wait *wait, const struct formation_options *options,
                             const struct members *listed);

/* Handles what other nodes have sent. Call it until identity->cluster_id is not 0. Blocks while it
 * writes the identity. Returns false if this failed; error has the reason, and the node cannot
 * start. */
MUST_USE bool formation_continue_waiting(struct formation_wait *wait, uint64_t boot_us,
                                         struct buf *error);

/* True if the last formation_continue_waiting has found that this node should found the cluster: it
 * has the smallest number, and all listed nodes and all seeds have answered twice that they have no
 * cluster. With a node-max-file, the nodes that may have data take the place of the seeds. */
bool formation_may_found_cluster(const struct formation_wait *wait);

/* Blocks and fails like formation_continue_waiting. REQUIRES: formation_may_found_cluster. */
MUST_USE bool formation_found_cluster(struct formation_wait *wait, struct buf *error);
