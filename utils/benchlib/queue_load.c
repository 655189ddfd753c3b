/* Load generator for queues: producers and consumers, each in a thread with its own connection.
 *
 *   queue_load KIND --port N [--producers N] [--consumers N] [--ms N] [--size BYTES] [--backlog N]
 *
 * KIND is list (LPUSH, BRPOP) or stream (XADD, XREADGROUP of up to BATCH messages, XACK of them).
 * Producers wait while --backlog messages are not consumed, and end after --ms. Consumers end when
 * all messages are consumed. Each message has a number, so lost and repeated messages are detected.
 * The output is
 *
 *   messages N seconds S cpu S
 *
 * or an error message, with exit code 1. */
#include <hiredis/hiredis.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/util/assert.h"
#include "base/util/mem.h"
#include "number_options.h"

enum {
    THREADS_MAX = 64,
    VALUE_MAX = 4096,
    BATCH = 10,
    /* The stream is trimmed to this length, which is more than the number of unread messages. */
    STREAM_KEPT = 10000,
    PAUSE_US = 200,
};

struct load {
    bool is_stream;
    unsigned long long port, producers, consumers, ms, size, backlog;
    uint64_t end_us;
    atomic_ullong produced, consumed, produced_sum, consumed_sum;
    atomic_bool have_producers_ended;
};

static uint64_t clock_us(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

static redisContext *connect_or_exit(const struct load *load)
{
    redisContext *connection = redisConnect("127.0.0.1", (int)load->port);
    if (connection == NULL || connection->err != 0) {
        fprintf(stderr, "queue_load: no connection to port %llu\n", load->port);
        exit(1);
    }
    return connection;
}

static redisReply *exit_if_error(redisContext *connection, void *reply)
{
    redisReply *found = reply;
    if (found == NULL || found->type == REDIS_REPLY_ERROR) {
        fprintf(stderr, "queue_load: %s\n", found == NULL ? connection->errstr : found->str);
        exit(1);
    }
    return found;
}

/* ---- producers ---- */

static void add_message(const struct load *load, redisContext *connection, const char *value)
{
    void *reply = load->is_stream
                      ? redisCommand(connection, "XADD stream MAXLEN ~ %d * f %b", STREAM_KEPT,
                                     value, (size_t)load->size)
                      : redisCommand(connection, "LPUSH list %b", value, (size_t)load->size);
    freeReplyObject(exit_if_error(connection, reply));
}

static void *run_producer(void *argument)
{
    struct load *load = argument;
    redisContext *connection = connect_or_exit(load);
    char value[VALUE_MAX + 1];
    memset(value, 'v', sizeof(value));
    while (clock_us(CLOCK_MONOTONIC) < load->end_us) {
        if (load->produced - load->consumed >= load->backlog) {
            usleep(PAUSE_US);
            continue;
        }
        unsigned long long number = ++load->produced;
        int head = snprintf(value, sizeof(value), "%llu", number);
        value[head] = ' ';
        load->produced_sum += number;
        add_message(load, connection, value);
    }
    redisFree(connection);
    return NULL;
}

/* ---- consumers ---- */

static void count_message(struct load *load, const char *value)
{
    load->consumed_sum += strtoull(value, NULL, 10);
    load->consumed++;
}

static void consume_list(struct load *load, redisContext *connection)
{
    redisReply *reply = exit_if_error(connection, redisCommand(connection, "BRPOP list 0.1"));
    if (reply->type == REDIS_REPLY_ARRAY && reply->elements == 2)
        count_message(load, reply->element[1]->str);
    freeReplyObject(reply);
}

/* Acknowledges messages of the stream. Each element of `entries` has the form [id, [field,
 * value]]. */
static void acknowledge_messages(struct load *load, redisContext *connection,
                                 const redisReply *entries)
{
    const char *words[3 + BATCH] = {"XACK", "stream", "group"};
    ASSERT(entries->elements > 0 && entries->elements <= BATCH);
    for (size_t i = 0; i < entries->elements; i++) {
        const redisReply *entry = entries->element[i];
        words[3 + i] = entry->element[0]->str;
    }
    void *reply = redisCommandArgv(connection, 3 + (int)entries->elements, words, NULL);
    freeReplyObject(exit_if_error(connection, reply));
    for (size_t i = 0; i < entries->elements; i++)
        count_message(load, entries->element[i]->element[1]->element[1]->str);
}

static void consume_stream(struct load *load, redisContext *connection)
{
    void *got = redisCommand(
        connection, "XREADGROUP GROUP group consumer%d COUNT %d BLOCK 100 STREAMS stream >",
        connection->fd, BATCH);
    redisReply *reply = exit_if_error(connection, got);
    if (reply->type == REDIS_REPLY_ARRAY)
        acknowledge_messages(load, connection, reply->element[0]->element[1]);
    freeReplyObject(reply);
}

static void *run_consumer(void *argument)
{
    struct load *load = argument;
    redisContext *connection = connect_or_exit(load);
    while (!load->have_producers_ended || load->consumed < load->produced) {
        if (load->is_stream)
            consume_stream(load, connection);
        else
            consume_list(load, connection);
    }
    redisFree(connection);
    return NULL;
}

/* ---- measurement ---- */

static void start_threads(pthread_t *threads, unsigned long long count, void *(*run)(void *),
                          struct load *load)
{
    for (size_t i = 0; i < count; i++) {
        int err = pthread_create(&threads[i], NULL, run, load);
        ASSERT(err == 0);
    }
}

static void join_threads(const pthread_t *threads, unsigned long long count)
{
    for (size_t i = 0; i < count; i++)
        (void)pthread_join(threads[i], NULL);
}

/* Creates the consumer group of the stream. It already exists if the stream was used before. */
static void create_group(const struct load *load)
{
    redisContext *connection = connect_or_exit(load);
    redisReply *reply = redisCommand(connection, "XGROUP CREATE stream group $ MKSTREAM");
    if (reply == NULL || reply->type != REDIS_REPLY_ERROR ||
        strncmp(reply->str, "BUSYGROUP", 9) != 0)
        (void)exit_if_error(connection, reply);
    freeReplyObject(reply);
    redisFree(connection);
}

static int run_load(struct load *load)
{
    pthread_t producers[THREADS_MAX], consumers[THREADS_MAX];
    create_group(load);
    uint64_t start_us = clock_us(CLOCK_MONOTONIC);
    load->end_us = start_us + load->ms * 1000;
    start_threads(consumers, load->consumers, run_consumer, load);
    start_threads(producers, load->producers, run_producer, load);
    join_threads(producers, load->producers);
    load->have_producers_ended = true;
    join_threads(consumers, load->consumers);
    double seconds = (double)(clock_us(CLOCK_MONOTONIC) - start_us) / 1e6;
    printf("messages %llu seconds %.3f cpu %.3f\n", load->consumed, seconds,
           (double)clock_us(CLOCK_PROCESS_CPUTIME_ID) / 1e6);
    if (load->consumed == load->produced && load->consumed_sum == load->produced_sum)
        return 0;
    fprintf(stderr, "queue_load: %llu produced, %llu consumed, sums %llu and %llu\n",
            load->produced, load->consumed, load->produced_sum, load->consumed_sum);
    return 1;
}

static void read_options(struct load *load, int argc, char **argv)
{
    const struct number_option options[] = {
        {"--port", &load->port}, {"--producers", &load->producers},
        {"--ms", &load->ms},     {"--consumers", &load->consumers},
        {"--size", &load->size}, {"--backlog", &load->backlog},
    };
    load->is_stream = argc > 1 && strcmp(argv[1], "stream") == 0;
    for (int i = 2; i < argc; i += 2) {
        number_option_set(options, COUNT_OF(options), argv[i], argv[i + 1]);
    }
}

int main(int argc, char **argv)
{
    struct load *load = mem_zero(sizeof(*load));
    load->producers = load->consumers = 4;
    load->ms = 1000;
    load->size = 100;
    load->backlog = 1000;
    read_options(load, argc, argv);
    ASSERT(load->producers <= THREADS_MAX && load->consumers <= THREADS_MAX);
    ASSERT(load->size >= 24 && load->size <= VALUE_MAX && load->backlog < STREAM_KEPT);
    int code = run_load(load);
    mem_free(load);
    return code;
}
