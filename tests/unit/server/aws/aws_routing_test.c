/* Tests for a port with two invented services. The second has a format and a header of its own. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "server/aws/routing.h"

static bool has_query(const struct http_request *request)
{
    return request->query.size > 0;
}

static void encode_error(const struct aws_recipient *recipient, struct aws_error error,
                         struct aws_response *response)
{
    (void)recipient;
    response->status = 418;
    buf_append(&response->body, error.name);
    aws_response_add_header(response, "x-own", "1");
}

static const struct aws_service first = {.name = "one", .target_prefix = "One", .body_max = 8};
static const struct aws_service second = {.name = "two",
                                          .target_prefix = "Two",
                                          .error_prefix = "TWO",
                                          .body_max = 4,
                                          .claims_unsigned = has_query,
                                          .encode_error = encode_error};
static const struct aws_service *const services[] = {&first, &second, NULL};

struct route {
    const char *scoped, *target, *query;
    size_t body_size, index;
    const char *error; /* a part of it; NULL: none */
};

static void check_route(struct route route)
{
    const struct http_header header = {BYTES_LITERAL("X-Amz-Target"),
                                       bytes_of_string(route.target)};
    const struct http_request request = {.headers = &header,
                                         .header_count = header.value.size > 0,
                                         .query = bytes_of_string(route.query),
                                         .body = bytes_of("123456789", route.body_size)};
    struct buf error = {0};
    size_t index;
    bool is_routed = aws_route(services, &request, bytes_of_string(route.scoped), &index, &error);
    assert_int_equal(index, route.index);
    assert_int_equal(is_routed, route.error == NULL);
    if (route.error != NULL)
        assert_non_null(strstr((const char *)error.data, route.error));
    buf_free(&error);
}

static void the_scope_decides_before_the_target_and_the_claims(void **state)
{
    (void)state;
    check_route((struct route){"one", "Two.Get", "q", 0, 0, NULL});
    check_route((struct route){"two", "", "", 0, 1, NULL});
    check_route((struct route){"", "One.Get", "q", 0, 0, NULL});
    check_route((struct route){"", "Two.Get", "", 0, 1, NULL});
    check_route((struct route){"", "", "q", 0, 1, NULL});
    check_route((struct route){"", "", "", 0, 0, NULL});
}

static void a_missing_service_is_named_with_those_that_exist(void **state)
{
    (void)state;
    const char *error = "'x', which this server does not have. It has: one, two.";
    check_route((struct route){"x", "Two.Get", "", 0, 1, error});
    check_route((struct route){"", "x.Get", "", 0, 0, error});
    check_route((struct route){"two", "x.Get", "", 0, 1, error});
}

static void each_service_has_its_own_limit_for_bodies(void **state)
{
    (void)state;
    check_route((struct route){"two", "", "", 3, 1, NULL});
    check_route((struct route){"two", "", "", 4, 1, NULL});
    check_route((struct route){"two", "", "", 5, 1, "RequestEntityTooLarge"});
    check_route((struct route){"one", "", "", 5, 0, NULL});
}

static void a_service_without_exchanges_gets_no_streamed_body(void **state)
{
    (void)state;
    struct buf error = {0};
    size_t index;
    assert_false(aws_route(services, &(struct http_request){.is_streamed = true},
                           BYTES_LITERAL("two"), &index, &error));
    assert_non_null(strstr((const char *)error.data, "InvalidAction"));
    buf_free(&error);
}

static void all_errors_get_the_format_of_the_service(void **state)
{
    (void)state;
    static const char *const replies[][2] = {{"-TWO Own text\r\n", "Own"},
                                             {"-AWS AccessDenied text\r\n", "AccessDenied"},
                                             {"-OOM text\r\n", "ServiceUnavailable"},
                                             {"-ONE Own text\r\n", "InternalFailure"},
                                             {"?", "InternalFailure"}};
    for (size_t i = 0; i < COUNT_OF(replies); i++) {
        struct aws_response response;
        aws_encode(&second, &(struct aws_recipient){.request_id = "id"},
                   bytes_of_string(replies[i][0]), &response);
        assert_int_equal(response.status, 418);
        assert_string_equal(response.headers, "x-amzn-RequestId: id\r\nx-own: 1\r\n");
        assert_true(bytes_equal(buf_bytes(&response.body), bytes_of_string(replies[i][1])));
        buf_free(&response.body);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_scope_decides_before_the_target_and_the_claims),
        cmocka_unit_test(a_missing_service_is_named_with_those_that_exist),
        cmocka_unit_test(each_service_has_its_own_limit_for_bodies),
        cmocka_unit_test(a_service_without_exchanges_gets_no_streamed_body),
        cmocka_unit_test(all_errors_get_the_format_of_the_service),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
