/* Tests for requests that are parsed ahead (server/resp/input.h). */
#include "server_box.h"

#include "base/util/prng.h"
#include "server/resp/input.h"

/* ---- the input alone ---- */

static void append_request(struct buf *out, struct prng *prng, int number)
{
    int argc = 1 + (int)prng_below(prng, 5);
    buf_printf(out, "*%d\r\n", argc);
    for (int i = 0; i < argc; i++)
        buf_printf(out, "$4\r\n%04d\r\n", number + i);
}

/* Checks and finishes the current request, which append_request has written with this number. */
static void check_request(struct input *input, int number)
{
    const struct input_request *request = input_current(input);
    assert_in_range(request->argc, 1, 5);
    for (uint32_t i = 0; i < request->argc; i++) {
        char text[16];
        (void)snprintf(text, sizeof(text), "%04d", number + (int)i);
        assert_true(bytes_equal(input->args[request->first_arg + i], bytes_of_string(text)));
    }
    input_finish_request(input);
}

/* Input arrives in random pieces, and a random number of requests is finished after each. */
static void requests_do_not_depend_on_how_the_input_arrives(void **state)
{
    (void)state;
    enum { REQUESTS = 2000 };
    struct prng prng = prng_init(7);
    struct buf all = {0};
    for (int i = 0; i < REQUESTS; i++)
        append_request(&all, &prng, i);
    struct input input = {0};
    struct input_rules rules = {.limits = RESP_LIMITS_DEFAULT, .is_trusted = true};
    int finished = 0;
    size_t at = 0;
    while (finished < REQUESTS) {
        size_t size = prng_below(&prng, 400);
        if (size > all.size - at)
            size = all.size - at;
        input_move_to_front(&input);
        buf_append(&input.bytes, bytes_of(all.data + at, size));
        at += size;
        uint64_t turns = prng_below(&prng, 30);
        for (uint64_t i = 0; i < turns && input_parse(&input, &rules) == INPUT_OK; i++)
            check_request(&input, finished++);
        if (prng_below(&prng, 10) == 0)
            input_shrink(&input);
    }
    assert_int_equal(input_size(&input), 0);
    assert_int_equal(input_parse(&input, &rules), INPUT_PARTIAL);
    input_free(&input);
    buf_free(&all);
}

/* Without a login, a request may have at most 10 arguments. */
static void a_request_with_very_many_arguments_keeps_its_place(void **state)
{
    (void)state;
    enum { ARGUMENTS = 5000 };
    struct input input = {0};
    struct input_rules rules = {.limits = RESP_LIMITS_DEFAULT, .is_trusted = true};
    struct prng prng = prng_init(7);
    for (int round = 0; round < 2; round++) {
        if (round == 1) /* The large request may come behind another one. */
            append_request(&input.bytes, &prng, 1);
        buf_printf(&input.bytes, "*%d\r\n", ARGUMENTS);
        for (int i = 0; i < ARGUMENTS; i++)
            buf_printf(&input.bytes, "$4\r\n%04d\r\n", i);
        append_request(&input.bytes, &prng, 2);
        assert_int_equal(input_parse(&input, &rules), INPUT_OK);
        if (round == 1)
            check_request(&input, 1);
        assert_int_equal(input_parse(&input, &rules), INPUT_OK);
        const struct input_request *request = input_current(&input);
        assert_int_equal(request->argc, ARGUMENTS);
        for (int i = 0; i < ARGUMENTS; i++) {
            struct bytes argument = input.args[request->first_arg + (uint32_t)i];
            assert_int_equal(strtol((const char *)argument.data, NULL, 10), i);
            assert_int_equal(argument.size, 4);
        }
        input_finish_request(&input);
        assert_int_equal(input_parse(&input, &rules), INPUT_OK);
        check_request(&input, 2);
    }
    assert_int_equal(input_size(&input), 0);
    input_free(&input);
}

static void an_error_is_forgotten_when_the_rules_change(void **state)
{
    (void)state;
    struct input input = {0};
    struct input_rules rules = {.limits = RESP_LIMITS_DEFAULT, .is_trusted = false};
    buf_append_string(&input.bytes, "*11\r\n");
    for (int i = 0; i < 11; i++)
        buf_append_string(&input.bytes, "$1\r\nx\r\n");
    assert_int_equal(input_parse(&input, &rules), INPUT_BAD);
    assert_int_equal(input_parse(&input, &rules), INPUT_BAD);
    rules.is_trusted = true;
    assert_int_equal(input_parse(&input, &rules), INPUT_OK);
    assert_int_equal(input_current(&input)->argc, 11);
    input_free(&input);
}

/* ---- the input of a client ---- */

static void append_bulk(struct buf *out, const char *text)
{
    buf_printf(out, "$%zu\r\n%s\r\n", strlen(text), text);
}

/* Appends a SET of a value that a client may send only after it has logged in. */
static void append_long_set(struct buf *out)
{
    buf_append_string(out, "*3\r\n");
    append_bulk(out, "set");
    append_bulk(out, "a");
    buf_printf(out, "$%d\r\n", RESP_UNAUTHENTICATED_BULK_MAX + 1);
    memset(buf_extend(out, RESP_UNAUTHENTICATED_BULK_MAX + 1), 'x',
           RESP_UNAUTHENTICATED_BULK_MAX + 1);
    buf_append_string(out, "\r\n");
}

static const char *ask_all(struct fixture *f, struct session *client, struct buf *requests)
{
    buf_append_u8(requests, 0);
    const char *answer = box_ask(&f->box, client, (const char *)requests->data);
    buf_free(requests);
    return answer;
}

static void a_request_after_auth_has_the_limits_of_the_user(void **state)
{
    struct fixture *f = *state;
    EXPECT(f, "config set requirepass secret\r\n", "+OK\r\n");
    struct session *client = server_client_new(f->box.server);
    struct buf requests = {0};
    buf_append_string(&requests, "*2\r\n$4\r\nauth\r\n$6\r\nsecret\r\n");
    append_long_set(&requests);
    assert_string_equal(ask_all(f, client, &requests), "+OK\r\n+OK\r\n");
    server_client_free(client);
}

static void a_request_after_reset_has_the_limits_of_a_new_client(void **state)
{
    struct fixture *f = *state;
    EXPECT(f, "config set requirepass secret\r\nauth secret\r\n", "+OK\r\n+OK\r\n");
    struct buf requests = {0};
    append_long_set(&requests);
    buf_append_string(&requests, "*1\r\n$5\r\nreset\r\n");
    append_long_set(&requests);
    assert_string_equal(ask_all(f, f->client, &requests),
                        "+OK\r\n+RESET\r\n-ERR Protocol error: unauthenticated bulk length\r\n");
}

static void a_protocol_error_is_reported_after_the_requests_before_it(void **state)
{
    struct fixture *f = *state;
    EXPECT(f, "*1\r\n$4\r\nping\r\n*1\r\n$4\r\nping\r\n*1\r\n!oops\r\n",
           "+PONG\r\n+PONG\r\n-ERR Protocol error: expected '$', got '!'\r\n");
    assert_true(server_client_is_closed(f->client));
}

static void empty_and_inline_requests_may_be_mixed_with_others(void **state)
{
    struct fixture *f = *state;
    EXPECT(f,
           "\r\n*1\r\n$4\r\nping\r\n*0\r\n\r\nset a 5\r\nget a\r\n*2\r\n$3\r\nget\r\n$1\r\na\r\n"
           "echo hello\r\n\r\n",
           "+PONG\r\n+OK\r\n$1\r\n5\r\n$1\r\n5\r\n$5\r\nhello\r\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(requests_do_not_depend_on_how_the_input_arrives),
        cmocka_unit_test(a_request_with_very_many_arguments_keeps_its_place),
        cmocka_unit_test(an_error_is_forgotten_when_the_rules_change),
        FIXTURE_TEST(a_request_after_auth_has_the_limits_of_the_user),
        FIXTURE_TEST(a_request_after_reset_has_the_limits_of_a_new_client),
        FIXTURE_TEST(a_protocol_error_is_reported_after_the_requests_before_it),
        FIXTURE_TEST(empty_and_inline_requests_may_be_mixed_with_others),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
