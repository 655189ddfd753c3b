/* Replication of the log (thesis 3.5), the commit index (3.6.2), and snapshots for peers whose next
 * entry is no longer in the log (ch. 5). For each message there is a function that sends it and a
 * function that handles it on the receiving node.
 *
 * An entry is replicated in these steps. The leader appends the entry and sends it with the term of
 * the entry before it. The follower accepts the entry if its own log has that previous entry, and
 * acknowledges it when its log has stored it. The leader commits the entry when a quorum has stored
 * it. The next append or heartbeat contains the new commit index for the followers. */
#include "base/util/mutants.h"
#include "raft/core/internal.h"

enum {
    /* An index from a peer must be below 2^62. No log is that long, and sums of such indexes cannot
     * overflow. */
    INDEX_MAX_SHIFT = 62,
    /* The delay between two attempts to send a snapshot doubles at most this often. */
    INSTALL_DOUBLINGS_MAX = 5,
};

static bool is_valid_index(raft_index index)
{
    return index >> INDEX_MAX_SHIFT == 0;
}

/* ---- append, the leader's half ---- */

/* Returns how many entries the next append contains. A probe contains only one, because the peer
 * may refuse it. */
static uint32_t count_entries_to_send(const struct raft *raft, const struct raft_peer *peer)
{
    ASSERT(peer->next <= raft->log.last + 1);
    raft_index left = raft->log.last + 1 - peer->next;
    uint32_t max = peer->state == RAFT_PROBE ? 1 : raft->config.append_entries_max;
    return left < max ? (uint32_t)left : max;
}

static bool has_room_for_entries(const struct raft *raft, const struct raft_peer *peer)
{
    return !peer->is_paused && !raft_window_is_full(raft, peer);
}

/* A learner gets no entries until the no-op is committed. Otherwise it could have a newer log than
 * all voters that outlive this leader. A voter with an uncommitted promotion of that learner would
 * need its vote and never get it, and the learner itself does not campaign. */
static bool must_wait_for_noop(const struct raft *raft, const struct raft_peer *peer)
{
    return !peer->is_voter && raft->commit < raft->leadership.noop &&
           !RAFT_MUTANT(raft, learners_get_entries_early);
}

/* Returns whether an append must be sent to the peer now. If append_due is set, it is sent even if
 * the window is full: without entries, it only requests an acknowledgement. */
static bool append_is_due(const struct raft *raft, const struct raft_peer *peer)
{
    ASSERT(peer->next > peer->match);
    if (must_wait_for_noop(raft, peer))
        return false;
    switch (peer->state) {
    case RAFT_PROBE:
        return !peer->is_waiting && !peer->is_paused;
    case RAFT_REPLICATE:
        return peer->append_due ||
               (peer->next <= raft->log.last && has_room_for_entries(raft, peer));
    case RAFT_SNAPSHOT:
        return false;
    }
    UNREACHABLE();
}

/* Sends the entries from peer->next on, if this is due. The message also has the index and the term
 * of the entry before them, which the peer compares with its log (thesis 3.5). If the next entry of
 * the peer is compacted, the peer needs a snapshot instead. */
void raft_send_append(struct raft *raft, struct raft_peer *peer)
{
    ASSERT(raft->role == RAFT_LEADER);
    peer->has_sent = false;
    if (peer->match < raft->log.last) /* also if nothing can be sent, as before a snapshot */
        raft_peer_begin_catch_up(raft, peer);
    if (!append_is_due(raft, peer))
        return;
    if (peer->next <= raft->log.base_index) {
        raft_peer_wait_for_snapshot(peer);
        return;
    }
    uint32_t count = has_room_for_entries(raft, peer) ? count_entries_to_send(raft, peer) : 0;
    struct raft_message *message = raft_add_message(raft, RAFT_APPEND, peer->id);
    message->append = (struct raft_append){
        .prev_index = peer->next - 1,
        .prev_term = raft_log_term(&raft->log, peer->next - 1),
        .commit = raft->commit,
        .count = count,
    };
    peer->sent_prev = peer->next - 1;
    peer->has_sent = true;
    peer->append_due = false;
    peer->is_waiting = peer->state == RAFT_PROBE;
    peer->next += count;
    if (count > 0)
        raft_window_push(raft, peer, peer->next - 1);
    if (append_is_due(raft, peer))
        raft->is_dirty = true;
}

/* If `last` is before the first entry of the message, the message was not sent, and the leader does
 * not wait for an answer to it. */
void raft_shorten_append(struct raft *raft, raft_node to, raft_index last)
{
    ASSERT(raft->in_ready);
    struct raft_peer *peer = raft_peer_find(raft, to);
    ASSERT(peer != NULL && peer->has_sent);
    ASSERT(last >= peer->sent_prev && last < peer->next);
    if (last == peer->next - 1)
        return;
    raft_window_pop_newest(peer);
    peer->next = last + 1;
    if (last > peer->sent_prev)
        raft_window_push(raft, peer, last);
    else
        peer->is_waiting = false;
    raft->is_dirty = true;
}

void raft_pause_appends(struct raft *raft, raft_node to)
{
    struct raft_peer *peer = raft_peer_find(raft, to);
    ASSERT(peer != NULL && peer->has_sent && peer->next > peer->sent_prev + 1);
    raft_shorten_append(raft, to, peer->sent_prev);
    peer->is_paused = true;
}

void raft_resume_appends(struct raft *raft, raft_node to)
{
    ASSERT(!raft->in_ready);
    struct raft_peer *peer = raft_peer_find(raft, to);
    if (peer == NULL || !peer->is_paused)
        return;
    peer->is_paused = false;
    raft->is_dirty = true;
}

void raft_note_slow_append(struct raft *raft, raft_node to)
{
    ASSERT(!raft->in_ready);
    struct raft_peer *peer = raft_peer_find(raft, to);
    if (peer == NULL)
        return;
    peer->stalls = 0;
    peer->is_append_slow = true;
}

/* ---- append, the follower's half ---- */

static bool append_is_sane(const struct raft_message *message)
{
    const struct raft_append *append = &message->append;
    if (!is_valid_index(append->prev_index) || append->prev_term > message->term ||
        (append->prev_index == 0 && append->prev_term != 0))
        return false;
    raft_term term = append->prev_term;
    for (uint32_t i = 0; i < append->count; i++) {
        if (append->terms[i] < term || append->terms[i] == 0 || append->terms[i] > message->term)
            return false;
        term = append->terms[i];
    }
    raft_index index = append->prev_index;
    for (uint32_t i = 0; i < append->change_count; i++) {
        const struct raft_membership *change = &append->changes[i];
        if (change->index <= index || change->index > append->prev_index + append->count)
            return false;
        if (!raft_members_are_valid(&change->members))
            return false;
        index = change->index;
    }
    return true;
}

/* Refuses an append. The answer contains a hint: the last index at which the two logs can match
 * (end of thesis 3.5). The hint is never below the commit index, because the message does not
 * contradict the committed entries. */
static void refuse_append(struct raft *raft, const struct raft_message *message)
{
    const struct raft_append *append = &message->append;
    raft_index hint = raft_log_find_match(&raft->log, append->prev_index - 1, append->prev_term);
    ASSERT(hint >= raft->commit && hint < append->prev_index);
    struct raft_message answer = {
        .kind = RAFT_APPEND_ANSWER,
        .to = message->from,
        .term = raft->hard.term,
        .append_answer =
            {
                .index = append->prev_index,
                .rows_lost = raft->rows_lost,
                .health_level = raft->health_level,
                .round = raft->follower.leader_round,
                .hint_index = hint,
                .hint_term = raft_log_term(&raft->log, hint),
            },
    };
    raft_queue_answer(raft, &answer);
}

/* Returns the index of the first entry of the message that this log does not contain, or prev_index
 * + count + 1 if the log contains all of them. Only an entry with another term truncates the log
 * (thesis 3.5). Entries after the end of the message are kept, because the message may be an old
 * one that arrives late. */
static raft_index find_first_new_entry(const struct raft *raft, const struct raft_append *append)
{
    ASSERT(append->prev_index <= raft->log.last);
    raft_index end = append->prev_index + append->count + 1;
    raft_index index = append->prev_index + 1;
    if (RAFT_MUTANT(raft, truncate_without_conflict))
        return index <= raft->log.base_index ? end : index;
    if (index <= raft->log.base_index)
        /* raft_on_append has compared the entry at the log start, if the message has it */
        index = raft->log.base_index + 1;
    while (index < end && index <= raft->log.last &&
           raft_log_term(&raft->log, index) == append->terms[index - append->prev_index - 1])
        index++;
    return index < end ? index : end;
}

/* Returns whether the log entries from `first` on may be replaced. A correct leader never replaces
 * committed entries, entries that are known to equal its own log, or the older of the two
 * configurations (members.c). */
static bool may_truncate(const struct raft *raft, raft_index first)
{
    ASSERT(first > raft->log.base_index && first <= raft->log.last);
    if (RAFT_MUTANT(raft, truncate_without_conflict))
        return first > raft->log.base_index;
    return first > raft->commit && first > raft->follower.matched &&
           raft_members_can_undo_from(raft, first);
}

/* Appends the entries of the message from `first` on. They replace the end of this log. */
static void append_received_entries(struct raft *raft, const struct raft_append *append,
                                    raft_index first)
{
    ASSERT(first > raft->log.base_index && first <= raft->log.last + 1);
    if (first <= raft->log.last) {
        raft_log_remove_from(&raft->log, first);
        raft_members_undo_from(raft, first);
    }
    for (raft_index index = first; index <= append->prev_index + append->count; index++)
        raft_log_append(&raft->log, append->terms[index - append->prev_index - 1]);
    for (uint32_t i = 0; i < append->change_count; i++) {
        if (append->changes[i].index >= first)
            /* Thesis 4.1: a configuration is in effect as soon as it is in the log. */
            raft_members_adopt(raft, &append->changes[i]);
    }
}

/* Returns whether the entry before the new ones has the same term in both logs. Then all earlier
 * entries are equal as well (Log Matching, thesis 3.5). */
static bool previous_entry_matches(const struct raft *raft, const struct raft_append *append)
{
    const struct raft_log *log = &raft->log;
    if (append->prev_index <= log->base_index)
        return true; /* raft_on_append has compared it with the committed entries */
    if (append->prev_index > log->last)
        return false;
    return raft_log_term(log, append->prev_index) == append->prev_term ||
           RAFT_MUTANT(raft, skip_previous_check);
}

/* Raises the commit index to that of the leader, but at most to the last entry that is known to
 * equal the log of the leader. This node may not have received all committed entries, and its log
 * may end with entries of a deposed leader.
 *
 * A heartbeat can overtake the appends that it commits. Its commit index is kept for them, because
 * the next heartbeat may be a whole interval away. */
static void raise_commit(struct raft *raft, raft_index received)
{
    ASSERT(raft->role == RAFT_FOLLOWER && raft->follower.matched <= raft->log.last);
    if (received > raft->follower.leader_commit)
        raft->follower.leader_commit = received;
    raft_index commit = raft->follower.leader_commit;
    raft_index known =
        RAFT_MUTANT(raft, commit_beyond_match) ? raft->log.last : raft->follower.matched;
    if (commit > known)
        /* thesis 3.5, figure 3.1 */
        commit = known;
    if (commit > raft->commit)
        raft->commit = commit;
}

/* Handles an append. An invalid message is ignored (L11). One that contradicts a committed entry
 * shows that this node has diverged. If the previous entry does not match, the append is refused.
 * Otherwise, the entries that this log does not contain yet are appended, and entries that conflict
 * with them are removed. The acknowledgement is sent when the log has stored the entries. */
struct raft_accepted raft_on_append(struct raft *raft, const struct raft_message *message)
{
    ASSERT(raft->role == RAFT_FOLLOWER && raft->leader == message->from);
    const struct raft_append *append = &message->append;
    struct raft_accepted none = {1, 0};
    if (!append_is_sane(message)) {
        raft_count_refused_message(raft);
        return none;
    }
    if (raft_append_contradicts(raft, append))
        raft_note_divergence(raft);
    if (raft->follower.has_diverged)
        return none;
    if (!previous_entry_matches(raft, append)) {
        refuse_append(raft, message);
        return none;
    }
    raft_index first = find_first_new_entry(raft, append);
    raft_index last = append->prev_index + append->count;
    if (first <= raft->log.last && first <= last && !may_truncate(raft, first)) {
        raft_note_divergence(raft);
        return none;
    }
    if (first <= last)
        append_received_entries(raft, append, first);
    if (last > raft->follower.matched)
        raft->follower.matched = last;
    ASSERT(raft->follower.matched <= raft->log.last);
    raise_commit(raft, append->commit);
    raft->follower.ack_due = true;
    return (struct raft_accepted){first, last};
}

/* Acknowledges the entries that this node has stored since the last acknowledgement (thesis 3.8).
 * One acknowledgement covers all entries up to its index. */
void raft_send_ack(struct raft *raft)
{
    ASSERT(raft->role == RAFT_FOLLOWER);
    if (raft->leader == 0 || raft->hard_stored != raft->hard_generation)
        return;
    raft_index durable = raft->log.stored;
    if (RAFT_MUTANT(raft, acknowledge_before_stored))
        durable = raft->log.last;
    raft_index index = raft->follower.matched < durable ? raft->follower.matched : durable;
    bool is_all = index == raft->follower.matched;
    if (index <= raft->follower.acked && !(raft->follower.ack_due && is_all))
        return;
    struct raft_message *message = raft_add_message(raft, RAFT_APPEND_ANSWER, raft->leader);
    message->append_answer = (struct raft_append_answer){
        .index = index,
        .is_accepted = true,
        .rows_lost = raft->rows_lost,
        .health_level = raft->health_level,
        .round = raft->follower.leader_round,
    };
    raft->follower.acked = index;
    if (is_all)
        raft->follower.ack_due = false;
}

/* Answers a leader of an earlier term with the current term, so that it steps down (thesis 3.3). */
void raft_answer_stale_leader(struct raft *raft, const struct raft_message *message)
{
    ASSERT(message->term < raft->hard.term);
    struct raft_message answer = {.to = message->from, .term = raft->hard.term};
    answer.kind = message->kind == RAFT_HEARTBEAT ? RAFT_HEARTBEAT_ANSWER : RAFT_APPEND_ANSWER;
    raft_queue_answer(raft, &answer);
}

/* ---- answers, the leader's half ---- */

static uint64_t acknowledged_index(const struct raft *raft, const struct raft_peer *peer)
{
    (void)raft;
    return peer->match;
}

/* Makes a leader that removed itself step down when the new configuration is committed (thesis
 * 4.2.2). */
static void step_down_if_removed(struct raft *raft)
{
    if (raft->commit >= raft->membership.index && !raft_is_voter(raft))
        raft_become_follower(raft, raft->hard.term, 0);
}

/* Commits the entries that a quorum has stored. The copy of the leader counts only when it is
 * durable, as for any voter. Otherwise a power failure could lose a committed entry. */
void raft_advance_commit(struct raft *raft)
{
    ASSERT(raft->role == RAFT_LEADER);
    bool counts_early = RAFT_MUTANT(raft, own_copy_counts_before_stored);
    raft_index own = counts_early ? raft->log.last : raft->log.stored;
    raft_index reached = raft_find_quorum_value(raft, acknowledged_index, own);
    if (reached <= raft->commit)
        return;
    /* Thesis 3.6.2, figure 3.7: an entry of an earlier term is never committed by counting its
     * replicas, because a later leader could still replace it. It is committed together with the
     * first entry of the current term after it. */
    if (raft_log_term(&raft->log, reached) != raft->hard.term &&
        !RAFT_MUTANT(raft, commit_old_term_by_counting))
        return;
    raft->commit = reached;
    raft->is_dirty = true;
    step_down_if_removed(raft);
}

/* Continues the search for the last common entry after a refusal, at the last index where the two
 * logs can still match (thesis 3.5). */
static void move_probe_back(struct raft *raft, struct raft_peer *peer,
                            const struct raft_append_answer *answer)
{
    ASSERT(raft->role == RAFT_LEADER && answer->hint_index < answer->index);
    raft_index meet = raft_log_find_match(&raft->log, answer->hint_index, answer->hint_term);
    if (raft_log_term(&raft->log, meet) > answer->hint_term && meet > 0)
        meet--; /* the term at the log start is later than all terms in the peer's log */
    ASSERT(meet < answer->index); /* each refusal moves the probe back */
    if (meet < peer->match)
        meet = peer->match;
    raft_peer_start_probe(peer, meet + 1);
}

/* Handles a refused append. A refusal may arrive late or twice. In PROBE, only the answer to the
 * last append counts, because each refusal that counts leads to another append.
 *
 * A refusal of an entry that the peer has acknowledged is usually older than the acknowledgement.
 * But if it names a heartbeat round that was sent after the acknowledgement had arrived, it is
 * newer. Then the peer has lost entries: its disk was restored from a copy, or the power failed
 * with appendfsync everysec. Without a reaction, the leader would repeat its probe for ever. */
static void on_append_refused(struct raft *raft, struct raft_peer *peer,
                              const struct raft_append_answer *answer)
{
    if (answer->index <= peer->match) {
        if (answer->round <= peer->match_round || RAFT_MUTANT(raft, lost_entries_stay_acknowledged))
            return; /* the peer has accepted a later append */
        raft_peer_forget_acknowledgements(raft, peer);
        move_probe_back(raft, peer, answer);
        return;
    }
    switch (peer->state) {
    case RAFT_PROBE:
        if (answer->index == peer->sent_prev)
            move_probe_back(raft, peer, answer);
        return;
    case RAFT_REPLICATE:
        move_probe_back(raft, peer, answer);
        return;
    case RAFT_SNAPSHOT:
        return;
    }
    UNREACHABLE();
}

/* Handles an accepted append. It ends probing. It also ends a snapshot transfer if the leader's log
 * has the next entry of the peer. */
static void on_append_accepted(struct raft *raft, struct raft_peer *peer,
                               const struct raft_append_answer *answer)
{
    if (answer->round < peer->ack_round_min)
        return; /* the peer may have lost these entries since then */
    peer->diverged_last = 0;
    bool has_advanced = raft_peer_note_match(raft, peer, answer->index);
    bool can_replicate = peer->state == RAFT_PROBE ||
                         (peer->state == RAFT_SNAPSHOT && peer->match >= raft->log.base_index);
    if (can_replicate)
        raft_peer_start_replication(peer);
    if (peer->state != RAFT_SNAPSHOT && !answer->rows_lost) {
        peer->install_wanted = peer->is_installing = false;
        peer->install_failures = 0;
    }
    raft_continue_transfer(raft, peer);
    if (has_advanced)
        raft_advance_commit(raft);
}

static void note_condition(struct raft_peer *peer, bool rows_lost, uint8_t health_level)
{
    peer->health_level = health_level;
    peer->rows_lost = rows_lost;
    if (rows_lost && !peer->is_installing)
        peer->install_wanted = true;
}

/* Handles the answer to an append. Ignores impossible answers: an accepted index after the end of
 * the leader's log, a hint that is not smaller than the refused index, or a round that was not
 * sent yet. */
void raft_on_append_answer(struct raft *raft, const struct raft_message *message)
{
    const struct raft_append_answer *answer = &message->append_answer;
    struct raft_peer *peer = raft_peer_find(raft, message->from);
    if (raft->role != RAFT_LEADER || peer == NULL)
        return;
    bool is_sane = answer->is_accepted ? answer->index <= raft->log.last
                                       : answer->index > 0 && answer->hint_index < answer->index;
    if (!is_sane || answer->round > raft->rounds.newest) {
        raft_count_refused_message(raft);
        return;
    }
    peer->contact_us = raft->now_us;
    note_condition(peer, answer->rows_lost, answer->health_level);
    if (peer->diverged_last != 0 && answer->index <= peer->diverged_last)
        return; /* the peer has not installed the snapshot yet */
    if (answer->is_accepted)
        on_append_accepted(raft, peer, answer);
    else
        on_append_refused(raft, peer, answer);
}

/* ---- heartbeat ---- */

/* See struct raft_heartbeat_answer. The leader only chooses its next append by this index. */
static raft_index find_received_index(const struct raft *raft)
{
    if (raft->follower.has_diverged)
        return raft_diverged_last(raft);
    return raft->follower.matched > raft->commit ? raft->follower.matched : raft->commit;
}

/* Answers a heartbeat. The answer confirms the heartbeat round (lease.c). It does not acknowledge
 * entries, so it need not wait until they are stored. */
void raft_on_heartbeat(struct raft *raft, const struct raft_message *message)
{
    ASSERT(raft->role == RAFT_FOLLOWER && raft->leader == message->from);
    const struct raft_heartbeat *heartbeat = &message->heartbeat;
    if (heartbeat->excess_commit != 0 && raft->commit <= heartbeat->excess_commit)
        raft_note_divergence(raft);
    raft_note_refill_index(raft, heartbeat);
    raise_commit(raft, heartbeat->commit);
    if (raft->follower.leader_round == 0)
        raft->follower.first_round = heartbeat->round;
    if (heartbeat->round > raft->follower.leader_round) {
        raft->follower.leader_round = heartbeat->round;
        raft->follower.loss_report_due |= heartbeat->entries_lost && !raft->follower.entries_lost;
        raft->follower.entries_lost = heartbeat->entries_lost;
    }
    struct raft_message answer = {
        .kind = RAFT_HEARTBEAT_ANSWER,
        .to = message->from,
        .term = raft->hard.term,
        .heartbeat_answer =
            {
                .round = heartbeat->round,
                .health_level = raft->health_level,
                .received = find_received_index(raft),
                .has_diverged = raft->follower.has_diverged,
                .is_unverified = !raft_is_verified(raft),
                .memory_lost = raft->memory.is_lost,
                .rows_lost = raft->rows_lost,
            },
    };
    raft_queue_answer(raft, &answer);
    raft->follower.health_level_report_due = true;
}

/* A node whose disk is full or stalled may be unable to store the term of its leader. Then all its
 * answers wait, and the leader would not learn why. So the node sends an answer without a round. */
void raft_report_health_level(struct raft *raft)
{
    ASSERT(raft->role == RAFT_FOLLOWER);
    bool is_due = raft->follower.health_level_report_due && raft->health_level != 0 &&
                  raft->leader != 0 && raft->hard_stored != raft->hard_generation;
    raft->follower.health_level_report_due = false;
    if (is_due)
        raft_add_message(raft, RAFT_HEARTBEAT_ANSWER, raft->leader)->heartbeat_answer.health_level =
            raft->health_level;
}

/* Detects lost messages. Messages can be lost although the link stays open. Then the peer makes no
 * progress for RAFT_STALLS_MAX heartbeat answers, and there are two cases:
 *
 * 1. The peer has not received all entries. The leader probes its log and sends the missing entries
 * again.
 *
 * 2. The peer has received all entries, but has not acknowledged them. Its fsync is slow, or the
 * acknowledgement was lost. An append without entries requests another acknowledgement.
 *
 * A restarted peer reports a lower index than it acknowledged before, because it no longer knows
 * how much of its log equals the log of the leader. It must receive an append before it can apply
 * entries, even if none are new. */
static void detect_lost_messages(struct raft_peer *peer, raft_index received)
{
    ASSERT(peer->state == RAFT_REPLICATE);
    bool is_done = peer->match + 1 == peer->next && received >= peer->match;
    bool is_moving = received > peer->received || is_done;
    peer->received = received;
    peer->stalls = is_moving ? 0 : peer->stalls + 1;
    if (peer->stalls < RAFT_STALLS_MAX)
        return;
    peer->stalls = 0;
    if (received + 1 >= peer->next)
        peer->append_due = true;
    else
        raft_peer_start_probe(peer, (received > peer->match ? received : peer->match) + 1);
}

/* Handles the answer to a heartbeat. It confirms the heartbeat round, which reads and the lease
 * need. It counts as contact to the peer. It also shows whether messages were lost. */
void raft_on_heartbeat_answer(struct raft *raft, const struct raft_message *message)
{
    const struct raft_heartbeat_answer *answer = &message->heartbeat_answer;
    struct raft_peer *peer = raft_peer_find(raft, message->from);
    if (raft->role != RAFT_LEADER || peer == NULL)
        return;
    if (answer->round > raft->rounds.newest || !is_valid_index(answer->received) ||
        (answer->round == 0 && answer->received != 0)) {
        raft_count_refused_message(raft);
        return;
    }
    if (answer->round == 0 && answer->health_level != 0) {
        /* The peer cannot follow yet, so this is no contact. */
        peer->health_level = answer->health_level;
        return;
    }
    bool is_slow = peer->is_append_slow;
    peer->is_append_slow = false;
    peer->contact_us = raft->now_us;
    bool confirms = raft_answer_confirms_round(raft, answer);
    if (confirms && answer->round > peer->round_acked)
        peer->round_acked = answer->round;
    raft_confirm_rounds(raft);
    note_condition(peer, answer->rows_lost, answer->health_level);
    raft_peer_note_history(raft, peer, answer);
    if (peer->diverged_last != 0 || answer->has_diverged || peer->excess_commit != 0)
        return;
    switch (peer->state) {
    case RAFT_PROBE:
        peer->is_waiting = peer->is_waiting && is_slow;
        break;
    case RAFT_REPLICATE:
        /* Only an append verifies the peer, also in an idle shard. */
        peer->append_due |= !confirms;
        detect_lost_messages(peer, answer->received);
        break;
    case RAFT_SNAPSHOT: /* the peer has installed the snapshot, but its acknowledgement was lost */
        if (answer->received >= raft->log.base_index && answer->received > peer->match)
            raft_peer_start_probe(peer, answer->received + 1);
        break;
    }
}

/* ---- snapshots (thesis ch. 5; L3, L5) ---- */

void raft_note_install_begun(struct raft *raft, uint64_t now_us, raft_node peer_id,
                             raft_index index)
{
    raft_set_time(raft, now_us);
    struct raft_peer *peer = raft_peer_find(raft, peer_id);
    if (raft->role != RAFT_LEADER || peer == NULL)
        return;
    ASSERT(index >= raft->log.base_index && index <= raft->applied && index > 0);
    peer->install_wanted = false;
    peer->is_installing = peer->install_notice_due = true;
    peer->install_index = index;
    raft->is_dirty = true;
}

/* The delay before the next attempt doubles with each failure. */
void raft_note_install_abandoned(struct raft *raft, uint64_t now_us, raft_node peer_id)
{
    raft_set_time(raft, now_us);
    struct raft_peer *peer = raft_peer_find(raft, peer_id);
    if (raft->role != RAFT_LEADER || peer == NULL || !peer->is_installing)
        return;
    peer->is_installing = peer->install_notice_due = false;
    /* A peer that lost its rows reports that again in its next answer. */
    peer->install_wanted = peer->state == RAFT_SNAPSHOT;
    peer->install_not_before_us = now_us + (raft->config.election_min_us << peer->install_failures);
    /* Each attempt reads all rows, so repeated failures must become rare. */
    if (peer->install_failures < INSTALL_DOUBLINGS_MAX)
        peer->install_failures++;
}

/* No snapshot moves the applied index or the commit index backwards (L3). */
bool raft_needs_snapshot(const struct raft *raft, raft_index index, raft_term term)
{
    ASSERT(raft->applied <= raft->commit && term > 0);
    if (raft->follower.has_diverged)
        return index > raft_diverged_last(raft) && term == raft->hard.term;
    return index > raft->commit ||
           (raft->rows_lost && index >= raft->applied && raft_log_term(&raft->log, index) == term);
}

bool raft_note_committed(struct raft *raft, raft_index index, raft_term term)
{
    ASSERT(!raft->in_ready && raft->role == RAFT_FOLLOWER);
    if (raft->follower.has_diverged || index <= raft->log.base_index || index > raft->log.last ||
        raft_log_term(&raft->log, index) != term)
        return false;
    if (raft->commit < index)
        raft->commit = index;
    raft->is_dirty = true;
    return true;
}

void raft_set_rows_lost(struct raft *raft)
{
    ASSERT(!raft->in_ready && raft->role != RAFT_LEADER && !raft_is_lone_voter(raft));
    if (raft->role != RAFT_FOLLOWER)
        raft_become_follower(raft, raft->hard.term, 0);
    raft->rows_lost = raft->is_dirty = true;
}

/* Handles the offer of a snapshot. If this node does not need it, it acknowledges the last entry
 * of the snapshot as it would an append, and the leader continues with appends. */
void raft_on_install(struct raft *raft, const struct raft_message *message)
{
    ASSERT(raft->role == RAFT_FOLLOWER && raft->leader == message->from);
    const struct raft_install *install = &message->install;
    bool is_sane = is_valid_index(install->index) && install->index > 0 &&
                   install->index_term > 0 && install->index_term <= message->term;
    if (!is_sane) {
        raft_count_refused_message(raft);
        return;
    }
    if (raft_contradicts_committed(raft, install->index, install->index_term))
        raft_note_divergence(raft);
    if (raft_needs_snapshot(raft, install->index, install->index_term)) {
        raft->follower.offer_from = message->from;
        raft->follower.offer = *install;
    } else if (!raft->follower.has_diverged) {
        if (raft->follower.matched < install->index)
            raft->follower.matched = install->index;
        raft->follower.ack_due = true;
    }
}

static void replace_log(struct raft *raft, raft_index index, raft_term term,
                        const struct raft_membership *membership)
{
    raft_log_reset(&raft->log, index, term);
    raft->follower.matched = raft->follower.acked = 0;
    raft->membership = raft->membership_before = *membership;
    raft_update_peers(raft);
    raft->members_changed = true;
}

/* Changes the log after a snapshot was installed (thesis 5.1, figure 5.3). If the log contains the
 * last entry of the snapshot, the later entries are kept, because this node may have acknowledged
 * them. Otherwise the log is emptied and starts after the snapshot. */
static void update_log_after_snapshot(struct raft *raft, raft_index index, raft_term term,
                                      const struct raft_membership *membership)
{
    ASSERT(raft->role == RAFT_FOLLOWER);
    bool contains = index >= raft->log.base_index && index <= raft->log.last &&
                    raft_log_term(&raft->log, index) == term;
    if (!contains) {
        replace_log(raft, index, term, membership);
    } else if (membership->index > raft->membership.index) {
        raft_members_adopt(raft, membership);
    }
}

/* The snapshot has already replaced the rows (L5). The core now records that everything up to
 * `index` is committed and applied. */
bool raft_note_snapshot_installed(struct raft *raft, raft_index index, raft_term term,
                                  const struct raft_membership *membership)
{
    ASSERT(!raft->in_ready && index > 0 && term > 0 && membership->index <= index);
    if (raft->role == RAFT_LEADER || !raft_needs_snapshot(raft, index, term))
        return false;
    /* A campaign would be based on the log that the snapshot replaces. */
    if (raft->role != RAFT_FOLLOWER)
        raft_become_follower(raft, raft->hard.term, 0);
    update_log_after_snapshot(raft, index, term, membership);
    raft->memory = (struct raft_memory){0};
    raft->rows_lost = raft->follower.has_diverged = raft->follower.divergence_report_due = false;
    if (raft->commit < index)
        raft->commit = index;
    if (raft->applied < index)
        raft->applied = index;
    /* The snapshot of an earlier leader may have entries that the present one lacks. */
    const struct raft_install *offer = &raft->follower.offer;
    bool is_leaders =
        term == raft->hard.term || (offer->index == index && offer->index_term == term);
    if (is_leaders && raft->follower.matched < index)
        raft->follower.matched = index;
    raft->follower.ack_due = raft->follower.matched > 0;
    raft->is_dirty = true;
    return true;
}

bool raft_may_leave_at(const struct raft *raft, raft_index index, raft_term term)
{
    if (NODE_MUTANT(moves_delete_longer_log))
        return raft->role != RAFT_LEADER;
    return raft->role != RAFT_LEADER && index >= raft->commit &&
           raft_log_is_up_to_date(&raft->log, index, term);
}

void raft_leave_at(struct raft *raft, raft_index index, raft_term term,
                   const struct raft_membership *membership)
{
    ASSERT(!raft->in_ready &&
           (raft_may_leave_at(raft, index, term) || NODE_MUTANT(moves_forget_position)));
    raft_become_follower(raft, term > raft->hard.term ? term : raft->hard.term, 0);
    replace_log(raft, index, term, membership);
    raft->commit = raft->applied = index;
    raft->follower.has_diverged = raft->follower.divergence_report_due = false;
    raft->rows_lost = raft->is_dirty = true;
}
