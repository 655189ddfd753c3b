/* Tests for snapshots that members send each other, and for the log entries that are kept for slow
 * followers. The group has three shards (trio.h), each with its own snapshot component. The test
 * moves the bytes between them. */
#include "trio.h"

#include "base/util/log.h"
#include "raft/peers/peers.h"
#include "base/codec/fields.h"
#include "base/codec/row_key.h"
#include "raft/snapshot/snapshots.h"

enum { KIB = 1024, MIB = 1024 * KIB };

struct installed {
    uint32_t count;
    uint64_t index;
    size_t rows_size;
};

struct side {
    struct trio_side *trio;
    struct peers *peers;
    struct snapshots *snapshots;
    struct snapshots_limits limits;
    struct installed installed;
};

struct world {
    struct trio trio;
    struct side sides[TRIO_MAX];
    struct log log;
    uint64_t serial;
    bool is_cut; /* No bytes are moved between the snapshot components. */
};

static void note_installed(void *context, uint32_t shard, uint64_t index, struct bytes rows)
{
    struct installed *installed = context;
    assert_int_equal(shard, 0);
    installed->count++;
    installed->index = index;
    installed->rows_size = rows.size;
}

static void open_side(struct world *world, size_t at)
{
    struct side *side = &world->sides[at];
    struct buf error = {0};
    struct peers_options peers = {.log = &world->log,
                                  .cluster_id = 77,
                                  .node = at + 1,
                                  .store_id = 71 + at,
                                  .incarnation = 1000 + at,
                                  .secret = BYTES_LITERAL("a secret of the whole cluster"),
                                  .tick_us = 20000,
                                  .silent_us = 1ULL << 40,
                                  .busy_max_us = 1ULL << 40};
    side->trio = &world->trio.sides[at];
    side->limits =
        (struct snapshots_limits){.behind_max = 64 * MIB, .lag_max = 16 * MIB, .row_max = 16 * MIB};
    assert_true(peers_open(&side->peers, &peers, world->trio.boot_us, &error));
    for (size_t other = 0; other < world->trio.count; other++) {
        struct peers_member member = {.node = other + 1, .store_id = 71 + other, .port = 1};
        (void)snprintf(member.host, sizeof(member.host), "127.0.0.1");
        if (other != at)
            assert_int_equal(peers_set_member(side->peers, &member), PEERS_OK);
    }
    struct snapshots_options options = {.replicas = &side->trio->replicas,
                                        .peers = side->peers,
                                        .log = &world->log,
                                        .readers = side->trio->store_worker,
                                        .store_worker = side->trio->store_worker,
                                        .installed = note_installed,
                                        .context = &side->installed};
    side->snapshots = snapshots_new(&options);
}

static void link_up(struct world *world)
{
    world->serial++;
    for (size_t from = 0; from < world->trio.count; from++) {
        for (size_t to = 0; to < world->trio.count; to++) {
            if (from != to)
                peers_wire_open_link(world->sides[from].peers, to + 1, PEERS_BULK, world->serial);
        }
    }
}

static struct world *world_new(void)
{
    struct world *world = mem_zero(sizeof(*world));
    assert_true(log_init(&world->log, LOG_LEVEL_WARNING, "/dev/null"));
    trio_init(&world->trio, 3);
    for (size_t i = 0; i < world->trio.count; i++)
        open_side(world, i);
    link_up(world);
    return world;
}

static void world_free(struct world *world)
{
    for (size_t i = 0; i < world->trio.count; i++) {
        trio_run_jobs(world->sides[i].trio);
        snapshots_free(world->sides[i].snapshots);
        peers_close(world->sides[i].peers);
    }
    trio_fini(&world->trio);
    log_fini(&world->log);
    mem_free(world);
}

/* ---- turns ---- */

static void move_bytes(struct world *world, size_t from, size_t to)
{
    struct buf bytes = {0};
    peers_wire_take_output(world->sides[from].peers, to + 1, PEERS_BULK, &bytes);
    if (bytes.size > 0 && !world->is_cut)
        peers_wire_add_input(world->sides[to].peers, from + 1, PEERS_BULK, buf_bytes(&bytes));
    buf_free(&bytes);
}

static void handle_inputs(struct world *world, struct side *side)
{
    struct peers_input input;
    uint64_t now_us = world->trio.boot_us;
    peers_tick(side->peers, (struct turn_time){.boot_us = now_us, .wall_us = now_us});
    while (peers_next_input(side->peers, &input)) {
        if (input.kind == PEERS_IN_LINK_DOWN && input.link.channel == PEERS_BULK)
            snapshots_handle_link_down(side->snapshots, now_us, input.node);
        if (input.kind == PEERS_IN_STREAM_OPEN || input.kind == PEERS_IN_STREAM_CHUNK ||
            input.kind == PEERS_IN_STREAM_END || input.kind == PEERS_IN_STREAM_STOP)
            snapshots_handle_input(side->snapshots, now_us, &input);
    }
}

/* Runs one turn of all nodes, in the order of node_turn. */
static void turn(struct world *world)
{
    trio_turns(&world->trio, 1);
    for (size_t i = 0; i < world->trio.count; i++) {
        struct side *side = &world->sides[i];
        handle_inputs(world, side);
        if (side->trio->wanted != 0)
            snapshots_send(side->snapshots, 0, side->trio->wanted);
        side->trio->wanted = 0;
        snapshots_step(side->snapshots, world->trio.boot_us, &side->limits);
        if (snapshots_need_flush(side->snapshots, 0))
            side->trio->wants_flush = true;
        peers_flush(side->peers);
    }
    for (size_t from = 0; from < world->trio.count; from++) {
        for (size_t to = 0; to < world->trio.count; to++) {
            if (from != to)
                move_bytes(world, from, to);
        }
    }
}

static void turns(struct world *world, int count)
{
    for (; count > 0; count--)
        turn(world);
}

static struct side *side_of(struct world *world, const struct trio_side *trio)
{
    return &world->sides[trio - world->trio.sides];
}

static void propose(struct world *world, struct trio_side *leader, int count, size_t value_size)
{
    world->trio.value_size = value_size;
    for (int i = 0; i < count; i++) {
        (void)trio_propose(&world->trio, leader);
        turn(world);
    }
}

/* Proposes entries with one element row each. The key of the row is the number of the entry. */
static void propose_elements(struct world *world, struct trio_side *leader, int count,
                             size_t value_size)
{
    for (int i = 0; i < count; i++) {
        struct buf payload = {0};
        uint8_t key[5] = {ROW_KIND_ELEMENT};
        uint8_t *value = mem_zero(value_size);
        put_be32(key + 1, (uint32_t)shard_next_index(leader->shard));
        put_le64(buf_extend(&payload, ENTRY_STAMP_SIZE), world->trio.boot_us);
        rows_append(&payload, ROW_PUT, bytes_of(key, sizeof(key)), bytes_of(value, value_size));
        mem_free(value);
        (void)shard_propose(leader->shard, &payload);
        turn(world);
    }
}

/* Disconnects a follower until the leader has compacted the entries that the follower needs
 * next. */
static struct side *leave_behind(struct world *world, struct trio_side *leader)
{
    struct trio_side *away = trio_other(&world->trio, leader, NULL);
    turns(world, 10);
    away->is_cut = true;
    side_of(world, leader)->limits.lag_max = 0;
    propose(world, leader, 20, 100);
    leader->wants_flush = true;
    for (int i = 0; i < 1000 && shard_log_start(leader->shard) < shard_last_index(leader->shard);
         i++)
        turn(world);
    leader->wants_flush = false;
    assert_int_equal(shard_log_start(leader->shard), shard_last_index(leader->shard));
    away->is_cut = false;
    return side_of(world, away);
}

static void expect_snapshot(struct world *world, struct trio_side *leader, struct side *away)
{
    for (int i = 0; i < 5000 && away->installed.count == 0; i++)
        turn(world);
    assert_int_equal(away->installed.count, 1);
    turns(world, 100);
    assert_int_equal(shard_applied_index(away->trio->shard), shard_last_index(leader->shard));
    assert_int_not_equal(trio_row(away->trio, shard_last_index(leader->shard)), 0);
    assert_int_equal(snapshots_counts(side_of(world, leader)->snapshots).sent, 1);
    assert_int_equal(snapshots_counts(side_of(world, leader)->snapshots).sending, 0);
    assert_int_equal(snapshots_counts(away->snapshots).received, 1);
    assert_int_equal(snapshots_counts(away->snapshots).receiving, 0);
}

/* ---- tests ---- */

static void a_member_behind_the_log_receives_a_snapshot(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    struct side *away = leave_behind(world, leader);
    uint64_t index = shard_last_index(leader->shard);
    expect_snapshot(world, leader, away);
    assert_int_equal(away->installed.index, index);
    assert_true(away->installed.rows_size > 0); /* the N rows that trio proposes */
    assert_int_equal(snapshots_counts(away->snapshots).aborted, 0);
    propose(world, leader, 3, 100);
    turns(world, 20);
    assert_int_equal(shard_applied_index(away->trio->shard), index + 3);
    world_free(world);
}

/* Rows above the window arrive in many pieces; the sender waits for credit in between. */
static void a_row_larger_than_the_window_arrives(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose_elements(world, leader, 1, 2 * PEERS_WINDOW);
    struct side *away = leave_behind(world, leader);
    expect_snapshot(world, leader, away);
    world_free(world);
}

static void a_row_above_the_limit_aborts_the_snapshot_at_the_receiver(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    struct side *sender = side_of(world, leader);
    propose_elements(world, leader, 1, 2 * PEERS_WINDOW);
    struct side *away = leave_behind(world, leader);
    away->limits.row_max = MIB;
    for (int i = 0; i < 2000 && snapshots_counts(away->snapshots).aborted == 0; i++)
        turn(world);
    assert_int_equal(snapshots_counts(away->snapshots).aborted, 1);
    turns(world, 5);
    assert_true(snapshots_counts(sender->snapshots).aborted >= 1);
    assert_int_equal(away->installed.count, 0);
    away->limits.row_max = 16 * MIB;
    expect_snapshot(world, leader, away); /* The Raft core requests the snapshot again. */
    world_free(world);
}

static void a_broken_link_aborts_both_sides_and_the_next_attempt_succeeds(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose_elements(world, leader, 4, 2 * PEERS_WINDOW);
    struct side *away = leave_behind(world, leader), *sender = side_of(world, leader);
    for (int i = 0; i < 1000 && snapshots_counts(away->snapshots).receiving == 0; i++)
        turn(world);
    assert_int_equal(snapshots_counts(away->snapshots).receiving, 1);
    link_up(world); /* New links are established, so all streams of the old ones have ended. */
    turns(world, 20);
    assert_int_equal(snapshots_counts(sender->snapshots).aborted, 1);
    assert_int_equal(snapshots_counts(away->snapshots).aborted, 1);
    assert_int_equal(away->installed.count, 0);
    expect_snapshot(world, leader, away);
    world_free(world);
}

static void a_stream_without_progress_is_aborted(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose_elements(world, leader, 4, 2 * PEERS_WINDOW);
    struct side *away = leave_behind(world, leader), *sender = side_of(world, leader);
    for (int i = 0; i < 1000 && snapshots_counts(away->snapshots).receiving == 0; i++)
        turn(world);
    world->is_cut = true;
    turns(world, 3100); /* Each turn takes 10 ms. */
    assert_true(snapshots_counts(sender->snapshots).aborted > 0);
    assert_true(snapshots_counts(away->snapshots).aborted > 0);
    assert_int_equal(away->installed.count, 0);
    world_free(world);
}

static void too_much_log_after_a_snapshot_aborts_it(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose_elements(world, leader, 4, 2 * PEERS_WINDOW);
    struct side *away = leave_behind(world, leader), *sender = side_of(world, leader);
    for (int i = 0; i < 1000 && snapshots_counts(away->snapshots).receiving == 0; i++)
        turn(world);
    world->is_cut = true;
    sender->limits.behind_max = 100 * KIB;
    propose(world, leader, 10, 20 * KIB);
    assert_int_equal(snapshots_counts(sender->snapshots).aborted, 1);
    world_free(world);
}

/* ---- offers of snapshots that must be refused (L11) ---- */

enum offer_kind { ORDINARY, FOREIGN, FOREIGN_UNCONFIRMED };

/* Returns whether the offer is accepted. It has the lineage of the sender, unless it is foreign. */
static bool offer(struct world *world, struct side *from, struct side *to, enum offer_kind kind,
                  uint64_t index, uint64_t term, struct bytes members)
{
    struct buf payload = {0};
    uint64_t stream;
    put_u64(&payload,
            kind == FOREIGN_UNCONFIRMED ? 0 : shard_confirmed_read_round(from->trio->shard));
    put_u64(&payload, index);
    put_u64(&payload, term);
    put_u64(&payload, shard_stamp_at_us(from->trio->shard, shard_last_index(from->trio->shard)));
    put_u64(&payload, 0); /* The rows have no `M split`, and so no index and term of it. */
    put_u64(&payload, 0);
    put_sized(&payload, kind == ORDINARY ? shard_lineage(from->trio->shard) : BYTES_LITERAL(""));
    put_sized(&payload, BYTES_LITERAL("")); /* the position of the journal */
    buf_append(&payload, members);
    assert_int_equal(
        peers_stream_open(from->peers, to->trio->node, 0, buf_bytes(&payload), &stream), PEERS_OK);
    buf_free(&payload);
    turns(world, 5);
    return snapshots_counts(to->snapshots).receiving > 0;
}

static void an_offer_that_is_damaged_useless_or_not_from_the_leader_is_refused(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose(world, leader, 3, 100);
    turns(world, 20);
    struct side *from = side_of(world, leader);
    struct side *to = side_of(world, trio_other(&world->trio, leader, NULL));
    struct side *third = side_of(world, trio_other(&world->trio, leader, to->trio));
    struct members members = *shard_members(leader->shard);
    struct buf good = members_bytes(&members);
    uint64_t last = shard_last_index(leader->shard), term = shard_status(leader->shard).term;
    assert_false(offer(world, from, to, ORDINARY, 0, term, buf_bytes(&good)));
    assert_false(offer(world, from, to, ORDINARY, UINT64_MAX, term, buf_bytes(&good)));
    assert_false(offer(world, from, to, ORDINARY, last + 9, 0, buf_bytes(&good)));
    assert_false(offer(world, from, to, ORDINARY, last + 9, term + 1, buf_bytes(&good)));
    /* The receiver already has these rows. */
    assert_false(offer(world, from, to, ORDINARY, last, term, buf_bytes(&good)));
    assert_false(offer(world, from, to, ORDINARY, last + 9, term, BYTES_LITERAL("no members")));
    assert_false(offer(world, third, to, ORDINARY, last + 9, term, buf_bytes(&good)));
    for (uint32_t i = 0; i < members.count; i++)
        members.at[i].is_voter = false;
    struct buf nobody = members_bytes(&members);
    assert_false(offer(world, from, to, ORDINARY, last + 9, term, buf_bytes(&nobody)));
    assert_true(offer(world, from, to, ORDINARY, last + 9, term, buf_bytes(&good)));
    buf_free(&good);
    buf_free(&nobody);
    world_free(world);
}

static bool accepts_foreign_history(enum offer_kind kind)
{
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    propose(world, leader, 3, 100);
    turns(world, 20);
    struct side *to = side_of(world, trio_other(&world->trio, leader, NULL));
    struct buf members = members_bytes(shard_members(leader->shard));
    to->trio->is_cut =
        true; /* Otherwise the leader would learn of the divergence, and repair it. */
    bool is_accepted =
        offer(world, side_of(world, leader), to, kind, shard_last_index(leader->shard) + 9,
              shard_status(leader->shard).term, buf_bytes(&members));
    buf_free(&members);
    world_free(world);
    return is_accepted;
}

static void only_a_confirmed_leader_replaces_writes_that_the_follower_has_applied(void **state)
{
    (void)state;
    assert_false(accepts_foreign_history(FOREIGN_UNCONFIRMED));
    assert_true(accepts_foreign_history(FOREIGN));
}

/* ---- log retention ---- */

/* Disconnects a follower for a number of turns while the leader writes and flushes. Returns whether
 * the leader has compacted entries that the follower needs. */
static bool is_compacted_after(uint64_t lag_max, int away_turns)
{
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    struct trio_side *away = trio_other(&world->trio, leader, NULL);
    side_of(world, leader)->limits.lag_max = lag_max;
    propose(world, leader, 5, 100);
    turns(world, 20);
    away->is_cut = true;
    uint64_t had = shard_last_index(away->shard);
    propose(world, leader, 20, 10 * KIB);
    leader->wants_flush = true;
    turns(world, away_turns);
    bool is_compacted = shard_log_start(leader->shard) > had;
    world_free(world);
    return is_compacted;
}

static void the_log_waits_for_a_member_that_pauses_up_to_a_limit_and_for_some_seconds(void **state)
{
    (void)state;
    assert_false(is_compacted_after(MIB, 100));
    assert_true(is_compacted_after(0, 100));
    assert_true(is_compacted_after(100 * KIB, 100)); /* The leader has written 200 KiB. */
    assert_true(is_compacted_after(MIB, 600));       /* after 6 seconds */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_member_behind_the_log_receives_a_snapshot),
        cmocka_unit_test(a_row_larger_than_the_window_arrives),
        cmocka_unit_test(a_row_above_the_limit_aborts_the_snapshot_at_the_receiver),
        cmocka_unit_test(a_broken_link_aborts_both_sides_and_the_next_attempt_succeeds),
        cmocka_unit_test(a_stream_without_progress_is_aborted),
        cmocka_unit_test(too_much_log_after_a_snapshot_aborts_it),
        cmocka_unit_test(an_offer_that_is_damaged_useless_or_not_from_the_leader_is_refused),
        cmocka_unit_test(only_a_confirmed_leader_replaces_writes_that_the_follower_has_applied),
        cmocka_unit_test(the_log_waits_for_a_member_that_pauses_up_to_a_limit_and_for_some_seconds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
