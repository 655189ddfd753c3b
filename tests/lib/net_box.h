/* Runs a server with fake_exec.h that listens on a real socket. The test starts each turn, in which
 * the server sleeps for at most 1 ms. One .c file of the test program includes this header. */
#pragma once

#include "ports.h"
#include "server_box.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

enum { TURNS_MAX = 20000 }; /* of at most 1 ms each, so that a test cannot wait for ever */

struct net {
    struct box box;
    struct loop *loop;
    uint16_t port;
};

static inline void net_begin(struct net *net, int io_threads)
{
    const char *error;
    net->loop = loop_new(16);
    net->port = free_port();
    box_open_on(&net->box, NULL, net->loop);
    net->box.config.port = net->port;
    net->box.config.io_threads = io_threads;
    assert_true(server_listen(net->box.server, &error));
}

static inline void net_end(struct net *net)
{
    box_close(&net->box);
    loop_free(net->loop);
}

static inline int open_net(void **state)
{
    struct net *net = mem_zero(sizeof(*net));
    net_begin(net, 1);
    *state = net;
    return 0;
}

static inline int open_threaded_net(void **state)
{
    struct net *net = mem_zero(sizeof(*net));
    net_begin(net, 3);
    *state = net;
    return 0;
}

static inline int close_net(void **state)
{
    struct net *net = *state;
    net_end(net);
    mem_free(net);
    return 0;
}

/* Runs one turn. Executed writes are committed in the same turn. */
static inline void turn(struct net *net)
{
    int64_t wait_us = server_max_sleep_us(net->box.server) == 0 ? 0 : 1000;
    server_receive(net->box.server, net_poll(net->loop, wait_us));
    net->box.now.boot_us += 1000;
    server_execute(net->box.server, net->box.now);
    fake_exec_commit(net->box.exec);
    server_handle_applied_entries(net->box.server);
    server_write(net->box.server);
}

static inline int dial_port(uint16_t port)
{
    struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
    assert_int_equal(fcntl(fd, F_SETFL, O_NONBLOCK), 0);
    return fd;
}

static inline int dial(struct net *net)
{
    return dial_port(net->port);
}

static inline void say(int fd, const char *text)
{
    assert_int_equal(send(fd, text, strlen(text), MSG_NOSIGNAL), strlen(text));
}

/* Runs turns until the complete reply has arrived. */
static inline void hear(struct net *net, int fd, const char *answer)
{
    char got[512] = {0};
    size_t size = 0, expected = strlen(answer);
    for (int i = 0; i < TURNS_MAX && size < expected; i++) {
        turn(net);
        ssize_t more = recv(fd, got + size, sizeof(got) - 1 - size, 0);
        size += more > 0 ? (size_t)more : 0;
    }
    assert_string_equal(got, answer);
}

/* Runs turns until the server has closed the connection. No more bytes may arrive. */
static inline void hear_end(struct net *net, int fd)
{
    char byte;
    for (int i = 0; i < TURNS_MAX; i++) {
        turn(net);
        ssize_t more = recv(fd, &byte, 1, 0);
        assert_true(more <= 0);
        if (more == 0)
            return;
    }
    fail();
}

static inline void wait_for_clients(struct net *net, size_t count)
{
    for (int i = 0; i < TURNS_MAX && server_client_count(net->box.server) != count; i++)
        turn(net);
    assert_int_equal(server_client_count(net->box.server), count);
}

#define NET_TEST(name) cmocka_unit_test_setup_teardown(name, open_net, close_net)

/* Runs the same test with io-threads. */
#define THREADED_TEST(name)                                                                        \
    {                                                                                              \
#name "_with_io_threads", name, open_threaded_net, close_net, NULL                         \
    }
