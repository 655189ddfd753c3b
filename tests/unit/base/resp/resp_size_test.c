#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/util/buf.h"
#include "base/resp/resp_size.h"

static const char *const REPLIES[] = {
    "+OK\r\n",
    "-ERR no\r\n",
    ":12\r\n",
    "$-1\r\n",
    "$0\r\n\r\n",
    "$4\r\na\r\nb\r\n",
    "*-1\r\n",
    "*0\r\n",
    "*2\r\n*1\r\n:1\r\n$1\r\nx\r\n",
    "_\r\n",
    "#t\r\n",
    ",1.5\r\n",
    "=7\r\ntxt:abc\r\n",
    "%1\r\n+a\r\n~2\r\n:1\r\n:2\r\n",
    "|1\r\n+a\r\n+b\r\n:3\r\n",
};

static void each_reply_ends_where_the_next_one_begins(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(REPLIES) / sizeof(*REPLIES); i++) {
        struct buf bytes = {0};
        size_t size = strlen(REPLIES[i]);
        buf_append_string(&bytes, REPLIES[i]);
        buf_append_string(&bytes, ":1\r\n");
        assert_int_equal(resp_reply_size(buf_bytes(&bytes)), size);
        for (size_t part = 0; part < size; part++)
            assert_int_equal(resp_reply_size(bytes_of(bytes.data, part)), 0);
        buf_free(&bytes);
    }
}

static void invalid_replies_have_no_size(void **state)
{
    (void)state;
    assert_int_equal(resp_reply_size(BYTES_LITERAL("$9223372036854775807\r\nx")), 0);
    assert_int_equal(resp_reply_size(BYTES_LITERAL("*9223372036854775807\r\n:1\r\n")), 0);
    assert_int_equal(resp_reply_size(BYTES_LITERAL("+a\rb\r\n")), 0);
    assert_int_equal(resp_reply_size(BYTES_LITERAL("\r\n")), 0);
}

static void only_arrays_with_elements_have_an_array_head(void **state)
{
    (void)state;
    size_t count;
    assert_int_equal(resp_array_head_size(BYTES_LITERAL("*12\r\n:1\r\n"), &count), 5);
    assert_int_equal(count, 12);
    assert_int_equal(resp_array_head_size(BYTES_LITERAL("*-1\r\n"), &count), 0);
    assert_int_equal(resp_array_head_size(BYTES_LITERAL("-ERR\r\n"), &count), 0);
    assert_int_equal(resp_array_head_size(BYTES_LITERAL(""), &count), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_reply_ends_where_the_next_one_begins),
        cmocka_unit_test(invalid_replies_have_no_size),
        cmocka_unit_test(only_arrays_with_elements_have_an_array_head),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
