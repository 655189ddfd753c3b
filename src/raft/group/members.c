/* The members of the Raft group. The Raft core needs only their ids and roles. The MEMBERS entries
 * of the log also have addresses and store ids, which other components need. */
#include "raft/group/members.h"

#include "base/util/mutants.h"
#include "raft/group/internal.h"
#include "raft/group/remote.h"

_Static_assert(MEMBERS_MAX == (int)RAFT_MEMBERS_MAX, "one limit");

/* Returns the id under which the Raft core knows the member. A new node replays old member lists,
 * which may have its number with the store id of a predecessor. If the core took this member for
 * itself, it would campaign with the vote of the predecessor, but without its entries (L4). So the
 * predecessor gets an id that no node has. */
static raft_node raft_id_of(const struct shard *shard, const struct member *member)
{
    bool is_predecessor = member->node == shard->node_id && member->store_id != 0 &&
                          shard->store_id != 0 && member->store_id != shard->store_id;
    return is_predecessor && !NODE_MUTANT(new_disks_inherit_votes) ? UINT64_MAX : member->node;
}

struct raft_membership shard_membership_of(const struct shard *shard, const struct members *members,
                                           uint64_t index)
{
    struct raft_membership membership = {.index = index, .members = {.count = members->count}};
    ASSERT(members->count <= MEMBERS_MAX);
    for (uint32_t i = 0; i < members->count; i++)
        membership.members.at[i] = (struct raft_member){.id = raft_id_of(shard, &members->at[i]),
                                                        .is_voter = members->at[i].is_voter};
    return membership;
}

/* Returns the payload of the newest MEMBERS entry up to index_max, or the members in LevelDB if the
 * log has no such entry. Right after a snapshot was installed, shard->log may still have old
 * entries, so index_max must not exceed the last index of the Raft core. */
static struct bytes find_newest_members(const struct shard *shard, uint64_t index_max)
{
    uint64_t last = entry_log_last(&shard->log), base = raft_base_index(shard->raft);
    if (index_max < last)
        last = index_max;
    for (uint64_t index = last; index > base && index > shard->log.base; index--) {
        const struct entry *entry = entry_log_at(&shard->log, index);
        if (entry->kind == ENTRY_MEMBERS)
            return bytes_of(entry->payload, entry->size);
    }
    if (shard_has_lost_rows(shard))
        return bytes_of(NULL, 0);
    return store_applied(shard->fsm.store).members;
}

void shard_set_first_members(struct shard *shard, const struct members *members)
{
    buf_clear(&shard->first_members);
    members_append(&shard->first_members, members);
}

void shard_reload_members(struct shard *shard)
{
    struct bytes newest = find_newest_members(shard, raft_last_index(shard->raft));
    if (newest.size == 0 && shard_has_lost_rows(shard))
        newest = buf_bytes(&shard->first_members);
    bool is_good = members_decode(newest, &shard->members);
    ASSERT(is_good); /* the members were checked when they were stored */
    ASSERT(shard->members.count == raft_membership(shard->raft)->members.count);
    shard->members_version++;
}

const struct members *shard_members(const struct shard *shard)
{
    bool is_announced = shard_is_remote(shard) && shard->announced->term != 0;
    return is_announced ? &shard->announced->members : &shard->members;
}

uint64_t shard_members_version(const struct shard *shard)
{
    return shard->members_version;
}

/* Combines the new configuration of the Raft core with the addresses, which the Raft core does not
 * have. */
static void update_members(struct shard *shard, struct raft_change change,
                           const struct member *info, const struct member *self)
{
    const struct raft_members *now = &raft_membership(shard->raft)->members;
    struct members next = {.count = now->count};
    ASSERT(now->count > 0 && now->count <= MEMBERS_MAX);
    for (uint32_t i = 0; i < now->count; i++) {
        bool is_rewritten = change.kind == RAFT_REPLACE || change.kind == RAFT_RESTATE;
        const struct member *known = is_rewritten && change.node == now->at[i].id
                                         ? NULL
                                         : members_find(&shard->members, now->at[i].id);
        ASSERT(known != NULL || info->node == now->at[i].id); /* only one member is new */
        next.at[i] = now->at[i].id == self->node ? *self : known != NULL ? *known : *info;
        next.at[i].node = now->at[i].id;
        next.at[i].is_voter = now->at[i].is_voter;
    }
    shard->members = next;
    shard->members_version++;
}

enum raft_err shard_change_members(struct shard *shard, uint64_t boot_us, struct raft_change change,
                                   const struct member *info, const struct member *self)
{
    uint64_t index;
    ASSERT(change.kind != RAFT_ADD_LEARNER || info != NULL);
    ASSERT(self->node == shard->node_id);
    if (change.kind == RAFT_REPLACE && NODE_MUTANT(new_disks_inherit_entries))
        change.kind = RAFT_RESTATE;
    struct pending_split split;
    if (shard_has_proposed_split(shard) ||
        (store_pending_split(shard->fsm.store, &split) && !NODE_MUTANT(splits_let_members_change)))
        return RAFT_NOT_YET; /* The child may need the rows of each present member. */
    shard_request_turn(shard);
    enum raft_err err = raft_propose_change(shard->raft, boot_us, change, &index);
    if (err != RAFT_OK)
        return err;
    ASSERT(shard->lead_term == raft_term_now(shard->raft));
    struct buf payload = {0};
    update_members(shard, change, info, self);
    members_append(&payload, &shard->members);
    struct entry *entry = entry_new(ENTRY_MEMBERS, payload.data, payload.size);
    entry->index = index;
    entry->term = raft_term_now(shard->raft);
    entry_log_append(&shard->log, entry);
    return RAFT_OK;
}

bool shard_members_are_committed(const struct shard *shard)
{
    uint64_t commit = raft_commit_index(shard->raft);
    if (shard_is_remote(shard))
        return shard->announced->leader != 0;
    return raft_leader(shard->raft) != 0 && !shard->has_lost_rows && shard->members.count > 0 &&
           raft_membership(shard->raft)->index <= commit &&
           raft_applied_index(shard->raft) == commit;
}

static bool has_voter(const struct members *members, uint64_t node)
{
    const struct member *member = members_find(members, node);
    return member != NULL && member->is_voter;
}

bool shard_is_promoting(const struct shard *shard, uint64_t node)
{
    uint64_t commit = raft_commit_index(shard->raft);
    if (shard->lead_term == 0 || raft_membership(shard->raft)->index <= commit)
        return false;
    struct members committed;
    bool is_good = members_decode(find_newest_members(shard, commit), &committed);
    ASSERT(is_good); /* the members were checked when they were stored */
    return has_voter(&shard->members, node) && !has_voter(&committed, node);
}
