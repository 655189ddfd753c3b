/* Tests for reads, leases and transfers of leadership: thesis 6.4, 6.4.1 and 3.10, and law L9. */
#include "raft_net_test.h"

/* 100 ms of the slowest clock, measured with the fastest one; the drift is 1 %. */
enum { LEASE_US = 98019 };

static bool has_lease(struct raft_net *net, uint32_t n)
{
    return raft_has_lease(raft_net_raft(net, n), raft_net_clock(net, n));
}

/* Drops all messages, and then sends a new heartbeat round. */
static void send_round(struct raft_net *net)
{
    raft_net_deliver_all(net);
    raft_net_advance_time(net, net->options.config.heartbeat_us);
    raft_net_tick(net, 0);
    assert_true(raft_net_find(net, RAFT_HEARTBEAT, 1, 2) >= 0);
}

/* 6.4.1: the lease starts when the round is sent, not when it is answered. */
static void raft_lease_counts_from_the_sending_of_the_round(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    send_round(net);
    uint64_t sent_us = net->now_us;
    raft_net_advance_time(net, net->options.config.heartbeat_us - 1);
    raft_net_deliver_all(net);
    net->now_us = sent_us + LEASE_US - 1;
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_NOW);
    net->now_us = sent_us + LEASE_US;
    assert_false(has_lease(net, 0));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_WAIT);
}

/* 6.4: a round needs the answers of a quorum of voters. Learners do not count. */
static void raft_round_is_confirmed_by_a_quorum_of_voters(void **state)
{
    struct raft_net *net = form_led(state, 4, 3);
    assert_int_equal(raft_net_change(net, 0, RAFT_ADD_LEARNER, 4), RAFT_OK);
    raft_net_run(net, 200000, 0);
    raft_net_advance_time(net, net->options.config.election_min_us);
    raft_net_tick(net, 0);
    assert_false(has_lease(net, 0));
    deliver_one(net, RAFT_HEARTBEAT, 1, 4);
    deliver_one(net, RAFT_HEARTBEAT_ANSWER, 4, 1);
    assert_false(has_lease(net, 0));
    deliver_one(net, RAFT_HEARTBEAT, 1, 2);
    deliver_one(net, RAFT_HEARTBEAT_ANSWER, 2, 1);
    assert_true(has_lease(net, 0));
}

/* 6.4: a new leader answers no read before the first entry of its term is committed and applied. */
static void raft_leader_does_not_serve_before_its_noop_is_applied(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    net->options.applies_at_once = false;
    raft_net_elect(net, 0, 0);
    struct raft *raft = raft_net_raft(net, 0);
    assert_int_equal(raft_commit_index(raft), 1);
    assert_true(has_lease(net, 0));
    assert_false(raft_is_ready_leader(raft));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_NOT_LEADER);
    raft_net_apply(net, 0);
    assert_true(raft_is_ready_leader(raft));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_NOW);
}

/* 6.4: a read needs a round that was sent after the read arrived. */
static void raft_read_is_not_confirmed_by_a_round_sent_before_it(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_advance_time(net, net->options.config.heartbeat_us);
    raft_net_tick(net, 0);
    uint64_t answered = net->reads_answered;
    assert_int_equal(raft_net_read(net, 0, false), RAFT_READ_WAIT);
    deliver_one(net, RAFT_HEARTBEAT, 1, 2);
    deliver_one(net, RAFT_HEARTBEAT_ANSWER, 2, 1);
    assert_int_equal(net->reads_answered, answered);
    deliver_one(net, RAFT_HEARTBEAT, 1, 2);
    deliver_one(net, RAFT_HEARTBEAT_ANSWER, 2, 1);
    assert_int_equal(net->reads_answered, answered + 1);
}

/* 6.4: several reads share one round. */
static void raft_reads_between_two_readies_share_one_round(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_read first = raft_read(raft, raft_net_clock(net, 0), false);
    struct raft_read second = raft_read(raft, raft_net_clock(net, 0), false);
    assert_int_equal(first.verdict, RAFT_READ_WAIT);
    assert_int_equal(first.round, second.round);
    raft_net_collect(net, 0);
    assert_int_equal(net->message_count, 2);
}

/* L12: the number of unanswered rounds is limited. Further reads wait and share the next round. */
static void raft_open_read_rounds_are_bounded(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    for (int i = 0; i < 200; i++)
        (void)raft_net_read(net, 0, false);
    assert_true(net->message_count <= 2 * 33);
    raft_net_deliver_all(net);
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_read read = raft_read(raft, raft_net_clock(net, 0), false);
    raft_net_collect(net, 0);
    raft_net_deliver_all(net);
    struct raft_ready ready;
    raft_ready(raft, raft_net_clock(net, 0), &ready);
    assert_true(ready.reads_confirmed >= read.round);
    raft_advance(raft);
}

/* L9: a leader that was replaced has no lease and confirms no read. */
static void raft_deposed_leader_serves_nothing(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    assert_true(has_lease(net, 0));
    (void)raft_net_read(net, 0, false);
    drop_all(net);
    uint64_t answered = net->reads_answered;
    raft_net_elect(net, 1, 0x1);
    raft_net_run(net, 100000, 0);
    assert_false(has_lease(net, 0));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_NOT_LEADER);
    assert_int_equal(net->reads_answered, answered);
}

/* L9: the quorum is that of the newest configuration, also for rounds that were answered under an
 * older one. */
static void raft_lease_is_counted_by_the_newest_configuration(void **state)
{
    struct raft_net *net = form_led(state, 3, 1);
    assert_true(has_lease(net, 0));
    for (raft_node id = 2; id <= 3; id++) {
        assert_int_equal(raft_net_change(net, 0, RAFT_ADD_LEARNER, id), RAFT_OK);
        raft_net_run(net, 300000, 0);
    }
    raft_net_advance_time(net, net->options.config.election_min_us);
    assert_true(has_lease(net, 0)); /* It is the only voter. */
    raft_net_run(net, 60000, 0);
    assert_int_equal(raft_net_change(net, 0, RAFT_PROMOTE, 2), RAFT_OK);
    drop_all(net);
    raft_net_advance_time(net, net->options.config.election_min_us);
    /* There are two voters now, and the other one has not answered since. */
    assert_false(has_lease(net, 0));
}

/* L9: a leader that is not in its newest configuration has no lease; see lease.c. */
static void raft_leader_that_removes_itself_has_no_lease(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_change(net, 0, RAFT_REMOVE, 1), RAFT_OK);
    assert_true(leads(net, 0));
    assert_false(has_lease(net, 0));
}

/* 3.10: the leader sends all entries to the target and then requests it to start an election. The
 * target wins without waiting for a timeout. */
static void raft_transfer_hands_leadership_over(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_index index = raft_net_propose(net, 0);
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    assert_int_equal(raft_net_find(net, RAFT_TIMEOUT_NOW, 1, 2), -1);
    deliver_one(net, RAFT_APPEND, 1, 2);
    deliver_one(net, RAFT_APPEND_ANSWER, 2, 1);
    assert_true(raft_net_find(net, RAFT_TIMEOUT_NOW, 1, 2) >= 0);
    raft_net_deliver_all(net);
    assert_true(leads(net, 1));
    assert_false(leads(net, 0));
    assert_int_equal(term(net, 1), 2);
    assert_true(last(net, 1) > index);
}

/* The transfer begins while the target has the whole log, and an entry follows in the same turn. */
static void raft_transfer_waits_for_the_entries_of_its_own_turn(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    assert_int_equal(raft_transfer_leadership(raft_net_raft(net, 0), raft_net_clock(net, 0), 2),
                     RAFT_OK);
    assert_true(raft_net_propose(net, 0) > 0);
    assert_int_equal(raft_net_find(net, RAFT_TIMEOUT_NOW, 1, 2), -1);
    raft_net_deliver_all(net);
    assert_true(leads(net, 1));
    assert_int_equal(term(net, 1), 2);
}

/* L9: the leader gives up its lease before the transfer. Neither an unanswered round nor a later
 * round of the same term renews it. */
static void raft_transfer_gives_the_lease_up_for_the_whole_term(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    send_round(net); /* a round without answers */
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    assert_false(has_lease(net, 0));
    assert_true(raft_is_transferring(raft_net_raft(net, 0)));
    raft_net_drop(net, (uint32_t)raft_net_find(net, RAFT_TIMEOUT_NOW, 1, 2));
    raft_net_deliver_all(net);
    assert_false(has_lease(net, 0));
    for (int i = 0; i < 6; i++) {
        raft_net_advance_time(net, net->options.config.heartbeat_us);
        raft_net_tick(net, 0);
        int32_t at = raft_net_find(net, RAFT_TIMEOUT_NOW, 1, 2);
        if (at >= 0)
            raft_net_drop(net, (uint32_t)at);
        raft_net_deliver_all(net);
        assert_false(has_lease(net, 0));
    }
    assert_int_equal(term(net, 0), 1);
}

/* Like the test before, but the target cannot be reached at all. */
static struct raft_net *form_with_a_failing_transfer(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    raft_net_run(net, net->options.config.election_max_us - net->options.config.heartbeat_us, 0x2);
    assert_true(raft_is_transferring(raft_net_raft(net, 0)));
    assert_false(has_lease(net, 0));
    return net;
}

/* After a failed transfer, the leader starts an election to get a new term, because it has no lease
 * in the old one. */
static void raft_leader_takes_a_new_term_when_a_transfer_came_to_nothing(void **state)
{
    struct raft_net *net = form_with_a_failing_transfer(state);
    raft_net_run(net, 4 * net->options.config.heartbeat_us, 0x2);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 2);
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_NOW);
    /* The request to start an election arrives late, and belongs to an old term. */
    (void)give(net, 1, (struct raft_message){.kind = RAFT_TIMEOUT_NOW, .from = 1, .term = 1});
    raft_net_run(net, 1000000, 0);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 2);
}

/* A leader that must not become a candidate continues without a lease until it may. */
static void raft_leader_that_may_not_campaign_keeps_its_term(void **state)
{
    struct raft_net *net = form_with_a_failing_transfer(state);
    raft_set_electable(raft_net_raft(net, 0), false);
    raft_net_run(net, 1000000, 0x2);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 1);
    assert_int_equal(raft_net_read(net, 0, true), RAFT_READ_WAIT);
    raft_set_electable(raft_net_raft(net, 0), true);
    raft_net_run(net, 100000, 0x2);
    assert_true(leads(net, 0));
    assert_true(has_lease(net, 0));
}

/* The other voters wait until the old lease has expired, and then elect a new leader. */
static void raft_leader_that_resigns_is_replaced_by_election(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_set_electable(raft_net_raft(net, 0), false);
    raft_resign(raft_net_raft(net, 0));
    assert_true(leads(net, 0)); /* It steps down at the next tick. */
    raft_net_tick(net, 0);
    assert_false(leads(net, 0));
    assert_false(has_lease(net, 0));
    raft_net_run(net, 3 * net->options.config.election_max_us, 0);
    assert_true(leads(net, 1) || leads(net, 2));
}

/* 3.10: a transfer to a node that cannot become the leader is refused with the reason. */
static void raft_transfer_to_a_node_that_cannot_lead_is_refused(void **state)
{
    struct raft_net *net = form_led(state, 4, 3);
    assert_int_equal(raft_net_transfer(net, 0, 1), RAFT_UNKNOWN);
    assert_int_equal(raft_net_transfer(net, 0, 4), RAFT_UNKNOWN);
    assert_int_equal(raft_net_transfer(net, 1, 3), RAFT_NOT_LEADER);
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_change(net, 0, RAFT_ADD_LEARNER, 4), RAFT_OK);
    raft_net_deliver_all(net);
    assert_int_equal(raft_net_transfer(net, 0, 4), RAFT_UNKNOWN);
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    assert_int_equal(raft_net_transfer(net, 0, 3), RAFT_NOT_YET);
}

/* Entries that were proposed before the transfer are sent to the target, too. */
static void raft_transferring_leader_still_takes_proposals(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    drop_all(net);
    raft_index index = raft_net_propose(net, 0);
    assert_true(index > 0);
    raft_net_run(net, 6 * net->options.config.heartbeat_us, 0);
    assert_true(leads(net, 1));
    assert_true(commit(net, 1) > index);
}

/* ---- keepalives, which a helper thread sends while the leader's loop is busy ---- */

static bool holds_off(struct raft_net *net, uint32_t n)
{
    return raft_role(raft_net_raft(net, n)) == RAFT_FOLLOWER &&
           raft_leader(raft_net_raft(net, n)) == 1;
}

/* The leader's loop is busy, so it sends keepalives but no heartbeats. Its followers start no
 * election and vote for nobody. */
static void raft_keepalive_holds_elections_off(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    uint64_t step_us = net->options.config.election_min_us / 2;
    for (int i = 0; i < 60; i++) {
        raft_net_advance_time(net, step_us);
        for (uint32_t n = 1; n < 3; n++) {
            raft_note_keepalive(raft_net_raft(net, n), raft_net_clock(net, n), 1, term(net, 0));
            raft_net_tick(net, n);
            assert_true(holds_off(net, n));
        }
        struct raft_message vote = {.kind = RAFT_PRE_VOTE,
                                    .from = 3,
                                    .term = term(net, 0) + 1,
                                    .vote = {.last_index = 99, .last_term = 99}};
        (void)give(net, 1, vote);
        drop_all(net);
        assert_true(holds_off(net, 1));
    }
    raft_net_advance_time(net, net->options.config.election_max_us);
    raft_net_tick(net, 1);
    assert_false(holds_off(net, 1)); /* The keepalives have ended. */
}

/* L9: a keepalive does not show that the loop works, so it neither extends a lease nor confirms a
 * round. */
static void raft_keepalive_extends_no_lease_and_confirms_no_round(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    assert_true(has_lease(net, 0));
    assert_int_equal(raft_net_read(net, 0, false), RAFT_READ_WAIT);
    uint64_t answered = net->reads_answered;
    raft_net_advance_time(net, LEASE_US);
    for (raft_node peer = 2; peer <= 3; peer++)
        raft_note_keepalive_answer(raft_net_raft(net, 0), raft_net_clock(net, 0), peer,
                                   term(net, 0));
    assert_false(has_lease(net, 0));
    assert_int_equal(net->reads_answered, answered);
}

/* A keepalive has no effect if it is from another leader or another term, or if the receiver is a
 * leader or a candidate. */
static void raft_keepalive_of_another_leader_or_term_is_nothing(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_term now = term(net, 0);
    raft_net_advance_time(net, net->options.config.election_max_us - 1);
    drop_all(net);
    struct raft *raft = raft_net_raft(net, 1);
    raft_note_keepalive(raft, raft_net_clock(net, 1), 3, now);
    raft_note_keepalive(raft, raft_net_clock(net, 1), 1, now + 1);
    raft_note_keepalive(raft, raft_net_clock(net, 1), 1, now - 1);
    raft_note_keepalive(raft, raft_net_clock(net, 1), 0, now);
    raft_net_advance_time(net, 1);
    raft_net_tick(net, 1);
    assert_int_equal(raft_role(raft), RAFT_PRE_CANDIDATE);
    assert_int_equal(raft_term_now(raft), now);
    raft_note_keepalive(raft, raft_net_clock(net, 1), 1, now);
    assert_int_equal(raft_role(raft), RAFT_PRE_CANDIDATE);
    raft_note_keepalive(raft_net_raft(net, 0), raft_net_clock(net, 0), 2, now);
    assert_true(leads(net, 0));
}

/* 6.2: a leader with a busy loop remains the leader if a quorum has answered its keepalives. */
static void raft_keepalive_answers_count_as_contact_with_a_quorum(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *raft = raft_net_raft(net, 0);
    raft_net_advance_time(net, net->options.config.election_max_us * 30);
    raft_note_keepalive_answer(raft, raft_net_clock(net, 0), 2, term(net, 0));
    raft_net_tick(net, 0);
    assert_true(leads(net, 0));
}

/* Answers to keepalives do not count if they are from another term or from a node that is no
 * member. */
static void raft_keepalive_answers_of_others_are_nothing(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *raft = raft_net_raft(net, 0);
    raft_net_advance_time(net, net->options.config.election_max_us);
    raft_note_keepalive_answer(raft, raft_net_clock(net, 0), 2, term(net, 0) - 1);
    raft_note_keepalive_answer(raft, raft_net_clock(net, 0), 2, term(net, 0) + 1);
    raft_note_keepalive_answer(raft, raft_net_clock(net, 0), 9, term(net, 0));
    raft_note_keepalive_answer(raft, raft_net_clock(net, 0), 1, term(net, 0)); /* the node itself */
    raft_net_tick(net, 0);
    assert_false(leads(net, 0));
    raft_note_keepalive_answer(raft_net_raft(net, 1), raft_net_clock(net, 1), 1, term(net, 1));
}

/* The heartbeats of all groups are sent at the same time, even if the groups elected their leaders
 * at different times. */
static void raft_heartbeats_are_due_at_multiples_of_their_interval(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    uint64_t interval_us = net->options.config.heartbeat_us;
    for (int i = 0; i < 5; i++) {
        raft_net_advance_time(net, interval_us / 3);
        (void)raft_net_read(net, 0, false); /* an additional round between two heartbeats */
        raft_net_tick(net, 0);
        assert_int_equal(raft_deadline(raft_net_raft(net, 0)) % interval_us, 0);
        raft_net_deliver_all(net);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(raft_keepalive_holds_elections_off),
        TEST(raft_keepalive_extends_no_lease_and_confirms_no_round),
        TEST(raft_keepalive_of_another_leader_or_term_is_nothing),
        TEST(raft_keepalive_answers_count_as_contact_with_a_quorum),
        TEST(raft_keepalive_answers_of_others_are_nothing),
        TEST(raft_heartbeats_are_due_at_multiples_of_their_interval),
        TEST(raft_lease_counts_from_the_sending_of_the_round),
        TEST(raft_round_is_confirmed_by_a_quorum_of_voters),
        TEST(raft_leader_does_not_serve_before_its_noop_is_applied),
        TEST(raft_read_is_not_confirmed_by_a_round_sent_before_it),
        TEST(raft_reads_between_two_readies_share_one_round),
        TEST(raft_open_read_rounds_are_bounded),
        TEST(raft_deposed_leader_serves_nothing),
        TEST(raft_lease_is_counted_by_the_newest_configuration),
        TEST(raft_leader_that_removes_itself_has_no_lease),
        TEST(raft_transfer_hands_leadership_over),
        TEST(raft_transfer_waits_for_the_entries_of_its_own_turn),
        TEST(raft_transfer_gives_the_lease_up_for_the_whole_term),
        TEST(raft_leader_takes_a_new_term_when_a_transfer_came_to_nothing),
        TEST(raft_leader_that_may_not_campaign_keeps_its_term),
        TEST(raft_leader_that_resigns_is_replaced_by_election),
        TEST(raft_transfer_to_a_node_that_cannot_lead_is_refused),
        TEST(raft_transferring_leader_still_takes_proposals),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
