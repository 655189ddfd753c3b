/* Tests for elections, in the order of Ongaro's thesis: 3.3, 3.4, 3.6.1, 3.8, 3.10, 4.2.3, 9.6. */
#include "raft_net_test.h"

static struct raft_message vote_of(raft_node from, raft_term of_term, raft_index last_index,
                                   raft_term last_term)
{
    return (struct raft_message){
        .kind = RAFT_VOTE,
        .from = from,
        .term = of_term,
        .vote = {.last_index = last_index, .last_term = last_term},
    };
}

/* Takes the messages of node n. Returns whether its answer to `to` grants the vote. Fails if there
 * is no answer. */
static bool is_granted(struct raft_net *net, uint32_t n, enum raft_message_kind kind, raft_node to)
{
    raft_net_collect(net, n);
    int32_t at = raft_net_find(net, (int)kind, net->nodes[n].id, to);
    assert_true(at >= 0);
    bool granted = net->messages[at].message.vote_answer.is_granted;
    raft_net_drop(net, (uint32_t)at);
    return granted;
}

static void wait_out_promises(struct raft_net *net)
{
    raft_net_advance_time(net, 2 * net->options.config.election_max_us);
}

/* 3.4: a follower that receives nothing from a leader during the election timeout starts an
 * election. */
static void raft_follower_without_a_leader_campaigns(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    raft_net_advance_time(net, net->options.config.election_min_us - 1);
    raft_net_tick(net, 0);
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_FOLLOWER);
    raft_net_advance_time(net, net->options.config.election_max_us -
                                   net->options.config.election_min_us);
    raft_net_tick(net, 0);
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_PRE_CANDIDATE);
}

/* 3.4: heartbeats prevent elections. */
static void raft_heartbeats_keep_authority(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_run(net, 20 * net->options.config.election_max_us, 0);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 1), 1);
    assert_int_equal(raft_counters(raft_net_raft(net, 1)).campaigns, 0);
}

/* 3.4: a candidate needs the votes of a majority of all voters. */
static void raft_candidate_wins_with_a_majority_and_not_with_half(void **state)
{
    struct raft_net *net = form(state, 4, 4);
    raft_net_elect(net, 0, 0xc);
    assert_false(leads(net, 0));
    raft_net_elect(net, 0, 0x8);
    assert_true(leads(net, 0));
}

/* 3.4: a voter gives at most one vote per term, to the first candidate that requests it. */
static void raft_voter_votes_once_in_a_term(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    wait_out_promises(net);
    (void)give(net, 2, vote_of(1, 5, 0, 0));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
    (void)give(net, 2, vote_of(2, 5, 9, 4));
    assert_false(is_granted(net, 2, RAFT_VOTE_ANSWER, 2));
    (void)give(net, 2, vote_of(1, 5, 0, 0));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
}

/* 3.8: the vote is still valid after a restart. */
static void raft_voter_remembers_its_vote_after_a_crash(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    wait_out_promises(net);
    (void)give(net, 2, vote_of(1, 5, 0, 0));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
    raft_net_crash(net, 2, 0);
    raft_net_start(net, 2);
    wait_out_promises(net);
    assert_int_equal(raft_hard_state(raft_net_raft(net, 2)).vote, 1);
    (void)give(net, 2, vote_of(2, 5, 9, 4));
    assert_false(is_granted(net, 2, RAFT_VOTE_ANSWER, 2));
}

/* 3.8: the answer is sent only after the vote was stored on disk. */
static void raft_vote_is_sent_only_when_it_is_stored(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    net->options.stores_at_once = false;
    wait_out_promises(net);
    (void)give(net, 2, vote_of(1, 5, 0, 0));
    raft_net_collect(net, 2);
    assert_int_equal(raft_net_find(net, RAFT_VOTE_ANSWER, 3, 0), -1);
    assert_true(raft_net_store(net, 2));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
}

/* 3.8: a candidate requests votes only after its own vote was stored. */
static void raft_candidate_requests_votes_only_when_its_own_vote_is_stored(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    net->options.stores_at_once = false;
    wait_out_promises(net);
    raft_net_tick(net, 0);
    deliver_one(net, RAFT_PRE_VOTE, 1, 2);
    deliver_one(net, RAFT_PRE_VOTE_ANSWER, 2, 1);
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_CANDIDATE);
    assert_int_equal(raft_net_find(net, RAFT_VOTE, 1, 0), -1);
    assert_true(raft_net_store(net, 0));
    assert_true(raft_net_find(net, RAFT_VOTE, 1, 2) >= 0);
    assert_true(raft_net_find(net, RAFT_VOTE, 1, 3) >= 0);
}

/* 3.6.1: a voter refuses a candidate whose log is older. The log with the later last term is newer.
 * If the terms are equal, the longer log is newer. */
static void raft_voter_compares_last_terms_before_lengths(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    for (int i = 0; i < 3; i++)
        (void)raft_net_propose(net, 0);
    raft_net_deliver_all(net);
    raft_net_elect(net, 1, 0);
    raft_net_run(net, net->options.config.heartbeat_us * 3, 0);
    raft_term last_term = raft_term_at(raft_net_raft(net, 2), last(net, 2));
    raft_index last_index = last(net, 2);
    wait_out_promises(net);
    (void)give(net, 2, vote_of(1, 50, last_index + 100, last_term - 1));
    assert_false(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
    (void)give(net, 2, vote_of(1, 51, last_index - 1, last_term));
    assert_false(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
    (void)give(net, 2, vote_of(1, 52, last_index, last_term));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
    (void)give(net, 2, vote_of(1, 53, 1, last_term + 1));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 1));
}

/* 3.3: a candidate or leader that receives a higher term becomes a follower. */
static void raft_leader_steps_down_for_a_higher_term(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_elect(net, 1, 0x1);
    assert_true(leads(net, 1));
    assert_true(leads(net, 0));
    raft_net_run(net, net->options.config.heartbeat_us * 2, 0);
    assert_false(leads(net, 0));
    assert_int_equal(raft_leader(raft_net_raft(net, 0)), 2);
    assert_int_equal(raft_counters(raft_net_raft(net, 0)).step_downs, 1);
}

/* 3.3: a request with an old term is refused. The answer contains the new term. */
static void raft_stale_leader_receives_the_new_term(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    wait_out_promises(net);
    (void)give(net, 2, vote_of(2, 9, 9, 9));
    drop_all(net);
    struct raft_accepted accepted = give(net, 2,
                                         (struct raft_message){
                                             .kind = RAFT_HEARTBEAT,
                                             .from = 1,
                                             .term = 1,
                                         });
    assert_true(accepted.last < accepted.first);
    raft_net_collect(net, 2);
    raft_net_deliver_all(net);
    assert_false(leads(net, 0));
    assert_int_equal(term(net, 0), 9);
}

/* 3.4: a candidate becomes a follower when it receives a message from a leader of its term. */
static void raft_candidate_yields_to_the_leader_of_its_term(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    wait_out_promises(net);
    raft_net_tick(net, 0);
    deliver_one(net, RAFT_PRE_VOTE, 1, 3);
    deliver_one(net, RAFT_PRE_VOTE_ANSWER, 3, 1);
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_CANDIDATE);
    (void)give(net, 0, (struct raft_message){.kind = RAFT_HEARTBEAT, .from = 2, .term = 1});
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_FOLLOWER);
    assert_int_equal(raft_leader(raft_net_raft(net, 0)), 2);
    assert_int_equal(raft_hard_state(raft_net_raft(net, 0)).vote, 1);
}

/* 3.4: if no candidate has a majority, each waits for a new random timeout and tries again. */
static void raft_split_vote_ends_in_another_election(void **state)
{
    struct raft_net *net = form(state, 2, 2);
    raft_net_run(net, 10 * net->options.config.election_max_us, 0);
    assert_true(leads(net, 0) != leads(net, 1));
}

/* 9.6: a node without connections does not increase its term, so it causes no election when it is
 * connected again. */
static void raft_isolated_server_keeps_its_term(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    for (int i = 0; i < 40; i++) {
        raft_net_advance_time(net, net->options.config.heartbeat_us);
        for (uint32_t n = 0; n < 3; n++)
            raft_net_tick(net, n);
        raft_net_deliver_all_without(net, 0x4);
    }
    assert_int_equal(raft_role(raft_net_raft(net, 2)), RAFT_PRE_CANDIDATE);
    assert_int_equal(term(net, 2), 1);
    raft_net_run(net, net->options.config.election_max_us, 0);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 1);
    assert_int_equal(raft_leader(raft_net_raft(net, 2)), 1);
}

/* 4.2.3: a follower that has recently received a message from a leader ignores vote requests, and
 * does not change its term. */
static void raft_voter_with_contact_to_a_leader_ignores_candidates(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    (void)give(net, 2, (struct raft_message){.kind = RAFT_HEARTBEAT, .from = 1, .term = 1});
    raft_net_collect(net, 2);
    drop_all(net);
    raft_net_advance_time(net, net->options.config.election_min_us - 1);
    (void)give(net, 2, vote_of(2, 7, 99, 6));
    raft_net_collect(net, 2);
    assert_int_equal(term(net, 2), 1);
    assert_int_equal(raft_net_find(net, RAFT_VOTE_ANSWER, 3, 0), -1);
    raft_net_advance_time(net, 1);
    (void)give(net, 2, vote_of(2, 7, 99, 6));
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 2));
}

/* Pre-vote requests are refused in the same situation, but with an answer. */
static void raft_voter_with_contact_to_a_leader_refuses_pre_votes(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft_message pre_vote = vote_of(2, 2, 99, 1);
    pre_vote.kind = RAFT_PRE_VOTE;
    (void)give(net, 2, (struct raft_message){.kind = RAFT_HEARTBEAT, .from = 1, .term = 1});
    raft_net_advance_time(net, net->options.config.election_min_us - 1);
    (void)give(net, 2, pre_vote);
    assert_false(is_granted(net, 2, RAFT_PRE_VOTE_ANSWER, 2));
    raft_net_advance_time(net, 1);
    (void)give(net, 2, pre_vote);
    assert_true(is_granted(net, 2, RAFT_PRE_VOTE_ANSWER, 2));
    assert_int_equal(term(net, 2), 1);
}

/* L9: before the restart, the node may have confirmed a leader's lease. It must not vote until that
 * lease has expired. */
static void raft_voter_is_quiet_for_an_election_timeout_after_its_start(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_crash(net, 2, 0);
    raft_net_advance_time(net, 3 * net->options.config.election_max_us);
    raft_net_start(net, 2);
    struct raft_message request = vote_of(2, 7, 99, 6);
    raft_net_advance_time(net, net->options.config.election_min_us - 1);
    (void)give(net, 2, request);
    request.vote.is_transfer = true;
    (void)give(net, 2, request);
    raft_net_collect(net, 2);
    assert_int_equal(raft_net_find(net, RAFT_VOTE_ANSWER, 3, 0), -1);
    assert_int_equal(term(net, 2), 1);
    raft_net_advance_time(net, 1);
    (void)give(net, 2, request);
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 2));
}

/* 4.2.3: voters accept a candidate at once if the leader itself has transferred its leadership to
 * it. */
static void raft_transfer_lifts_stickiness(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft_message request = vote_of(2, 2, 99, 1);
    request.vote.is_transfer = true;
    (void)give(net, 2, (struct raft_message){.kind = RAFT_HEARTBEAT, .from = 1, .term = 1});
    (void)give(net, 2, request);
    assert_true(is_granted(net, 2, RAFT_VOTE_ANSWER, 2));
}

/* 6.2: a leader that has not reached a quorum during an election timeout steps down. */
static void raft_leader_without_a_quorum_steps_down(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_run(net, net->options.config.election_max_us, 0x2);
    assert_true(leads(net, 0));
    raft_net_run(net, net->options.config.election_max_us - net->options.config.heartbeat_us, 0x6);
    assert_true(leads(net, 0));
    raft_net_run(net, net->options.config.heartbeat_us * 3, 0x6);
    assert_false(leads(net, 0));
    assert_int_equal(term(net, 0), 1);
    assert_int_equal(raft_leader(raft_net_raft(net, 0)), 0);
}

static void raft_longer_timeout_delays_the_campaign_until_it_is_lowered(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    const struct raft_config *config = &net->options.config;
    for (uint32_t n = 1; n < 3; n++)
        raft_set_election_timeout(raft_net_raft(net, n), 10 * config->election_min_us);
    raft_net_run(net, 9 * config->election_min_us, 0x1);
    assert_int_equal(raft_leader(raft_net_raft(net, 1)), 1);
    assert_int_equal(raft_leader(raft_net_raft(net, 2)), 1);
    raft_set_election_timeout(raft_net_raft(net, 2), 100 * config->election_min_us);
    raft_set_election_timeout(raft_net_raft(net, 1), 100 * config->election_min_us);
    raft_net_run(net, 10 * config->election_max_us, 0x1);
    assert_int_equal(raft_leader(raft_net_raft(net, 1)), 1);
    raft_set_election_timeout(raft_net_raft(net, 1), config->election_min_us);
    raft_net_run(net, 2 * config->election_max_us, 0x1);
    assert_true(leads(net, 1));
}

/* Each CONFIG SET passes the value again. This must not prevent elections. */
static void raft_unchanged_timeout_keeps_the_timer(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *raft = raft_net_raft(net, 1);
    uint64_t deadline_us = raft_deadline(raft);
    raft_set_election_timeout(raft, net->options.config.election_min_us);
    assert_int_equal(raft_deadline(raft), deadline_us);
}

/* L9: the other voters may have a shorter timeout, and elect a second leader meanwhile. */
static void raft_longer_timeout_delays_stepping_down_but_keeps_the_lease_short(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    const struct raft_config *config = &net->options.config;
    struct raft *raft = raft_net_raft(net, 0);
    raft_set_election_timeout(raft, 10 * config->election_min_us);
    raft_net_run(net, config->election_min_us, 0);
    assert_true(raft_has_lease(raft, raft_net_clock(net, 0)));
    raft_net_run(net, config->election_min_us, 0x1);
    assert_false(raft_has_lease(raft, raft_net_clock(net, 0)));
    raft_net_run(net, 9 * config->election_max_us, 0x1);
    raft_net_tick(net, 0);
    assert_true(leads(net, 0) && (leads(net, 1) || leads(net, 2)));
    raft_net_run(net, config->election_max_us, 0x1);
    raft_net_tick(net, 0);
    assert_false(leads(net, 0));
}

static void raft_longer_timeout_does_not_delay_a_lone_voter(void **state)
{
    struct raft_net *net = form(state, 1, 1);
    const struct raft_config *config = &net->options.config;
    struct raft *raft = raft_net_raft(net, 0);
    raft_set_election_timeout(raft, 100 * config->election_min_us);
    assert_int_equal(raft_deadline(raft), raft_net_clock(net, 0));
    raft_net_run(net, config->election_min_us, 0);
    raft_resign(raft);
    raft_net_run(net, 2 * config->election_max_us, 0);
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 2);
}

/* L6: a follower with a large backlog of entries votes, but does not become a candidate. */
static void raft_unelectable_follower_votes_but_does_not_campaign(void **state)
{
    struct raft_net *net = form(state, 2, 2);
    raft_set_electable(raft_net_raft(net, 0), false);
    raft_net_elect(net, 0, 0);
    assert_false(leads(net, 0));
    raft_net_elect(net, 1, 0);
    assert_true(leads(net, 1));
    raft_set_electable(raft_net_raft(net, 0), true);
    raft_net_elect(net, 0, 0);
    assert_true(leads(net, 0));
}

/* L4: a node that has lost its Raft state sends no votes and no acknowledgements. */
static void raft_node_without_promises_neither_votes_nor_acknowledges(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_crash(net, 2, 0);
    raft_net_lose_log(net, 2);
    raft_net_start(net, 2);
    wait_out_promises(net);
    raft_net_tick(net, 2);
    (void)give(net, 2, vote_of(2, 9, 99, 9));
    struct raft_accepted accepted = give(
        net, 2,
        (struct raft_message){.kind = RAFT_APPEND, .from = 1, .term = 9, .append = {.commit = 1}});
    raft_net_collect(net, 2);
    assert_true(accepted.last < accepted.first);
    assert_int_equal(raft_net_find(net, 0, 3, 0), -1);
    assert_int_equal(term(net, 2), 0);
    assert_int_equal(raft_deadline(raft_net_raft(net, 2)), UINT64_MAX);
}

/* L4: a node that has lost only its rows votes and stores entries. The leader sends it a
 * snapshot. */
static void raft_node_without_rows_votes_and_stores_and_is_reinstalled(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    (void)raft_net_propose(net, 0);
    raft_net_deliver_all(net);
    raft_net_crash(net, 1, 0);
    raft_net_lose_rows(net, 1);
    raft_net_start(net, 1);
    struct raft *raft = raft_net_raft(net, 1);
    assert_int_equal(raft_applied_index(raft), 0);
    assert_true(last(net, 1) > 0);
    raft_net_run(net, net->options.config.heartbeat_us * 6, 0);
    assert_false(net->nodes[1].rows_lost);
    assert_true(raft_applied_index(raft) >= 2);
    assert_int_equal(raft_last_index(raft), last(net, 0));
}

/* After a long pause, one turn may deliver the vote that elects the node and a message from the
 * next leader. The node then loses its leadership before it has sent or stored anything. */
static void raft_leader_deposed_before_its_first_ready_leaves_no_entry(void **state)
{
    struct raft_net *net = form(state, 3, 3);
    wait_out_promises(net);
    raft_net_tick(net, 0);
    raft_net_collect(net, 0);
    deliver_one(net, RAFT_PRE_VOTE, 1, 2);
    deliver_one(net, RAFT_PRE_VOTE_ANSWER, 2, 1);
    deliver_one(net, RAFT_VOTE, 1, 2);
    int32_t at = raft_net_find(net, RAFT_VOTE_ANSWER, 2, 1);
    assert_true(at >= 0);
    (void)give(net, 0, net->messages[at].message);
    assert_true(leads(net, 0));
    struct raft_message heartbeat = {.kind = RAFT_HEARTBEAT, .from = 3, .term = term(net, 0) + 1};
    (void)give(net, 0, heartbeat);
    assert_int_equal(raft_role(raft_net_raft(net, 0)), RAFT_FOLLOWER);
    assert_int_equal(last(net, 0), 0);
    raft_net_collect(net, 0);
    raft_check(raft_net_raft(net, 0));
}

/* L11, L12: object ids have 24 bits for the term, but a message may contain any term. */
static void raft_refuses_terms_beyond_the_last(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    const enum raft_message_kind kinds[] = {
        RAFT_PRE_VOTE,  RAFT_PRE_VOTE_ANSWER,  RAFT_VOTE,    RAFT_VOTE_ANSWER, RAFT_APPEND_ANSWER,
        RAFT_HEARTBEAT, RAFT_HEARTBEAT_ANSWER, RAFT_INSTALL, RAFT_APPEND,      RAFT_TIMEOUT_NOW,
    };
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        struct raft_message message = {.kind = kinds[i], .from = 2, .term = RAFT_TERM_MAX + 1};
        (void)give(net, 0, message);
        assert_int_equal(raft_counters(raft_net_raft(net, 0)).messages_refused, i + 1);
    }
    assert_true(leads(net, 0));
    assert_int_equal(term(net, 0), 1);
}

static void raft_node_campaigns_for_the_last_term_but_not_beyond_it(void **state)
{
    struct raft_net *net = form(state, 1, 1);
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_message heartbeat = {.kind = RAFT_HEARTBEAT, .from = 2, .term = RAFT_TERM_MAX - 1};
    (void)give(net, 0, heartbeat);
    raft_net_collect(net, 0);
    wait_out_promises(net);
    raft_tick(raft, raft_net_clock(net, 0));
    assert_int_equal(raft_role(raft), RAFT_CANDIDATE);
    assert_int_equal(raft_term_now(raft), RAFT_TERM_MAX);

    heartbeat.term = RAFT_TERM_MAX;
    (void)give(net, 0, heartbeat);
    raft_net_collect(net, 0);
    assert_int_equal(raft_leader(raft), 2);
    for (int i = 0; i < 3; i++) {
        wait_out_promises(net);
        raft_tick(raft, raft_net_clock(net, 0));
        assert_int_equal(raft_role(raft), RAFT_FOLLOWER);
        assert_int_equal(raft_term_now(raft), RAFT_TERM_MAX);
        (void)give(
            net, 0,
            (struct raft_message){.kind = RAFT_TIMEOUT_NOW, .from = 2, .term = RAFT_TERM_MAX});
        assert_int_equal(raft_role(raft), RAFT_FOLLOWER);
    }
    raft_check(raft);
}

static void a_sick_node_is_elected_only_if_no_healthy_node_can_win(void **state)
{
    for (int has_longer_log = 0; has_longer_log < 2; has_longer_log++) {
        for (uint64_t seed = 1; seed <= 20; seed++) {
            struct raft_net *net = *state;
            struct raft_net_options options = net_options(3, 3);
            options.seed = seed;
            raft_net_begin(net, &options);
            raft_net_elect(net, 0, 0);
            raft_set_health_level(raft_net_raft(net, 1), 2);
            (void)raft_net_propose(net, 0);
            raft_net_deliver_all_without(net, has_longer_log ? 1U << 2 : 0);
            raft_net_crash(net, 0, UINT32_MAX);
            raft_net_run(net, 10 * options.config.election_max_us, 1U << 0);
            assert_int_equal(raft_net_leader(net), has_longer_log ? 1 : 2);
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_sick_node_is_elected_only_if_no_healthy_node_can_win),
        TEST(raft_follower_without_a_leader_campaigns),
        TEST(raft_heartbeats_keep_authority),
        TEST(raft_candidate_wins_with_a_majority_and_not_with_half),
        TEST(raft_voter_votes_once_in_a_term),
        TEST(raft_voter_remembers_its_vote_after_a_crash),
        TEST(raft_vote_is_sent_only_when_it_is_stored),
        TEST(raft_candidate_requests_votes_only_when_its_own_vote_is_stored),
        TEST(raft_voter_compares_last_terms_before_lengths),
        TEST(raft_leader_steps_down_for_a_higher_term),
        TEST(raft_stale_leader_receives_the_new_term),
        TEST(raft_candidate_yields_to_the_leader_of_its_term),
        TEST(raft_split_vote_ends_in_another_election),
        TEST(raft_isolated_server_keeps_its_term),
        TEST(raft_voter_with_contact_to_a_leader_ignores_candidates),
        TEST(raft_voter_with_contact_to_a_leader_refuses_pre_votes),
        TEST(raft_voter_is_quiet_for_an_election_timeout_after_its_start),
        TEST(raft_transfer_lifts_stickiness),
        TEST(raft_leader_without_a_quorum_steps_down),
        TEST(raft_longer_timeout_delays_the_campaign_until_it_is_lowered),
        TEST(raft_unchanged_timeout_keeps_the_timer),
        TEST(raft_longer_timeout_delays_stepping_down_but_keeps_the_lease_short),
        TEST(raft_longer_timeout_does_not_delay_a_lone_voter),
        TEST(raft_unelectable_follower_votes_but_does_not_campaign),
        TEST(raft_node_without_promises_neither_votes_nor_acknowledges),
        TEST(raft_node_without_rows_votes_and_stores_and_is_reinstalled),
        TEST(raft_leader_deposed_before_its_first_ready_leaves_no_entry),
        TEST(raft_refuses_terms_beyond_the_last),
        TEST(raft_node_campaigns_for_the_last_term_but_not_beyond_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
