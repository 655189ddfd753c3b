#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/slot.h"
#include "base/codec/slot_rules.h"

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

static void the_longest_prefix_decides_which_words_are_hashed(void **state)
{
    (void)state;
    static const char *const cases[][2] = {
        {"a:b:c", "a:b"}, {"a:b", "a:b"}, {"a:b:", "a:b"},   {"a:", "a:"},
        {"a", "a"},       {"a:::", "a:"}, {"a:b:{t}", "t"},  {"a:x:1:2:3", "a:x:1"},
        {"pq", "p"},      {"", ""},       {"a:b:{}", "a:b"}, {"A:b:c", "A:b:c"},
    };
    struct slot_rules rules;
    assert_true(slot_rules_decode(BYTES_LITERAL("0 a: 2 p 0 a:x: 3"), &rules));
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        assert_int_equal(slot_of_key(&rules, bytes_of_string(cases[i][0])), slot(cases[i][1]));
}

static void rules_have_one_text_and_limits(void **state)
{
    (void)state;
    struct slot_rules rules;
    struct buf text = {0};
    assert_true(slot_rules_decode(BYTES_LITERAL("1 b 16  a 0 cc 1"), &rules));
    slot_rules_append(&text, &rules);
    assert_true(bytes_equal(buf_bytes(&text), BYTES_LITERAL("1 cc 1 a 0 b 16")));
    static const char *const invalid[] = {"", "2", "1 a", "1 a 17", "1 a -1", "1 a\t 1", "1 } 1"};
    for (size_t i = 0; i < COUNT_OF(invalid); i++)
        assert_false(slot_rules_decode(bytes_of_string(invalid[i]), &rules));
    buf_clear(&text);
    buf_append_string(&text, "0");
    for (int count = 1; count <= KEY_GROUPS_MAX + 1; count++) {
        buf_printf(&text, " %0*d 1", KEY_GROUP_PREFIX_MAX, count);
        assert_int_equal(slot_rules_decode(buf_bytes(&text), &rules), count <= KEY_GROUPS_MAX);
    }
    buf_clear(&text);
    buf_printf(&text, "0 %0*d 1", KEY_GROUP_PREFIX_MAX + 1, 0);
    assert_false(slot_rules_decode(buf_bytes(&text), &rules));
    buf_free(&text);
}

static void a_group_is_found_however_short_its_prefix_is(void **state)
{
    (void)state;
    struct slot_rules rules = {0};
    assert_null(slot_rules_add_groups(&rules, BYTES_LITERAL("ab 0")));
    assert_int_equal(slot_of_key(&rules, BYTES_LITERAL("abc")),
                     slot_of_key(NULL, BYTES_LITERAL("ab")));
    assert_int_equal(slot_of_key(&rules, BYTES_LITERAL("xy")),
                     slot_of_key(NULL, BYTES_LITERAL("xy")));
    assert_null(slot_rules_add_groups(&rules, BYTES_LITERAL("x 0")));
    assert_int_equal(slot_of_key(&rules, BYTES_LITERAL("xy")),
                     slot_of_key(NULL, BYTES_LITERAL("x")));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_group_is_found_however_short_its_prefix_is),
        cmocka_unit_test(slots_are_those_of_redis_cluster),
        cmocka_unit_test(only_the_first_tag_that_is_not_empty_counts),
        cmocka_unit_test(every_slot_has_a_tag),
        cmocka_unit_test(the_longest_prefix_decides_which_words_are_hashed),
        cmocka_unit_test(rules_have_one_text_and_limits),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
