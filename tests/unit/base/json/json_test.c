#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/util/utf8.h"
#include "base/json/json_reader.h"
#include "base/json/json_writer.h"

struct fixture {
    struct json_document document;
    struct buf unescaped, out;
    size_t end;
};

static int set_up(void **state)
{
    *state = test_calloc(1, sizeof(struct fixture));
    return 0;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    json_document_free(&f->document);
    buf_free(&f->unescaped);
    buf_free(&f->out);
    test_free(f);
    return 0;
}

static enum json_err read_text(struct fixture *f, const char *json)
{
    const struct json_limits limits = {.values_max = 6, .depth_max = 3};
    buf_clear(&f->unescaped);
    return json_read(&f->document, bytes_of_string(json), limits, &f->unescaped, &f->end);
}

static void expect_output(struct fixture *f, const char *expected)
{
    buf_append_u8(&f->out, 0);
    assert_string_equal((const char *)f->out.data, expected);
    buf_clear(&f->out);
}

static void valid_json_is_written_again_without_white_space(void **state)
{
    static const char *const PAIRS[][2] = {
        {" { \"b\" :\t[ 1 , {} ] ,\r\n\"a\" : null } ", "{\"b\":[1,{}],\"a\":null}"},
        {"[true,false,[]]", "[true,false,[]]"},
        {"[-0,1.50,1E+400,123456789012345678901]", "[-0,1.50,1E+400,123456789012345678901]"},
        {"{\"a\\u0000b\":1,\"a\\u0000b\":2}", "{\"a\\u0000b\":1,\"a\\u0000b\":2}"},
        {"\"\\\"\\\\\\/\\b\\f\\n\\r\\t\\u001F\"", "\"\\\"\\\\/\\b\\f\\n\\r\\t\\u001f\""},
        {"\"\\u0041\\u00e9\\u20AC\\ud83d\\ude00\"", "\"A\xc3\xa9\xe2\x82\xac\xf0\x9f\x98\x80\""},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(PAIRS); i++) {
        assert_int_equal(read_text(f, PAIRS[i][0]), JSON_OK);
        json_append_value(&f->out, &f->document, &f->document.values[0]);
        expect_output(f, PAIRS[i][1]);
    }
}

static void other_text_is_refused_at_its_first_wrong_byte(void **state)
{
    static const struct {
        const char *text;
        size_t end;
    } INVALID[] = {
        {"", 0},      {" ", 1},   {"{", 1},          {"{}x", 2},     {"[1,]", 3},
        {"[1 2]", 3}, {"[1}", 2}, {"{\"a\":1,}", 7}, {"{\"a\"}", 4}, {"{a:1}", 1},
        {"'a'", 0},   {"\"a", 2}, {"\"\n\"", 1},     {"\"\\x\"", 2}, {"\"\\u12g4\"", 5},
        {"01", 1},    {"1.", 2},  {".5", 0},         {"1e", 2},      {"+1", 0},
        {"-", 1},     {"NaN", 0}, {"True", 0},       {"/**/1", 0},
    };
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(INVALID); i++) {
        assert_int_equal(read_text(f, INVALID[i].text), JSON_INVALID);
        assert_int_equal(f->end, INVALID[i].end);
    }
}

static void values_and_levels_are_accepted_up_to_their_limits(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(read_text(f, "[1,2,3,4,5]"), JSON_OK);
    assert_int_equal(read_text(f, "[1,2,3,4,[6]]"), JSON_OK);
    assert_int_equal(read_text(f, "[1,2,3,4,[6],7]"), JSON_TOO_MANY_VALUES);
    assert_int_equal(read_text(f, "[[1]]"), JSON_OK);
    assert_int_equal(read_text(f, "[{\"a\":[1]}]"), JSON_OK);
    assert_int_equal(read_text(f, "[{\"a\":[[]]}]"), JSON_TOO_DEEP);
}

static void the_first_member_that_is_not_null_is_found(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(read_text(f, "{\"n\":null,\"a\":null,\"\\u0061\":\"x\",\"a\":2}"), JSON_OK);
    const struct json_value *root = &f->document.values[0];
    const struct json_value *found = json_find_child(&f->document, root, "a");
    assert_int_equal(found->kind, JSON_STRING);
    assert_true(bytes_equal(found->text, BYTES_LITERAL("x")));
    assert_null(json_find_child(&f->document, root, "n"));
    assert_null(json_find_child(&f->document, found, "a"));
}

static void a_lone_surrogate_stays_visible_as_invalid_utf8(void **state)
{
    struct fixture *f = *state;
    assert_int_equal(read_text(f, "\"\\ud83d\\u0041\""), JSON_OK);
    assert_true(bytes_equal(f->document.values[0].text, BYTES_LITERAL("\xed\xa0\xbd\x41")));
    assert_int_equal(utf8_character_size(f->document.values[0].text), 0);
}

static void each_byte_that_is_not_utf8_is_replaced(void **state)
{
    static const char *const INVALID[] = {"\x80",
                                          "\xc0\xaf",
                                          "\xe0\x9f\xbf",
                                          "\xed\xa0\x80",
                                          "\xf0\x8f\xbf\xbf",
                                          "\xf4\x90\x80\x80",
                                          "\xe2\x82",
                                          "\xff"};
    struct fixture *f = *state;
    for (size_t i = 0; i < COUNT_OF(INVALID); i++) {
        json_append_escaped(&f->out, bytes_of_string(INVALID[i]));
        assert_int_equal(f->out.size, 3 * strlen(INVALID[i]));
        for (size_t at = 0; at < f->out.size; at += 3)
            assert_memory_equal(f->out.data + at, UTF8_REPLACEMENT, 3);
        buf_clear(&f->out);
    }
    json_append_escaped(&f->out, BYTES_LITERAL("eight <&> bytes \xef\xbf\xbf\xf4\x8f\xbf\xbf\""));
    expect_output(f, "eight <&> bytes \xef\xbf\xbf\xf4\x8f\xbf\xbf\\\"");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(valid_json_is_written_again_without_white_space),
        TEST(other_text_is_refused_at_its_first_wrong_byte),
        TEST(values_and_levels_are_accepted_up_to_their_limits),
        TEST(the_first_member_that_is_not_null_is_found),
        TEST(a_lone_surrogate_stays_visible_as_invalid_utf8),
        TEST(each_byte_that_is_not_utf8_is_replaced),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
