/* Sends RAFT GROW to a cluster of four to six nodes and one shard, and then moves replicas again
 * and again, while the other clients and the faults continue. The planner splits twice (splits.h),
 * so shards 1 and 2 move. An operator changes holds-shards, stops nodes until they count as dead,
 * and drains nodes, which join again with an empty disk. moves_check.c has the additional checks:
 *
 *   - A voter of the newest committed member list has its rows, unless a fault has destroyed them,
 *     or the voter still waits for the first rows of a split (L16).
 *   - A deleted replica keeps its term, its vote and its log position, also after a restart (L16).
 *   - A shard keeps three voters, except for a lost disk, and gets one new member at a time.
 *   - After the faults, the placement settles: each shard has three voters on nodes that hold
 *     shards, and no other node has its files. */
#pragma once

#include "base/codec/entry.h"
#include "raft/core/raft.h"
#include "talk.h"
#include "world.h"

enum { MOVES_SHARDS = 3, MOVES_REPLICAS = 3 };

struct moves_promises {
    struct raft_hard_state hard;
    uint64_t last_index, last_term;
};

/* The record of one shard on one disk. */
struct moves_replica {
    uint64_t store_id;
    uint64_t opens, deletions;     /* the counters of the machine and the store in the last turn */
    struct moves_promises seen;    /* in the last turn */
    struct moves_promises deleted; /* at a deletion that is not durable yet; all zero: none */
    struct moves_promises durable; /* at the last durable deletion */
};

struct moves {
    bool are_drawn, has_drains, has_deaths;
    bool has_grown;           /* a node has applied RAFT GROW */
    bool is_reported_settled; /* by the last INFO of the leader of shard 0 */
    struct prng prng;
    struct talk talk;
    uint64_t next_action_us, pause_us_max;
    uint32_t fault_chance; /* of a fault in each step in which a node takes part in a move */
    /* For each shard, a bit for each node that has had rows or a new membership since the split. */
    uint32_t initialized[MOVES_SHARDS];
    struct moves_replica replicas[CLUSTER_NODES_MAX][MOVES_SHARDS];
    uint64_t promotions, deletions;
};

void moves_init(struct cluster *cluster); /* REQUIRES: the nodes have their machines */
void moves_continue(struct cluster *cluster);
void moves_hang_up(struct moves *moves, int node); /* call before the node stops */
/* Waits until the placement has settled. No effect in other runs. REQUIRES: the cluster is quiet.
 */
void moves_settle(struct cluster *cluster);

/* ---- moves_check.c ---- */

/* Call for each entry when the first node has applied it, before cluster_note_members. */
void moves_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry);
void moves_look_at(struct cluster *cluster, int node); /* call after each turn of the node */
bool moves_are_settled(const struct cluster *cluster);
