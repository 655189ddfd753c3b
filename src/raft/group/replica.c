/* Decides when a follower has caught up, so that clients may read its applied rows.
 *
 * After a restart LevelDB may be far behind the state that clients have already read from this
 * node. The log has the missing entries, but only a leader knows which of them are committed. A
 * follower has caught up when two conditions are met: it has applied all entries up to the commit
 * index in the first message of a leader, and it has applied an entry of that leader's term. The
 * second condition is needed because the commit index of a new leader may lag behind that of its
 * predecessor until its own first entry is committed. */
#include "base/util/mutants.h"
#include "raft/group/internal.h"

void shard_update_caught_up(struct shard *shard)
{
    if (shard->catch_up.has_caught_up || shard->has_lost_rows)
        return;
    struct store_meta applied = store_applied(shard->fsm.store);
    bool leads = shard->lead_term != 0 && applied.applied_term == shard->lead_term;
    bool follows = shard->catch_up.leader_term != 0 &&
                   applied.applied_term >= shard->catch_up.leader_term &&
                   applied.applied_index >= shard->catch_up.leader_commit;
    ASSERT(applied.applied_index <= raft_commit_index(shard->raft));
    shard->catch_up.has_caught_up = leads || follows;
}

void shard_note_leader_message(struct shard *shard, const struct raft_message *message)
{
    ASSERT(!shard->is_frozen); /* a frozen shard drops all messages */
    bool is_leaders = message->kind == RAFT_APPEND || message->kind == RAFT_HEARTBEAT;
    if (!is_leaders || message->term != raft_term_now(shard->raft))
        return;
    uint64_t commit =
        message->kind == RAFT_APPEND ? message->append.commit : message->heartbeat.commit;
    if (shard->catch_up.has_caught_up || message->term == shard->catch_up.leader_term)
        return;
    shard->catch_up.leader_term = message->term;
    shard->catch_up.leader_commit = commit;
    shard_update_caught_up(shard);
}

bool shard_is_readable(const struct shard *shard)
{
    ASSERT(!shard->catch_up.has_caught_up || !shard->has_lost_rows);
    bool has_caught_up = shard->catch_up.has_caught_up || NODE_MUTANT(replicas_answer_at_once);
    if (!has_caught_up || shard->has_lost_rows)
        return false;
    return members_find(&shard->members, shard->node_id) != NULL;
}
