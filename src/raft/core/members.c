/* Configurations (thesis ch. 4). A change adds, removes, promotes or demotes one member, and the
 * newest configuration in the log is in effect whether it is committed or not (4.1).
 *
 * The core remembers two configurations: the newest and the one before it. If the entry of the
 * newest one is removed from the log, the older one is in effect again. Two are enough, because the
 * older one is always committed: a leader proposes a change only after its no-op and the previous
 * change are committed. A message that would remove the older one as well would undo a committed
 * entry, so it is refused. */
#include "raft/core/internal.h"

/* Returns whether a configuration is valid. Some configurations come from peers, so this function
 * does not assert (L11). */
bool raft_members_are_valid(const struct raft_members *members)
{
    if (members->count == 0 || members->count > RAFT_MEMBERS_MAX)
        return false;
    for (uint32_t i = 0; i < members->count; i++) {
        if (members->at[i].id == 0)
            return false;
        for (uint32_t j = 0; j < i; j++)
            if (members->at[j].id == members->at[i].id)
                return false;
    }
    return raft_members_count_voters(members) > 0;
}

const struct raft_member *raft_members_find(const struct raft_members *members, raft_node id)
{
    for (uint32_t i = 0; i < members->count; i++)
        if (members->at[i].id == id)
            return &members->at[i];
    return NULL;
}

uint32_t raft_members_count_voters(const struct raft_members *members)
{
    uint32_t voters = 0;
    for (uint32_t i = 0; i < members->count; i++)
        voters += members->at[i].is_voter;
    return voters;
}

const struct raft_membership *raft_membership(const struct raft *raft)
{
    return &raft->membership;
}

bool raft_is_voter(const struct raft *raft)
{
    const struct raft_member *self = raft_members_find(&raft->membership.members, raft->config.id);
    return self != NULL && self->is_voter;
}

bool raft_is_lone_voter(const struct raft *raft)
{
    return raft_is_voter(raft) && raft_members_count_voters(&raft->membership.members) == 1;
}

/* Updates the peers after a change of the configuration. The next raft_ready reports the change. */
static void note_members_changed(struct raft *raft)
{
    raft_update_peers(raft);
    raft->members_changed = true;
    raft->is_dirty = true;
}

/* Makes a configuration the newest one. Call this function when its entry is appended to the log.
 * The previous one is kept for the case that the entry is removed again. */
void raft_members_adopt(struct raft *raft, const struct raft_membership *membership)
{
    ASSERT(raft_members_are_valid(&membership->members));
    ASSERT(membership->index > raft->membership.index);
    raft->membership_before = raft->membership;
    raft->membership = *membership;
    note_members_changed(raft);
}

bool raft_members_can_undo_from(const struct raft *raft, raft_index first)
{
    return first > raft->membership_before.index;
}

/* Call this function when the log entries from `first` on are removed. If the newest configuration
 * is in one of them, the previous one is in effect again (thesis 4.1). */
void raft_members_undo_from(struct raft *raft, raft_index first)
{
    ASSERT(raft_members_can_undo_from(raft, first));
    if (raft->membership.index < first)
        return;
    raft->membership = raft->membership_before;
    note_members_changed(raft);
}

void raft_members_check(const struct raft *raft)
{
    const struct raft_members *members = &raft->membership.members;
    ASSERT(members->count == 0 || raft_members_are_valid(members));
    ASSERT(raft->membership_before.index <= raft->membership.index);
    ASSERT(raft->membership.index <= raft->log.last);
    for (uint32_t i = 0; i < members->count; i++) {
        ASSERT(raft->peers[i].id == members->at[i].id);
        ASSERT(raft->peers[i].is_voter == members->at[i].is_voter);
    }
}

/* Returns RAFT_OK if the leader may propose a change of the members now. Only one change at a time
 * is allowed, and none before the leader has committed an entry of its own term (thesis 4.1 and its
 * later correction). Otherwise two leaders could commit by quorums that do not overlap. */
static enum raft_err check_change_is_allowed(const struct raft *raft)
{
    if (raft->role != RAFT_LEADER)
        return RAFT_NOT_LEADER;
    if (raft->leadership.transfer_to != 0 || raft->leadership.noop_due)
        return RAFT_NOT_YET;
    if (raft->commit < raft->leadership.noop && !RAFT_MUTANT(raft, change_before_noop))
        return RAFT_NOT_YET;
    if (raft->commit < raft->membership.index && !RAFT_MUTANT(raft, two_open_changes))
        return RAFT_NOT_YET;
    return RAFT_OK;
}

/* Adds a member as a learner. If it started as a voter with an empty log, the quorum would be
 * larger, but the new member could not acknowledge anything yet (thesis 4.2.1). */
static enum raft_err add_learner(struct raft_members *members, raft_node node)
{
    if (raft_members_find(members, node) != NULL)
        return RAFT_KNOWN;
    if (members->count == RAFT_MEMBERS_MAX)
        return RAFT_FULL;
    members->at[members->count++] = (struct raft_member){node, false};
    return RAFT_OK;
}

/* Promotes or demotes a member. This function may change `members` even if it returns an error: the
 * caller then discards them. */
static enum raft_err set_voter(struct raft_members *members, raft_node node, bool is_voter)
{
    const struct raft_member *found = raft_members_find(members, node);
    if (found == NULL || found->is_voter == is_voter)
        return RAFT_UNKNOWN;
    members->at[found - members->at].is_voter = is_voter;
    return raft_members_count_voters(members) == 0 ? RAFT_LAST_VOTER : RAFT_OK;
}

static enum raft_err remove_member(struct raft_members *members, raft_node node)
{
    const struct raft_member *found = raft_members_find(members, node);
    if (found == NULL)
        return RAFT_UNKNOWN;
    for (size_t i = (size_t)(found - members->at); i + 1 < members->count; i++)
        members->at[i] = members->at[i + 1];
    members->count--;
    return raft_members_count_voters(members) == 0 ? RAFT_LAST_VOTER : RAFT_OK;
}

/* Applies a change to `members`. Returns an error if the change is not allowed. A learner may
 * become a voter only after it has caught up (progress.c). */
static enum raft_err change_members(struct raft *raft, struct raft_members *members,
                                    struct raft_change change)
{
    const struct raft_peer *peer = raft_peer_find(raft, change.node);
    switch (change.kind) {
    case RAFT_ADD_LEARNER:
        return add_learner(members, change.node);
    case RAFT_PROMOTE:
        if (peer != NULL && !peer->is_voter && !raft_peer_is_caught_up(raft, peer))
            return RAFT_BEHIND;
        return set_voter(members, change.node, true);
    case RAFT_DEMOTE:
        return set_voter(members, change.node, false);
    case RAFT_REMOVE:
        return remove_member(members, change.node);
    case RAFT_REPLACE:
        return peer != NULL && !peer->is_voter && change.node != raft->config.id ? RAFT_OK
                                                                                 : RAFT_UNKNOWN;
    case RAFT_RESTATE:
        return raft_members_find(members, change.node) != NULL ? RAFT_OK : RAFT_UNKNOWN;
    }
    UNREACHABLE();
}

enum raft_err raft_propose_change(struct raft *raft, uint64_t now_us, struct raft_change change,
                                  raft_index *index)
{
    raft_set_time(raft, now_us);
    ASSERT(change.node != 0);
    enum raft_err err = check_change_is_allowed(raft);
    if (err != RAFT_OK)
        return err;
    struct raft_membership next = raft->membership;
    err = change_members(raft, &next.members, change);
    if (err != RAFT_OK)
        return err;
    /* The change takes effect before it is committed (thesis 4.1). To commit the change itself, the
     * leader already needs a quorum of the new configuration. */
    raft_log_append(&raft->log, raft->hard.term);
    next.index = raft->log.last;
    if (change.kind == RAFT_REPLACE)
        raft_peer_find(raft, change.node)->id = 0; /* raft_update_peers creates a new peer */
    raft_members_adopt(raft, &next);
    *index = next.index;
    return RAFT_OK;
}
