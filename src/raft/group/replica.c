/* Decides when a follower has caught up, so that clients may read its applied rows.
 *
 * After a restart LevelDB may be far behind the state that clients have already read from this
 * node. The log has the missing entries, but only a leader knows which of them are committed. A
 * follower has caught up when two conditions are met: it has applied all entries up to the commit
 * index in the first message of a leader, and it has applied an entry of that leader's term. The
 * second condition is needed because the commit index of a new leader may lag behind that of its
 * predecessor until its own first entry is committed. The follower must also have verified that the
 * leader has its history (raft/core/DIVERGENCE.md). */
#include "base/codec/lineage.h"
#include "base/util/mutants.h"
#include "raft/group/internal.h"
#include "raft/group/remote.h"

static void forget_if_diverged(struct shard *shard)
{
    if (raft_has_diverged(shard->raft) && !NODE_MUTANT(copies_leave_diverged_replicas_readable))
        shard->catch_up = (struct shard_catch_up){0};
}

void shard_note_divergence(struct shard *shard)
{
    raft_note_divergence(shard->raft);
    if (!NODE_MUTANT(copies_and_snapshots_leave_replicas_readable))
        forget_if_diverged(shard);
}

void shard_update_caught_up(struct shard *shard)
{
    if (shard->catch_up.has_caught_up || shard->has_lost_rows)
        return;
    struct store_meta applied = store_applied(shard->fsm.store);
    /* lead_term outlasts the leadership until the output of the Raft core is handled. */
    bool is_leader =
        raft_role(shard->raft) == RAFT_LEADER || NODE_MUTANT(copies_leave_deposed_leaders_readable);
    bool leads = is_leader && shard->lead_term != 0 && applied.applied_term == shard->lead_term;
    bool follows = shard->catch_up.leader_term != 0 && raft_is_verified(shard->raft) &&
                   applied.applied_term >= shard->catch_up.leader_term &&
                   applied.applied_index >= shard->catch_up.leader_commit;
    ASSERT(applied.applied_index <= raft_commit_index(shard->raft));
    shard->catch_up.has_caught_up = leads || follows;
}

void shard_note_leader_message(struct shard *shard, const struct raft_message *message)
{
    ASSERT(!shard->is_frozen); /* a frozen shard drops all messages */
    forget_if_diverged(shard);
    bool is_leaders = message->kind == RAFT_APPEND || message->kind == RAFT_HEARTBEAT;
    if (!is_leaders || message->term != raft_term_now(shard->raft))
        return;
    uint64_t commit =
        message->kind == RAFT_APPEND ? message->append.commit : message->heartbeat.commit;
    if (message->term != shard->catch_up.leader_term) {
        shard->catch_up.leader_term = message->term;
        shard->catch_up.leader_commit = commit;
    }
    shard_update_caught_up(shard);
}

/* True if the entry (index, term) of the leader, up to which the newest stamp is stamp_us, belongs
 * to another history. Two leaders of one term have hardly written in the same microsecond, and
 * stamps never decrease in a log (L10). */
bool shard_contradicts_stamp(const struct shard *shard, uint64_t index, uint64_t term,
                             uint64_t stamp_us)
{
    const struct entry_log *log = &shard->log;
    if (stamp_us == 0 || NODE_MUTANT(copies_with_equal_terms_match))
        return false;
    if (index >= log->base && index <= log->last && raft_term_at(shard->raft, index) == term &&
        entry_log_stamp_us(log, index) != 0)
        return entry_log_stamp_us(log, index) != stamp_us;
    if (shard->has_lost_rows)
        return false;
    uint64_t applied_us = store_applied_stamp_us(shard->fsm.store);
    return index > shard_applied_index(shard) ? stamp_us < applied_us
                                              : stamp_us > applied_us && stamp_us > 1;
}

bool shard_is_readable(const struct shard *shard)
{
    ASSERT(!shard->catch_up.has_caught_up || !shard->has_lost_rows);
    bool has_caught_up = shard->catch_up.has_caught_up || NODE_MUTANT(replicas_answer_at_once);
    if (!has_caught_up || shard->has_lost_rows || shard_is_remote(shard))
        return false;
    return members_find(&shard->members, shard->node_id) != NULL;
}

bool shard_is_verified(const struct shard *shard)
{
    return shard_may_execute(shard) || (shard_is_readable(shard) && raft_is_verified(shard->raft));
}

struct bytes shard_lineage(const struct shard *shard)
{
    if (shard_is_remote(shard))
        return shard->announced->position.lineage;
    return shard->has_lost_rows ? bytes_of(NULL, 0) : store_applied(shard->fsm.store).lineage;
}

bool shard_has_lost_entry(const struct shard *shard, const struct entry *entry)
{
    return entry->kind == ENTRY_ROWS && !shard->has_lost_rows &&
           lineage_excludes(store_applied(shard->fsm.store).lineage, entry->index, entry->term,
                            entry_stamp_us(entry));
}
