/* The HTTP server over real sockets, with a clock that the test sets. */
#include "base/http/server.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <arpa/inet.h>
#include <cmocka.h>
#include <errno.h>
#include <llhttp.h>
#include <poll.h>
#include <stdio.h>
#include <unistd.h>

#include "base/util/mem.h"
#include "ports.h"

enum {
    CONNECTIONS_MAX = 4,
    BODY_MAX = 1000,
    MEMORY_MAX = 80000,
    BIG_SIZE = 32 << 20, /* more than the buffers of two sockets */
    SECOND_US = 1000 * 1000,
    REQUEST_S = 10,
    WRITE_S = 20,
    IDLE_S = 60,
    ROUNDS_MAX = 60000, /* of at most 1 ms each, so that a test cannot wait for ever */
};

#define GET(path) "GET " path " HTTP/1.1\r\nHost: h\r\n\r\n"
#define POST      "POST /echo HTTP/1.1\r\nHost: h\r\n"
#define CHUNKED   POST "Transfer-Encoding: chunked\r\n\r\n"

struct bench {
    struct http_server *server;
    struct sockaddr_in address;
    uint64_t now_us;
    struct http_connection *held[CONNECTIONS_MAX];
    uint64_t held_count, hangups;
    struct buf received; /* with a terminator after its size */
};

/* ---- handlers ---- */

static void echo(void *context, struct http_connection *connection,
                 const struct http_request *request)
{
    (void)context;
    struct buf body = {0};
    buf_printf(
        &body, "[%.*s|%.*s|%.*s]", (int)request->host.size,
        request->host.size == 0 ? "" : (const char *)request->host.data, (int)request->query.size,
        request->query.size == 0 ? "" : (const char *)request->query.data, (int)request->body.size,
        request->body.size == 0 ? "" : (const char *)request->body.data);
    http_respond(connection, (struct http_response){.status = 200}, &body);
}

static void send_big(void *context, struct http_connection *connection,
                     const struct http_request *request)
{
    (void)context;
    (void)request;
    struct buf body = {0};
    memset(buf_extend(&body, BIG_SIZE), 'x', BIG_SIZE);
    body.data[BIG_SIZE - 1] = ']';
    http_respond(connection, (struct http_response){.status = 200}, &body);
}

static void count_hangup(void *state)
{
    ((struct bench *)state)->hangups++;
}

static void hold(void *context, struct http_connection *connection,
                 const struct http_request *request)
{
    (void)request;
    struct bench *bench = context;
    bench->held[bench->held_count++] = connection;
    http_watch_hangup(connection, count_hangup, bench);
}

static const struct http_route routes[] = {
    {"POST", "/echo", echo},
    {"GET", "/get*", echo},
    {"GET", "/big", send_big},
    {"GET", "/hold", hold},
    {0},
};

/* ---- the bench ---- */

static bool listen_on_free_port(struct bench *bench)
{
    static const char *const addresses[] = {"127.0.0.1"};
    uint16_t port = free_port();
    bench->address = (struct sockaddr_in){
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    struct listen_options options = {
        .addresses = addresses, .address_count = 1, .port = port, .backlog = 16};
    return http_server_listen(bench->server, options, &bench->received);
}

static int open_limited_bench(void **state, size_t body_max, size_t memory_max)
{
    struct bench *bench = mem_zero(sizeof(*bench));
    bench->server = http_server_new(&(struct http_options){
        .routes = routes,
        .context = bench,
        .headers = "Always: yes\r\n",
        .limits = {CONNECTIONS_MAX, body_max, REQUEST_S * SECOND_US, WRITE_S * SECOND_US,
                   IDLE_S * SECOND_US, memory_max},
    });
    assert_true(listen_on_free_port(bench));
    *state = bench;
    return 0;
}

static int open_bench(void **state)
{
    return open_limited_bench(state, BODY_MAX, 0);
}

static int open_bench_with_little_memory(void **state)
{
    return open_limited_bench(state, MEMORY_MAX, MEMORY_MAX);
}

static void release(struct bench *bench)
{
    while (bench->held_count > 0)
        http_respond_text(bench->held[--bench->held_count], (struct http_response){.status = 200},
                          "released");
}

static int close_bench(void **state)
{
    struct bench *bench = *state;
    release(bench);
    http_server_free(bench->server);
    buf_free(&bench->received);
    mem_free(bench);
    return 0;
}

static bool has_work(const struct bench *bench, int wait_ms)
{
    return poll(&(struct pollfd){http_server_fd(bench->server), POLLIN, 0}, 1, wait_ms) > 0;
}

/* Like the owner, serves only when the descriptor is readable. */
static void serve(struct bench *bench)
{
    if (has_work(bench, 1))
        http_server_serve(bench->server, bench->now_us);
}

static void serve_until(struct bench *bench, const uint64_t *number, uint64_t wanted)
{
    for (int round = 0; *number != wanted; round++) {
        assert_true(round < ROUNDS_MAX);
        serve(bench);
    }
}

static void pass_seconds(struct bench *bench, uint64_t seconds)
{
    bench->now_us += seconds * SECOND_US;
    http_server_serve(bench->server, bench->now_us);
}

static const struct http_counters *counters(const struct bench *bench)
{
    return http_server_counters(bench->server);
}

static void send_text(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

/* Returns when the server has accepted the connection, and has read the text if it is short. */
static int connect_and_send(struct bench *bench, const char *text)
{
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&bench->address, sizeof(bench->address)), 0);
    send_text(fd, text);
    assert_true(has_work(bench, ROUNDS_MAX));
    for (int round = 0; round < 10 && has_work(bench, 1); round++)
        http_server_serve(bench->server, bench->now_us);
    return fd;
}

/* Returns what arrives until it ends with `end`; NULL: until the connection ends. */
static const char *receive(struct bench *bench, int fd, const char *end)
{
    enum { STEP = 1 << 20 };
    struct buf *all = &bench->received;
    buf_clear(all);
    for (int round = 0; round < ROUNDS_MAX; round++) {
        ssize_t size = recv(fd, buf_reserve(all, STEP + 1), STEP, MSG_DONTWAIT);
        bool has_ended = size == 0 || (size < 0 && errno != EAGAIN);
        all->size += size > 0 ? (size_t)size : 0;
        all->data[all->size] = 0;
        if (end == NULL ? has_ended
                        : all->size >= strlen(end) &&
                              strcmp((char *)all->data + all->size - strlen(end), end) == 0)
            return (const char *)all->data;
        assert_false(has_ended);
        if (size < 0)
            serve(bench);
    }
    fail_msg("no end of the response");
    return "";
}

static void expect_text(const char *text, const char *part)
{
    if (strstr(text, part) == NULL)
        fail_msg("'%s' is not in: %.600s", part, text);
}

/* Sends the request, ends the input, and checks the response. */
static void expect(struct bench *bench, const char *request, int status, const char *part)
{
    char line[32];
    (void)snprintf(line, sizeof(line), "HTTP/1.1 %d ", status);
    int fd = connect_and_send(bench, request);
    (void)shutdown(fd, SHUT_WR);
    const char *response = receive(bench, fd, NULL);
    if (strncmp(response, line, strlen(line)) != 0)
        fail_msg("%.100s got %.600s", request, response);
    expect_text(response, "\r\nAlways: yes\r\n");
    expect_text(response, part);
    (void)close(fd);
}

/* Like expect, with `count` copies of the middle part. */
static void expect_repeated(struct bench *bench, const char *const parts[static 3], size_t count,
                            int status)
{
    struct buf request = {0};
    buf_append_string(&request, parts[0]);
    for (size_t i = 0; i < count; i++)
        buf_append_string(&request, parts[1]);
    buf_append(&request, bytes_of(parts[2], strlen(parts[2]) + 1));
    expect(bench, (const char *)request.data, status, "");
    buf_free(&request);
}

/* ---- requests ---- */

static void valid_requests_reach_their_route(void **state)
{
    expect(*state, GET("/get?a=b?c"), 200, "\r\n\r\n[h|a=b?c|]");
    expect(*state, "\r\n" GET("/getting"), 200, "Content-Length: 5\r\n");
    expect(*state, GET("http://other:1/get?q"), 200, "[other:1|q|]");
    expect(*state, "GET /get HTTP/1.0\r\n\r\n", 200, "Connection: close\r\n\r\n[||]");
    expect(*state, "GET /get HTTP/1.1\r\nhOsT: \t h \r\nConnection: close\r\n\r\n", 200,
           "Connection: close\r\n\r\n[h||]");
    expect(*state, POST "Content-Length: 2\r\n\r\nab", 200, "[h||ab]");
    expect(*state, CHUNKED "1;x=y\r\na\r\n2\r\nbc\r\n0\r\nHost: late\r\n\r\n", 200, "[h||abc]");
    expect(*state, POST "Connection: upgrade\r\nUpgrade: h2c\r\nContent-Length: 1\r\n\r\na", 200,
           "[h||a]");
    expect(*state, GET("/other"), 404, "no such path");
    expect(*state, GET("/echo"), 405, "Allow: POST\r\n");
    expect(*state, "OPTIONS /get HTTP/1.1\r\nHost: h\r\n\r\n", 405, "Allow: GET, HEAD\r\n");
}

/* llhttp 9 refuses these requests itself, before the rules of parser.c apply. */
#define OUR_RULE(reason) (LLHTTP_VERSION_MAJOR < 9 ? (reason) : "not valid HTTP")

static void bad_requests_get_a_status_and_a_reason(void **state)
{
    static const struct {
        const char *request;
        int status;
        const char *reason;
    } cases[] = {
        {"HELLO\r\n", 400, "not valid HTTP: Invalid method"},
        {"*1\r\n$4\r\nPING\r\n", 400, "Redis protocol"},
        {"\x16\x03\x01", 400, "uses TLS"},
        {"GET /get HTTP/1.1\r\n\r\n", 400, "no header Host"},
        {"GET /get HTTP/1.1\r\nHo", 400, "in the middle of a request"},
        {"GET /get\r\n\r\n", 505, "only HTTP/1.0 and HTTP/1.1"},
        {"GET /get HTTP/2.0\r\nHost: h\r\n\r\n", 505, "only HTTP/1.0"},
        {"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n", 505, "only HTTP/1.0"},
        {"CONNECT h:1 HTTP/1.1\r\nHost: h\r\n\r\n", 400, "not a path"},
        {"CONNECT /get HTTP/1.1\r\nHost: h\r\nContent-Length: 30\r\n\r\n" GET("/get"), 501,
         "no proxy"},
        {"GET /get HTTP/1.1\nHost: h\r\n\r\n", 400, ""},
        {POST "Host: i\r\n\r\n", 400, "several headers Host"},
        {POST "A: b\rC: d\r\n\r\n", 400, ""},
        {POST "A: b\nC: d\r\n\r\n", 400, ""},
        {POST "A: b\r\n c\r\n\r\n", 400, OUR_RULE("continues on the next line")},
        {POST ": b\r\n\r\n", 400, OUR_RULE("has no name")},
        {POST "A : b\r\n\r\n", 400, "not valid HTTP"},
        {POST "Content-Length: -1\r\n\r\n", 400, "Content-Length"},
        {POST "Content-Length: 99999999999999999999999\r\n\r\n", 400, "Content-Length"},
        {POST "Content-Length: 1\r\nContent-Length: 2\r\n\r\nab", 400, "Content-Length"},
        {POST "Content-Length: 5\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400, "Length"},
        {POST "Transfer-Encoding: gzip, chunked\r\n\r\n0\r\n\r\n", 501, "chunked"},
        {"POST /echo HTTP/1.0\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", 400, "HTTP/1.0"},
        {CHUNKED "x\r\n", 400, "chunk size"},
        {CHUNKED "1\r\nabc0\r\n\r\n", 400, "not valid HTTP"},
        {CHUNKED "0\r\n\n" GET("/get"), 400, OUR_RULE("CR LF")},
        {CHUNKED "0\r\nA: b\r\n\n" GET("/get"), 400, OUR_RULE("CR LF")},
        {POST "Expect: more\r\n\r\n", 417, "100-continue"},
    };
    for (size_t i = 0; i < COUNT_OF(cases); i++)
        expect(*state, cases[i].request, cases[i].status, cases[i].reason);
    assert_int_equal(counters(*state)->bad_requests, COUNT_OF(cases));
    assert_int_equal(counters(*state)->requests, 0);
}

static void sizes_are_accepted_up_to_their_limits(void **state)
{
    const char *const head[] = {POST "A: ", "a", "\r\n\r\n"};
    const char *const headers[] = {POST, "A: b\r\n", "\r\n"};
    const char *const chunks[] = {CHUNKED, "1\r\na\r\n", "0\r\n\r\n"};
    const char *const trailer[] = {CHUNKED "0\r\nA: ", "a", "\r\n\r\n"};
    for (size_t more = 0; more <= 2; more++) { /* max - 1, max and max + 1 */
        char begin[100];
        (void)snprintf(begin, sizeof(begin), POST "Content-Length: %zu\r\n\r\n",
                       BODY_MAX - 1 + more);
        bool fits = more < 2;
        expect_repeated(*state, head, HTTP_HEAD_MAX - strlen(head[0]) - 5 + more, fits ? 200 : 431);
        expect_repeated(*state, headers, HTTP_HEADERS_MAX - 2 + more, fits ? 200 : 431);
        expect_repeated(*state, (const char *const[]){begin, "a", ""}, BODY_MAX - 1 + more,
                        fits ? 200 : 413);
        expect_repeated(*state, chunks, BODY_MAX - 1 + more, fits ? 200 : 413);
        expect_repeated(*state, trailer, 2 * BODY_MAX + HTTP_HEAD_MAX - 11 + more,
                        fits ? 200 : 413);
    }
    expect_repeated(*state, (const char *const[]){"GET /", "a", ""}, HTTP_HEAD_MAX, 414);
}

static void head_gets_the_headers_of_get_and_no_body(void **state)
{
    expect(*state, "HEAD /get HTTP/1.1\r\nHost: h\r\n\r\n" GET("/get"), 200,
           "Content-Length: 5\r\nAlways: yes\r\n\r\nHTTP/1.1 200 OK");
}

static void a_client_that_expects_100_gets_it_only_for_an_acceptable_body(void **state)
{
    int fd = connect_and_send(*state, POST "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n");
    assert_string_equal(receive(*state, fd, "\r\n\r\n"), "HTTP/1.1 100 Continue\r\n\r\n");
    send_text(fd, "ab");
    (void)receive(*state, fd, "[h||ab]");
    send_text(fd, POST "Expect: 100-continue\r\n\r\n");
    (void)receive(*state, fd, "[h||]");
    (void)close(fd);
    expect(*state, POST "Expect: 100-continue\r\nContent-Length: 1001\r\n\r\n", 413, "1000 bytes");
}

static void pipelined_requests_wait_for_the_response_before_them(void **state)
{
    struct bench *bench = *state;
    int fd = connect_and_send(bench, GET("/get?1") GET("/hold") GET("/get?2") GET("/get?3"));
    serve_until(bench, &bench->held_count, 1);
    (void)receive(bench, fd, "[h|1|]");
    assert_int_equal(counters(bench)->requests, 2);
    release(bench);
    const char *rest = receive(bench, fd, "[h|3|]");
    expect_text(rest, "released\n");
    expect_text(strstr(rest, "released\n"), "[h|2|]");
    (void)close(fd);
}

static void basic_credentials_are_split_at_the_first_colon(void **state)
{
    (void)state;
    static const char *const bad[] = {"",           "Basic",      "Basic ",      "Bearer dTpw",
                                      "Basic dXA=", "Basic dT!w", "Basic dTpwd", "Basic dTpw==="};
    struct buf decoded = {0};
    struct bytes user, password;
    assert_true(
        http_decode_basic(BYTES_LITERAL("bASIC  dTpwOsO/fg=="), &decoded, &user, &password));
    assert_true(bytes_equal(user, BYTES_LITERAL("u")));
    assert_true(bytes_equal(password, BYTES_LITERAL("p:\xc3\xbf~")));
    for (size_t i = 0; i < COUNT_OF(bad); i++) {
        buf_clear(&decoded);
        assert_false(http_decode_basic(bytes_of_string(bad[i]), &decoded, &user, &password));
    }
    buf_free(&decoded);
}

/* ---- time and connections ---- */

static void a_slow_sender_gets_408_although_it_makes_progress(void **state)
{
    struct bench *bench = *state;
    int fd = connect_and_send(bench, GET("/get") POST "Content-Length: 9\r\n\r\n");
    (void)receive(bench, fd, "]");
    serve(bench);
    send_text(fd, "a");
    pass_seconds(bench, REQUEST_S - 1);
    assert_int_equal(counters(bench)->dropped, 0);
    send_text(fd, "b");
    pass_seconds(bench, 1);
    expect_text(receive(bench, fd, NULL), "HTTP/1.1 408 ");
    pass_seconds(bench, REQUEST_S); /* The client does not close its end. */
    assert_int_equal(counters(bench)->connections, 0);
    (void)close(fd);
}

static void an_idle_connection_is_closed_and_then_the_server_has_no_work(void **state)
{
    struct bench *bench = *state;
    int fd = connect_and_send(bench, GET("/get"));
    (void)receive(bench, fd, "]");
    pass_seconds(bench, IDLE_S - 1);
    send_text(fd, "\r\n"); /* is no request */
    assert_int_equal(counters(bench)->connections, 1);
    bench->now_us += SECOND_US;
    assert_string_equal(receive(bench, fd, NULL), "");
    assert_false(has_work(bench, 1100));
    (void)close(fd);
}

static void a_response_is_cut_off_only_if_the_client_does_not_read(void **state)
{
    struct bench *bench = *state;
    int fd = connect_and_send(bench, GET("/big"));
    serve_until(bench, &counters(bench)->requests, 1);
    pass_seconds(bench, WRITE_S - 1);
    assert_true(strlen(receive(bench, fd, "]")) > BIG_SIZE);
    send_text(fd, GET("/big"));
    serve_until(bench, &counters(bench)->requests, 2);
    for (int i = 0; counters(bench)->dropped == 0; i++) {
        assert_true(i < 100); /* The buffers of the kernel may still grow. */
        pass_seconds(bench, WRITE_S);
    }
    assert_true(strlen(receive(bench, fd, NULL)) < BIG_SIZE);
    (void)close(fd);
}

static void at_the_limit_the_connection_that_has_waited_longest_is_closed(void **state)
{
    struct bench *bench = *state;
    int fds[] = {0, 0, 0, 0, 0};
    fds[0] = connect_and_send(bench, GET("/hold"));
    serve_until(bench, &bench->held_count, 1);
    fds[1] = connect_and_send(bench, GET("/big"));
    serve_until(bench, &counters(bench)->requests, 2);
    fds[2] = connect_and_send(bench, "");
    fds[3] = connect_and_send(bench, "GET /g");
    serve_until(bench, &counters(bench)->connections, CONNECTIONS_MAX);
    assert_int_equal(counters(bench)->dropped, 0);
    fds[4] = connect_and_send(bench, GET("/get"));
    (void)receive(bench, fds[4], "]");
    assert_string_equal(receive(bench, fds[2], NULL), "");
    assert_int_equal(counters(bench)->dropped, 1);
    for (size_t i = 0; i < COUNT_OF(fds); i++)
        (void)close(fds[i]);
}

static void clients_that_do_not_read_cannot_make_new_connections_close_each_other(void **state)
{
    struct bench *bench = *state;
    int fds[CONNECTIONS_MAX + 1];
    for (size_t i = 0; i < CONNECTIONS_MAX - 1; i++) {
        fds[i] = connect_and_send(bench, GET("/big"));
        serve_until(bench, &counters(bench)->requests, i + 1);
    }
    int probe = fds[CONNECTIONS_MAX - 1] = connect_and_send(bench, "");
    serve_until(bench, &counters(bench)->connections, CONNECTIONS_MAX);
    fds[CONNECTIONS_MAX] = connect_and_send(bench, "");
    serve_until(bench, &counters(bench)->dropped, 1);
    send_text(probe, GET("/get"));
    (void)receive(bench, probe, "[h||]");
    for (size_t i = 0; i < COUNT_OF(fds); i++)
        (void)close(fds[i]);
}

static void requests_that_wait_for_handlers_are_never_closed(void **state)
{
    struct bench *bench = *state;
    int fds[CONNECTIONS_MAX];
    for (size_t i = 0; i < CONNECTIONS_MAX; i++)
        fds[i] = connect_and_send(bench, GET("/hold"));
    serve_until(bench, &bench->held_count, CONNECTIONS_MAX);
    int refused = connect_and_send(bench, "");
    assert_string_equal(receive(bench, refused, NULL), "");
    (void)close(refused);
    pass_seconds(bench, 100 * IDLE_S);
    release(bench);
    for (size_t i = 0; i < CONNECTIONS_MAX; i++) {
        (void)receive(bench, fds[i], "released\n");
        (void)close(fds[i]);
    }
}

static void a_handler_is_notified_once_of_a_hangup_and_still_responds(void **state)
{
    struct bench *bench = *state;
    int half = connect_and_send(bench, GET("/hold")), reset = connect_and_send(bench, GET("/hold"));
    serve_until(bench, &bench->held_count, 2);
    (void)shutdown(half, SHUT_WR);
    struct linger at_once = {.l_onoff = 1};
    assert_int_equal(setsockopt(reset, SOL_SOCKET, SO_LINGER, &at_once, sizeof(at_once)), 0);
    (void)close(reset);
    serve_until(bench, &bench->hangups, 2);
    pass_seconds(bench, 1);
    assert_int_equal(bench->hangups, 2);
    release(bench);
    expect_text(receive(bench, half, NULL), "released\n");
    assert_int_equal(counters(bench)->connections, 0);
    (void)close(half);
}

static void a_handler_is_notified_once_of_a_timeout_unless_it_has_responded(void **state)
{
    struct bench *bench = *state;
    int fd = connect_and_send(bench, GET("/hold"));
    serve_until(bench, &bench->held_count, 1);
    http_watch_timeout(bench->held[0], 2 * SECOND_US, count_hangup, bench);
    pass_seconds(bench, 1);
    assert_int_equal(bench->hangups, 0);
    pass_seconds(bench, 1);
    pass_seconds(bench, 1);
    assert_int_equal(bench->hangups, 1);
    http_watch_timeout(bench->held[0], SECOND_US, count_hangup, bench);
    release(bench);
    pass_seconds(bench, 2);
    assert_int_equal(bench->hangups, 1);
    (void)receive(bench, fd, "released\n");
    (void)close(fd);
}

/* Sends `size` bytes of a body that is one byte longer. */
static int begin_large_request(struct bench *bench, int size)
{
    struct buf request = {0};
    buf_printf(&request, POST "Content-Length: %d\r\n\r\n%*s%c", size + 1, size, "", 0);
    int fd = connect_and_send(bench, (const char *)request.data);
    buf_free(&request);
    return fd;
}

static void at_the_limit_of_memory_only_large_bodies_are_refused(void **state)
{
    struct bench *bench = *state;
    int first = begin_large_request(bench, MEMORY_MAX / 2);
    int second = begin_large_request(bench, MEMORY_MAX / 2);
    serve_until(bench, &counters(bench)->memory, MEMORY_MAX);
    expect(bench, POST "Content-Length: 2\r\n\r\nab", 200, "[h||ab]");
    send_text(second, "x");
    expect_text(receive(bench, second, NULL), "HTTP/1.1 503 ");
    send_text(first, "x");
    expect_text(receive(bench, first, "x]"), "HTTP/1.1 200 ");
    send_text(first, GET("/big"));
    serve_until(bench, &counters(bench)->dropped, 2);
    assert_int_equal(counters(bench)->memory, 0);
    (void)close(first);
    (void)close(second);
}

static void at_the_limit_of_memory_a_slow_body_is_refused_first(void **state)
{
    struct bench *bench = *state;
    int slow = begin_large_request(bench, MEMORY_MAX / 2);
    serve_until(bench, &counters(bench)->memory, MEMORY_MAX / 2);
    bench->now_us += SECOND_US;
    int fast = begin_large_request(bench, MEMORY_MAX / 2);
    send_text(fast, "x");
    expect_text(receive(bench, fast, "x]"), "HTTP/1.1 200 ");
    expect_text(receive(bench, slow, NULL), "HTTP/1.1 408 ");
    (void)close(slow);
    (void)close(fast);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, open_bench, close_bench)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(valid_requests_reach_their_route),
        TEST(bad_requests_get_a_status_and_a_reason),
        TEST(sizes_are_accepted_up_to_their_limits),
        TEST(head_gets_the_headers_of_get_and_no_body),
        TEST(a_client_that_expects_100_gets_it_only_for_an_acceptable_body),
        TEST(pipelined_requests_wait_for_the_response_before_them),
        TEST(basic_credentials_are_split_at_the_first_colon),
        TEST(a_slow_sender_gets_408_although_it_makes_progress),
        TEST(an_idle_connection_is_closed_and_then_the_server_has_no_work),
        TEST(a_response_is_cut_off_only_if_the_client_does_not_read),
        TEST(at_the_limit_the_connection_that_has_waited_longest_is_closed),
        TEST(clients_that_do_not_read_cannot_make_new_connections_close_each_other),
        TEST(requests_that_wait_for_handlers_are_never_closed),
        TEST(a_handler_is_notified_once_of_a_hangup_and_still_responds),
        TEST(a_handler_is_notified_once_of_a_timeout_unless_it_has_responded),
        cmocka_unit_test_setup_teardown(at_the_limit_of_memory_only_large_bodies_are_refused,
                                        open_bench_with_little_memory, close_bench),
        cmocka_unit_test_setup_teardown(at_the_limit_of_memory_a_slow_body_is_refused_first,
                                        open_bench_with_little_memory, close_bench),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
