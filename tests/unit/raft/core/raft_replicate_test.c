/* Tests for replication, commit and snapshots, in the order of the thesis: 3.5, 3.6.2, 3.8, chapter
 * 5, 10.2.1. */
#include "raft_net_test.h"

static struct raft_message append_of(raft_node from, raft_term of_term, raft_index prev,
                                     raft_term prev_term, const raft_term *terms, uint32_t count)
{
    return (struct raft_message){
        .kind = RAFT_APPEND,
        .from = from,
        .term = of_term,
        .append = {.prev_index = prev, .prev_term = prev_term, .terms = terms, .count = count},
    };
}

/* Creates a Raft core without a network, for tests about one follower. */
static struct raft *new_core(raft_term hard_term, const raft_term *terms, size_t count)
{
    struct raft_config config = raft_net_config();
    config.id = 1;
    struct raft_restored restored = {
        .hard = {hard_term, 0},
        .terms = terms,
        .term_count = count,
        .membership = {0, {3, {{1, true}, {2, true}, {3, true}}}},
    };
    return raft_new(&config, &restored, 0);
}

static struct raft_accepted step(struct raft *raft, struct raft_message message)
{
    message.to = 1;
    return raft_step(raft, 0, &message);
}

/* Takes the output of raft_ready and confirms that all of it is on disk. Copies the last message to
 * *answer. */
static size_t take(struct raft *raft, struct raft_message *answer)
{
    struct raft_ready ready;
    raft_ready(raft, 0, &ready);
    if (ready.message_count > 0 && answer != NULL)
        *answer = ready.messages[ready.message_count - 1];
    raft_advance(raft);
    if (ready.must_store)
        raft_note_stored(raft, 0, &ready.mark);
    return ready.message_count;
}

static struct raft_message answer_after_store(struct raft *raft)
{
    struct raft_message answer = {0};
    if (take(raft, &answer) == 0)
        assert_true(take(raft, &answer) > 0);
    return answer;
}

/* 3.5: an entry is committed when a majority has stored it. */
static void raft_entry_commits_with_a_majority_and_not_before(void **state)
{
    struct raft_net *net = form_led(state, 5, 5);
    raft_index index = raft_net_propose(net, 0);
    deliver_one(net, RAFT_APPEND, 1, 2);
    deliver_one(net, RAFT_APPEND_ANSWER, 2, 1);
    assert_int_equal(commit(net, 0), index - 1);
    deliver_one(net, RAFT_APPEND, 1, 3);
    deliver_one(net, RAFT_APPEND_ANSWER, 3, 1);
    assert_int_equal(commit(net, 0), index);
}

/* 10.2.1: the leader stores an entry at the same time as its followers. An entry may even be
 * committed before the leader has stored it. */
static void raft_leaders_own_copy_counts_only_when_stored(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    net->options.stores_at_once = false;
    raft_index index = raft_net_propose(net, 0);
    deliver_one(net, RAFT_APPEND, 1, 2);
    assert_true(raft_net_store(net, 1));
    deliver_one(net, RAFT_APPEND_ANSWER, 2, 1);
    assert_int_equal(commit(net, 0), index - 1);
    assert_true(raft_net_store(net, 0));
    assert_int_equal(commit(net, 0), index);
    index = raft_net_propose(net, 0);
    raft_net_deliver_all(net);
    for (uint32_t n = 1; n <= 2; n++)
        while (raft_net_store(net, n))
            ;
    raft_net_deliver_all(net);
    assert_int_equal(raft_stored_index(raft_net_raft(net, 0)), index - 1);
    assert_int_equal(commit(net, 0), index);
}

/* 3.8: a follower acknowledges only entries that are on disk. */
static void raft_follower_acknowledges_only_what_is_stored(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    net->options.stores_at_once = false;
    (void)raft_net_propose(net, 0);
    deliver_one(net, RAFT_APPEND, 1, 2);
    (void)raft_net_propose(net, 0);
    deliver_one(net, RAFT_APPEND, 1, 2);
    assert_int_equal(raft_net_find(net, RAFT_APPEND_ANSWER, 2, 1), -1);
    assert_true(raft_net_store(net, 1));
    int32_t at = raft_net_find(net, RAFT_APPEND_ANSWER, 2, 1);
    assert_true(at >= 0);
    assert_int_equal(net->messages[at].message.append_answer.index, last(net, 1) - 1);
    assert_true(raft_net_store(net, 1));
    assert_int_equal(net->messages[net->message_count - 1].message.append_answer.index,
                     last(net, 1));
}

/* 3.5: a follower does not commit beyond the entries that are known to equal those of the
 * leader. */
static void raft_follower_commits_no_further_than_its_log_is_known_to_match(void **state)
{
    (void)state;
    const raft_term terms[] = {1, 1, 1};
    struct raft *raft = new_core(1, terms, 3);
    struct raft_message beat = {.kind = RAFT_HEARTBEAT, .from = 2, .term = 2};
    beat.heartbeat.commit = 3;
    (void)step(raft, beat);
    assert_int_equal(raft_commit_index(raft), 0);
    struct raft_message append = append_of(2, 2, 1, 1, NULL, 0);
    append.append.commit = 3;
    (void)step(raft, append);
    assert_int_equal(raft_commit_index(raft), 1);
    (void)step(raft, beat);
    assert_int_equal(raft_commit_index(raft), 1);
    (void)step(raft, append_of(2, 2, 3, 1, NULL, 0));
    (void)step(raft, beat);
    assert_int_equal(raft_commit_index(raft), 3);
    raft_free(raft);
}

static void raft_commit_index_that_overtakes_its_entries_counts_only_for_that_leader(void **state)
{
    (void)state;
    const raft_term terms[] = {1}, second[] = {2}, third[] = {3};
    struct raft *raft = new_core(1, terms, 1);
    (void)step(raft, (struct raft_message){
                         .kind = RAFT_HEARTBEAT, .from = 2, .term = 2, .heartbeat.commit = 3});
    (void)step(raft, append_of(2, 2, 1, 1, second, 1));
    assert_int_equal(raft_commit_index(raft), 2);
    (void)step(raft, append_of(3, 3, 2, 2, third, 1));
    assert_int_equal(raft_commit_index(raft), 2);
    raft_free(raft);
}

/* 3.5: if the previous entry is missing, an append message is refused and changes nothing. */
static void raft_follower_refuses_entries_after_a_gap(void **state)
{
    (void)state;
    const raft_term terms[] = {1, 1};
    struct raft *raft = new_core(3, terms, 2);
    const raft_term more[] = {3};
    struct raft_accepted accepted = step(raft, append_of(2, 3, 3, 1, more, 1));
    assert_true(accepted.last < accepted.first);
    struct raft_message answer = answer_after_store(raft);
    assert_int_equal(answer.kind, RAFT_APPEND_ANSWER);
    assert_false(answer.append_answer.is_accepted);
    assert_int_equal(answer.append_answer.index, 3);
    assert_int_equal(answer.append_answer.hint_index, 2);
    accepted = step(raft, append_of(2, 3, 2, 2, more, 1));
    assert_true(accepted.last < accepted.first);
    assert_int_equal(raft_last_index(raft), 2);
    raft_free(raft);
}

/* 3.5: a conflicting entry is removed together with all entries after it. */
static void raft_follower_drops_conflicting_entries_and_all_later_entries(void **state)
{
    (void)state;
    const raft_term terms[] = {1, 2, 2, 2, 2};
    struct raft *raft = new_core(4, terms, 5);
    const raft_term leaders[] = {2, 3};
    struct raft_accepted accepted = step(raft, append_of(2, 4, 1, 1, leaders, 2));
    assert_int_equal(accepted.first, 3);
    assert_int_equal(accepted.last, 3);
    assert_int_equal(raft_last_index(raft), 3);
    assert_int_equal(raft_term_at(raft, 2), 2);
    assert_int_equal(raft_term_at(raft, 3), 3);
    raft_check(raft);
    raft_free(raft);
}

/* 3.5, chapter 5: append messages may arrive twice. A late message with fewer entries removes
 * nothing. */
static void raft_follower_keeps_what_a_late_append_does_not_mention(void **state)
{
    (void)state;
    struct raft *raft = new_core(1, NULL, 0);
    const raft_term terms[] = {1, 1, 1};
    struct raft_accepted accepted = step(raft, append_of(2, 1, 0, 0, terms, 3));
    assert_int_equal(accepted.first, 1);
    assert_int_equal(accepted.last, 3);
    accepted = step(raft, append_of(2, 1, 0, 0, terms, 1));
    assert_true(accepted.last < accepted.first);
    accepted = step(raft, append_of(2, 1, 1, 1, terms, 2));
    assert_true(accepted.last < accepted.first);
    assert_int_equal(raft_last_index(raft), 3);
    raft_free(raft);
}

/* Only a leader that has lost acknowledged entries sends such a message. The follower accepts no
 * further entry from it, and no assertion fails (L11). */
static void raft_follower_refuses_to_cut_committed_entries(void **state)
{
    (void)state;
    struct raft *raft = new_core(1, NULL, 0);
    const raft_term terms[] = {1, 1, 1};
    struct raft_message append = append_of(2, 1, 0, 0, terms, 3);
    append.append.commit = 2;
    (void)step(raft, append);
    (void)take(raft, NULL);
    const raft_term other[] = {2};
    struct raft_accepted accepted = step(raft, append_of(3, 2, 1, 1, other, 1));
    assert_true(accepted.last < accepted.first);
    assert_int_equal(raft_term_at(raft, 2), 1);
    assert_true(raft_has_diverged(raft));
    accepted = step(raft, append_of(3, 2, 2, 1, other, 1));
    assert_true(accepted.last < accepted.first);
    accepted = step(raft, append_of(2, 3, 2, 1, other, 1));
    assert_int_equal(accepted.first, 3);
    assert_true(raft_is_verified(raft));
    raft_free(raft);
}

/* The follower has the terms 2 2 | 3 3 | 3: compacted, committed, and uncommitted. */
static void a_follower_compares_each_position_with_its_committed_entries(void **state)
{
    (void)state;
    static const struct {
        raft_index index;
        raft_term term;
        bool contradicts;
    } cases[] = {{1, 2, false}, {1, 3, true},  {2, 1, true},  {2, 2, false},
                 {2, 3, true},  {4, 2, true},  {4, 3, false}, {4, 4, true},
                 {5, 2, true},  {5, 4, false}, {9, 2, true},  {9, 3, false}};
    struct raft_config config = raft_net_config();
    config.id = 1;
    const struct raft_restored restored = {
        .hard = {3, 0},
        .base_index = 2,
        .base_term = 2,
        .applied = 4,
        .terms = (const raft_term[]){3, 3, 3},
        .term_count = 3,
        .membership = {0, {3, {{1, true}, {2, true}, {3, true}}}},
    };
    for (size_t i = 0; i < 2 * COUNT_OF(cases); i++) {
        raft_index index = cases[i / 2].index;
        struct raft *raft = raft_new(&config, &restored, 0);
        struct raft_message install = {
            .kind = RAFT_INSTALL, .from = 2, .term = 4, .install = {index, cases[i / 2].term}};
        (void)step(raft, i % 2 ? install : append_of(2, 4, index, cases[i / 2].term, NULL, 0));
        raft_check(raft);
        assert_int_equal(raft_has_diverged(raft), cases[i / 2].contradicts);
        assert_int_equal(raft_needs_snapshot(raft, 5, 4), !cases[i / 2].contradicts);
        assert_int_equal(raft_needs_snapshot(raft, 6, 3), !cases[i / 2].contradicts);
        assert_true(raft_needs_snapshot(raft, 6, 4));
        raft_free(raft);
    }
}

/* L9: the completion of a disk write does not acknowledge an entry that was replaced in the
 * meantime. */
static void raft_completion_of_a_replaced_entry_acknowledges_nothing(void **state)
{
    (void)state;
    struct raft *raft = new_core(1, NULL, 0);
    const raft_term old_terms[] = {1, 1}, new_terms[] = {2, 2};
    struct raft_ready first, second;
    (void)step(raft, append_of(2, 1, 0, 0, old_terms, 2));
    raft_ready(raft, 0, &first);
    raft_advance(raft);
    (void)step(raft, append_of(3, 2, 0, 0, new_terms, 2));
    raft_ready(raft, 0, &second);
    assert_int_equal(second.store_first, 1);
    assert_int_equal(second.store_last, 2);
    raft_advance(raft);
    raft_note_stored(raft, 0, &first.mark);
    assert_int_equal(raft_stored_index(raft), 0);
    struct raft_message answer;
    assert_int_equal(take(raft, &answer), 0);
    raft_note_stored(raft, 0, &second.mark);
    assert_int_equal(raft_stored_index(raft), 2);
    assert_int_equal(take(raft, &answer), 1);
    assert_int_equal(answer.to, 3);
    assert_int_equal(answer.append_answer.index, 2);
    raft_free(raft);
}

/* After a replacement, the log may contain an entry with the same index and term again. The
 * completion of the first write does not acknowledge this entry either. */
static void raft_write_from_before_a_truncation_does_not_confirm_new_entries(void **state)
{
    (void)state;
    struct raft *raft = new_core(1, NULL, 0);
    const raft_term ones[] = {1, 1}, two[] = {2};
    struct raft_ready first;
    (void)step(raft, append_of(2, 1, 0, 0, ones, 2));
    raft_ready(raft, 0, &first);
    raft_advance(raft);
    (void)step(raft, append_of(3, 2, 0, 0, two, 1));
    struct raft_ready second;
    raft_ready(raft, 0, &second);
    raft_advance(raft);
    (void)step(raft, append_of(2, 3, 0, 0, ones, 2));
    raft_note_stored(raft, 0, &first.mark);
    assert_int_equal(raft_term_at(raft, 2), 1);
    assert_int_equal(raft_stored_index(raft), 0);
    raft_free(raft);
}

static void deliver_between(struct raft_net *net, uint32_t taking_part)
{
    const struct raft_message *message = &net->messages[0].message;
    bool is_between = (taking_part >> (message->from - 1) & 1) != 0 &&
                      (taking_part >> (message->to - 1) & 1) != 0;
    if (is_between)
        raft_net_deliver(net, 0);
    else
        raft_net_drop(net, 0);
}

/* Makes node n win an election with the votes of these voters, and stops before it sends anything
 * as the leader. The first attempt may only inform it about a higher term. */
static void win(struct raft_net *net, uint32_t n, uint32_t voters)
{
    for (int tries = 0; tries < 3 && !leads(net, n); tries++) {
        raft_net_advance_time(net, 2 * net->options.config.election_max_us);
        drop_all(net);
        raft_net_tick(net, n);
        while (!leads(net, n) && net->message_count > 0)
            deliver_between(net, voters | 1u << n);
    }
    assert_true(leads(net, n));
    drop_all(net);
}

static void restart(struct raft_net *net, uint32_t n)
{
    raft_net_crash(net, n, 0);
    raft_net_start(net, n);
}

static raft_index match_of(struct raft_net *net, raft_node id)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = raft_peers(raft_net_raft(net, 0), peers);
    for (size_t i = 0; i < count; i++)
        if (peers[i].id == id)
            return peers[i].match;
    return 0;
}

/* Delivers messages only between the leader 0 and node n, until the leader knows that n has its log
 * up to `index`. */
static void talk_until_matched(struct raft_net *net, uint32_t n, raft_index index)
{
    while (match_of(net, n + 1) < index) {
        int32_t at = raft_net_find(net, 0, n + 1, 1);
        at = at >= 0 ? at : raft_net_find(net, 0, 1, n + 1);
        assert_true(at >= 0);
        raft_net_deliver(net, (uint32_t)at);
    }
}

/* Executes (a), (b) and (c) of figure 3.7 with the servers 0 to 4. Afterwards server 0 leads in
 * term 3. The entry with index 2 of term 1 is on the servers 0, 1 and 2, a majority. The first
 * entry of term 3 is only on the servers 0 and 1. Server 4 has an entry of term 2 at index 2. */
static struct raft_net *figure_8_until_c(void **state)
{
    struct raft_net *net = form(state, 5, 5);
    win(net, 0, 0x6);
    raft_net_run(net, 100000, 0);
    assert_int_equal(raft_net_committed(net), 1);
    assert_int_equal(raft_net_propose(net, 0), 2); /* step (a) */
    deliver_one(net, RAFT_APPEND, 1, 2);
    restart(net, 0);
    win(net, 4, 0xc); /* step (b) */
    assert_int_equal(raft_term_at(raft_net_raft(net, 4), 2), 2);
    restart(net, 4);
    win(net, 0, 0x6); /* step (c) */
    assert_int_equal(term(net, 0), 3);
    raft_net_advance_time(net, net->options.config.heartbeat_us);
    raft_net_tick(net, 0);
    talk_until_matched(net, 1, 3); /* including the first entry of the new term */
    talk_until_matched(net, 2, 2);
    assert_int_equal(last(net, 2), 2);
    return net;
}

/* 3.6.2: an entry of an older term is not committed by counting its copies, because step (d) may
 * still overwrite it. */
static void raft_does_not_commit_older_terms_by_counting_replicas(void **state)
{
    struct raft_net *net = figure_8_until_c(state);
    for (uint32_t n = 0; n < 3; n++)
        assert_int_equal(raft_term_at(raft_net_raft(net, n), 2), 1);
    assert_int_equal(commit(net, 0), 0);
    restart(net, 0);
    win(net, 4, 0xc);
    raft_net_run(net, 10 * net->options.config.heartbeat_us, 0);
    for (uint32_t n = 0; n < 5; n++)
        assert_int_equal(raft_term_at(raft_net_raft(net, n), 2), 2);
}

/* Step (e): when an entry of the leader's own term is on a majority, all earlier entries are
 * committed, too. A node without them cannot win an election any more. */
static void raft_commits_older_terms_by_an_entry_of_its_own(void **state)
{
    struct raft_net *net = figure_8_until_c(state);
    for (int i = 0; i < 8; i++) {
        raft_net_advance_time(net, net->options.config.heartbeat_us);
        raft_net_tick(net, 0);
        raft_net_deliver_all_without(net, 0x18);
    }
    assert_int_equal(commit(net, 0), 3);
    restart(net, 0);
    raft_net_elect(net, 4, 0);
    assert_false(leads(net, 4));
    raft_net_elect(net, 1, 0);
    assert_true(leads(net, 1));
    assert_int_equal(raft_term_at(raft_net_raft(net, 1), 2), 1);
}

/* 3.5: to find the last equal entry, the leader skips whole terms. This takes only a few round
 * trips. */
static void raft_leader_finds_where_logs_meet_in_a_few_steps(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    for (int i = 0; i < 100; i++)
        (void)raft_net_propose(net, 0); /* These entries reach no other node. */
    drop_all(net);
    raft_net_crash(net, 0, UINT32_MAX);
    raft_net_elect(net, 1, 0x1);
    for (int i = 0; i < 50; i++)
        (void)raft_net_propose(net, 1);
    raft_net_deliver_all_without(net, 0x1);
    raft_net_start(net, 0);
    net->messages_sent = 0;
    raft_net_run(net, 4 * net->options.config.heartbeat_us, 0);
    assert_int_equal(last(net, 0), last(net, 1));
    assert_int_equal(raft_term_at(raft_net_raft(net, 0), 10), term(net, 1));
    assert_true(net->messages_sent < 60);
}

/* 10.2.1 and L12: the leader sends append messages without waiting for answers, up to a limit. */
static void raft_window_bounds_unanswered_appends(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    uint32_t window = net->options.config.inflight_max;
    for (uint32_t i = 0; i < window - 1; i++)
        (void)raft_net_propose(net, 0);
    assert_int_equal(net->message_count, window - 1);
    (void)raft_net_propose(net, 0);
    assert_int_equal(net->message_count, window);
    (void)raft_net_propose(net, 0);
    assert_int_equal(net->message_count, window);
    raft_net_deliver(net, 0);
    deliver_one(net, RAFT_APPEND_ANSWER, 2, 1);
    assert_int_equal(net->message_count, window);
    raft_net_deliver_all(net);
    assert_int_equal(last(net, 1), last(net, 0));
}

/* The caller limits the size of a message. The omitted entries are sent later. */
static void raft_cut_append_sends_the_rest_later(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    struct raft *raft = raft_net_raft(net, 0);
    raft_index first = raft_reserve_next_index(raft);
    assert_int_equal(raft_reserve_next_index(raft), first + 1);
    assert_int_equal(raft_reserve_next_index(raft), first + 2);
    const raft_index keeps[] = {first + 1, first - 1 + 2, first + 2};
    const uint32_t counts[] = {3, 1, 1};
    for (int i = 0; i < 3; i++) {
        struct raft_ready ready;
        raft_ready(raft, raft_net_clock(net, 0), &ready);
        assert_int_equal(ready.message_count, 1);
        assert_int_equal(ready.messages[0].append.count, counts[i]);
        if (i == 1)
            /* Sends no entry at all. */
            raft_shorten_append(raft, 2, ready.messages[0].append.prev_index);
        else
            raft_shorten_append(raft, 2, keeps[i]);
        raft_advance(raft);
        assert_int_equal(raft_has_output(raft), i < 2);
    }
    struct raft_peer_status peer;
    assert_int_equal(raft_peers(raft, &peer), 1);
    assert_int_equal(peer.next, first + 3);
}

/* A follower that is far behind receives a limited amount per turn. The next part follows without a
 * delay. */
static void raft_paused_append_waits_for_the_link_and_not_for_a_timeout(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_ready ready;
    raft_index first = raft_reserve_next_index(raft);
    raft_ready(raft, raft_net_clock(net, 0), &ready);
    assert_int_equal(ready.messages[0].append.count, 1);
    raft_pause_appends(raft, 2);
    raft_advance(raft);
    assert_int_equal(raft_reserve_next_index(raft), first + 1);
    /* This loop ends, because entries that are held back cause no further output. */
    while (raft_has_output(raft)) {
        raft_ready(raft, raft_net_clock(net, 0), &ready);
        assert_int_equal(ready.message_count, 0);
        raft_advance(raft);
    }
    raft_resume_appends(raft, 3); /* no such peer */
    assert_false(raft_has_output(raft));
    raft_resume_appends(raft, 2);
    assert_true(raft_has_output(raft));
    raft_ready(raft, raft_net_clock(net, 0), &ready);
    assert_int_equal(ready.message_count, 1);
    assert_int_equal(ready.messages[0].append.prev_index, first - 1);
    assert_int_equal(ready.messages[0].append.count, 2);
    raft_advance(raft);
}

/* Messages may be lost without any notice. */
static void raft_lost_appends_and_acknowledgements_are_made_good(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    raft_index index = raft_net_propose(net, 0);
    drop_all(net);
    raft_net_run(net, 6 * net->options.config.heartbeat_us, 0);
    assert_int_equal(commit(net, 0), index);
    index = raft_net_propose(net, 0);
    deliver_one(net, RAFT_APPEND, 1, 2);
    drop_all(net);
    assert_int_equal(last(net, 1), index);
    raft_net_run(net, 6 * net->options.config.heartbeat_us, 0);
    assert_int_equal(commit(net, 0), index);
}

/* If the link reports a loss, the leader does not wait for the timeout. */
static void raft_unreachable_peer_is_probed_again(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    struct raft_peer_status peer;
    (void)raft_net_propose(net, 0);
    drop_all(net);
    (void)raft_peers(raft_net_raft(net, 0), &peer);
    assert_int_equal(peer.state, RAFT_REPLICATE);
    raft_note_unreachable(raft_net_raft(net, 0), 2);
    (void)raft_peers(raft_net_raft(net, 0), &peer);
    assert_int_equal(peer.state, RAFT_PROBE);
    assert_int_equal(peer.next, peer.match + 1);
}

static void raft_peer_is_behind_even_if_no_entry_was_sent_to_it(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    const uint64_t heartbeat_us = net->options.config.heartbeat_us;
    raft_note_unreachable(raft, 3);
    raft_net_run(net, heartbeat_us, 0x4); /* The probe has no entries, and gets no answer. */
    (void)raft_net_propose(net, 0);
    raft_net_run(net, 3 * heartbeat_us, 0x4);
    assert_int_equal(raft_peers(raft, peers), 2);
    assert_int_equal(peers[0].behind_us, 0);
    assert_int_equal(peers[1].next, last(net, 0));
    assert_true(peers[1].behind_us >= 2 * heartbeat_us);
}

/* Handles a heartbeat answer of node 2, and returns how many appends the leader then sends. */
static int count_appends_after_heartbeat_answer(struct raft_net *net)
{
    struct raft *raft = raft_net_raft(net, 0);
    struct raft_message answer = {
        .kind = RAFT_HEARTBEAT_ANSWER, .from = 2, .to = 1, .term = raft_term_now(raft)};
    struct raft_ready ready;
    int count = 0;
    struct raft_accepted none = raft_step(raft, raft_net_clock(net, 0), &answer);
    assert_true(none.first > none.last);
    raft_ready(raft, raft_net_clock(net, 0), &ready);
    for (size_t i = 0; i < ready.message_count; i++)
        count += ready.messages[i].kind == RAFT_APPEND;
    raft_advance(raft);
    return count;
}

static void raft_probe_in_flight_is_not_repeated(void **state)
{
    struct raft_net *net = form_led(state, 2, 2);
    struct raft *raft = raft_net_raft(net, 0);
    (void)raft_net_propose(net, 0);
    drop_all(net);
    raft_note_unreachable(raft, 2);
    assert_int_equal(count_appends_after_heartbeat_answer(net), 1);
    for (int i = 0; i < 5; i++) {
        raft_note_slow_append(raft, 2);
        assert_int_equal(count_appends_after_heartbeat_answer(net), 0);
    }
    assert_int_equal(count_appends_after_heartbeat_answer(net), 1);
}

/* Chapter 5: a follower that needs entries before the leader's log start receives a snapshot
 * instead. */
static void raft_peer_below_the_log_start_gets_a_snapshot_and_continues(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_crash(net, 2, 0);
    for (int i = 0; i < 20; i++)
        (void)raft_net_propose(net, 0);
    raft_net_deliver_all_without(net, 0x4);
    raft_net_compact(net, 0, 2);
    raft_net_start(net, 2);
    raft_net_run(net, 10 * net->options.config.heartbeat_us, 0);
    struct raft *raft = raft_net_raft(net, 2);
    assert_true(raft_base_index(raft) > 1);
    assert_int_equal(raft_last_index(raft), last(net, 0));
    assert_int_equal(raft_applied_index(raft), commit(net, 0));
    (void)raft_net_propose(net, 0);
    raft_net_deliver_all(net);
    assert_int_equal(raft_last_index(raft), last(net, 0));
}

/* L3, L5: a snapshot is acknowledged only after the reset of the log is durable. */
static void raft_install_is_acknowledged_after_the_reset_is_stored(void **state)
{
    (void)state;
    const raft_term terms[] = {1, 1};
    struct raft *raft = new_core(5, terms, 2);
    struct raft_message notice = {.kind = RAFT_INSTALL, .from = 2, .term = 5, .install = {40, 4}};
    struct raft_membership membership = {30, {2, {{1, true}, {2, true}}}};
    struct raft_ready ready;
    (void)step(raft, notice);
    raft_ready(raft, 0, &ready);
    assert_int_equal(ready.offer.from, 2);
    assert_int_equal(ready.offer.index, 40);
    raft_advance(raft);
    assert_true(raft_note_snapshot_installed(raft, 40, 4, &membership));
    raft_ready(raft, 0, &ready);
    assert_true(ready.log_was_reset && ready.must_store && ready.members_changed);
    assert_true(ready.store_last < ready.store_first);
    assert_int_equal(ready.message_count, 0);
    assert_int_equal(ready.commit, 40);
    raft_advance(raft);
    assert_int_equal(raft_applied_index(raft), 40);
    raft_note_stored(raft, 0, &ready.mark);
    raft_ready(raft, 0, &ready);
    assert_int_equal(ready.message_count, 1);
    assert_true(ready.messages[0].append_answer.is_accepted);
    assert_int_equal(ready.messages[0].append_answer.index, 40);
    raft_advance(raft);
    raft_check(raft);
    raft_free(raft);
}

/* Figure 5.3: if the log contains the last entry of the snapshot, later entries are kept, because
 * they may already be acknowledged. */
static void raft_install_keeps_a_log_that_holds_the_last_entry_of_the_snapshot(void **state)
{
    (void)state;
    const raft_term terms[] = {1, 2, 2};
    struct raft *raft = new_core(5, terms, 3);
    struct raft_membership membership = {0, {3, {{1, true}, {2, true}, {3, true}}}};
    assert_true(raft_note_snapshot_installed(raft, 2, 2, &membership));
    assert_int_equal(raft_last_index(raft), 3);
    assert_int_equal(raft_commit_index(raft), 2);
    assert_int_equal(raft_applied_index(raft), 2);
    raft_free(raft);
}

/* A snapshot at or below the commit index is acknowledged, but not used. */
static void raft_install_at_or_below_commit_is_answered_and_not_taken(void **state)
{
    (void)state;
    struct raft *raft = new_core(1, NULL, 0);
    const raft_term terms[] = {1, 1, 1};
    struct raft_message append = append_of(2, 1, 0, 0, terms, 3);
    append.append.commit = 3;
    (void)step(raft, append);
    (void)answer_after_store(raft);
    struct raft_message notice = {.kind = RAFT_INSTALL, .from = 2, .term = 1, .install = {3, 1}};
    (void)step(raft, notice);
    struct raft_ready ready;
    raft_ready(raft, 0, &ready);
    assert_int_equal(ready.offer.from, 0);
    assert_int_equal(ready.message_count, 1);
    assert_int_equal(ready.messages[0].append_answer.index, 3);
    raft_advance(raft);
    struct raft_membership membership = {0, {1, {{1, true}}}};
    assert_false(raft_note_snapshot_installed(raft, 3, 1, &membership));
    assert_int_equal(raft_membership(raft)->members.count, 3);
    raft_free(raft);
}

/* Each leader reaches this follower with its no-op, and ends before that is committed. Nothing can
 * be compacted, so the log must take all of them, and the follower must still be able to lead. */
static void raft_recovers_after_thousands_of_terms_without_a_commit(void **state)
{
    (void)state;
    enum { TERMS = 3000 };
    struct raft *raft = new_core(1, NULL, 0);
    for (raft_term term = 1; term <= TERMS; term++) {
        struct raft_accepted accepted =
            step(raft, append_of(2, term, term - 1, term - 1, &term, 1));
        assert_int_equal(accepted.last, term);
        assert_int_equal(answer_after_store(raft).append_answer.index, term);
    }
    assert_int_equal(raft_commit_index(raft), 0);
    raft_check(raft);
    raft_tick(raft, 2 * raft_net_config().election_max_us);
    assert_int_equal(raft_role(raft), RAFT_PRE_CANDIDATE);
    raft_free(raft);
}

/* L11: messages that no correct peer sends are counted and change nothing. */
static void raft_refuses_and_counts_messages_that_make_no_sense(void **state)
{
    (void)state;
    const raft_term ones[] = {1, 1}, falling[] = {2, 1}, future[] = {1, 9}, zero[] = {0};
    struct raft *raft = new_core(2, ones, 2);
    struct raft_membership twice = {3, {2, {{4, true}, {4, true}}}};
    struct raft_membership nobody = {3, {1, {{4, false}}}};
    struct raft_membership no_id = {3, {1, {{0, true}}}};
    struct raft_membership outside = {4, {1, {{4, true}}}}; /* The index is behind the entries. */
    struct raft_message bad[] = {
        {.kind = RAFT_HEARTBEAT, .from = 1, .term = 2},
        {.kind = RAFT_HEARTBEAT, .from = 0, .term = 2},
        {.kind = RAFT_HEARTBEAT, .from = 2, .term = 0},
        {.kind = RAFT_HEARTBEAT, .from = 2, .term = UINT64_MAX},
        {.kind = (enum raft_message_kind)99, .from = 2, .term = 2},
        append_of(2, 2, 2, 1, falling, 2),
        append_of(2, 2, 2, 1, future, 2),
        append_of(2, 2, 0, 0, zero, 1),
        append_of(2, 2, UINT64_MAX, 1, ones, 2),
        append_of(2, 2, 2, 3, ones, 0),
        append_of(2, 2, 2, 1, ones, 1),
        append_of(2, 2, 2, 1, ones, 1),
        append_of(2, 2, 2, 1, ones, 1),
        append_of(2, 2, 2, 1, ones, 1),
        {.kind = RAFT_INSTALL, .from = 2, .term = 2, .install = {5, 3}},
        {.kind = RAFT_INSTALL, .from = 2, .term = 2, .install = {0, 1}},
    };
    const struct raft_membership *changes[] = {&twice, &nobody, &no_id, &outside};
    for (size_t i = 0; i < COUNT_OF(changes); i++) {
        bad[10 + i].append.changes = changes[i];
        bad[10 + i].append.change_count = 1;
    }
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        struct raft_accepted accepted = step(raft, bad[i]);
        assert_true(accepted.last < accepted.first);
        assert_int_equal(raft_counters(raft).messages_refused, i + 1);
        raft_check(raft);
    }
    assert_int_equal(raft_last_index(raft), 2);
    assert_int_equal(raft_term_now(raft), 2);
    raft_free(raft);
}

/* The same test for answers that a leader receives. */
static void raft_leader_refuses_answers_beyond_its_own_log_and_rounds(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_index beyond = last(net, 0) + 1;
    struct raft_message bad[] = {
        {.kind = RAFT_APPEND_ANSWER, .append_answer = {.is_accepted = true, .index = beyond}},
        {.kind = RAFT_APPEND_ANSWER, .append_answer = {.index = 0}},
        {.kind = RAFT_APPEND_ANSWER, .append_answer = {.index = 5, .hint_index = 5}},
        {.kind = RAFT_HEARTBEAT_ANSWER, .heartbeat_answer = {.round = 1000}},
        {.kind = RAFT_HEARTBEAT_ANSWER, .heartbeat_answer = {.received = beyond}},
        {.kind = RAFT_APPEND},
    };
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        bad[i].from = 2;
        bad[i].term = 1;
        (void)give(net, 0, bad[i]);
        assert_int_equal(raft_counters(raft_net_raft(net, 0)).messages_refused, i + 1);
    }
    raft_net_collect(net, 0);
    assert_true(leads(net, 0));
    assert_int_equal(commit(net, 0), beyond - 1);
}

/* After its restart, the follower does not know that its log equals the leader's log, so it applies
 * nothing. There are no new entries and the link was not lost, so the leader has to send an empty
 * append message. */
static void raft_restarted_follower_of_a_quiet_leader_learns_the_commit_index(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_net_propose(net, 0);
    raft_net_run(net, net->options.config.heartbeat_us * 3, 0);
    raft_index committed = commit(net, 2);
    assert_int_equal(committed, commit(net, 0));
    restart(net, 2);
    assert_true(commit(net, 2) < committed);
    raft_net_run(net, net->options.config.heartbeat_us * 20, 0);
    assert_true(leads(net, 0));
    assert_int_equal(commit(net, 2), committed);
}

/* ---- a follower loses entries that it has acknowledged ---- */

static struct raft_peer_status status_of_node_2(struct raft_net *net)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    assert_true(raft_peers(raft_net_raft(net, 0), peers) > 0);
    assert_int_equal(peers[0].id, 2);
    return peers[0];
}

static struct raft_message answer_of_node_2(struct raft_net *net, struct raft_append_answer answer)
{
    return (struct raft_message){
        .kind = RAFT_APPEND_ANSWER, .from = 2, .term = term(net, 0), .append_answer = answer};
}

static void a_follower_that_has_lost_acknowledged_entries_receives_them_again(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    for (int i = 0; i < 5; i++)
        (void)raft_net_propose(net, 0);
    raft_net_deliver_all(net);
    raft_net_crash(net, 1, UINT32_MAX);
    raft_net_lose_entries(net, 1, 3);
    raft_net_start(net, 1);
    assert_int_equal(last(net, 1), last(net, 0) - 3);
    raft_net_run(net, 20 * net->options.config.heartbeat_us, 0);
    assert_int_equal(last(net, 1), last(net, 0));
    assert_false(status_of_node_2(net).has_lost_entries);
    raft_index index = raft_net_propose(net, 0);
    raft_net_deliver_all_without(net, 1U << 2);
    assert_int_equal(commit(net, 0), index);
}

/* Returns the newest heartbeat round of the leader, after it has sent another one. */
static uint64_t send_heartbeat(struct raft_net *net)
{
    raft_net_advance_time(net, net->options.config.heartbeat_us);
    raft_net_tick(net, 0);
    int32_t at = raft_net_find(net, RAFT_HEARTBEAT, 1, 2);
    assert_true(at >= 0);
    uint64_t round = net->messages[at].message.heartbeat.round;
    drop_all(net);
    return round;
}

static void only_a_refusal_that_is_newer_than_an_acknowledgement_withdraws_it(void **state)
{
    struct raft_net *net = form_led(state, 5, 5);
    raft_index index = raft_net_propose(net, 0);
    drop_all(net);
    uint64_t round = send_heartbeat(net);
    struct raft_append_answer accepted = {.index = index, .is_accepted = true, .round = round};
    struct raft_append_answer refused = {
        .index = index, .hint_index = 1, .hint_term = term(net, 0), .round = round};
    (void)give(net, 0, answer_of_node_2(net, accepted));
    uint64_t later = send_heartbeat(net);
    for (int i = 0; i < 2; i++)
        (void)give(net, 0, answer_of_node_2(net, refused));
    assert_int_equal(status_of_node_2(net).match, index);
    assert_false(status_of_node_2(net).has_lost_entries);

    refused.round = later;
    (void)give(net, 0, answer_of_node_2(net, refused));
    (void)give(net, 0, answer_of_node_2(net, accepted)); /* a duplicate from before the loss */
    assert_int_equal(status_of_node_2(net).match, 0);
    assert_true(status_of_node_2(net).has_lost_entries);
    struct raft_message of_node_3 = answer_of_node_2(net, accepted);
    of_node_3.from = 3;
    (void)give(net, 0, of_node_3);
    assert_true(commit(net, 0) < index); /* Only two of five voters have the entry. */
}

static void a_leader_pads_its_log_for_a_diverged_follower_up_to_a_limit(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    const raft_index aheads[] = {0, 5, RAFT_PADDING_MAX - 1, RAFT_PADDING_MAX};
    const uint32_t counts[] = {1, 6, 1024, 0};
    uint64_t round = send_heartbeat(net);
    for (size_t i = 0; i < COUNT_OF(aheads); i++) {
        struct raft_message answer = {
            .kind = RAFT_HEARTBEAT_ANSWER,
            .from = 2,
            .to = 1,
            .term = term(net, 0),
            .heartbeat_answer = {round, last(net, 0) + aheads[i], .has_diverged = true}};
        struct raft_accepted none =
            raft_step(raft_net_raft(net, 0), raft_net_clock(net, 0), &answer);
        assert_true(none.last < none.first);
        assert_int_equal(raft_padding_count(raft_net_raft(net, 0)), counts[i]);
        assert_int_equal(status_of_node_2(net).repair_index, last(net, 0) + aheads[i] + 1);
        assert_int_equal(status_of_node_2(net).match, 0);
    }
}

static void the_snapshot_for_a_diverged_follower_waits_until_the_padding_is_applied(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    raft_index end = last(net, 0) + 5;
    struct raft_message answer = {
        .kind = RAFT_HEARTBEAT_ANSWER,
        .from = 2,
        .term = term(net, 0),
        .heartbeat_answer = {send_heartbeat(net), end, .has_diverged = true}};
    net->options.applies_at_once = false;
    (void)give(net, 0, answer);
    raft_net_collect(net, 0);
    while (commit(net, 0) <= end) {
        deliver_one(net, RAFT_APPEND, 1, 3);
        deliver_one(net, RAFT_APPEND_ANSWER, 3, 1);
    }
    assert_true(raft_net_find(net, RAFT_INSTALL, 1, 2) < 0);

    raft_net_apply(net, 0);
    (void)give(net, 0, answer);
    raft_net_collect(net, 0);
    int32_t at = raft_net_find(net, RAFT_INSTALL, 1, 2);
    assert_true(at >= 0);
    assert_int_equal(net->messages[at].message.install.index, end + 1);
}

static void answer_heartbeat(struct raft_net *net, raft_node from,
                             struct raft_heartbeat_answer answer)
{
    (void)give(net, 0,
               (struct raft_message){.kind = RAFT_HEARTBEAT_ANSWER,
                                     .from = from,
                                     .term = term(net, 0),
                                     .heartbeat_answer = answer});
    raft_net_collect(net, 0);
}

static void after_a_gap_in_its_lease_a_leader_needs_verified_followers(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *leader = raft_net_raft(net, 0);
    assert_true(raft_net_propose(net, 0) > 1);
    raft_net_deliver_all(net);
    for (int i = 0; i < 20; i++) {
        answer_heartbeat(
            net, 2, (struct raft_heartbeat_answer){send_heartbeat(net), .is_unverified = true});
        assert_true(raft_has_lease(leader, raft_net_clock(net, 0)));
    }
    uint64_t round = 0;
    while (raft_has_lease(leader, raft_net_clock(net, 0)))
        round = send_heartbeat(net);
    answer_heartbeat(net, 3, (struct raft_heartbeat_answer){round, .is_unverified = true});
    answer_heartbeat(net, 2,
                     (struct raft_heartbeat_answer){round, last(net, 0) - 1, .has_diverged = true,
                                                    .is_unverified = true});
    assert_false(raft_has_lease(leader, raft_net_clock(net, 0)));
    assert_true(raft_net_find(net, RAFT_INSTALL, 1, 2) < 0);

    answer_heartbeat(net, 3, (struct raft_heartbeat_answer){round, .received = last(net, 0)});
    assert_true(raft_has_lease(leader, raft_net_clock(net, 0)));
    assert_true(raft_net_find(net, RAFT_INSTALL, 1, 2) >= 0);
}

static void a_round_from_before_the_restart_of_a_follower_permits_no_repair(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    uint64_t earlier = send_heartbeat(net);
    assert_true(raft_has_followed_since(raft_net_raft(net, 1), term(net, 0), earlier));
    restart(net, 1);
    const struct raft *follower = raft_net_raft(net, 1);
    assert_false(raft_has_followed_since(follower, term(net, 0), earlier));
    raft_net_run(net, 3 * net->options.config.heartbeat_us, 0);
    assert_false(raft_has_followed_since(follower, term(net, 0), earlier));
    assert_true(raft_has_followed_since(follower, term(net, 0), earlier + 1));
    assert_false(raft_has_followed_since(follower, term(net, 0) - 1, earlier + 1));
}

static void an_idle_leader_verifies_the_followers_that_have_timed_out(void **state)
{
    struct raft_net *net = form_led(state, 3, 3);
    struct raft *leader = raft_net_raft(net, 0);
    uint64_t timeout_us = net->options.config.election_max_us;
    raft_term first = term(net, 0);
    raft_net_run(net, timeout_us, 0);
    raft_set_election_timeout(leader, 10 * timeout_us);
    raft_set_electable(raft_net_raft(net, 1), false);
    raft_net_run(net, 2 * timeout_us, 1 << 1 | 1 << 2);
    assert_false(raft_has_lease(leader, raft_net_clock(net, 0)));
    raft_net_run(net, timeout_us, 1 << 2);
    assert_true(raft_has_lease(leader, raft_net_clock(net, 0)));
    assert_int_equal(term(net, 0), first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_idle_leader_verifies_the_followers_that_have_timed_out),
        TEST(a_round_from_before_the_restart_of_a_follower_permits_no_repair),
        TEST(after_a_gap_in_its_lease_a_leader_needs_verified_followers),
        TEST(a_follower_compares_each_position_with_its_committed_entries),
        TEST(the_snapshot_for_a_diverged_follower_waits_until_the_padding_is_applied),
        TEST(a_leader_pads_its_log_for_a_diverged_follower_up_to_a_limit),
        TEST(a_follower_that_has_lost_acknowledged_entries_receives_them_again),
        TEST(only_a_refusal_that_is_newer_than_an_acknowledgement_withdraws_it),
        TEST(raft_entry_commits_with_a_majority_and_not_before),
        TEST(raft_leaders_own_copy_counts_only_when_stored),
        TEST(raft_follower_acknowledges_only_what_is_stored),
        TEST(raft_follower_commits_no_further_than_its_log_is_known_to_match),
        TEST(raft_commit_index_that_overtakes_its_entries_counts_only_for_that_leader),
        TEST(raft_follower_refuses_entries_after_a_gap),
        TEST(raft_follower_drops_conflicting_entries_and_all_later_entries),
        TEST(raft_follower_keeps_what_a_late_append_does_not_mention),
        TEST(raft_follower_refuses_to_cut_committed_entries),
        TEST(raft_completion_of_a_replaced_entry_acknowledges_nothing),
        TEST(raft_write_from_before_a_truncation_does_not_confirm_new_entries),
        TEST(raft_does_not_commit_older_terms_by_counting_replicas),
        TEST(raft_commits_older_terms_by_an_entry_of_its_own),
        TEST(raft_leader_finds_where_logs_meet_in_a_few_steps),
        TEST(raft_window_bounds_unanswered_appends),
        TEST(raft_cut_append_sends_the_rest_later),
        TEST(raft_paused_append_waits_for_the_link_and_not_for_a_timeout),
        TEST(raft_lost_appends_and_acknowledgements_are_made_good),
        TEST(raft_unreachable_peer_is_probed_again),
        TEST(raft_peer_is_behind_even_if_no_entry_was_sent_to_it),
        TEST(raft_probe_in_flight_is_not_repeated),
        TEST(raft_peer_below_the_log_start_gets_a_snapshot_and_continues),
        TEST(raft_install_is_acknowledged_after_the_reset_is_stored),
        TEST(raft_install_keeps_a_log_that_holds_the_last_entry_of_the_snapshot),
        TEST(raft_install_at_or_below_commit_is_answered_and_not_taken),
        TEST(raft_recovers_after_thousands_of_terms_without_a_commit),
        TEST(raft_refuses_and_counts_messages_that_make_no_sense),
        TEST(raft_leader_refuses_answers_beyond_its_own_log_and_rounds),
        TEST(raft_restarted_follower_of_a_quiet_leader_learns_the_commit_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
