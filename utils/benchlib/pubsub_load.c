/* Load generator for pub/sub: one publisher and many subscribers, all in one thread.
 *
 *   pubsub_load --port N --pid N [--subscribers N] [--patterns N] [--ms N] [--size BYTES]
 *               [--window N]
 *
 * The publisher sends --window messages at once, and the next ones when every subscriber has
 * received all of them. So no server can be ahead of its subscribers, and each message is counted
 * only if it has arrived everywhere. With --patterns, each subscriber also has this number of
 * patterns, which match no message. The output is
 *
 *   messages N seconds S cpu S
 *
 * with the number of published messages and the processor time of the server, whose process is
 * --pid; or an error message, with exit code 1. */
#include <errno.h>
#include <hiredis/hiredis.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <time.h>

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/mem.h"
#include "number_options.h"

enum { SUBSCRIBERS_MAX = 10000, SIZE_MAX_BYTES = 4096, EVENTS_MAX = 256, READ_SIZE = 64 * 1024 };

#define CHANNEL "news"

struct load {
    unsigned long long port, pid, subscribers, patterns, ms, size, window;
    redisContext *publisher;
    redisContext **receivers;
    struct buf requests;  /* the PUBLISH requests of one window */
    size_t received_size; /* bytes that each subscriber receives in one window */
    size_t replied_size;  /* bytes that the publisher receives in one window */
    int epoll;
};

static double clock_seconds(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void exit_with_error(const char *what, const char *why)
{
    fprintf(stderr, "pubsub_load: %s: %s\n", what, why);
    exit(1);
}

/* ---- connections ---- */

static redisContext *connect_or_exit(const struct load *load)
{
    redisContext *connection = redisConnect("127.0.0.1", (int)load->port);
    if (connection == NULL || connection->err != 0)
        exit_with_error("connect", connection == NULL ? "no memory" : connection->errstr);
    return connection;
}

static void read_confirmations(redisContext *connection, unsigned long long count)
{
    for (unsigned long long i = 0; i < count; i++) {
        void *reply;
        if (redisGetReply(connection, &reply) != REDIS_OK)
            exit_with_error("subscribe", connection->errstr);
        freeReplyObject(reply);
    }
}

static redisContext *subscribe(const struct load *load)
{
    redisContext *connection = connect_or_exit(load);
    redisAppendCommand(connection, "SUBSCRIBE " CHANNEL);
    for (unsigned long long i = 0; i < load->patterns; i++)
        redisAppendCommand(connection, "PSUBSCRIBE user:%llu:*", i);
    read_confirmations(connection, 1 + load->patterns);
    return connection;
}

static void watch_connection(const struct load *load, redisContext *connection, size_t number)
{
    struct epoll_event event = {.events = EPOLLIN, .data.u64 = number};
    int err = epoll_ctl(load->epoll, EPOLL_CTL_ADD, connection->fd, &event);
    ASSERT(err == 0);
}

/* ---- one window ---- */

static void prepare_window(struct load *load)
{
    static const char value[SIZE_MAX_BYTES] = {0};
    size_t channel = strlen(CHANNEL);
    char size_line[32], reply[32];
    size_t line = (size_t)snprintf(size_line, sizeof(size_line), "$%llu\r\n", load->size);
    for (unsigned long long i = 0; i < load->window; i++) {
        buf_printf(&load->requests, "*3\r\n$7\r\nPUBLISH\r\n$%zu\r\n%s\r\n%s", channel, CHANNEL,
                   size_line);
        buf_append(&load->requests, bytes_of(value, load->size));
        buf_append_string(&load->requests, "\r\n");
    }
    size_t head = strlen("*3\r\n$7\r\nmessage\r\n$4\r\n" CHANNEL "\r\n");
    load->received_size = (head + line + load->size + strlen("\r\n")) * load->window;
    size_t count = (size_t)snprintf(reply, sizeof(reply), ":%llu\r\n", load->subscribers);
    load->replied_size = count * load->window;
}

static void send_window(const struct load *load)
{
    struct bytes rest = buf_bytes(&load->requests);
    while (rest.size > 0) {
        ssize_t sent = send(load->publisher->fd, rest.data, rest.size, MSG_NOSIGNAL);
        if (sent < 0)
            exit_with_error("publish", strerror(errno));
        rest = bytes_of(rest.data + sent, rest.size - (size_t)sent);
    }
}

static size_t receive(int fd)
{
    char scratch[READ_SIZE];
    ssize_t size = recv(fd, scratch, sizeof(scratch), MSG_DONTWAIT);
    if (size <= 0)
        exit_with_error("receive", size == 0 ? "the server has closed" : strerror(errno));
    return (size_t)size;
}

/* Publishes one window, and returns when all replies and messages have arrived. */
static void run_window(const struct load *load)
{
    size_t left = load->replied_size + load->subscribers * load->received_size;
    struct epoll_event events[EVENTS_MAX];
    send_window(load);
    while (left > 0) {
        int count = epoll_wait(load->epoll, events, EVENTS_MAX, 10000);
        if (count <= 0)
            exit_with_error("receive", "messages are missing");
        for (int i = 0; i < count; i++) {
            uint64_t number = events[i].data.u64;
            bool is_publisher = number == load->subscribers;
            size_t size = receive(is_publisher ? load->publisher->fd : load->receivers[number]->fd);
            if (size > left)
                exit_with_error("receive", "more than was published");
            left -= size;
        }
    }
}

static void run_load(struct load *load)
{
    load->epoll = epoll_create1(0);
    load->receivers = mem_alloc(load->subscribers * sizeof(*load->receivers));
    load->publisher = connect_or_exit(load);
    watch_connection(load, load->publisher, load->subscribers);
    for (size_t i = 0; i < load->subscribers; i++) {
        load->receivers[i] = subscribe(load);
        watch_connection(load, load->receivers[i], i);
    }
    prepare_window(load);
    run_window(load);
    clockid_t server_cpu;
    if (clock_getcpuclockid((pid_t)load->pid, &server_cpu) != 0)
        exit_with_error("--pid", "there is no such process");
    double start = clock_seconds(CLOCK_MONOTONIC), cpu = clock_seconds(server_cpu);
    unsigned long long messages = 0;
    double seconds = 0;
    for (; seconds * 1000 < (double)load->ms; messages += load->window) {
        run_window(load);
        seconds = clock_seconds(CLOCK_MONOTONIC) - start;
    }
    printf("messages %llu seconds %.3f cpu %.3f\n", messages, seconds,
           clock_seconds(server_cpu) - cpu);
}

int main(int argc, char **argv)
{
    struct load load = {.subscribers = 1, .ms = 1000, .size = 100, .window = 16};
    const struct number_option options[] = {
        {"--port", &load.port},         {"--pid", &load.pid}, {"--subscribers", &load.subscribers},
        {"--patterns", &load.patterns}, {"--ms", &load.ms},   {"--size", &load.size},
        {"--window", &load.window},
    };
    for (int i = 1; i < argc; i += 2)
        number_option_set(options, COUNT_OF(options), argv[i], argv[i + 1]);
    ASSERT(load.subscribers > 0 && load.subscribers <= SUBSCRIBERS_MAX);
    ASSERT(load.size <= SIZE_MAX_BYTES && load.window > 0);
    run_load(&load);
    return 0;
}
