/* Tests for the Raft core at its limits, and for calls and messages that arrive at an unexpected
 * moment. */
#include "raft_net_test.h"

enum { FIRST_STRANGER = 10, ANSWERS_MAX = 32 };

/* Creates node 1 of three voters. So much time has passed since its start that it may vote and
 * become a candidate. */
static struct raft *quiet_core(raft_term hard_term, const raft_term *terms, size_t count,
                               uint64_t *now_us)
{
    struct raft_config config = raft_net_config();
    config.id = 1;
    struct raft_restored restored = {
        .hard = {hard_term, 0},
        .terms = terms,
        .term_count = count,
        .membership = {0, {3, {{1, true}, {2, true}, {3, true}}}},
    };
    *now_us = 2 * config.election_max_us;
    return raft_new(&config, &restored, 0);
}

static void step(struct raft *raft, uint64_t now_us, const struct raft_message *message)
{
    struct raft_accepted accepted = raft_step(raft, now_us, message);
    (void)accepted; /* The tests check the state afterwards. */
}

static void raft_followers_take_no_proposals_and_begin_no_installs(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *follower = raft_net_raft(net, 1);
    raft_index before = last(net, 1);
    assert_int_equal(raft_reserve_next_index(follower), 0);
    assert_int_equal(last(net, 1), before);
    raft_note_install_begun(follower, raft_net_clock(net, 1), 3, 1);
    raft_note_install_abandoned(follower, raft_net_clock(net, 1), 3);
    raft_net_collect(net, 1);
    assert_int_equal(raft_net_find(net, RAFT_INSTALL, 2, 3), -1);
}

/* The log may be compacted between the start of a snapshot transfer and its announcement. */
static void raft_install_below_the_log_start_is_not_announced(void **state)
{
    for (int is_compacted = 0; is_compacted < 2; is_compacted++) {
        struct raft_net *net = form_led(state, 3, 3);
        for (int i = 0; i < 5; i++)
            (void)raft_net_propose(net, 0);
        raft_net_deliver_all(net);
        raft_net_flush(net, 0);
        struct raft *leader = raft_net_raft(net, 0);
        raft_note_install_begun(leader, raft_net_clock(net, 0), 3, 2);
        if (is_compacted)
            raft_note_compacted(leader, 4);
        struct raft_ready ready;
        raft_ready(leader, raft_net_clock(net, 0), &ready);
        bool is_announced = false;
        for (size_t i = 0; i < ready.message_count; i++)
            is_announced |= ready.messages[i].kind == RAFT_INSTALL;
        assert_int_equal(is_announced, !is_compacted);
        raft_advance(leader);
    }
}

/* The follower's log already differs before the first entry that the leader still has. */
static void raft_follower_that_differs_below_the_log_start_is_installed(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_elect(net, 1, 0);
    assert_true(leads(net, 1));
    for (int i = 0; i < 5; i++)
        (void)raft_net_propose(net, 1);
    raft_net_deliver_all_without(net, 0x4);
    raft_net_flush(net, 1);
    struct raft *leader = raft_net_raft(net, 1);
    raft_note_compacted(leader, last(net, 1) - 1);
    struct raft_message refusal = {
        .kind = RAFT_APPEND_ANSWER,
        .from = 3,
        .term = term(net, 1),
        .append_answer = {.index = last(net, 1), .hint_index = last(net, 1) - 1, .hint_term = 1}};
    (void)give(net, 1, refusal);
    struct raft_ready ready;
    raft_ready(leader, raft_net_clock(net, 1), &ready);
    assert_int_equal(ready.install_count, 1);
    assert_int_equal(ready.installs[0], 3);
    raft_advance(leader);
}

static void raft_leader_changes_no_members_during_a_transfer(void **state)
{
    struct raft_net *net = form_led(state, 4, 3);
    assert_int_equal(raft_net_transfer(net, 0, 2), RAFT_OK);
    assert_int_equal(raft_net_change(net, 0, RAFT_ADD_LEARNER, 4), RAFT_NOT_YET);
}

/* 3.4: a pre-candidate has not voted for itself yet, so it can vote for another candidate. */
static void raft_pre_candidate_votes_for_another_candidate_of_its_term(void **state)
{
    (void)state;
    uint64_t now_us;
    const raft_term terms[] = {1, 1};
    struct raft *raft = quiet_core(2, terms, 2, &now_us);
    raft_tick(raft, now_us);
    assert_int_equal(raft_role(raft), RAFT_PRE_CANDIDATE);
    struct raft_message vote = {.kind = RAFT_VOTE,
                                .from = 2,
                                .to = 1,
                                .term = 2,
                                .vote = {.last_index = 2, .last_term = 1}};
    step(raft, now_us, &vote);
    assert_int_equal(raft_role(raft), RAFT_FOLLOWER);
    struct raft_ready ready;
    raft_ready(raft, now_us, &ready);
    assert_true(ready.hard_state_changed);
    assert_int_equal(ready.hard.vote, 2);
    raft_advance(raft);
    raft_free(raft);
}

/* An answer that depends on stored data waits until the data is on disk. At most one answer per
 * peer and kind can wait, and 32 in total. */
static void raft_answers_that_wait_are_bounded(void **state)
{
    (void)state;
    uint64_t now_us;
    struct raft *raft = quiet_core(1, NULL, 0, &now_us);
    struct raft_message vote = {.kind = RAFT_VOTE, .to = 1, .term = 2};
    for (int repeated = 0; repeated < 2; repeated++) {
        for (raft_node from = FIRST_STRANGER; from < FIRST_STRANGER + ANSWERS_MAX; from++) {
            vote.from = from;
            step(raft, now_us, &vote);
        }
        assert_int_equal(raft_counters(raft).answers_dropped, 0);
    }
    vote.from = FIRST_STRANGER + ANSWERS_MAX;
    step(raft, now_us, &vote);
    assert_int_equal(raft_counters(raft).answers_dropped, 1);
    raft_check(raft);
    raft_free(raft);
}

/* 3.5: the hint in a refusal is at or above the commit index, because the logs are equal up to
 * there. */
static void raft_refusals_point_at_or_above_the_commit_index(void **state)
{
    (void)state;
    uint64_t now_us;
    const raft_term terms[] = {1, 2, 2}, next[] = {5};
    struct raft *raft = quiet_core(5, NULL, 0, &now_us);
    struct raft_message append = {
        .kind = RAFT_APPEND,
        .from = 2,
        .to = 1,
        .term = 5,
        .append = {.terms = terms, .count = 3, .commit = 3},
    };
    step(raft, now_us, &append);
    assert_int_equal(raft_commit_index(raft), 3);
    struct raft_ready ready;
    raft_ready(raft, now_us, &ready);
    raft_advance(raft);
    raft_note_stored(raft, now_us, &ready.mark);
    raft_ready(raft, now_us, &ready);
    raft_advance(raft);
    append.append =
        (struct raft_append){.prev_index = 9, .prev_term = 2, .terms = next, .count = 1};
    step(raft, now_us, &append);
    raft_ready(raft, now_us, &ready);
    assert_int_equal(ready.message_count, 1);
    assert_false(ready.messages[0].append_answer.is_accepted);
    assert_int_equal(ready.messages[0].append_answer.hint_index, 3);
    raft_advance(raft);
    raft_free(raft);
}

/* In both cases the log or the rows have changed since the election started, so its result would be
 * invalid. */
static void raft_campaigns_end_when_rows_are_lost_or_installed(void **state)
{
    (void)state;
    for (int is_installed = 0; is_installed < 2; is_installed++) {
        uint64_t now_us;
        const struct raft_membership membership = {0, {3, {{1, true}, {2, true}, {3, true}}}};
        struct raft *raft = quiet_core(2, NULL, 0, &now_us);
        raft_tick(raft, now_us);
        assert_int_equal(raft_role(raft), RAFT_PRE_CANDIDATE);
        if (is_installed)
            assert_true(raft_note_snapshot_installed(raft, 5, 1, &membership));
        else
            raft_set_rows_lost(raft);
        assert_int_equal(raft_role(raft), RAFT_FOLLOWER);
        raft_check(raft);
        raft_free(raft);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(raft_followers_take_no_proposals_and_begin_no_installs),
        TEST(raft_install_below_the_log_start_is_not_announced),
        TEST(raft_follower_that_differs_below_the_log_start_is_installed),
        TEST(raft_leader_changes_no_members_during_a_transfer),
        cmocka_unit_test(raft_pre_candidate_votes_for_another_candidate_of_its_term),
        cmocka_unit_test(raft_answers_that_wait_are_bounded),
        cmocka_unit_test(raft_refusals_point_at_or_above_the_commit_index),
        cmocka_unit_test(raft_campaigns_end_when_rows_are_lost_or_installed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
