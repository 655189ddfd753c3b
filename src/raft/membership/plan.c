#include "raft/membership/plan.h"

/* True if both entries describe the same member: node number and data directory are equal. If a
 * store id is 0, the data directory is unknown and is not compared. */
static bool is_same_member(const struct member *a, const struct member *b)
{
    return a->node == b->node &&
           (a->store_id == 0 || b->store_id == 0 || a->store_id == b->store_id);
}

size_t plan_find_additions(const struct members *first, const struct members *own,
                           struct plan_change out[static MEMBERS_MAX])
{
    size_t count = 0;
    for (uint32_t i = 0; i < first->count; i++) {
        struct member member = first->at[i];
        const struct member *here = members_find(own, member.node);
        bool promotes =
            here != NULL && !here->is_voter && member.is_voter && is_same_member(here, &member);
        member.is_voter = false;
        if (here == NULL || promotes)
            out[count++] =
                (struct plan_change){here == NULL ? RAFT_ADD_LEARNER : RAFT_PROMOTE, member};
    }
    return count;
}

bool plan_find_removal(const struct members *first, const struct members *own,
                       struct plan_change *out)
{
    for (uint32_t i = 0; i < own->count; i++) {
        const struct member *member = &own->at[i];
        const struct member *wanted = members_find(first, member->node);
        bool is_wanted = wanted != NULL && is_same_member(wanted, member);
        if (is_wanted && (wanted->is_voter || !member->is_voter))
            continue;
        *out = (struct plan_change){is_wanted ? RAFT_DEMOTE : RAFT_REMOVE, *member};
        return true;
    }
    return false;
}

bool plan_find_update(const struct members *first, const struct members *own, uint64_t self,
                      struct plan_change *out)
{
    for (uint32_t i = 0; i < own->count; i++) {
        const struct member *member = &own->at[i];
        const struct member *wanted = members_find(first, member->node);
        if (wanted == NULL || member->node == self)
            continue;
        bool is_same = is_same_member(wanted, member);
        if (is_same ? member_has_same_address(wanted, member) : member->is_voter)
            continue;
        *out = is_same ? (struct plan_change){RAFT_RESTATE, member_with_address(member, wanted)}
                       : (struct plan_change){RAFT_REPLACE, *wanted};
        return true;
    }
    return false;
}

bool plan_has_quorum_without(const struct plan_peer *peers, size_t count, uint64_t node)
{
    uint32_t voters = 1, well = 1; /* both numbers include the leader */
    ASSERT(count <= RAFT_MEMBERS_MAX);
    for (size_t i = 0; i < count; i++) {
        if (!peers[i].is_voter || peers[i].node == node)
            continue;
        voters++;
        well += peers[i].is_well;
    }
    return well > voters / 2;
}

uint64_t plan_transfer_target(const struct plan_load *loads, size_t count, uint64_t self)
{
    uint32_t own = 0;
    const struct plan_load *least = NULL;
    for (size_t i = 0; i < count; i++) {
        if (loads[i].node == self)
            own = loads[i].leads;
        else if (loads[i].is_well && (least == NULL || loads[i].leads < least->leads))
            least = &loads[i];
    }
    return least != NULL && own >= least->leads + 2 ? least->node : 0;
}
