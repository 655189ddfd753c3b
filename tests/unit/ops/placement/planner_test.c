/* The orders of the planner are carried out on its view, until it has none. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/prng.h"
#include "ops/placement/planner.h"

#define GIB (UINT64_C(1) << 30)

enum { ROUNDS_MAX = 5000 };

static struct planner_view view;
static struct planner_plan plan;
static uint32_t addition_count;

static uint64_t bit(uint32_t at)
{
    return UINT64_C(1) << at;
}

/* Node `at` has the id at + 1. The first three nodes have all data. */
static void make_cluster(uint32_t node_count, uint32_t zone_count, uint64_t data_size)
{
    view = (struct planner_view){
        .replicas = 3, .shard_size_max = 16 * GIB, .shard_count = 2, .node_count = node_count};
    for (uint32_t at = 0; at < node_count; at++)
        view.nodes[at] = (struct planner_node){
            .id = at + 1, .zone = at % zone_count, .is_ready = true, .capacity = 1000 * GIB};
    view.shards[0] = (struct planner_shard){.has_leader = true};
    view.shards[1] = (struct planner_shard){
        .has_leader = true, .slots = {1, 16383}, .size = data_size, .members = 7, .voters = 7};
}

static uint64_t used_by(uint32_t at)
{
    uint64_t used = 0;
    for (uint32_t id = 1; id < view.shard_count; id++)
        used += (view.shards[id].members & bit(at)) != 0 ? view.shards[id].size : 0;
    return used;
}

static void carry_out(const struct planner_order *order)
{
    struct planner_shard *shard = &view.shards[order->shard];
    uint64_t node = bit((uint32_t)order->node - 1);
    assert_int_equal((shard->members & node) == 0, order->is_addition);
    addition_count += order->is_addition;
    shard->members ^= node;
    shard->voters &= shard->members;
    assert_true(__builtin_popcountll(shard->voters) >= 3);
}

static void split(void)
{
    struct planner_shard *parent = &view.shards[plan.split_shard];
    assert_in_range(plan.split_slot, parent->slots.first + 1U, parent->slots.last);
    parent->size /= 2;
    view.shards[view.shard_count] = *parent;
    view.shards[view.shard_count++].slots.first = plan.split_slot;
    parent->slots.last = (uint16_t)(plan.split_slot - 1);
}

/* A learner is promoted after one more round. Returns whether anything was to do. */
static bool run_round(void)
{
    for (uint32_t at = 0; at < view.node_count; at++) {
        assert_true(used_by(at) <= view.nodes[at].capacity);
        view.nodes[at].room = view.nodes[at].capacity - used_by(at);
    }
    planner_plan(&view, &plan);
    for (uint32_t id = 1; id < view.shard_count; id++)
        view.shards[id].voters = view.shards[id].members;
    for (uint32_t i = 0; i < plan.order_count; i++)
        carry_out(&plan.orders[i]);
    if (plan.splits)
        split();
    return plan.move_count > 0 || plan.is_waiting;
}

static void settle(void)
{
    addition_count = 0;
    for (int round = 0; run_round(); round++)
        assert_true(round < ROUNDS_MAX);
}

static void check_zones(uint32_t expected)
{
    for (uint32_t id = 1; id < view.shard_count; id++) {
        uint64_t zones = 0;
        for (uint32_t at = 0; at < view.node_count; at++)
            zones |= (view.shards[id].members & bit(at)) != 0 ? bit(view.nodes[at].zone) : 0;
        assert_int_equal(__builtin_popcountll(view.shards[id].members), 3);
        assert_int_equal(__builtin_popcountll(zones), expected);
    }
}

static void drawn_clusters_settle_with_their_replicas_in_different_zones(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    for (int run = 0; run < 20; run++) {
        uint32_t node_count = (uint32_t)prng_between(&prng, 3, 24);
        uint32_t zone_count = (uint32_t)prng_between(&prng, 1, node_count);
        make_cluster(node_count, zone_count, prng_below(&prng, 300) * GIB);
        for (uint32_t at = 0; at < node_count; at++)
            view.nodes[at].capacity *= prng_between(&prng, 1, 3);
        settle();
        assert_int_equal(plan.obstacle.kind, PLANNER_NO_OBSTACLE);
        assert_true(view.shard_count > node_count * PLANNER_SHARDS_PER_NODE);
        check_zones(zone_count < 3 ? zone_count : 3);
    }
}

static void a_new_node_receives_only_its_share_in_proportion_to_its_disk(void **state)
{
    (void)state;
    make_cluster(8, 8, 400 * GIB);
    settle();
    view.nodes[view.node_count++] =
        (struct planner_node){.id = 9, .zone = 8, .is_ready = true, .capacity = 2000 * GIB};
    settle();
    for (uint32_t at = 0; at < 8; at++)
        assert_in_range(used_by(at), 100 * GIB, 140 * GIB);
    assert_in_range(used_by(8), 200 * GIB, 280 * GIB);
    uint32_t held = 0;
    for (uint32_t id = 1; id < view.shard_count; id++)
        held += (view.shards[id].members & bit(8)) != 0;
    assert_in_range(addition_count, held, held + held / 2);
}

static void sizes_move_replicas_only_if_they_matter_to_the_disks(void **state)
{
    (void)state;
    enum { MIB = 1 << 20 };
    struct prng prng = prng_init(1);
    make_cluster(5, 5, 0);
    settle();
    for (int change = 0; change < 100; change++) {
        view.shards[prng_between(&prng, 1, view.shard_count - 1)].size = prng_below(&prng, 2 * MIB);
        settle();
        assert_int_equal(addition_count, 0);
    }
    view.shards[1].size = GIB;
    settle();
    assert_true(addition_count > 0);
}

static void small_disks_beside_a_large_one_share_their_data(void **state)
{
    (void)state;
    enum { MIB = 1 << 20, SMALL = 300 * MIB };
    make_cluster(5, 5, 0);
    for (uint32_t at = 1; at < view.node_count; at++)
        view.nodes[at].capacity = SMALL;
    settle();
    for (uint32_t id = 1; id < view.shard_count; id++)
        view.shards[id].size = (view.shards[id].members & bit(1)) != 0 ? 20 * MIB : 0;
    settle();
    for (uint32_t at = 1; at < view.node_count; at++)
        assert_in_range(used_by(at), SMALL / 5, SMALL / 2);
}

static void dead_nodes_are_replaced_unless_many_are_silent(void **state)
{
    (void)state;
    make_cluster(8, 8, 100 * GIB);
    settle();
    view.nodes[0].contact = PLANNER_DEAD;
    view.nodes[1].contact = view.nodes[2].contact = PLANNER_SILENT;
    settle();
    assert_int_equal(addition_count, 0);
    assert_int_equal(plan.obstacle.kind, PLANNER_MANY_SILENT);
    view.nodes[1].contact = view.nodes[2].contact = PLANNER_UP;
    settle();
    assert_int_equal(used_by(0), 0);
    check_zones(3);
}

static void only_missing_replicas_arrive_together(void **state)
{
    (void)state;
    make_cluster(4, 4, 100 * GIB);
    settle();
    view.nodes[0].is_leaving = true;
    planner_plan(&view, &plan);
    assert_int_equal(plan.order_count, 3);
    view.nodes[0].contact = PLANNER_DEAD;
    planner_plan(&view, &plan);
    assert_int_equal(plan.order_count, 3 * PLANNER_INCOMING_MAX);
}

/* The zones are 0 1 1 0 2 2. */
static void the_last_node_of_a_zone_stays_above_node_max_while_it_is_up(void **state)
{
    (void)state;
    make_cluster(6, 3, 100 * GIB);
    view.nodes[2].zone = 1;
    view.nodes[4].zone = 2;
    settle();
    view.nodes[3].exceeds_node_max = view.nodes[4].exceeds_node_max =
        view.nodes[5].exceeds_node_max = true;
    settle();
    assert_int_equal(plan.obstacle.kind, PLANNER_FEW_ZONES);
    assert_int_equal(plan.obstacle.node, 5);
    assert_int_equal(used_by(3) + used_by(5), 0);
    check_zones(3);
    view.nodes[4].contact = PLANNER_SILENT;
    settle();
    assert_int_equal(plan.obstacle.node, 6);
    check_zones(3);
    view.nodes[5].contact = PLANNER_SILENT;
    settle();
    assert_int_equal(plan.obstacle.kind, PLANNER_NO_OBSTACLE);
    assert_int_equal(used_by(4) + used_by(5), 0);
}

static void a_split_and_a_removal_need_room(void **state)
{
    (void)state;
    make_cluster(3, 3, 600 * GIB);
    settle();
    assert_int_equal(view.shard_count, 2);
    assert_int_equal(plan.obstacle.kind, PLANNER_NO_ROOM_FOR_SPLIT);
    make_cluster(4, 4, 300 * GIB);
    settle();
    assert_int_equal(planner_check_removal(&view, 3), PLANNER_NO_OBSTACLE);
    view.nodes[0].room = GIB;
    assert_int_equal(planner_check_removal(&view, 3), PLANNER_NO_ROOM_FOR_REPLICA);
    view.nodes[1].is_leaving = true;
    assert_int_equal(planner_check_removal(&view, 3), PLANNER_FEW_NODES);
}

static void only_a_small_shard_splits_again_before_its_sweep_ends(void **state)
{
    (void)state;
    make_cluster(3, 3, 10 * GIB);
    for (uint32_t at = 0; at < view.node_count; at++)
        view.nodes[at].room = 100 * GIB;
    view.shards[1].is_sweeping = true;
    planner_plan(&view, &plan);
    assert_true(plan.is_waiting && !plan.splits);
    view.shards[1].size = 1000;
    planner_plan(&view, &plan);
    assert_true(plan.splits && plan.split_shard == 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(drawn_clusters_settle_with_their_replicas_in_different_zones),
        cmocka_unit_test(a_new_node_receives_only_its_share_in_proportion_to_its_disk),
        cmocka_unit_test(sizes_move_replicas_only_if_they_matter_to_the_disks),
        cmocka_unit_test(small_disks_beside_a_large_one_share_their_data),
        cmocka_unit_test(dead_nodes_are_replaced_unless_many_are_silent),
        cmocka_unit_test(only_missing_replicas_arrive_together),
        cmocka_unit_test(the_last_node_of_a_zone_stays_above_node_max_while_it_is_up),
        cmocka_unit_test(a_split_and_a_removal_need_room),
        cmocka_unit_test(only_a_small_shard_splits_again_before_its_sweep_ends),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
