/* Tests for clients with TLS: the limits of handshakes, and connections that are blocked in one
 * direction. tests/protocol/tls_clients_test.py tests what clients see. */
#include "net_box.h"
#include "server/request/requests.h"
#include "server/resp/connection.h"
#include "server/resp/handshakes.h"

#include <errno.h>
#include <openssl/ssl.h>
#include <signal.h>

#include "certificates.h"
#include "base/os/descriptors.h"

enum { PATH_SIZE = 96 };

struct fixture_tls {
    struct net net;
    uint16_t port;
    char dir[64], ca[PATH_SIZE], cert[PATH_SIZE], key[PATH_SIZE];
    int plain; /* a connection without TLS */
    SSL_CTX *context;
};

static void make_files(struct fixture_tls *f)
{
    (void)snprintf(f->dir, sizeof(f->dir), "/tmp/quoin-tls-XXXXXX");
    assert_non_null(mkdtemp(f->dir));
    (void)snprintf(f->ca, PATH_SIZE, "%s/ca", f->dir);
    (void)snprintf(f->cert, PATH_SIZE, "%s/cert", f->dir);
    (void)snprintf(f->key, PATH_SIZE, "%s/key", f->dir);
    struct authority authority = authority_make("authority");
    write_certificate(authority.certificate, f->ca);
    authority_sign(&authority, "server", f->cert, f->key);
    authority_free(&authority);
}

static int open_tls(void **state)
{
    struct fixture_tls *f = mem_zero(sizeof(*f));
    char request[512];
    (void)signal(SIGPIPE, SIG_IGN);
    make_files(f);
    net_begin(&f->net, 1);
    f->port = free_port();
    f->plain = dial(&f->net);
    (void)snprintf(
        request, sizeof(request),
        "config set tls-port %u tls-cert-file %s tls-key-file %s tls-auth-clients no\r\n", f->port,
        f->cert, f->key);
    say(f->plain, request);
    hear(&f->net, f->plain, "+OK\r\n");
    f->context = SSL_CTX_new(TLS_client_method());
    *state = f;
    return 0;
}

static int close_tls(void **state)
{
    struct fixture_tls *f = *state;
    SSL_CTX_free(f->context);
    (void)close(f->plain);
    net_end(&f->net);
    (void)unlink(f->ca);
    (void)unlink(f->cert);
    (void)unlink(f->key);
    (void)rmdir(f->dir);
    mem_free(f);
    return 0;
}

/* Begins a handshake. The client's first message is sent in finish_handshake. */
static SSL *dial_tls(const struct fixture_tls *f)
{
    SSL *ssl = SSL_new(f->context);
    assert_non_null(ssl);
    assert_int_equal(SSL_set_fd(ssl, dial_port(f->port)), 1);
    SSL_set_connect_state(ssl);
    return ssl;
}

static void hang_up(SSL *ssl)
{
    (void)close(SSL_get_fd(ssl));
    SSL_free(ssl);
}

static bool finish_handshake(struct fixture_tls *f, SSL *ssl, int turns)
{
    for (int i = 0; i < turns; i++) {
        if (SSL_do_handshake(ssl) == 1)
            return true;
        turn(&f->net);
    }
    return false;
}

static void ask_tls(struct fixture_tls *f, SSL *ssl, const char *request, const char *answer)
{
    char got[512] = {0};
    size_t size = 0;
    assert_int_equal(SSL_write(ssl, request, (int)strlen(request)), strlen(request));
    for (int i = 0; i < TURNS_MAX && size < strlen(answer); i++) {
        turn(&f->net);
        int more = SSL_read(ssl, got + size, (int)(sizeof(got) - 1 - size));
        size += more > 0 ? (size_t)more : 0;
    }
    assert_string_equal(got, answer);
}

static void a_connection_becomes_a_client_when_its_handshake_is_complete(void **state)
{
    struct fixture_tls *f = *state;
    SSL *ssl = dial_tls(f);
    for (int i = 0; i < 10; i++)
        turn(&f->net);
    assert_int_equal(server_client_count(f->net.box.server), 1);
    assert_true(finish_handshake(f, ssl, TURNS_MAX));
    ask_tls(f, ssl, "set a 1\r\nget a\r\n", "+OK\r\n$1\r\n1\r\n");
    assert_int_equal(server_client_count(f->net.box.server), 2);
    hang_up(ssl);
    wait_for_clients(&f->net, 1);
}

static void a_silent_handshake_is_closed_after_its_timeout(void **state)
{
    struct fixture_tls *f = *state;
    int silent = dial_port(f->port);
    char byte;
    for (int i = 0; i < 10; i++)
        turn(&f->net);
    f->net.box.now.boot_us += HANDSHAKE_US / HANDSHAKE_SILENT_SHARE - 20000;
    turn(&f->net);
    assert_true(recv(silent, &byte, 1, 0) < 0);
    f->net.box.now.boot_us += 20000;
    hear_end(&f->net, silent);
    (void)close(silent);
}

/* While HANDSHAKES_MAX clients are silent, another one has to wait, but only for a short time. */
static void silent_clients_delay_others_for_a_short_time_only(void **state)
{
    struct fixture_tls *f = *state;
    int silent[HANDSHAKES_MAX];
    /* Both ends of each connection are in this process. */
    assert_true(descriptors_raise_limit(3 * HANDSHAKES_MAX) >= 3 * HANDSHAKES_MAX);
    for (int i = 0; i < HANDSHAKES_MAX - 1; i++) {
        silent[i] = dial_port(f->port);
        if (i % HANDSHAKE_ACCEPTS_PER_TURN == 0) /* Each turn advances the clock. */
            turn(&f->net);
    }
    SSL *last = dial_tls(f);
    assert_true(finish_handshake(f, last, TURNS_MAX));
    silent[HANDSHAKES_MAX - 1] = dial_port(f->port);
    turn(&f->net);
    SSL *waiting = dial_tls(f);
    assert_false(finish_handshake(f, waiting, 50));
    assert_int_equal(net_poll(f->net.loop, 0).count, 0); /* the loop can sleep */
    f->net.box.now.boot_us += HANDSHAKE_SHORT_US / HANDSHAKE_SILENT_SHARE;
    assert_true(finish_handshake(f, waiting, TURNS_MAX));
    ask_tls(f, waiting, "ping\r\n", "+PONG\r\n");
    hang_up(last);
    hang_up(waiting);
    for (int i = 0; i < HANDSHAKES_MAX; i++)
        (void)close(silent[i]);
}

static void an_unfinished_handshake_counts_for_maxclients(void **state)
{
    struct fixture_tls *f = *state;
    f->net.box.config.maxclients = 3;
    SSL *slow = dial_tls(f);
    assert_true(SSL_do_handshake(slow) < 0);
    SSL *ssl = dial_tls(f);
    assert_true(finish_handshake(f, ssl, TURNS_MAX));
    int refused = dial_port(f->port);
    hear_end(&f->net, refused);
    int plain = dial(&f->net);
    hear(&f->net, plain, "-ERR max number of clients reached\r\n");
    ask_tls(f, ssl, "ping\r\n", "+PONG\r\n");
    hang_up(ssl);
    hang_up(slow);
    (void)close(refused);
    (void)close(plain);
}

static void a_silent_client_gives_way_at_maxclients(void **state)
{
    struct fixture_tls *f = *state;
    f->net.box.config.maxclients = 2;
    int silent = dial_port(f->port);
    SSL *ssl = dial_tls(f);
    assert_true(finish_handshake(f, ssl, TURNS_MAX));
    hear_end(&f->net, silent);
    ask_tls(f, ssl, "ping\r\n", "+PONG\r\n");
    hang_up(ssl);
    (void)close(silent);
}

static void a_long_greeting_is_not_kept(void **state)
{
    struct fixture_tls *f = *state;
    /* Two records of 16,000 bytes begin a ClientHello of 128 KiB. */
    uint8_t record[5 + 16000] = {22, 3, 1, 16000 >> 8, 16000 & 0xff, 1, 2, 0, 0};
    int stranger = dial_port(f->port);
    for (int i = 0; i < 2; i++) {
        assert_int_equal(send(stranger, record, sizeof(record), 0), sizeof(record));
        for (int k = 0; k < 10; k++)
            turn(&f->net);
    }
    assert_true(recv(stranger, record, 1, 0) == 0 || errno == ECONNRESET);
    (void)close(stranger);
}

/* ---- streams that are blocked in the other direction ---- */

/* This stream always needs the other direction first, as OpenSSL may do while keys change. */
static enum conn_err read_needs_write(struct conn *conn, void *out, size_t size, size_t *got)
{
    (void)out;
    (void)size;
    *got = 0;
    conn->read_needs_write = true;
    return CONN_AGAIN;
}

static enum conn_err write_needs_read(struct conn *conn, const void *data, size_t size, size_t *put)
{
    (void)data;
    (void)size;
    *put = 0;
    conn->write_needs_read = true;
    return CONN_AGAIN;
}

static struct conn *conn_of_last_client(struct server *server)
{
    const struct requests *requests = server_requests(server);
    const struct list *all = &requests->sessions->all;
    return &connection_of(CONTAINER_OF(all->prev, struct session, all_link))->conn;
}

/* The socket has input, but the stream cannot read it before it has written. If the server still
 * waited for input, the loop would never sleep. */
static void a_reader_that_needs_to_write_waits_until_it_can(void **state)
{
    struct fixture_tls *f = *state;
    int fd = dial(&f->net);
    wait_for_clients(&f->net, 2);
    struct conn *conn = conn_of_last_client(f->net.box.server);
    const struct conn_io *plain = conn->io;
    struct conn_io blocked = {.read = read_needs_write, .write = plain->write};
    conn->io = &blocked;
    say(fd, "ping\r\n");
    turn(&f->net);
    assert_int_equal(conn->source.what, NET_WRITABLE);
    conn->io = plain;
    conn->read_needs_write = false;
    loop_change_events(f->net.loop, &conn->source, NET_READABLE);
    hear(&f->net, fd, "+PONG\r\n");
    (void)close(fd);
}

static void a_writer_that_needs_to_read_waits_until_it_can(void **state)
{
    struct fixture_tls *f = *state;
    int fd = dial(&f->net);
    wait_for_clients(&f->net, 2);
    struct conn *conn = conn_of_last_client(f->net.box.server);
    const struct conn_io *plain = conn->io;
    struct conn_io blocked = {.read = plain->read, .write = write_needs_read};
    conn->io = &blocked;
    say(fd, "ping\r\n");
    for (int i = 0; i < 10; i++)
        turn(&f->net);
    assert_true(conn->write_needs_read);
    assert_int_equal(net_poll(f->net.loop, 0).count, 0); /* the socket is writable */
    conn->io = plain;
    say(fd, "ping\r\n");
    hear(&f->net, fd, "+PONG\r\n+PONG\r\n");
    (void)close(fd);
}

#define TLS_TEST(name) cmocka_unit_test_setup_teardown(name, open_tls, close_tls)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TLS_TEST(a_connection_becomes_a_client_when_its_handshake_is_complete),
        TLS_TEST(a_silent_handshake_is_closed_after_its_timeout),
        TLS_TEST(silent_clients_delay_others_for_a_short_time_only),
        TLS_TEST(an_unfinished_handshake_counts_for_maxclients),
        TLS_TEST(a_silent_client_gives_way_at_maxclients),
        TLS_TEST(a_long_greeting_is_not_kept),
        TLS_TEST(a_reader_that_needs_to_write_waits_until_it_can),
        TLS_TEST(a_writer_that_needs_to_read_waits_until_it_can),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
