#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "keyspace/slot.h"

static uint16_t slot(const char *key)
{
    return slot_of_key(NULL, bytes_of_string(key));
}

/* The CRC16 of "123456789" is from the specification of Redis Cluster. The slots of foo and bar are
 * those that redis-cli prints. */
static void slots_are_those_of_redis_cluster(void **state)
{
    (void)state;
    assert_int_equal(slot("123456789"), 0x31c3 % SLOT_COUNT);
    assert_int_equal(slot("foo"), 12182);
    assert_int_equal(slot("bar"), 5061);
    assert_int_equal(slot(""), 0);
    assert_int_equal(slot_of_key(NULL, bytes_of(NULL, 0)), 0);
}

static void only_the_first_tag_that_is_not_empty_counts(void **state)
{
    (void)state;
    assert_int_equal(slot("{user1000}.following"), slot("user1000"));
    assert_int_equal(slot("{user1000}.followers"), slot("user1000"));
    assert_int_equal(slot("foo{bar}{zap}"), slot("bar"));
    assert_int_equal(slot("foo{{bar}}zap"), slot("{bar"));
    assert_int_equal(slot("}{a}"), slot("a"));
    /* The first hash tag is empty, so the whole key is hashed. */
    assert_int_not_equal(slot("foo{}{bar}"), slot("bar"));
    assert_int_not_equal(slot("{bar"), slot("bar"));
    assert_int_not_equal(slot("bar}"), slot("bar"));
    assert_int_not_equal(slot("{"), slot(""));
    assert_int_equal(slot_of_key(NULL, bytes_of("a{b\0c}d", 7)),
                     slot_of_key(NULL, bytes_of("b\0c", 3)));
}

static void every_slot_has_a_tag(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < SLOT_COUNT; i++) {
        char key[SLOT_TAG_SIZE + 4] = "a{";
        slot_write_tag((uint16_t)i, key + 2);
        key[SLOT_TAG_SIZE + 2] = '}';
        assert_int_equal(slot(key), i);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(slots_are_those_of_redis_cluster),
        cmocka_unit_test(only_the_first_tag_that_is_not_empty_counts),
        cmocka_unit_test(every_slot_has_a_tag),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
