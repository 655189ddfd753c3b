/* Tests for raft/health/: disk space, a slow log disk, and damaged rows. First the decisions as
 * pure functions, then their effects in a group of three shards (trio.h), each with its own health
 * component. */
#include "trio.h"

#include "base/util/log.h"
#include "raft/health/internal.h"

enum { MIB = 1 << 20 };

/* ---- decisions as pure functions ---- */

static const char *problem_with(uint64_t free_bytes, bool is_refusing)
{
    struct space_state space = {
        .free_bytes = free_bytes,
        .limits = {.disk_reserve = 800 * MIB, .segment_size = 16 * MIB},
        .is_refusing = is_refusing,
    };
    return space_find_problem(&space);
}

static void writes_are_refused_below_the_reserve_and_accepted_an_eighth_above_it(void **state)
{
    (void)state;
    assert_null(problem_with(800ULL * MIB, false));
    assert_string_equal(problem_with(800ULL * MIB - 1, false), "less than disk-reserve is free");
    assert_non_null(problem_with(900ULL * MIB - 1, true));
    assert_null(problem_with(900ULL * MIB, true));
}

static void a_full_log_or_store_refuses_writes_whatever_is_free(void **state)
{
    (void)state;
    struct space_state space = {.free_bytes = 16 * MIB, .limits = {.segment_size = 16 * MIB}};
    assert_null(space_find_problem(&space));
    space.stores_are_full = true;
    assert_non_null(strstr(space_find_problem(&space), "rows wait"));
    space.log_is_full = true;
    assert_string_equal(space_find_problem(&space), "the disk is full");
    space.free_bytes++;
    assert_non_null(strstr(space_find_problem(&space), "cannot create its next segment"));
}

static void the_ballast_is_a_twelfth_of_the_disk_within_bounds(void **state)
{
    (void)state;
    assert_int_equal(ballast_target_size(0, MIB), 0);
    assert_int_equal(ballast_target_size(120 * MIB, 0), 0);
    assert_int_equal(ballast_target_size(12 * MIB, MIB), 2 * MIB);
    assert_int_equal(ballast_target_size(120 * MIB, MIB), 10 * MIB);
    assert_int_equal(ballast_target_size(1ULL << 40, MIB), 24 * MIB);
}

static void a_log_job_of_more_than_a_second_is_a_stall_until_it_completes(void **state)
{
    (void)state;
    struct stall stall = {0};
    assert_false(stall_update(&stall, 5000000, false, 300000));
    assert_false(stall_update(&stall, 6000000, true, 300000));
    assert_false(stall.is_stalled);
    assert_true(stall_update(&stall, 6000001, true, 300000));
    assert_true(stall.is_stalled);
    assert_false(stall_update(&stall, 7000000, true, 300000));
    assert_true(stall_update(&stall, 7000001, false, 300000));
    assert_false(stall.is_stalled);
}

static void a_log_job_is_no_stall_within_the_election_timeout(void **state)
{
    (void)state;
    struct stall stall = {0};
    assert_false(stall_update(&stall, 5000000, false, 3000000));
    assert_false(stall_update(&stall, 8000000, true, 3000000));
    assert_true(stall_update(&stall, 8000001, true, 3000000));
    assert_true(stall.is_stalled);
}

/* ---- effects in a group of three nodes ---- */

struct world {
    struct trio trio;
    struct log log;
    struct health *health[TRIO_MAX];
    struct health_limits limits;
};

static struct world *world_new(void)
{
    struct world *world = mem_zero(sizeof(*world));
    assert_true(log_init(&world->log, LOG_LEVEL_WARNING, "/dev/null"));
    trio_init(&world->trio, 3);
    for (size_t i = 0; i < 3; i++) {
        struct trio_side *side = &world->trio.sides[i];
        struct health_options options = {.disk = side->disk, .log = &world->log, .dir = "/"};
        world->health[i] = health_new(&options);
        struct health_subjects subjects = {&side->replicas, side->wal, side->store_worker, NULL};
        health_begin_watching(world->health[i], &subjects);
    }
    return world;
}

static void world_free(struct world *world)
{
    trio_fini(&world->trio);
    for (size_t i = 0; i < 3; i++)
        health_free(world->health[i]);
    log_fini(&world->log);
    mem_free(world);
}

static void turns(struct world *world, int count)
{
    for (; count > 0; count--) {
        trio_turns(&world->trio, 1);
        for (size_t i = 0; i < 3; i++) {
            if (!world->trio.sides[i].holds_wal)
                health_record_log_progress(world->health[i]);
            (void)health_step(world->health[i], world->trio.boot_us);
        }
    }
}

static void a_leader_with_a_stalled_disk_is_replaced_and_does_not_campaign(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    turns(world, 20);
    leader->holds_wal = true;
    (void)trio_propose(&world->trio, leader);
    turns(world, 90);
    assert_true(shard_may_execute(leader->shard));
    turns(world, 60);
    assert_false(shard_may_execute(leader->shard));
    assert_true(leader->shard->is_not_electable);
    struct trio_side *successor = trio_serve(&world->trio);
    assert_ptr_not_equal(successor, leader);
    leader->holds_wal = false;
    turns(world, 5);
    assert_false(leader->shard->is_not_electable);
    world_free(world);
}

static void count_lost_majorities(void *context, enum log_level level, const char *format,
                                  va_list args)
{
    (void)level;
    (void)args;
    *(int *)context += strstr(format, "no majority") != NULL && strstr(format, "recover") != NULL;
}

/* The node is the only voter of shard 0, and has no link to the two other voters of shard 1. */
static void a_lost_majority_of_another_shard_than_the_first_is_reported_once(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio *single = mem_zero(sizeof(*single));
    struct health *health = world->health[0];
    struct buf error = {0};
    int count = 0;
    struct log_listener listener = {count_lost_majorities, &count};
    struct peers_options options = {.log = &world->log,
                                    .node = 1,
                                    .store_id = 71,
                                    .incarnation = 1,
                                    .tick_us = 1,
                                    .silent_us = 2};
    trio_init(single, 1);
    struct replicas replicas = {.shard_count = 2,
                                .by_id = {single->sides[0].shard, world->trio.sides[0].shard}};
    health->subjects.replicas = &replicas;
    assert_true(peers_open(&health->subjects.peers, &options, 1, &error));
    log_set_listener(&world->log, &listener);
    for (int step = 1; step <= 50; step++) {
        health->now_us += 100000;
        contact_step(health);
        assert_int_equal(count, step > 11);
        assert_int_equal(health_has_majority_in_all_shards(health), step <= 11);
    }
    assert_true(health_has_majority(health));
    peers_close(health->subjects.peers);
    trio_fini(single);
    mem_free(single);
    world_free(world);
}

static void damaged_rows_of_a_leader_are_discarded_after_its_leadership(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct trio_side *leader = trio_serve(&world->trio);
    (void)trio_propose(&world->trio, leader);
    turns(world, 30);
    trio_read_damaged_rows(leader);
    turns(world, 1);
    assert_true(shard_is_transferring(leader->shard));
    assert_false(shard_has_lost_rows(leader->shard));
    turns(world, 50);
    assert_true(shard_has_lost_rows(leader->shard));
    assert_ptr_not_equal(trio_serve(&world->trio), leader);
    world_free(world);
}

static void damaged_rows_of_a_single_node_are_kept(void **state)
{
    (void)state;
    struct world *world = mem_zero(sizeof(*world));
    assert_true(log_init(&world->log, LOG_LEVEL_WARNING, "/dev/null"));
    trio_init(&world->trio, 1);
    struct trio_side *side = trio_serve(&world->trio);
    struct health_options options = {.disk = side->disk, .log = &world->log, .dir = "/"};
    struct health *health = health_new(&options);
    struct health_subjects subjects = {&side->replicas, side->wal, side->store_worker, NULL};
    health_begin_watching(health, &subjects);
    trio_read_damaged_rows(side);
    assert_true(health_step(health, world->trio.boot_us));
    assert_true(shard_may_execute(side->shard));
    assert_false(shard_has_lost_rows(side->shard));
    trio_fini(&world->trio);
    health_free(health);
    log_fini(&world->log);
    mem_free(world);
}

static void writes_are_refused_on_a_full_disk_and_accepted_when_there_is_space(void **state)
{
    (void)state;
    struct world *world = world_new();
    struct health_limits limits = {.disk_reserve = 8 * MIB, .segment_size = MIB};
    struct disk *disk = world->trio.sides[0].disk;
    uint64_t now_us = world->trio.boot_us;
    assert_true(health_check_disk_space(world->health[0], now_us, &limits, false));
    assert_null(health_refusal_text(world->health[0]));
    assert_int_equal(health_deletes_max(world->health[0]), 0);
    sim_disk_set_capacity(disk, sim_disk_used(disk) + 4 * MIB);
    assert_false(health_check_disk_space(world->health[0], now_us + 99999, &limits, false));
    assert_true(health_check_disk_space(world->health[0], now_us + 100000, &limits, false));
    assert_memory_equal(health_refusal_text(world->health[0]), "MISCONF ", 8);
    assert_int_equal(health_disk_free(world->health[0]), 4 * MIB);
    assert_false(health_lacks_flush_space(world->health[0], 0));
    sim_disk_set_capacity(disk, sim_disk_used(disk) + 100);
    assert_true(health_check_disk_space(world->health[0], now_us + 200000, &limits, false));
    assert_true(health_lacks_flush_space(world->health[0], 0));
    sim_disk_set_capacity(disk, UINT64_MAX);
    assert_true(health_check_disk_space(world->health[0], now_us + 300000, &limits, false));
    assert_null(health_refusal_text(world->health[0]));
    world_free(world);
}

static const struct health_limits NO_RESERVE = {.segment_size = TRIO_SEGMENT_SIZE};

/* Fills 40 segments of a log with entries of another shard, and then compacts them. */
static struct world *world_with_spare_files(void)
{
    struct world *world = world_new();
    struct trio_side *side = &world->trio.sides[0];
    for (uint64_t index = 1; index <= 40; index++) {
        struct entry *entry = entry_new(ENTRY_ROWS, mem_zero(8000), 8000);
        entry->index = index;
        entry->term = 1;
        wal_append(side->wal, TRIO_OTHER_GROUP, entry);
        entry_release(entry);
        turns(world, 2);
    }
    struct wal_position last = {.index = 40, .term = 1};
    wal_put_flushed_index(side->wal, TRIO_OTHER_GROUP, last, (struct bytes){0});
    wal_put_base(side->wal, TRIO_OTHER_GROUP, last);
    side->wants_flush = true;
    turns(world, 100);
    assert_true(wal_spares_size(side->wal) >= 30 * TRIO_SEGMENT_SIZE);
    return world;
}

static void the_log_gives_its_spare_files_back_when_a_flush_needs_the_space(void **state)
{
    (void)state;
    struct world *world = world_with_spare_files();
    struct trio_side *side = &world->trio.sides[0];
    /* A flush needs more than 1 MiB. */
    sim_disk_set_capacity(side->disk, sim_disk_used(side->disk) + MIB - 4096);
    assert_true(health_check_disk_space(world->health[0], world->trio.boot_us, &NO_RESERVE, false));
    assert_true(health_lacks_flush_space(world->health[0], 0));
    turns(world, 100);
    assert_int_equal(wal_spares_size(side->wal), 2 * TRIO_SEGMENT_SIZE);
    assert_true(health_check_disk_space(world->health[0], world->trio.boot_us, &NO_RESERVE, false));
    assert_null(health_refusal_text(world->health[0]));
    world_free(world);
}

/* With a quota, LevelDB can find the disk full although it has free space. */
static void the_log_gives_its_spare_files_back_when_leveldb_finds_the_disk_full(void **state)
{
    (void)state;
    struct world *world = world_with_spare_files();
    struct trio_side *side = &world->trio.sides[0];
    kv_memory_fail(side->kv, KV_MEMORY_FAULT_WRITE_FULL, true);
    trio_propose(&world->trio, trio_serve(&world->trio));
    turns(world, 100);
    assert_true(health_check_disk_space(world->health[0], world->trio.boot_us, &NO_RESERVE, false));
    assert_non_null(health_refusal_text(world->health[0]));
    turns(world, 100);
    assert_int_equal(wal_spares_size(side->wal), 2 * TRIO_SEGMENT_SIZE);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(writes_are_refused_below_the_reserve_and_accepted_an_eighth_above_it),
        cmocka_unit_test(a_full_log_or_store_refuses_writes_whatever_is_free),
        cmocka_unit_test(the_ballast_is_a_twelfth_of_the_disk_within_bounds),
        cmocka_unit_test(a_log_job_of_more_than_a_second_is_a_stall_until_it_completes),
        cmocka_unit_test(a_log_job_is_no_stall_within_the_election_timeout),
        cmocka_unit_test(a_leader_with_a_stalled_disk_is_replaced_and_does_not_campaign),
        cmocka_unit_test(a_lost_majority_of_another_shard_than_the_first_is_reported_once),
        cmocka_unit_test(damaged_rows_of_a_leader_are_discarded_after_its_leadership),
        cmocka_unit_test(damaged_rows_of_a_single_node_are_kept),
        cmocka_unit_test(writes_are_refused_on_a_full_disk_and_accepted_when_there_is_space),
        cmocka_unit_test(the_log_gives_its_spare_files_back_when_a_flush_needs_the_space),
        cmocka_unit_test(the_log_gives_its_spare_files_back_when_leveldb_finds_the_disk_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
