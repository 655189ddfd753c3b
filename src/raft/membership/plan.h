/* These functions decide which change of members or leaders comes next. They depend only on their
 * arguments. */
#pragma once

#include "base/codec/members.h"
#include "raft/core/raft.h"

/* One change of a shard's configuration. `member` has the data that will be written into the
 * log. */
struct plan_change {
    enum raft_change_kind kind;
    struct member member;
};

/* Finds the members that shard 0 has and another shard lacks: learners to add and learners to
 * promote. Writes these changes to `out` and returns their number. first: the members of shard 0;
 * own: the members of the other shard. The Raft core refuses to promote a learner that has not
 * caught up, so the caller proposes one change after the other until one is accepted. */
size_t plan_find_additions(const struct members *first, const struct members *own,
                           struct plan_change out[static MEMBERS_MAX]);

/* Finds the first member that must be removed from the shard or demoted, because shard 0 does not
 * have it or has it only as a learner. Returns false if there is none. A node with another data
 * directory is another member (L4). */
MUST_USE bool plan_find_removal(const struct members *first, const struct members *own,
                                struct plan_change *out);

/* Finds the first member whose record differs from that in shard 0: a learner with another store
 * id, or a member with another address. The address of `self` is not compared, because a leader
 * knows its address better than shard 0. Returns false if there is none. */
MUST_USE bool plan_find_update(const struct members *first, const struct members *own,
                               uint64_t self, struct plan_change *out);

/* The state of another member, as the leader of the shard knows it. */
struct plan_peer {
    uint64_t node;
    bool is_voter;
    bool is_well; /* the member responds and can become the leader */
};

/* True if the leader and the other voters are still a quorum without `node`. Otherwise the removal
 * of `node` could not be committed, and the leader would step down. */
bool plan_has_quorum_without(const struct plan_peer *peers, size_t count, uint64_t node);

/* A voter of shard 0 and the number of shards that it leads. */
struct plan_load {
    uint64_t node;
    uint32_t leads;
    bool is_well;
};

/* Returns the node to which `self` should transfer one of its shards. Returns 0 if the leaders are
 * balanced over the nodes that respond. */
uint64_t plan_transfer_target(const struct plan_load *loads, size_t count, uint64_t self);
