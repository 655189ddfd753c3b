#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/glob.h"
#include "base/util/mem.h"
#include "base/util/prng.h"

static bool match(const char *pattern, const char *text)
{
    return glob_match(bytes_of_string(pattern), bytes_of_string(text), false);
}

static void stars_and_question_marks_match_runs_and_bytes(void **state)
{
    (void)state;
    assert_true(match("*", "abc") && match("**", "a") && match("", ""));
    assert_true(match("h?llo", "hello") && match("h*llo", "hllo") && match("h*llo", "heeeello"));
    assert_true(match("a*b*c", "aXbXbXc") && match("*a*a*", "aa") && match("???", "abc"));
    assert_false(match("?", "") || match("", "a") || match("h?llo", "hllo") || match("??", "abc"));
    assert_false(match("a*b", "abc") || match("*aa*", "a") || match("a*b*c", "acb"));
}

static void the_empty_text_matches_only_the_empty_pattern(void **state)
{
    (void)state;
    assert_false(match("*", "") || match("**", ""));
    assert_true(glob_is_star(BYTES_LITERAL("*")));
    assert_false(glob_is_star(BYTES_LITERAL("**")) || glob_is_star(BYTES_LITERAL("")));
}

static void classes_match_one_byte(void **state)
{
    (void)state;
    assert_true(match("h[ae]llo", "hello") && match("h[a-c]llo", "hbllo"));
    assert_true(match("h[c-a]llo", "hbllo") && match("h[^e]llo", "hallo"));
    assert_true(match("[\\]]", "]") && match("[a\\-z]", "-") && match("[^]", "x"));
    assert_true(match("[-a]", "-") && match("[a", "a") && match("[abc", "c") && match("[^a", "b"));
    assert_false(match("h[ae]llo", "hillo") || match("h[^e]llo", "hello") || match("[]", "x"));
    assert_false(match("[a\\-z]", "b") || match("[a", "[a") || match("[", "[") || match("[a]", ""));
}

static void a_range_may_end_in_a_bracket_as_in_redis(void **state)
{
    (void)state;
    assert_true(match("[a-]", "^") && match("[a-]", "]") && match("[a-]", "a"));
    assert_false(match("[a-]", "-"));
    assert_true(match("[\\a-c]", "-") && match("[\\a-c]", "c"));
    assert_false(match("[\\a-c]", "b")); /* An escaped character does not start a range. */
}

static void backslash_takes_the_next_byte_as_it_is(void **state)
{
    (void)state;
    assert_true(match("\\*", "*") && match("a\\?c", "a?c") && match("\\\\", "\\"));
    assert_true(match("a\\", "a\\") && match("\\a", "a") && match("\\[a]", "[a]"));
    assert_false(match("\\*", "a") || match("a\\?c", "abc") || match("a\\", "a"));
}

static void case_is_folded_only_on_request(void **state)
{
    (void)state;
    assert_false(match("MAX*", "maxclients"));
    assert_true(glob_match(BYTES_LITERAL("MAX*"), BYTES_LITERAL("maxclients"), true));
    assert_true(glob_match(BYTES_LITERAL("m[A-C]x\\C?"), BYTES_LITERAL("MAXcl"), true));
    assert_true(glob_match(BYTES_LITERAL("[^a]"), BYTES_LITERAL("B"), true));
    assert_false(glob_match(BYTES_LITERAL("[^a]"), BYTES_LITERAL("A"), true));
    assert_false(glob_match(BYTES_LITERAL("\xe4"), BYTES_LITERAL("\xc4"), true));
}

static void zero_bytes_are_bytes(void **state)
{
    (void)state;
    assert_true(glob_match(BYTES_LITERAL("a\0*"), BYTES_LITERAL("a\0b\0"), false));
    assert_false(glob_match(BYTES_LITERAL("a\0b"), BYTES_LITERAL("a"), false));
    assert_true(glob_match(bytes_of(NULL, 0), bytes_of(NULL, 0), false));
}

/* A second implementation of the rules, as simple as possible. Its run time is exponential, so it
 * is only used for short patterns. */
static bool model_class(const uint8_t *p, size_t n, size_t *used, uint8_t c)
{
    size_t i = 1;
    bool is_negated = i < n && p[i] == '^';
    bool hit = false;
    for (i += is_negated; i < n && p[i] != ']'; i++) {
        if (p[i] == '\\' && i + 1 < n) {
            i++;
            hit = hit || p[i] == c;
        } else if (i + 2 < n && p[i + 1] == '-') {
            uint8_t low = p[i] < p[i + 2] ? p[i] : p[i + 2];
            uint8_t high = p[i] < p[i + 2] ? p[i + 2] : p[i];
            hit = hit || (c >= low && c <= high);
            i += 2;
        } else {
            hit = hit || p[i] == c;
        }
    }
    *used = i < n ? i + 1 : n;
    return is_negated ? !hit : hit;
}

static bool model_rest(const uint8_t *p, size_t n, const uint8_t *t, size_t m)
{
    if (n == 0)
        return m == 0;
    if (p[0] == '*')
        return model_rest(p + 1, n - 1, t, m) || (m > 0 && model_rest(p, n, t + 1, m - 1));
    if (m == 0)
        return false;
    size_t used = 1;
    bool hit = p[0] == '?' || p[0] == t[0];
    if (p[0] == '[') {
        hit = model_class(p, n, &used, t[0]);
    } else if (p[0] == '\\' && n > 1) {
        used = 2;
        hit = p[1] == t[0];
    }
    return hit && model_rest(p + used, n - used, t + 1, m - 1);
}

static bool model(const uint8_t *p, size_t n, const uint8_t *t, size_t m)
{
    return m == 0 ? n == 0 : model_rest(p, n, t, m);
}

static void random_patterns_agree_with_the_plain_model(void **state)
{
    (void)state;
    static const uint8_t letters[] = "ab*?[]^-\\c";
    struct prng prng = prng_init(7);
    int matches = 0;
    for (int round = 0; round < 200000; round++) {
        uint8_t pattern[9];
        uint8_t text[9];
        size_t n = (size_t)prng_below(&prng, sizeof(pattern) + 1);
        size_t m = (size_t)prng_below(&prng, sizeof(text) + 1);
        for (size_t i = 0; i < n; i++)
            pattern[i] = letters[prng_below(&prng, sizeof(letters) - 1)];
        for (size_t i = 0; i < m; i++)
            text[i] = letters[prng_chance(&prng, 800000) ? prng_below(&prng, 2)
                                                         : prng_below(&prng, sizeof(letters) - 1)];
        bool expected = model(pattern, n, text, m);
        matches += expected;
        if (glob_match(bytes_of(pattern, n), bytes_of(text, m), false) != expected)
            fail_msg("%.*s against %.*s", (int)n, (const char *)pattern, (int)m,
                     (const char *)text);
    }
    assert_true(matches > 5000);
}

static void many_stars_do_not_take_exponential_time(void **state)
{
    (void)state;
    uint8_t pattern[400];
    uint8_t text[20000];
    memset(text, 'a', sizeof(text));
    for (size_t i = 0; i < sizeof(pattern); i++)
        pattern[i] = i % 2 == 0 ? '*' : 'a';
    pattern[sizeof(pattern) - 1] = 'b';
    assert_false(
        glob_match(bytes_of(pattern, sizeof(pattern)), bytes_of(text, sizeof(text)), false));
}

static void a_pattern_beyond_its_limit_matches_nothing(void **state)
{
    (void)state;
    uint8_t *text = mem_alloc(GLOB_PATTERN_MAX + 1);
    memset(text, 'a', GLOB_PATTERN_MAX + 1);
    for (size_t size = GLOB_PATTERN_MAX - 1; size <= GLOB_PATTERN_MAX + 1; size++) {
        struct bytes bytes = bytes_of(text, size);
        assert_true(glob_match(bytes, bytes, false) == (size <= GLOB_PATTERN_MAX));
    }
    mem_free(text);
}

/* Matches `prefix`, `run` times 'a', and `suffix` against `size` times 'a' and one 'b'. */
static bool match_runs(const char *prefix, size_t run, const char *suffix, size_t size)
{
    struct buf pattern = {0}, text = {0};
    buf_append_string(&pattern, prefix);
    memset(buf_extend(&pattern, run), 'a', run);
    buf_append_string(&pattern, suffix);
    memset(buf_extend(&text, size), 'a', size);
    buf_append_u8(&text, 'b');
    bool is_match = glob_match(buf_bytes(&pattern), buf_bytes(&text), false);
    buf_free(&pattern);
    buf_free(&text);
    return is_match;
}

/* With quadratic time, each match would take hours. */
static void plain_parts_are_found_in_texts_of_any_size(void **state)
{
    (void)state;
    assert_true(match_runs("*", 60000, "b", 20000000) && match_runs("*", 60000, "b*", 20000000));
    assert_false(match_runs("*", 60000, "", 20000000) || match_runs("*", 60000, "c*", 20000000));
}

static void a_match_that_needs_too_much_work_fails(void **state)
{
    (void)state;
    assert_true(match_runs("*?", GLOB_WORK_PER_BYTE - 2, "b", 2000000));
    assert_true(match_runs("*?", 254, "b", 65535));
    assert_false(match_runs("*?", 60000, "b", 100000));
}

static void a_star_at_the_end_may_be_escaped_or_in_a_class(void **state)
{
    (void)state;
    static const char *const STARS[] = {"*", "a*", "[a]*", "\\\\*", "\\[*"};
    static const char *const OTHERS[] = {"", "*a", "*?", "\\*", "[a*", "[a\\]*", "[a-]*"};
    for (size_t i = 0; i < COUNT_OF(STARS); i++)
        assert_true(glob_ends_with_star(bytes_of_string(STARS[i])));
    for (size_t i = 0; i < COUNT_OF(OTHERS); i++)
        assert_false(glob_ends_with_star(bytes_of_string(OTHERS[i])));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(stars_and_question_marks_match_runs_and_bytes),
        cmocka_unit_test(the_empty_text_matches_only_the_empty_pattern),
        cmocka_unit_test(classes_match_one_byte),
        cmocka_unit_test(a_range_may_end_in_a_bracket_as_in_redis),
        cmocka_unit_test(backslash_takes_the_next_byte_as_it_is),
        cmocka_unit_test(case_is_folded_only_on_request),
        cmocka_unit_test(zero_bytes_are_bytes),
        cmocka_unit_test(a_star_at_the_end_may_be_escaped_or_in_a_class),
        cmocka_unit_test(random_patterns_agree_with_the_plain_model),
        cmocka_unit_test(many_stars_do_not_take_exponential_time),
        cmocka_unit_test(a_pattern_beyond_its_limit_matches_nothing),
        cmocka_unit_test(plain_parts_are_found_in_texts_of_any_size),
        cmocka_unit_test(a_match_that_needs_too_much_work_fails),
    };
    return cmocka_run_group_tests_name("glob", tests, NULL, NULL);
}
