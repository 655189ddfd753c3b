/* The notation of commands/core/syntax.h. command_golden_test.c parses the lines of all rows. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/buf.h"
#include "commands/core/syntax.h"

static void describe(const struct argument *argument, struct buf *out);

static void describe_parts(const struct argument *group, struct buf *out)
{
    for (size_t i = 0; i < group->part_count; i++) {
        buf_append_string(out, i == 0 ? "" : ", ");
        describe(&group->parts[i], out);
    }
}

/* Appends 'TOKEN' name:type#spec(parts)@since, and ? * ! for the three flags. */
static void describe(const struct argument *argument, struct buf *out)
{
    if (argument->token.data != NULL)
        buf_printf(out, "'%.*s' ", (int)argument->token.size, argument->token.data);
    buf_printf(out, "%.*s:%s", (int)argument->name.size, argument->name.data,
               syntax_type_name(argument->type));
    if (argument->type == ARG_KEY)
        buf_printf(out, "#%d", argument->key_spec);
    if (argument->parts != NULL) {
        buf_append_string(out, "(");
        describe_parts(argument, out);
        buf_append_string(out, ")");
    }
    if (argument->since.data != NULL)
        buf_printf(out, "@%.*s", (int)argument->since.size, argument->since.data);
    buf_append_string(out, (argument->flags & ARG_OPTIONAL) != 0 ? "?" : "");
    buf_append_string(out, (argument->flags & ARG_MULTIPLE) != 0 ? "*" : "");
    buf_append_string(out, (argument->flags & ARG_MULTIPLE_TOKEN) != 0 ? "!" : "");
}

static void expect_tree(const char *line, const char *expected)
{
    struct syntax syntax;
    struct buf out = {0};
    assert_true(syntax_parse(&syntax, line));
    describe_parts(syntax.root, &out);
    buf_append_u8(&out, 0);
    assert_string_equal((const char *)out.data, expected);
    buf_free(&out);
}

static void expect_error(const char *line, size_t column, const char *error)
{
    struct syntax syntax;
    assert_false(syntax_parse(&syntax, line));
    assert_string_equal(syntax.error, error);
    assert_int_equal(syntax.error_column, column);
}

static void the_type_of_a_value_follows_from_its_name_or_suffix(void **state)
{
    (void)state;
    expect_tree("value count start:double", "value:string, count:integer, start:double");
    expect_tree("key:string at:unix-time", "key:string, at:unix-time");
}

static void keys_use_the_key_specs_in_their_order(void **state)
{
    (void)state;
    expect_tree("source a new:key", "source:key#0, a:string, new:key#1");
    expect_tree("key other:key#0", "key:key#0, other:key#0");
}

static void a_keyword_takes_the_operands_that_follow_it(void **state)
{
    (void)state;
    expect_tree("A B b", "'A' A:pure-token, 'B' b:string");
    expect_tree("A a b [c]", "'A' A:block(a:string, b:string), c:string?");
    expect_tree("A <a | b>", "'A' A:oneof(a:string, b:string)");
    expect_tree("A <B b>", "'A' A:block('B' b:string)");
    expect_tree("A <[a]>", "'A' A:block(a:string?)");
    expect_tree("* \"\"", "'*' *:pure-token, '' \"\":pure-token");
}

static void brackets_make_a_group_only_of_several_arguments(void **state)
{
    (void)state;
    expect_tree("[a] <b>", "a:string?, b:string");
    expect_tree("[a [b]]", "a:block(a:string, b:string?)?");
    expect_tree("[A a | b c]", "A:oneof('A' a:string, b:block(b:string, c:string))?");
}

static void a_repetition_covers_the_words_that_it_names(void **state)
{
    (void)state;
    expect_tree("key [key ...] a", "key:key#0*, a:string");
    expect_tree("a b c [b c ...]", "a:string, b:block(b:string, c:string)*");
    expect_tree("[A a [a ...]]", "'A' a:string?*");
    expect_tree("[A a [A a ...]]", "'A' a:string?*!");
    expect_tree("A a b [b ...]", "'A' A:block(a:string, b:string*)");
    expect_tree("a <b | c> [...]", "a:string, b:oneof(b:string, c:string)*");
    expect_tree("<A a [a ...]> [...]", "A:block('A' a:string*)*");
}

static void a_version_belongs_to_the_argument_of_its_word_or_bracket(void **state)
{
    (void)state;
    expect_tree("a@1.2 [b | c]@3", "a:string@1.2, b:oneof(b:string, c:string)@3?");
    expect_tree("A@4.0.7 a b", "'A' A:block(a:string, b:string)@4.0.7");
}

static void a_mistake_is_reported_with_its_column(void **state)
{
    (void)state;
    const char *words = "expected the preceding words again, without suffixes";
    expect_error("", 1, "expected an argument");
    expect_error("a [b | ]", 8, "expected an argument");
    expect_error("a ...", 3, "expected an argument");
    expect_error("A:integer", 2, "expected an argument");
    expect_error("a#1", 2, "expected an argument");
    expect_error("a [b", 5, "expected ]");
    expect_error("<a]", 3, "expected >");
    expect_error("a | b", 3, "expected an opening bracket before this character");
    expect_error("a:int", 3, "unknown type");
    expect_error("a:block", 3, "unknown type");
    expect_error("key#", 5, "expected the index of a key spec");
    expect_error("a@ b", 3, "expected a version");
    expect_error("a [b ...]", 3, words);
    expect_error("a [a b ...]", 3, words);
    expect_error("a:double [a:double ...]", 10, words);
}

static void a_tree_has_a_limit_that_includes_its_root(void **state)
{
    (void)state;
    char line[2 * (SYNTAX_ARGUMENTS_MAX + 1) + 1] = {0};
    for (size_t count = 1; count <= SYNTAX_ARGUMENTS_MAX + 1; count++) {
        struct syntax syntax;
        line[2 * count - 2] = 'a';
        line[2 * count - 1] = ' ';
        assert_int_equal(syntax_parse(&syntax, line), count < SYNTAX_ARGUMENTS_MAX);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_type_of_a_value_follows_from_its_name_or_suffix),
        cmocka_unit_test(keys_use_the_key_specs_in_their_order),
        cmocka_unit_test(a_keyword_takes_the_operands_that_follow_it),
        cmocka_unit_test(brackets_make_a_group_only_of_several_arguments),
        cmocka_unit_test(a_repetition_covers_the_words_that_it_names),
        cmocka_unit_test(a_version_belongs_to_the_argument_of_its_word_or_bracket),
        cmocka_unit_test(a_mistake_is_reported_with_its_column),
        cmocka_unit_test(a_tree_has_a_limit_that_includes_its_root),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
