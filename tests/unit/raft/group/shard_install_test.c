/* Tests for rows that a member receives from another one, and for starts after the loss of rows or
 * of Raft state (L4, L5). */
#include "trio.h"

/* ---- received snapshots ---- */

/* Disconnects a follower until the leader has compacted all entries that the follower needs, and
 * connects it again. */
static struct trio_side *fall_behind(struct trio *trio, struct trio_side *leader)
{
    struct trio_side *side = trio_other(trio, leader, NULL);
    trio_turns(trio, 10);
    side->is_cut = true;
    for (int i = 0; i < 10; i++)
        (void)trio_propose(trio, leader);
    leader->wants_flush = true;
    trio_turns(trio, 30);
    leader->wants_flush = false;
    assert_int_equal(shard_status(leader->shard).base, shard_last_index(leader->shard));
    side->is_cut = false;
    return side;
}

static void assert_rows_from(const struct trio_side *side, uint64_t first, uint64_t last)
{
    for (uint64_t index = first; index <= last; index++)
        assert_int_not_equal(trio_row(side, index), 0);
}

static void an_install_updates_a_follower_and_the_log_continues_after_it(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = fall_behind(&trio, leader);
    trio_turns(&trio, 60);
    assert_int_equal(leader->wanted, side->node);
    uint64_t installed = shard_last_index(leader->shard);
    assert_true(shard_applied_index(side->shard) < installed);
    trio_install(&trio, leader, side);
    assert_int_equal(shard_status(side->shard).logged_flushed, installed);
    assert_int_equal(side->offered, installed);
    assert_rows_from(side, installed - 9, installed);
    uint64_t next = trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    assert_int_equal(trio_row(side, next), leader->node);
    side->wants_flush = true;
    trio_turns(&trio, 20);
    assert_int_equal(shard_status(side->shard).flushed, next);
    trio_crash(side);
    trio_open(&trio, side);
    assert_int_equal(shard_status(side->shard).start, SHARD_START_SKIPPED);
    assert_rows_from(side, installed - 9, next);
    trio_fini(&trio);
}

/* The follower's old log contains a change of members that was never committed. The snapshot must
 * replace these members together with the log. */
static void members_are_those_of_the_install_and_not_of_the_log_that_it_replaced(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = fall_behind(&trio, leader);
    side->is_cut = true;
    struct members more = *shard_members(side->shard);
    more.at[more.count] = trio_member(4);
    more.at[more.count++].is_voter = false;
    struct buf bytes = members_bytes(&more);
    uint64_t rival = trio_other(&trio, leader, side)->node;
    rival_appends(&trio, side, rival, term_of(side) + 1, shard_last_index(side->shard),
                  (struct entry_view){.kind = ENTRY_MEMBERS, .payload = buf_bytes(&bytes)}, 0);
    buf_free(&bytes);
    assert_members(side, 4);
    trio_install(&trio, leader, side);
    assert_members(side, 3);
    trio_fini(&trio);
}

/* The snapshot is from a group that was created before members were part of snapshots. Its members
 * are then unknown, and the Raft core assumes a single voter. The members with which this node was
 * created must not be used. */
static void an_install_without_members_has_one_voter(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = fall_behind(&trio, leader);
    struct trio_install install = {.from = leader, .to = side};
    trio_install_stream(&trio, &install);
    side->is_cut = true;
    install.meta.members = bytes_of(NULL, 0);
    trio_install_publish(&install);
    trio_install_adopt(&trio, &install);
    assert_int_equal(raft_membership(side->shard->raft)->members.count, 1);
    assert_int_equal(shard_members(side->shard)->count, 1);
    assert_int_equal(shard_members(side->shard)->at[0].node, 1);
    trio_turns(&trio, 3);
    assert_int_equal(shard_members(side->shard)->count, 1);
    trio_install_fini(&install);
    trio_fini(&trio);
}

/* A follower with too many unflushed rows does not campaign. A snapshot replaces these rows. */
static void a_follower_that_has_paused_can_lead_after_an_install(void **state)
{
    (void)state;
    struct trio trio = {.apply_backlog_max = 1000};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    leader->wants_flush = third->wants_flush = true;
    for (int i = 0; i < 200; i++) {
        (void)trio_propose(&trio, leader);
        trio_turns(&trio, 1);
    }
    trio_turns(&trio, 30);
    assert_true(store_buffered_bytes(side->shard->fsm.store) >= 1000);
    assert_true(shard_status(side->shard).refused_entries > 0);
    trio_install(&trio, leader, side);
    assert_int_equal(shard_applied_index(side->shard), shard_last_index(leader->shard));
    leader->is_cut = true;
    third->is_cut = true;
    trio_turns(&trio, 200);
    assert_int_not_equal(raft_role(side->shard->raft), RAFT_FOLLOWER);
    trio_fini(&trio);
}

static void a_frozen_follower_accepts_nothing_and_keeps_its_state(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct shard_status before = shard_status(side->shard);
    shard_set_frozen(side->shard, true);
    uint64_t last = trio_propose(&trio, leader);
    trio_turns(&trio, 100); /* The node starts no election either. */
    struct shard_status after = shard_status(side->shard);
    assert_true(after.last == before.last && after.applied == before.applied);
    assert_int_equal(after.term, before.term);
    shard_set_frozen(side->shard, false);
    trio_turns(&trio, 60);
    assert_int_equal(shard_applied_index(side->shard), last);
    trio_fini(&trio);
}

static void an_install_that_the_log_overtook_is_refused_and_changes_nothing(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    uint64_t last = trio_propose(&trio, leader);
    trio_turns(&trio, 20);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct store_meta meta = store_applied(leader->shard->fsm.store);
    assert_int_equal(meta.applied_index, last);
    shard_set_frozen(side->shard, true);
    assert_false(shard_report_snapshot_installed(side->shard, &meta));
    shard_set_frozen(side->shard, false);
    assert_int_equal(shard_applied_index(side->shard), last);
    assert_true(shard_log_reset_is_durable(side->shard));
    trio_fini(&trio);
}

/* The power fails after the new rows were published and before the log was reset. The next start
 * must find the rows, and must not use the old log as their continuation. */
static void an_install_that_was_cut_before_the_logs_reset_is_found_at_the_start(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = fall_behind(&trio, leader);
    uint64_t installed = shard_last_index(leader->shard);
    for (int stage = 0; stage < 2; stage++) {
        struct trio_install install = {.from = leader, .to = side};
        trio_install_stream(&trio, &install);
        if (stage == 1)
            trio_install_publish(&install);
        store_import_fini(&install.import);
        trio_install_fini(&install);
        trio_crash(side);
        trio_open(&trio, side);
        assert_int_equal(shard_status(side->shard).start,
                         stage == 1 ? SHARD_START_INSTALLED : SHARD_START_REPLAYED);
    }
    struct shard_status status = shard_status(side->shard);
    assert_true(status.applied == installed && status.base == installed);
    assert_int_equal(status.last, installed);
    assert_rows_from(side, installed - 9, installed);
    assert_false(shard_log_reset_is_durable(side->shard));
    assert_int_equal(shard_synced_index(side->shard), 0);
    trio_turns(&trio, 60);
    assert_true(shard_log_reset_is_durable(side->shard));
    /* The flush of a sweep waits for this, and another snapshot waits for that flush. */
    assert_int_equal(shard_synced_index(side->shard), installed);
    uint64_t next = trio_propose(&trio, leader);
    side->wants_flush = true;
    trio_turns(&trio, 30);
    assert_int_equal(trio_row(side, next), leader->node);
    assert_int_equal(shard_status(side->shard).flushed, next);
    trio_crash(side);
    trio_open(&trio, side);
    assert_int_equal(shard_status(side->shard).start, SHARD_START_SKIPPED);
    assert_rows_from(side, installed - 9, next);
    trio_fini(&trio);
}

/* ---- lost rows with intact Raft state (L4) ---- */

static void lose_rows(struct trio *trio, struct trio_side *side)
{
    char path[64];
    (void)snprintf(path, sizeof(path), "/shard/%s", store_generation(side->shard->fsm.store));
    trio_crash(side);
    assert_true(kv_memory_lose(side->kv, path));
    trio_open(trio, side);
    assert_int_equal(shard_status(side->shard).start, SHARD_START_ROWS_LOST);
    assert_true(shard_has_lost_rows(side->shard));
}

static void a_member_without_rows_votes_and_stores_but_neither_applies_nor_leads(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_turns(&trio, 10);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    lose_rows(&trio, side);
    third->is_cut = true;
    uint64_t index = trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    /* The copy of the entry in this member's log counts for the majority. */
    assert_int_equal(shard_applied_index(leader->shard), index);
    assert_int_equal(shard_last_index(side->shard), index);
    assert_true(shard_applied_index(side->shard) < index);
    assert_int_equal(leader->wanted, side->node);
    third->is_cut = false;
    trio_turns(&trio, 30);
    trio_crash(leader);
    /* The member without rows votes for the third member, but does not become a candidate
     * itself. */
    assert_ptr_equal(trio_serve(&trio), third);
    assert_false(shard_may_execute(side->shard));
    trio_fini(&trio);
}

static bool is_installing(const struct trio_side *leader, uint64_t node)
{
    struct raft_peer_status peers[RAFT_MEMBERS_MAX];
    size_t count = raft_peers(leader->shard->raft, peers);
    for (size_t i = 0; i < count; i++) {
        if (peers[i].id == node)
            return peers[i].is_installing;
    }
    return false;
}

/* The member's log is complete, so the leader does not track it as one that needs a snapshot
 * because of its log. The transfer must still count as active until the member has its rows.
 * Otherwise it would end at once and never start again. */
static void an_install_of_lost_rows_is_under_way_until_they_are_acknowledged(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    trio_propose(&trio, leader);
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    lose_rows(&trio, side);
    trio_turns(&trio, 30);
    assert_int_equal(leader->wanted, side->node);
    assert_false(is_installing(leader, side->node));
    struct trio_install install = {.from = leader, .to = side};
    trio_install_stream(&trio, &install);
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    assert_int_equal(shard_last_index(side->shard), shard_last_index(leader->shard));
    assert_true(is_installing(leader, side->node));
    trio_install_publish(&install);
    trio_install_adopt(&trio, &install);
    trio_turns(&trio, 30);
    assert_false(is_installing(leader, side->node));
    assert_int_equal(shard_applied_index(side->shard), shard_last_index(leader->shard));
    trio_install_fini(&install);
    trio_fini(&trio);
}

static void an_install_restores_lost_rows(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    uint64_t first = trio_propose(&trio, leader);
    for (int i = 0; i < 5; i++)
        (void)trio_propose(&trio, leader);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    trio_turns(&trio, 30);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    lose_rows(&trio, side);
    trio_turns(&trio, 30);
    trio_install(&trio, leader, side);
    assert_false(shard_has_lost_rows(side->shard));
    uint64_t last = trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    assert_rows_from(side, first, last);
    assert_members(side, 3);
    trio_crash(side);
    trio_open(&trio, side);
    assert_int_not_equal(shard_status(side->shard).start, SHARD_START_ROWS_LOST);
    trio_fini(&trio);
}

static void damaged_rows_are_discarded_only_when_another_node_leads(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    struct trio_side *third = trio_other(&trio, leader, side);
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    trio_read_damaged_rows(leader);
    /* This node leads the shard, and no other member is known to have better rows. */
    assert_false(shard_give_up_rows(leader->shard));
    trio_read_damaged_rows(side);
    leader->is_cut = third->is_cut = true;
    trio_turns(&trio, 200);
    assert_false(shard_give_up_rows(side->shard));
    leader->is_cut = third->is_cut = false;
    leader = trio_serve(&trio);
    trio_turns(&trio, 30);
    for (uint32_t i = 0; i < 3; i++) {
        bool has_damage = store_damage_text(trio.sides[i].shard->fsm.store) != NULL;
        bool gives_up = has_damage && shard_give_up_rows(trio.sides[i].shard);
        assert_int_equal(gives_up, has_damage && &trio.sides[i] != leader);
        assert_int_equal(shard_has_lost_rows(trio.sides[i].shard), gives_up);
    }
    trio_fini(&trio);
}

static void discarded_rows_are_restored_at_the_applied_index_or_later(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    uint64_t first = trio_propose(&trio, leader);
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    leader->wants_flush = false;
    uint64_t applied = trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    assert_int_equal(shard_applied_index(side->shard), applied);
    trio_read_damaged_rows(side);
    assert_true(shard_give_up_rows(side->shard));
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    assert_int_equal(shard_applied_index(side->shard), applied);
    assert_int_equal(leader->wanted, side->node);
    struct store_meta meta = store_flushed(leader->shard->fsm.store);
    assert_true(meta.applied_index < applied);
    assert_false(shard_needs_snapshot(side->shard, meta.applied_index, meta.applied_term));
    assert_true(shard_needs_snapshot(side->shard, applied, shard_term(side->shard)));
    shard_set_frozen(side->shard, true);
    assert_false(shard_report_snapshot_installed(side->shard, &meta));
    shard_set_frozen(side->shard, false);
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    trio_install(&trio, leader, side);
    assert_false(shard_has_lost_rows(side->shard));
    assert_null(store_damage_text(side->shard->fsm.store));
    assert_rows_from(side, first, trio_propose(&trio, leader) - 1);
    assert_members(side, 3);
    /* The start itself had been successful. */
    assert_int_equal(shard_status(side->shard).start, SHARD_START_FRESH);
    trio_fini(&trio);
}

/* For example, the row with the key counts of a database cannot be read. */
static void a_start_that_finds_damage_continues_without_rows(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    leader->wants_flush = true;
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    trio_crash(side);
    trio_open(&trio, side);
    trio_read_damaged_rows(side);
    assert_true(shard_start_without_rows(side->shard, BYTES_LITERAL("a read failed")));
    assert_int_equal(shard_status(side->shard).start, SHARD_START_ROWS_LOST);
    assert_string_equal(shard_status(side->shard).start_reason, "a read failed");
    trio_turns(&trio, 30);
    trio_install(&trio, leader, side);
    assert_int_equal(shard_status(side->shard).start, SHARD_START_REINSTALLED);
    assert_true(shard_status(side->shard).reinstall_us > 0);
    assert_string_equal(shard_status(side->shard).start_reason, "a read failed");
    trio_fini(&trio);
}

/* The leader's LevelDB may contain less than this member's LevelDB had contained. If the received
 * rows end before the member's log starts, entries are missing between the two. */
static void lost_rows_are_not_restored_below_the_log_start(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    leader->wants_flush = true;
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    leader->wants_flush = false;
    side->wants_flush = true;
    (void)trio_propose(&trio, leader);
    trio_turns(&trio, 30);
    lose_rows(&trio, side);
    struct store_meta meta = store_flushed(leader->shard->fsm.store);
    assert_true(meta.applied_index < shard_status(side->shard).base);
    shard_set_frozen(side->shard, true);
    assert_false(shard_report_snapshot_installed(side->shard, &meta));
    shard_set_frozen(side->shard, false);
    assert_true(shard_has_lost_rows(side->shard));
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    trio_install(&trio, leader, side);
    assert_false(shard_has_lost_rows(side->shard));
    trio_fini(&trio);
}

/* Without rows, the member reads the members of the group from the FLUSHED record in its log. The
 * list with which the group was created is too old. */
static void a_member_without_rows_has_the_members_of_its_flushed_index(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    change(&trio, RAFT_ADD_LEARNER, 4);
    (void)trio_propose(&trio, leader);
    for (uint32_t i = 0; i < 3; i++)
        trio.sides[i].wants_flush = true;
    trio_turns(&trio, 30);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    assert_int_equal(shard_status(side->shard).base, shard_last_index(side->shard));
    lose_rows(&trio, side);
    assert_members(side, 4);
    trio_fini(&trio);
}

static void a_node_alone_without_rows_does_not_start(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 1);
    struct trio_side *side = trio_serve(&trio);
    struct buf error = {0};
    trio_crash(side);
    assert_true(kv_memory_lose(side->kv, "/shard/gen-00000001"));
    assert_false(trio_try_open(&trio, side, &error));
    assert_true(error.size > 0);
    buf_free(&error);
    trio_close(side);
    trio_fini(&trio);
}

/* ---- lost Raft state (L4) ---- */

static void remove_files(struct disk *disk, const char *dir)
{
    struct buf names = {0};
    assert_int_equal(disk->ops->list_dir(disk, dir, &names), DISK_OK);
    for (size_t at = 0; at < names.size; at += strlen((const char *)names.data + at) + 1) {
        char path[128];
        (void)snprintf(path, sizeof(path), "%s/%s", dir, (const char *)names.data + at);
        assert_int_equal(disk->ops->remove(disk, path), DISK_OK);
    }
    buf_free(&names);
}

static void a_member_without_its_log_does_not_start_and_names_the_remedy(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 3);
    struct trio_side *leader = trio_serve(&trio);
    (void)trio_propose(&trio, leader);
    struct trio_side *side = trio_other(&trio, leader, NULL);
    side->wants_flush = true;
    trio_turns(&trio, 30);
    trio_crash(side);
    remove_files(side->disk, "/wal");
    struct buf error = {0};
    assert_false(trio_try_open(&trio, side, &error));
    buf_append_u8(&error, 0);
    char expected[32];
    (void)snprintf(expected, sizeof(expected), "node %u must not vote again", (unsigned)side->node);
    assert_non_null(strstr((const char *)error.data, "the write-ahead log is missing"));
    assert_non_null(strstr((const char *)error.data, expected));
    assert_non_null(strstr((const char *)error.data, "RAFT REMOVE"));
    buf_free(&error);
    trio_close(side);
    trio_fini(&trio);
}

/* Opens the rows with a log that contains the entries 1 to `last` of this term. The FLUSHED record
 * names three members, the rows only two. */
static enum shard_start start_with(struct trio *trio, struct trio_side *side, uint64_t last,
                                   uint64_t term, struct wal_position flushed, struct buf *error)
{
    struct entry *entries[64];
    assert_true(last <= COUNT_OF(entries));
    for (uint64_t i = 0; i < last; i++) {
        entries[i] = entry_new(ENTRY_NOOP, NULL, 0);
        entries[i]->index = i + 1;
        entries[i]->term = term;
    }
    struct wal_group_state group = {
        .hard = {.term = term}, .flushed = flushed, .entries = entries, .entry_count = last};
    struct members members = {.count = 3, .at = {trio_member(1), trio_member(2), trio_member(3)}};
    struct buf bytes = members_bytes(&members);
    if (flushed.index > 0)
        buf_append(&group.members, buf_bytes(&bytes));
    struct shard_options options = {.node_id = side->node,
                                    .seed = 1,
                                    .wal = side->wal,
                                    .recovered = &group,
                                    .has_others = true,
                                    .boot_us = trio->boot_us,
                                    .store = {.dir = "/shard",
                                              .disk = side->disk,
                                              .env = side->kv,
                                              .identity = 9,
                                              .members = buf_bytes(&bytes)}};
    /* This value stands for a refused start, because no test case results in a fresh one. */
    enum shard_start start = SHARD_START_FRESH;
    if (shard_open(&side->shard, &options, error)) {
        start = shard_status(side->shard).start;
        assert_members(side, start == SHARD_START_ROWS_LOST ? 3 : 2);
    }
    buf_free(&group.members);
    shard_close(side->shard);
    side->shard = NULL;
    for (uint64_t i = 0; i < last; i++)
        entry_release(entries[i]);
    buf_free(&bytes);
    return start;
}

static void
a_log_that_ends_below_the_rows_has_lost_promises_and_one_beyond_them_has_not(void **state)
{
    (void)state;
    struct trio trio = {0};
    trio_init(&trio, 2);
    struct trio_side *leader = trio_serve(&trio);
    for (int i = 0; i < 8; i++)
        (void)trio_propose(&trio, leader);
    leader->wants_flush = true;
    trio_turns(&trio, 30);
    uint64_t applied = shard_status(leader->shard).flushed, term = term_of(leader);
    shard_close(leader->shard);
    leader->shard = NULL;
    kv_memory_crash(leader->kv);
    const struct {
        uint64_t last, term;
        struct wal_position flushed;
        enum shard_start start; /* SHARD_START_FRESH: the start must be refused */
        const char *error;
    } CASES[] = {
        {applied - 1, term, {0, 0}, SHARD_START_FRESH, "must not vote again"},
        {applied, term + 1, {0, 0}, SHARD_START_FRESH, "must not vote again"},
        {applied, term, {0, 0}, SHARD_START_SKIPPED, ""},
        {applied + 2, term, {0, 0}, SHARD_START_REPLAYED, ""},
        {applied + 2, term, {applied + 1, term}, SHARD_START_ROWS_LOST, "behind the snapshot mark"},
    };
    for (size_t i = 0; i < COUNT_OF(CASES); i++) {
        struct buf error = {0};
        assert_int_equal(
            start_with(&trio, leader, CASES[i].last, CASES[i].term, CASES[i].flushed, &error),
            CASES[i].start);
        buf_append_u8(&error, 0);
        assert_non_null(strstr((const char *)error.data, CASES[i].error));
        buf_free(&error);
    }
    trio_close(leader);
    trio_fini(&trio);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_install_updates_a_follower_and_the_log_continues_after_it),
        cmocka_unit_test(members_are_those_of_the_install_and_not_of_the_log_that_it_replaced),
        cmocka_unit_test(an_install_without_members_has_one_voter),
        cmocka_unit_test(a_follower_that_has_paused_can_lead_after_an_install),
        cmocka_unit_test(a_frozen_follower_accepts_nothing_and_keeps_its_state),
        cmocka_unit_test(an_install_that_the_log_overtook_is_refused_and_changes_nothing),
        cmocka_unit_test(an_install_that_was_cut_before_the_logs_reset_is_found_at_the_start),
        cmocka_unit_test(a_member_without_rows_votes_and_stores_but_neither_applies_nor_leads),
        cmocka_unit_test(an_install_of_lost_rows_is_under_way_until_they_are_acknowledged),
        cmocka_unit_test(an_install_restores_lost_rows),
        cmocka_unit_test(damaged_rows_are_discarded_only_when_another_node_leads),
        cmocka_unit_test(discarded_rows_are_restored_at_the_applied_index_or_later),
        cmocka_unit_test(a_start_that_finds_damage_continues_without_rows),
        cmocka_unit_test(lost_rows_are_not_restored_below_the_log_start),
        cmocka_unit_test(a_member_without_rows_has_the_members_of_its_flushed_index),
        cmocka_unit_test(a_node_alone_without_rows_does_not_start),
        cmocka_unit_test(a_member_without_its_log_does_not_start_and_names_the_remedy),
        cmocka_unit_test(
            a_log_that_ends_below_the_rows_has_lost_promises_and_one_beyond_them_has_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
