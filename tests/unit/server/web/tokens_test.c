/* Tests for the lifetime and the limits of the tokens of /login. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "server/web/tokens.h"

#define PASSWORD BYTES_LITERAL("a password\0 that is longer than one block of the key stream")

static bool is_valid(const struct web_tokens *tokens, const char *token, uint64_t now_us)
{
    struct buf decoded = {0};
    struct bytes user, password;
    bool is_found = web_tokens_resolve(tokens, bytes_of(token, WEB_TOKEN_SIZE), now_us, &decoded,
                                       &user, &password);
    assert_true(!is_found || bytes_equal(password, PASSWORD));
    buf_free(&decoded);
    return is_found;
}

static void a_token_lasts_twelve_hours_and_the_table_lacks_the_password(void **state)
{
    (void)state;
    const uint64_t end_us = 5 + UINT64_C(12) * 3600 * 1000 * 1000;
    struct web_tokens tokens = {0};
    char token[WEB_TOKEN_SIZE];
    web_tokens_issue(&tokens, BYTES_LITERAL("ann"), PASSWORD, 5, token);
    assert_memory_not_equal(tokens.all[0].encrypted_password.data, PASSWORD.data, 8);
    assert_true(is_valid(&tokens, token, end_us - 1));
    assert_false(is_valid(&tokens, token, end_us));
    token[WEB_TOKEN_SIZE - 1] ^= 1;
    assert_false(is_valid(&tokens, token, 5));
    web_tokens_fini(&tokens);
}

static void a_user_displaces_only_its_own_tokens_until_the_table_is_full(void **state)
{
    (void)state;
    struct web_tokens tokens = {0};
    char other[WEB_TOKEN_SIZE], first[WEB_TOKEN_SIZE], token[WEB_TOKEN_SIZE];
    web_tokens_issue(&tokens, BYTES_LITERAL("bob"), PASSWORD, 0, other);
    web_tokens_issue(&tokens, BYTES_LITERAL("ann"), PASSWORD, 1, first);
    for (uint64_t count = 2; count <= WEB_TOKENS_MAX + 1; count++) {
        web_tokens_issue(&tokens, BYTES_LITERAL("ann"), PASSWORD, count, token);
        assert_int_equal(is_valid(&tokens, first, count), count <= WEB_TOKENS_PER_USER_MAX);
    }
    for (uint64_t count = WEB_TOKENS_PER_USER_MAX + 2; count <= WEB_TOKENS_MAX + 1; count++) {
        web_tokens_issue(&tokens, bytes_of(&count, sizeof(count)), PASSWORD, 5000, token);
        assert_true(is_valid(&tokens, token, 5000));
        assert_int_equal(is_valid(&tokens, other, 5000), count <= WEB_TOKENS_MAX);
    }
    web_tokens_fini(&tokens);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_token_lasts_twelve_hours_and_the_table_lacks_the_password),
        cmocka_unit_test(a_user_displaces_only_its_own_tokens_until_the_table_is_full),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
