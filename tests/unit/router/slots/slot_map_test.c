#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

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

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_slot_has_the_owner_whose_range_contains_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
