#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "router/slots/gather.h"
#include "router/slots/slot_map.h"

/* Each K row has its slot, so the owners in a new cluster are a part of the format on disk. */
static void each_slot_has_the_owner_whose_range_contains_it(void **state)
{
    (void)state;
    static const uint32_t COUNTS[] = {1, 2, 3, 7, 64, 1000, SHARD_SET_MAX};
    struct slot_map map;
    for (size_t i = 0; i < COUNT_OF(COUNTS); i++) {
        slot_map_init(&map, COUNTS[i], NULL);
        uint32_t slot = 0;
        for (uint32_t shard = 0; shard < COUNTS[i]; shard++) {
            struct slot_range range = slot_map_range(&map, shard);
            assert_int_equal(range.first, slot);
            assert_true(range.last >= range.first);
            for (; slot <= range.last; slot++) {
                assert_int_equal(slot_map_shard_of_slot(&map, (uint16_t)slot), shard);
                assert_int_equal(slot * COUNTS[i] / SLOT_COUNT, shard);
            }
        }
        assert_int_equal(slot, SLOT_COUNT);
    }
}

/* Shard 0 was split twice, so its slots are followed by those of the shards 2 and 1. */
static void split_twice(struct slot_map *map)
{
    slot_map_init(map, 1, NULL);
    slot_map_set_table(map,
                       &(struct slot_table){3, {{0, 99}, {5000, SLOT_COUNT - 1}, {100, 4999}}});
}

static void a_new_table_is_visited_in_the_order_of_its_slots(void **state)
{
    (void)state;
    static const uint32_t ORDER[] = {0, 2, 1};
    struct slot_map map;
    size_t count = 0;
    split_twice(&map);
    SLOT_MAP_FOR_EACH(&map, id) {
        assert_int_equal(id, ORDER[count++]);
        assert_int_equal(slot_map_shard_of_slot(&map, slot_map_range(&map, id).first), id);
        assert_int_equal(slot_map_shard_of_slot(&map, slot_map_range(&map, id).last), id);
    }
    assert_int_equal(count, slot_map_table(&map)->shard_count);
}

static void the_table_tells_when_each_shard_last_lost_slots(void **state)
{
    (void)state;
    enum { INITIAL_COUNT = 3 };
    static const uint32_t PARENTS[] = {1, 1, 3, 2, 4, 1, 6, 3};
    uint32_t versions[INITIAL_COUNT + COUNT_OF(PARENTS)] = {0};
    struct slot_map map;
    slot_map_init(&map, INITIAL_COUNT, NULL);
    for (size_t i = 0; i < COUNT_OF(PARENTS); i++) {
        struct slot_table table = *slot_map_table(&map);
        struct slot_range *parent = &table.ranges[PARENTS[i]];
        uint16_t middle = (uint16_t)((parent->first + parent->last) / 2);
        table.ranges[table.shard_count++] = (struct slot_range){middle + 1, parent->last};
        parent->last = middle;
        versions[PARENTS[i]] = table.shard_count;
        slot_map_set_table(&map, &table);
        for (uint32_t id = 0; id < table.shard_count; id++)
            assert_int_equal(slot_map_last_split_version(&map, id), versions[id]);
    }
}

/* Adds a reply of SCAN without keys. Returns whether the result is complete. */
static bool add_cursor(struct gather *gather, uint32_t shard, uint64_t slot)
{
    struct buf out = {0};
    struct reply reply = {.out = &out, .protocol = 2};
    reply_array(&reply, 2);
    reply_bulk_int(&reply, (int64_t)(slot << SCAN_CURSOR_HASH_BITS));
    reply_array(&reply, 0);
    bool is_complete = gather_add(gather, shard, buf_bytes(&out));
    buf_free(&out);
    return is_complete;
}

static struct gather begin_scan(const struct slot_map *map)
{
    return (struct gather){.plan = {.rule = GATHER_CURSORS,
                                    .count = 3,
                                    .shard_count = 3,
                                    .keys_wanted = 10,
                                    .slot_map = map}};
}

static void a_gathered_scan_follows_the_slots_and_not_the_ids(void **state)
{
    (void)state;
    struct slot_map map;
    split_twice(&map);
    struct gather gather = begin_scan(&map);
    assert_false(add_cursor(&gather, 0, 100));
    assert_int_equal(gather_plan_next(gather.plan, 0), 2);
    assert_false(add_cursor(&gather, 2, 5000));
    assert_int_equal(gather_plan_next(gather.plan, 2), 1);
    assert_true(add_cursor(&gather, 1, 0));
    gather_free(&gather);
}

static void a_gathered_scan_stops_at_the_cursor_of_a_leader_with_another_table(void **state)
{
    (void)state;
    static const uint64_t ENDS[] = {50, 5000};
    struct slot_map map;
    split_twice(&map);
    for (size_t i = 0; i < COUNT_OF(ENDS); i++) {
        struct gather gather = begin_scan(&map);
        assert_true(add_cursor(&gather, 0, ENDS[i]));
        assert_int_equal(gather.cursor, ENDS[i] << SCAN_CURSOR_HASH_BITS);
        gather_free(&gather);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_slot_has_the_owner_whose_range_contains_it),
        cmocka_unit_test(a_new_table_is_visited_in_the_order_of_its_slots),
        cmocka_unit_test(the_table_tells_when_each_shard_last_lost_slots),
        cmocka_unit_test(a_gathered_scan_follows_the_slots_and_not_the_ids),
        cmocka_unit_test(a_gathered_scan_stops_at_the_cursor_of_a_leader_with_another_table),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
