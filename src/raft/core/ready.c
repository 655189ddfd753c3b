/* Output of the core: raft_ready, raft_advance and raft_note_stored.
 *
 * Order of durability: raft_ready reports the hard state and the entries to store, and the caller
 * writes them as one batch. A vote or another answer that depends on the hard state (term and vote)
 * waits in the outbox until raft_note_stored has confirmed this state. Then the next raft_ready
 * contains the answer. raft_send_ack acknowledges only stored entries. So the caller may send every
 * message that raft_ready lists at once: no message can promise something that a crash would
 * undo. */
#include <stddef.h>
#include <string.h>

#include "raft/core/internal.h"

static void send_install_notice(struct raft *raft, struct raft_peer *peer)
{
    peer->install_notice_due = false;
    /* The entries after the snapshot are compacted, so the follower could not continue from this
     * snapshot. */
    if (peer->install_index < raft->log.base_index)
        return;
    struct raft_message *message = raft_add_message(raft, RAFT_INSTALL, peer->id);
    message->install = (struct raft_install){
        .index = peer->install_index,
        .index_term = raft_log_term(&raft->log, peer->install_index),
    };
}

static void send_to_peer(struct raft *raft, struct raft_peer *peer)
{
    ASSERT(raft->role == RAFT_LEADER && peer->id != raft->config.id);
    if (peer->install_notice_due)
        send_install_notice(raft, peer);
    raft_send_append(raft, peer);
    if (!peer->timeout_now_due)
        return;
    peer->timeout_now_due = false;
    /* The target must have stored the whole log (thesis 3.10), including the entries of this turn.
     * TIMEOUT_NOW can overtake their append, and the voters would then refuse the target. */
    if (raft->leadership.transfer_to == peer->id && peer->match == raft->log.last)
        (void)raft_add_message(raft, RAFT_TIMEOUT_NOW, peer->id);
}

/* Sends heartbeats, appends and the other messages of a leader. The heartbeats come first, because
 * raft_send_heartbeat_round may set timeout_now_due, which send_to_peer checks. */
static void send_as_leader(struct raft *raft)
{
    raft_send_heartbeat_round(raft);
    raft_confirm_rounds(raft); /* a lone voter confirms its round by sending it */
    for (uint32_t i = 0; i < raft->membership.members.count; i++)
        if (raft->peers[i].id != raft->config.id)
            send_to_peer(raft, &raft->peers[i]);
}

/* Sends waiting answers, and the messages of the current role: acknowledgements, vote requests, or
 * heartbeats and appends. */
static void send_messages(struct raft *raft)
{
    raft_begin_messages(raft);
    switch (raft->role) {
    case RAFT_FOLLOWER:
        raft_send_ack(raft);
        raft_report_health_level(raft);
        return;
    case RAFT_PRE_CANDIDATE:
    case RAFT_CANDIDATE:
        raft_send_vote_requests(raft);
        return;
    case RAFT_LEADER:
        send_as_leader(raft);
        return;
    }
    UNREACHABLE();
}

/* Reports what the caller must store: the hard state if it has changed, and the entries that no
 * raft_ready has reported yet. */
static void report_state_to_store(const struct raft *raft, struct raft_ready *out)
{
    ASSERT(raft->in_ready && raft->log.submitted <= raft->log.last);
    out->hard_state_changed = raft->hard_generation != raft->hard_submitted;
    out->hard = raft->hard;
    out->log_was_reset = raft->log.was_reset;
    out->store_first = raft->log.submitted + 1;
    out->store_last = raft->log.last;
    out->mark = (struct raft_mark){raft->log.last, raft->log.generation, raft->hard_generation};
    out->must_store =
        out->hard_state_changed || out->log_was_reset || out->store_first <= out->store_last;
}

/* A leader reports the peers that need a snapshot. A follower reports the snapshot that its leader
 * offers. Peers without recent contact are left out, because the leader would read all rows in
 * vain. */
static void report_snapshots(struct raft *raft, struct raft_ready *out)
{
    out->offer.from = raft->follower.offer_from;
    out->offer.term = raft->hard.term;
    out->offer.index = raft->follower.offer.index;
    out->offer.index_term = raft->follower.offer.index_term;
    raft->follower.offer_from = 0;
    if (raft->role != RAFT_LEADER)
        return;
    for (uint32_t i = 0; i < raft->membership.members.count; i++) {
        const struct raft_peer *peer = &raft->peers[i];
        /* A snapshot has only applied entries, and a diverged peer refuses a shorter one. */
        bool is_due = peer->install_wanted && !peer->is_installing &&
                      raft->now_us >= peer->install_not_before_us &&
                      raft_peer_may_be_repaired(raft, peer, raft->applied);
        bool is_reachable = raft->now_us - peer->contact_us < raft->config.election_max_us;
        if (is_due && is_reachable)
            out->installs[out->install_count++] = peer->id;
    }
}

static void report_lost_entries(struct raft *raft, struct raft_ready *out)
{
    ASSERT(raft->in_ready && out->entries_lost_count == 0);
    if (raft->follower.loss_report_due)
        out->entries_lost[out->entries_lost_count++] = raft->config.id;
    out->has_diverged = raft->follower.divergence_report_due;
    raft->follower.loss_report_due = raft->follower.divergence_report_due = false;
    for (uint32_t i = 0; raft->role == RAFT_LEADER && i < raft->membership.members.count; i++) {
        if (raft->peers[i].loss_report_due && out->entries_lost_count < RAFT_MEMBERS_MAX)
            out->entries_lost[out->entries_lost_count++] = raft->peers[i].id;
        raft->peers[i].loss_report_due = false;
    }
}

/* Reports the role, the term, the leader and the commit index. Three events are reported only once:
 * a change of the role, a change of the members, and the no-op that a new leader has appended. */
static void report_role_and_commit(struct raft *raft, struct raft_ready *out)
{
    ASSERT(raft->in_ready && raft->commit <= raft->log.last);
    out->commit = raft->commit;
    out->reads_confirmed = raft->rounds.confirmed;
    out->role_changed = raft->role_changed;
    out->role = raft->role;
    out->term = raft->hard.term;
    out->leader = raft->leader;
    out->noop = raft->leadership.noop_due ? raft->leadership.noop : 0;
    out->members_changed = raft->members_changed;
    raft->role_changed = raft->members_changed = raft->leadership.noop_due = false;
}

bool raft_has_output(const struct raft *raft)
{
    return raft->is_dirty;
}

/* raft_ready changes neither the log nor the hard state. So `out` lists everything that must be
 * durable for the messages in `out`. */
void raft_ready(struct raft *raft, uint64_t now_us, struct raft_ready *out)
{
    raft_set_time(raft, now_us);
    memset(out, 0, offsetof(struct raft_ready, entries_lost));
    raft->in_ready = true;
    /* send_messages sets is_dirty again if there are more entries to send to a peer. */
    raft->is_dirty = false;
    report_state_to_store(raft, out);
    send_messages(raft);
    report_snapshots(raft, out);
    report_lost_entries(raft, out);
    report_role_and_commit(raft, out);
    out->messages = raft->outbox.messages;
    out->message_count = raft->outbox.message_count;
}

/* The caller has processed everything that the last raft_ready listed, so all entries and the hard
 * state count as submitted to the disk. */
void raft_advance(struct raft *raft)
{
    ASSERT(raft->in_ready);
    raft->in_ready = false;
    raft->hard_submitted = raft->hard_generation;
    raft->log.submitted = raft->log.last;
    raft->log.was_reset = false;
}

/* Records which log entries are durable. Batches become durable in order, so a mark confirms all
 * earlier batches as well. If the log was truncated after the mark was made, the stored entries may
 * have been replaced. Then the mark confirms no entries; the batch with the new entries has its own
 * mark. */
static void confirm_stored_log(struct raft *raft, const struct raft_mark *mark)
{
    struct raft_log *log = &raft->log;
    if (mark->log_generation != log->generation) {
        if (!RAFT_MUTANT(raft, stale_completion_counts))
            return;
        log->stored = mark->index < log->submitted ? mark->index : log->submitted;
    }
    ASSERT(mark->index <= log->submitted);
    if (mark->index > log->stored)
        log->stored = mark->index;
}

/* Newly durable state has different effects. A leader may commit entries. A candidate counts its
 * vote for itself. On every node, the next raft_ready sends the answers and acknowledgements that
 * waited for this state. */
void raft_note_stored(struct raft *raft, uint64_t now_us, const struct raft_mark *mark)
{
    raft_set_time(raft, now_us);
    ASSERT(mark->hard_generation <= raft->hard_submitted);
    if (mark->hard_generation > raft->hard_stored)
        raft->hard_stored = mark->hard_generation;
    confirm_stored_log(raft, mark);
    raft->is_dirty = true;
    if (raft->role == RAFT_LEADER)
        raft_advance_commit(raft);
    else if (raft->role == RAFT_CANDIDATE && raft->hard_stored == raft->hard_generation)
        raft_on_vote_stored(raft);
}
