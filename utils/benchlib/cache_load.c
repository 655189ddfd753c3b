/* Load generator for caches: measures the hit ratio of a server that evicts keys.
 *
 *   cache_load --port N --pid N [--keys N] [--requests N] [--skew PERCENT] [--scan PERCENT]
 *              [--moves N] [--seed N]
 *
 * One client reads keys, and writes each key that it did not find, as a web application does.
 * Values have 100 bytes to 10 KB; the size depends only on the key, and each order of magnitude is
 * equally frequent. --skew is the exponent of the Zipf distribution, times 100.
 *
 * With --scan, this share of the requests goes to keys that are read only once, in every second
 * stretch of the run. Their misses are not counted. With --moves, the popular keys are replaced
 * gradually: at the end of the run, the distribution has moved by N percent of all keys.
 *
 * The first third of the requests fills the cache and is not counted. The output is
 *
 *   gets N hits N seconds S cpu S
 *
 * with the processor time of the server, whose process is --pid; or an error message, with exit
 * code 1. */
#include <hiredis/hiredis.h>
#include <math.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/util/assert.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "number_options.h"

enum {
    WINDOW = 64, /* number of GETs that are sent at once */
    VALUE_MIN = 100,
    VALUE_MAX = 10000,
    STRETCHES = 20, /* the scan is active in every second of them */
};

struct load {
    unsigned long long port, pid, keys, requests, skew, scan, moves, seed;
    redisContext *connection;
    char value[VALUE_MAX]; /* Each value is the beginning of these bytes. */
    struct prng prng;
    double *sums;               /* for each rank, the probability of this and all lower ranks */
    unsigned long long *of;     /* the key of each rank */
    unsigned long long scanned; /* number of keys that only the scan has read */
    unsigned long long sent, gets, hits;
};

struct get {
    unsigned long long key;
    bool is_scan;
};

static void exit_with_error(const char *what, const char *why)
{
    fprintf(stderr, "cache_load: %s: %s\n", what, why);
    exit(1);
}

static double clock_seconds(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- choosing keys ---- */

static double draw(struct prng *prng)
{
    return (double)(prng_next(prng) >> 11) / 9007199254740992.0;
}

static void prepare_distribution(struct load *load)
{
    double sum = 0;
    load->sums = mem_alloc(load->keys * sizeof(*load->sums));
    load->of = mem_alloc(load->keys * sizeof(*load->of));
    for (unsigned long long i = 0; i < load->keys; i++) {
        sum += pow((double)(i + 1), -(double)load->skew / 100);
        load->sums[i] = sum;
        unsigned long long other = prng_below(&load->prng, i + 1);
        load->of[i] = load->of[other];
        load->of[other] = i;
    }
    for (unsigned long long i = 0; i < load->keys; i++)
        load->sums[i] /= sum;
}

static unsigned long long draw_rank(struct load *load)
{
    double wanted = draw(&load->prng);
    unsigned long long low = 0, high = load->keys - 1;
    while (low < high) {
        unsigned long long middle = (low + high) / 2;
        if (load->sums[middle] < wanted)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct get draw_get(struct load *load)
{
    unsigned long long stretch = load->sent * STRETCHES / load->requests;
    unsigned long long moved = load->moves * load->keys / 100 * load->sent / load->requests;
    load->sent++;
    if (stretch % 2 == 1 && prng_below(&load->prng, 100) < load->scan)
        return (struct get){.key = load->keys + load->scanned++, .is_scan = true};
    return (struct get){.key = load->of[(draw_rank(load) + moved) % load->keys]};
}

static size_t size_of_value(unsigned long long key)
{
    struct prng prng = prng_init(key);
    return (size_t)(VALUE_MIN * pow((double)VALUE_MAX / VALUE_MIN, draw(&prng)));
}

/* ---- requests ---- */

static redisReply *receive(const struct load *load)
{
    void *reply;
    if (redisGetReply(load->connection, &reply) != REDIS_OK)
        exit_with_error("receive", load->connection->errstr);
    if (((redisReply *)reply)->type == REDIS_REPLY_ERROR)
        exit_with_error("reply", ((redisReply *)reply)->str);
    return reply;
}

static void run_window(struct load *load)
{
    struct get gets[WINDOW];
    bool is_counted = load->sent >= load->requests / 3;
    int misses = 0;
    for (int i = 0; i < WINDOW; i++) {
        gets[i] = draw_get(load);
        redisAppendCommand(load->connection, "GET key:%llu", gets[i].key);
    }
    for (int i = 0; i < WINDOW; i++) {
        redisReply *reply = receive(load);
        bool is_hit = reply->type == REDIS_REPLY_STRING;
        freeReplyObject(reply);
        load->gets += is_counted && !gets[i].is_scan;
        load->hits += is_counted && !gets[i].is_scan && is_hit;
        if (!is_hit)
            gets[misses++] = gets[i];
    }
    for (int i = 0; i < misses; i++)
        redisAppendCommand(load->connection, "SET key:%llu %b", gets[i].key, load->value,
                           size_of_value(gets[i].key));
    for (int i = 0; i < misses; i++)
        freeReplyObject(receive(load));
}

int main(int argc, char **argv)
{
    struct load load = {.keys = 100000, .requests = 1000000, .skew = 99, .seed = 1};
    const struct number_option options[] = {
        {"--port", &load.port},         {"--pid", &load.pid},   {"--keys", &load.keys},
        {"--requests", &load.requests}, {"--skew", &load.skew}, {"--scan", &load.scan},
        {"--moves", &load.moves},       {"--seed", &load.seed},
    };
    for (int i = 1; i < argc; i += 2)
        number_option_set(options, COUNT_OF(options), argv[i], argv[i + 1]);
    ASSERT(load.keys > 0 && load.requests > 0 && load.scan <= 100);
    load.prng = prng_init(load.seed);
    prepare_distribution(&load);
    for (size_t i = 0; i < sizeof(load.value); i++)
        load.value[i] = (char)prng_next(&load.prng);
    load.connection = redisConnect("127.0.0.1", (int)load.port);
    if (load.connection == NULL || load.connection->err != 0)
        exit_with_error("connect", load.connection == NULL ? "no memory" : load.connection->errstr);
    clockid_t server_cpu;
    if (clock_getcpuclockid((pid_t)load.pid, &server_cpu) != 0)
        exit_with_error("--pid", "there is no such process");
    double start = clock_seconds(CLOCK_MONOTONIC), cpu = clock_seconds(server_cpu);
    while (load.sent < load.requests)
        run_window(&load);
    printf("gets %llu hits %llu seconds %.3f cpu %.3f\n", load.gets, load.hits,
           clock_seconds(CLOCK_MONOTONIC) - start, clock_seconds(server_cpu) - cpu);
    return 0;
}
