/* Tests for a group with several members: replication, replaced log entries, changes of members,
 * full logs, and entries that are kept for slow followers. */
#include "trio.h"

/* ---- replication ---- */

static void entries_are_applied_by_every_member(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    uint64_t index = 0;
    for (int i = 0; i < 20; i++)
        index = trio_propose(&trio, leader);
    trio_turns(&trio, 20);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(shard_applied_index(trio.sides[i].shard), index);
        assert_int_equal(trio_row(&trio.sides[i], index), leader->node);
        assert_members(&trio.sides[i], 3);
    }
    trio_fini(&trio);
}

static void nothing_is_applied_before_two_of_three_hold_it_synced(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].holds_wal = &trio.sides[i] != leader;
    uint64_t index = trio_propose(&trio, leader);
    trio_turns(&trio, 20);
    for (uint32_t i = 0; i < 3; i++)
        assert_true(shard_applied_index(trio.sides[i].shard) < index);
    trio_other(&trio, leader, NULL)->holds_wal = false;
    trio_turns(&trio, 20);
    assert_int_equal(trio_row(leader, index), leader->node);
    trio_fini(&trio);
}

static void uncommitted_entries_of_a_lost_leader_are_replaced_on_its_return(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *old = trio_serve(&trio);
    trio_turns(&trio, 10);
    old->is_cut = true;
    uint64_t index = trio_propose(&trio, old);
    struct trio_side *next = trio_serve(&trio);
    assert_true(next != old);
    while (shard_last_index(next->shard) < index)
        (void)trio_propose(&trio, next);
    trio_turns(&trio, 10);
    assert_int_equal(trio_row(old, index), 0);
    old->is_cut = false;
    trio_turns(&trio, 30);
    assert_int_equal(shard_applied_index(old->shard), shard_applied_index(next->shard));
    assert_int_equal(trio_row(old, index), trio_row(next, index));
    assert_int_equal(shard_lead_term(old->shard), 0);
    trio_fini(&trio);
}

/* ---- entries that are replaced while they are being written ---- */

/* L2: LevelDB never contains an entry that is not synced in the WAL. If an entry was replaced, the
 * sync of the old entry does not allow a flush of the new one. */
static void a_batch_of_replaced_entries_makes_nothing_flushable(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    side->holds_wal = true;
    uint64_t index = trio_propose(&trio, leader);
    trio_turns(&trio, 2); /* The entry is in a batch that the worker has not written yet. */
    assert_int_equal(shard_last_index(side->shard), index);
    side->is_cut = true;
    uint64_t term = term_of(side) + 1;
    rival_appends(&trio, side, trio_other(&trio, leader, side)->node, term, index - 1, NOOP, index);
    side->wants_flush = true;
    /* The worker writes the first batch, but not the second. */
    assert_true(worker_run_oldest_job(side->wal_worker));
    trio_turns(&trio, 5);
    assert_int_equal(side->shard->synced_index, index - 1);
    assert_true(shard_status(side->shard).flushed < index);
    side->holds_wal = false;
    trio_turns(&trio, 5);
    assert_int_equal(side->shard->synced_index, index);
    assert_int_equal(shard_status(side->shard).flushed, index);
    assert_int_equal(trio_row(side, index), 0);
    trio_fini(&trio);
}

static void an_entry_that_was_synced_and_replaced_is_not_synced_any_more(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    trio_other(&trio, leader, side)->is_cut = true;
    leader->holds_wal = true; /* The entry is therefore not committed. */
    uint64_t index = trio_propose(&trio, leader);
    trio_turns(&trio, 5);
    assert_int_equal(side->shard->synced_index, index);
    side->is_cut = side->holds_wal = side->wants_flush = true;
    uint64_t term = term_of(side) + 1;
    rival_appends(&trio, side, trio_other(&trio, leader, side)->node, term, index - 1, NOOP, index);
    trio_turns(&trio, 5);
    assert_int_equal(shard_status(side->shard).applied, index);
    assert_int_equal(side->shard->synced_index, index - 1);
    assert_true(shard_status(side->shard).flushed < index);
    side->holds_wal = false;
    trio_turns(&trio, 5);
    assert_int_equal(shard_status(side->shard).flushed, index);
    trio_fini(&trio);
}

/* ---- members ---- */

static void members_follow_the_log_when_it_grows_and_when_it_is_cut_back(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    side->is_cut = true;
    struct members more = *shard_members(side->shard);
    more.at[more.count] = trio_member(4);
    more.at[more.count++].is_voter = false;
    struct buf bytes = members_bytes(&more);
    uint64_t last = shard_last_index(side->shard), version = shard_members_version(side->shard);
    uint64_t rival = trio_other(&trio, leader, side)->node, term = term_of(side) + 1;
    rival_appends(&trio, side, rival, term, last,
                  (struct entry_view){.kind = ENTRY_MEMBERS, .payload = buf_bytes(&bytes)}, last);
    assert_members(side, 4);
    assert_true(shard_members_version(side->shard) > version);
    version = shard_members_version(side->shard);
    trio_turns(&trio, 3);
    rival_appends(&trio, side, leader->node, term + 1, last, NOOP, last);
    assert_members(side, 3);
    assert_true(shard_members_version(side->shard) > version);
    version = shard_members_version(side->shard);
    rival_appends(&trio, side, leader->node, term + 1, last + 1, NOOP, last);
    assert_int_equal(shard_members_version(side->shard), version);
    buf_free(&bytes);
    trio_fini(&trio);
}

static void members_that_could_not_have_been_sent_are_refused(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct members none = {0}, learner = {.count = 1, .at = {{.node = 2}}};
    struct buf cases[] = {{0}, members_bytes(&none), members_bytes(&learner), {0}};
    buf_append_string(&cases[3], "nonsense");
    uint64_t last = shard_last_index(side->shard), term = term_of(side) + 1;
    for (size_t i = 0; i < COUNT_OF(cases); i++) {
        rival_appends(&trio, side, leader->node, term, last,
                      (struct entry_view){.kind = ENTRY_MEMBERS, .payload = buf_bytes(&cases[i])},
                      last);
        assert_int_equal(shard_last_index(side->shard), last);
        assert_members(side, 3);
        buf_free(&cases[i]);
    }
    assert_int_equal(shard_status(side->shard).refused_entries,
                     2); /* The Raft core refuses all others. */
    trio_fini(&trio);
}

static void a_change_of_members_carries_their_addresses_everywhere_and_over_restarts(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    change(&trio, RAFT_ADD_LEARNER, 4);
    struct member info = trio_member(5);
    struct raft_change promote = {.kind = RAFT_PROMOTE, .node = 4};
    struct member self = trio_member((uint64_t)(leader - trio.sides) + 1);
    assert_int_equal(shard_change_members(leader->shard, trio.boot_us, promote, &info, &self),
                     RAFT_BEHIND); /* The members have not changed. */
    for (uint32_t i = 0; i < 3; i++)
        assert_members(&trio.sides[i], 4);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    trio_crash(side); /* The members are read from the log. */
    trio_open(&trio, side);
    assert_members(side, 4);
    side->wants_flush = true;
    trio_turns(&trio, 30);
    trio_propose(&trio, trio_serve(&trio));
    trio_turns(&trio, 30);
    assert_int_equal(shard_status(side->shard).base, shard_status(side->shard).last);
    trio_crash(side); /* The entry was compacted, so the members are read from LevelDB. */
    trio_open(&trio, side);
    assert_members(side, 4);
    change(&trio, RAFT_REMOVE, 4);
    for (uint32_t i = 0; i < 3; i++)
        assert_members(&trio.sides[i], 3);
    trio_fini(&trio);
}

/* ---- full logs ---- */

static void a_follower_that_does_not_flush_pauses_refuses_and_recovers(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 1000};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    uint64_t index = 0;
    /* Only the other member flushes, so the leader cannot compact its log. */
    trio_other(&trio, leader, side)->wants_flush = true;
    for (int i = 0; i < 200; i++) {
        index = trio_propose(&trio, leader);
        trio_turns(&trio, 1);
    }
    trio_turns(&trio, 10);
    assert_true(shard_status(side->shard).applied < index);
    assert_in_range(store_buffered_bytes(side->shard->fsm.store), 1000, 1100);
    assert_in_range(shard_backlog_bytes(side->shard), 2000, 2200);
    assert_true(shard_status(side->shard).refused_entries > 0);
    /* The other two members commit without the full one. */
    assert_int_equal(shard_applied_index(leader->shard), index);
    side->wants_flush = true;
    trio_turns(&trio, 300);
    assert_int_equal(shard_applied_index(side->shard), index);
    assert_int_equal(trio_row(side, index), leader->node);
    assert_int_equal(shard_backlog_bytes(side->shard), 0);
    trio_fini(&trio);
}

/* After a restart, the follower does not know which entries are committed, so it cannot apply and
 * flush entries to make room in its log. */
static void a_full_follower_that_starts_again_is_of_use_to_a_lone_leader(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 1000};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    third->wants_flush = true;
    for (int i = 0; i < 200; i++) {
        (void)trio_propose(&trio, leader);
        trio_turns(&trio, 1);
    }
    assert_true(shard_status(side->shard).refused_entries > 0);
    trio_crash(third);
    trio_crash(side);
    side->wants_flush = true;
    trio_open(&trio, side);
    uint64_t index = trio_propose(&trio, trio_serve(&trio));
    trio_turns(&trio, 500);
    assert_true(shard_applied_index(trio_serve(&trio)->shard) >= index);
    trio_fini(&trio);
}

static void thousands_of_leaders_leave_room_for_the_next_term(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 1 << 20};
    trio_init(&trio, 3);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    for (int i = 0; i < 2500; i++) {
        struct trio_side *leader = trio_serve(&trio);
        struct trio_side *next = trio_other(&trio, leader, NULL);
        assert_int_equal(raft_transfer_leadership(leader->shard->raft, trio.boot_us, next->node),
                         RAFT_OK);
        trio_turns(&trio, 6);
    }
    assert_true(shard_lead_term(trio_serve(&trio)->shard) > 1100);
    trio_fini(&trio);
}

static void a_follower_that_is_behind_its_log_does_not_campaign(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 200};
    trio_init(&trio, 2);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    for (int i = 0; i < 10; i++)
        (void)trio_propose(&trio, leader);
    trio_turns(&trio, 20);
    assert_true(shard_applied_index(side->shard) < shard_status(side->shard).commit);
    leader->is_cut = true;
    trio_turns(&trio, 200);
    assert_int_equal(raft_role(side->shard->raft), RAFT_FOLLOWER);
    side->wants_flush = true;
    trio_turns(&trio, 200);
    assert_int_not_equal(raft_role(side->shard->raft), RAFT_FOLLOWER);
    trio_fini(&trio);
}

/* The full log contains entries that will never be committed. The follower must not wait until it
 * has applied them. The new leader's entries replace them, which makes room. */
static void a_log_full_of_uncommitted_entries_accepts_their_replacement(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 500};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    leader->holds_wal = side->holds_wal = third->is_cut = true;
    uint64_t last = shard_last_index(leader->shard);
    for (int i = 0; i < 40; i++) {
        (void)trio_propose(&trio, leader);
        trio_turns(&trio, 1);
    }
    assert_true(shard_backlog_bytes(side->shard) >= 1000);
    assert_true(shard_status(side->shard).refused_entries > 0);
    leader->is_cut = true;
    uint64_t term = term_of(side) + 1;
    rival_appends(&trio, side, third->node, term, last, NOOP, last + 1);
    assert_int_equal(shard_last_index(side->shard), last + 1);
    side->holds_wal = false;
    trio_turns(&trio, 5);
    assert_int_equal(shard_applied_index(side->shard), last + 1);
    rival_appends(&trio, side, third->node, term, last + 1, NOOP, last + 2);
    assert_int_equal(shard_last_index(side->shard), last + 2);
    trio_fini(&trio);
}

/* The leader ends when both followers have stored a large entry, but do not know that it is
 * committed. They can apply it only after the no-op of the next leader. */
static void a_log_full_of_uncommitted_entries_accepts_the_next_leader(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 500};
    trio_init(&trio, 3);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    trio.value_size = 2000;
    uint64_t index = trio_propose(&trio, leader);
    trio_collect(&trio, leader);
    trio_crash(leader);
    assert_true(shard_last_index(side->shard) == index && shard_last_index(third->shard) == index);
    (void)trio_serve(&trio);
    trio_turns(&trio, 50);
    assert_int_equal(trio_row(side, index), leader->node);
    assert_int_equal(trio_row(third, index), leader->node);
    trio_fini(&trio);
}

static void a_full_follower_repeats_a_lost_acknowledgement(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 500};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    trio_crash(trio_other(&trio, leader, side));
    trio.value_size = 2000;
    uint64_t index = trio_propose(&trio, leader);
    trio_collect(&trio, leader);
    side->is_cut = true;
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 8);
    assert_int_equal(side->shard->synced_index, index);
    side->is_cut = false;
    raft_note_unreachable(leader->shard->raft, side->node);
    trio_turns(&trio, 50);
    assert_true(shard_applied_index(leader->shard) >= index);
    trio_fini(&trio);
}

/* ---- entries that are kept for slow followers ---- */

static void a_tail_is_kept_for_slow_followers_and_does_not_count_for_admission(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 1000};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    trio_turns(&trio, 10);
    for (int i = 0; i < 100; i++)
        (void)trio_propose(&trio, leader);
    trio_turns(&trio, 10);
    side->is_cut = true;
    uint64_t last = 0;
    for (int i = 0; i < 10; i++)
        last = trio_propose(&trio, leader);
    trio_turns(&trio, 5);
    leader->wants_flush = true;
    trio_turns(&trio, 20);
    struct shard_status status = shard_status(leader->shard);
    assert_int_equal(status.logged_flushed, last);
    assert_in_range(status.log_bytes, 1000 - 100, 1000);
    assert_int_equal(shard_backlog_bytes(leader->shard), 0);
    assert_in_range(status.base, last - 40, last - 10);
    side->is_cut = false;
    trio_turns(&trio, 30);
    /* The leader sent entries that it had kept after the compaction. */
    assert_int_equal(shard_applied_index(side->shard), last);
    assert_int_equal(leader->wanted, 0);
    trio_fini(&trio);
}

static void a_follower_behind_the_tail_needs_an_install(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 100};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    trio_turns(&trio, 10);
    side->is_cut = true;
    for (int i = 0; i < 10; i++)
        (void)trio_propose(&trio, leader);
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    side->is_cut = false;
    trio_turns(&trio, 60);
    assert_int_equal(leader->wanted, side->node);
    trio_fini(&trio);
}

/* All members are restarted one after the other, and all have flushed their rows. The first one
 * lacks a few entries. It must receive them from the log, not a complete snapshot. */
static void the_tail_outlives_a_restart(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 1000};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *first = trio_other(&trio, leader, NULL);
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 10);
    trio_crash(first);
    uint64_t last = 0;
    for (int i = 0; i < 3; i++)
        last = trio_propose(&trio, leader);
    trio_turns(&trio, 5);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    trio_turns(&trio, 20);
    assert_int_equal(shard_status(leader->shard).logged_flushed, last);
    for (uint32_t i = 0; i < 3; i++) {
        if (!trio.sides[i].is_down)
            trio_crash(&trio.sides[i]);
    }
    for (uint32_t i = 0; i < 3; i++)
        trio_open(&trio, &trio.sides[i]);
    leader = trio_serve(&trio);
    trio_turns(&trio, 60);
    assert_int_equal(leader->wanted, 0);
    assert_true(shard_applied_index(first->shard) >= last);
    trio_fini(&trio);
}

static void a_node_alone_keeps_no_tail(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 100000};
    trio_init(&trio, 1);
    struct trio_side *leader = trio_serve(&trio);
    uint64_t last = 0;
    for (int i = 0; i < 10; i++)
        last = trio_propose(&trio, leader);
    leader->wants_flush = true;
    trio_turns(&trio, 20);
    assert_int_equal(shard_status(leader->shard).base, last);
    assert_int_equal(shard_status(leader->shard).log_bytes, 0);
    trio_fini(&trio);
}

static void the_log_is_not_compacted_above_the_pin_of_an_install(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    uint64_t pin = trio_propose(&trio, leader);
    shard_keep_log_above(leader->shard, pin);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    uint64_t last = 0;
    for (int i = 0; i < 20; i++) {
        last = trio_propose(&trio, leader);
        trio_turns(&trio, 5);
        assert_true(shard_status(leader->shard).base <= pin);
    }
    trio_turns(&trio, 20);
    assert_int_equal(shard_status(leader->shard).logged_flushed, last);
    assert_int_equal(shard_status(leader->shard).base, pin);
    assert_int_equal(shard_backlog_bytes(leader->shard), 0);
    shard_keep_log_above(leader->shard, 0);
    last = trio_propose(&trio, leader);
    trio_turns(&trio, 20);
    assert_int_equal(shard_status(leader->shard).base, last);
    trio_fini(&trio);
}

/* The power fails after the flushed index of a follower is durable and before its log start is. The
 * leader has no new entry for this shard, so no further logged flushed index would move the log
 * start. */
static void the_log_of_an_idle_shard_is_compacted_after_a_crash(void **state)
{
    (void)state;
    struct trio trio = {.tail_max = 0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    uint64_t last = trio_propose(&trio, leader);
    trio_turns(&trio, 10);
    side->wants_flush = true;
    for (int i = 0; i < 100 && side->shard->compaction.state != COMPACTION_BASED; i++)
        trio_turns(&trio, 1);
    assert_int_equal(side->shard->compaction.state, COMPACTION_BASED);
    sim_disk_cut_power_after(side->disk, 0);
    trio_crash(side);
    trio_open(&trio, side);
    assert_int_equal(side->shard->compaction.logged_flushed.index, last);
    assert_true(side->shard->compaction.base.index < last);
    for (int i = 0; i < 100; i++) {
        trio_write_other_shard(side, TRIO_SEGMENT_SIZE / 4);
        trio_turns(&trio, 3);
    }
    assert_int_equal(shard_status(side->shard).last, last); /* The shard had no new entries. */
    assert_int_equal(wal_pinned_bytes(side->wal, 0), 0);
    assert_true(wal_size_bytes(side->wal) <= 8 * TRIO_SEGMENT_SIZE);
    trio_fini(&trio);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(entries_are_applied_by_every_member),
        cmocka_unit_test(nothing_is_applied_before_two_of_three_hold_it_synced),
        cmocka_unit_test(uncommitted_entries_of_a_lost_leader_are_replaced_on_its_return),
        cmocka_unit_test(a_batch_of_replaced_entries_makes_nothing_flushable),
        cmocka_unit_test(an_entry_that_was_synced_and_replaced_is_not_synced_any_more),
        cmocka_unit_test(members_follow_the_log_when_it_grows_and_when_it_is_cut_back),
        cmocka_unit_test(members_that_could_not_have_been_sent_are_refused),
        cmocka_unit_test(a_change_of_members_carries_their_addresses_everywhere_and_over_restarts),
        cmocka_unit_test(a_follower_that_does_not_flush_pauses_refuses_and_recovers),
        cmocka_unit_test(a_full_follower_that_starts_again_is_of_use_to_a_lone_leader),
        cmocka_unit_test(thousands_of_leaders_leave_room_for_the_next_term),
        cmocka_unit_test(a_follower_that_is_behind_its_log_does_not_campaign),
        cmocka_unit_test(a_log_full_of_uncommitted_entries_accepts_their_replacement),
        cmocka_unit_test(a_log_full_of_uncommitted_entries_accepts_the_next_leader),
        cmocka_unit_test(a_full_follower_repeats_a_lost_acknowledgement),
        cmocka_unit_test(a_tail_is_kept_for_slow_followers_and_does_not_count_for_admission),
        cmocka_unit_test(a_follower_behind_the_tail_needs_an_install),
        cmocka_unit_test(the_tail_outlives_a_restart),
        cmocka_unit_test(a_node_alone_keeps_no_tail),
        cmocka_unit_test(the_log_is_not_compacted_above_the_pin_of_an_install),
        cmocka_unit_test(the_log_of_an_idle_shard_is_compacted_after_a_crash),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
