/* What the load generators for aws-port share: many connections in one thread.
 *
 *   PROGRAM KIND NAME --port N [--clients N] [--batch N] [--size BYTES] [--groups N]
 *
 * Each line of the input is a phase: STEPS COUNT. Each connection repeats the steps, one for each
 * letter, with --batch messages or items in each, until COUNT of them have passed the steps.
 *
 * If KIND is the name of the service, a step is one request as the SDKs send it, with Signature V4
 * and an invocation id. Otherwise it is a pipeline of --batch commands of Redis that do the same
 * work. After each phase, the output is
 *
 *   messages N seconds S cpu S
 *
 * Any error of the server ends the program with exit code 1. */
#pragma once

#define OPENSSL_API_COMPAT 10101 /* Its digests need no lookup and no allocation. */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/sha.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

#include "base/codec/hmac.h"
#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "number_options.h"

#define KEY_ID         "BENCHBENCHBENCHBENCH" /* queues_sqs.py creates this key */
#define SECRET         "benchbenchbenchbenchbenchbenchbenchbench"
#define SIGNED_HEADERS "content-type;host;x-amz-date;x-amz-target"

enum { CLIENTS_MAX = 256, POOL_SIZE = 1 << 20, READ_SIZE = 16 * 1024, DATE_SIZE = 8 };

struct client {
    int fd;
    const char *step; /* in load.steps */
    size_t missing;   /* messages that this step still needs */
    struct buf in;
};

struct load;

struct load_service {
    const char *name, *target; /* in the scope of the signature; the beginning of X-Amz-Target */
    const char *steps;
    size_t batch_max;
    /* Fills load->body, and returns the name of the action. */
    const char *(*write_body)(struct load *load, char step, size_t count);
    /* These functions lower client->missing. The second returns false if the input is incomplete.
     */
    void (*read_body)(struct load *load, struct client *client, struct bytes body);
    bool (*read_replies)(struct load *load, struct client *client);
    void (*write_command)(struct load *load, char step);
    /* For a service without JSON, instead of write_body. It ends with end_request. */
    void (*write_request)(struct load *load, char step);
};

struct load {
    const struct load_service *service;
    bool uses_resp;
    const char *name;
    unsigned long long port, clients, batch, size, groups;
    struct client connections[CLIENTS_MAX];
    int epoll_fd;
    struct prng prng;
    uint8_t pool[POOL_SIZE]; /* random letters for the bodies */
    uint64_t sent;
    struct buf receipts; /* each is a byte with its size, and its text */
    size_t receipts_begin;
    struct buf out, body, text;

    /* The current phase. */
    char steps[8];
    unsigned long long unstarted; /* messages */
    char host[32], time[20], scope[48];
    SHA256_CTX inner, outer; /* the two halves of the HMAC, after their padded signing key */
};

static _Noreturn void fail(const char *what, struct bytes detail)
{
    fprintf(stderr, "the load has failed: %s %.*s\n", what, (int)detail.size,
            (const char *)detail.data);
    exit(1);
}

static double clock_seconds(clockid_t clock)
{
    struct timespec now;
    (void)clock_gettime(clock, &now);
    return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

/* ---- texts ---- */

#define APPEND(buf, ...) append_texts(buf, (const char *const[]){__VA_ARGS__, NULL})

static void append_texts(struct buf *buf, const char *const *texts)
{
    for (; *texts != NULL; texts++)
        buf_append_string(buf, *texts);
}

static void append_number(struct buf *buf, uint64_t number)
{
    buf->size += number_format_u64((char *)buf_reserve(buf, NUMBER_INTEGER_SIZE_MAX), number);
}

static void append_hex(struct buf *buf, const void *data, size_t size)
{
    const uint8_t *bytes = data;
    uint8_t *out = buf_extend(buf, 2 * size);
    for (size_t i = 0; i < 2 * size; i++)
        out[i] = (uint8_t) "0123456789abcdef"[bytes[i / 2] >> (i % 2 == 0 ? 4 : 0) & 0xf];
}

static void append_random_id(struct load *load, struct buf *buf)
{
    const uint64_t id[] = {prng_next(&load->prng), prng_next(&load->prng)};
    append_hex(buf, id, sizeof(id));
}

/* Removes everything up to the end of `mark` from the text, and returns what was before the mark.
 * Without the mark, `data` of the result is NULL. */
static struct bytes take_until(struct bytes *text, struct bytes mark)
{
    const uint8_t *at = memmem(text->data, text->size, mark.data, mark.size);
    if (at == NULL)
        return (struct bytes){0};
    struct bytes before = bytes_of(text->data, (size_t)(at - text->data));
    *text = bytes_of(at + mark.size, text->size - before.size - mark.size);
    return before;
}

static inline struct bytes next_body(struct load *load)
{
    return bytes_of(load->pool + prng_next(&load->prng) % (POOL_SIZE - load->size), load->size);
}

static inline void append_bulk(struct buf *out, struct bytes word)
{
    buf_append_u8(out, '$');
    append_number(out, word.size);
    APPEND(out, "\r\n");
    buf_append(out, word);
    APPEND(out, "\r\n");
}

/* ---- HTTP ---- */

static void begin_hmac_half(SHA256_CTX *half, const uint8_t key[HMAC_SIZE], uint8_t pad)
{
    uint8_t block[SHA256_CBLOCK];
    for (size_t i = 0; i < sizeof(block); i++)
        block[i] = i < HMAC_SIZE ? key[i] ^ pad : pad;
    (void)SHA256_Init(half);
    (void)SHA256_Update(half, block, sizeof(block));
}

/* All requests of a phase have the same time, so a phase must end within 15 minutes. */
static void derive_signing_key(struct load *load)
{
    struct tm parts;
    uint8_t key[HMAC_SIZE];
    (void)strftime(load->time, sizeof(load->time), "%Y%m%dT%H%M%SZ",
                   gmtime_r(&(time_t){time(NULL)}, &parts));
    (void)snprintf(load->scope, sizeof(load->scope), "%.*s/us-east-1/%s/aws4_request", DATE_SIZE,
                   load->time, load->service->name);
    hmac_sha256(BYTES_LITERAL("AWS4" SECRET), bytes_of(load->time, DATE_SIZE), key);
    const char *const names[] = {"us-east-1", load->service->name, "aws4_request"};
    for (size_t i = 0; i < COUNT_OF(names); i++)
        hmac_sha256(bytes_of(key, sizeof(key)), bytes_of_string(names[i]), key);
    begin_hmac_half(&load->inner, key, 0x36);
    begin_hmac_half(&load->outer, key, 0x5c);
}

static void finish_digest(SHA256_CTX state, struct bytes text, uint8_t digest[HMAC_SIZE])
{
    (void)SHA256_Update(&state, text.data, text.size);
    (void)SHA256_Final(digest, &state);
}

static void append_digest(struct buf *out, struct bytes bytes)
{
    uint8_t digest[HMAC_SIZE];
    SHA256_CTX fresh;
    (void)SHA256_Init(&fresh);
    finish_digest(fresh, bytes, digest);
    append_hex(out, digest, sizeof(digest));
}

/* load->text has the canonical request. */
static void append_signature(struct load *load)
{
    struct buf *text = &load->text;
    uint8_t digest[HMAC_SIZE];
    size_t canonical_size = text->size;
    APPEND(text, "AWS4-HMAC-SHA256\n", load->time, "\n", load->scope, "\n");
    append_digest(text, bytes_of(text->data, canonical_size));
    finish_digest(load->inner, buf_bytes_from(text, canonical_size), digest);
    finish_digest(load->outer, bytes_of(digest, sizeof(digest)), digest);
    append_hex(&load->out, digest, sizeof(digest));
}

/* Continues load->out, whose last line has no end yet. */
static void end_request(struct load *load, const char *signed_headers, struct bytes body)
{
    struct buf *out = &load->out;
    APPEND(out, "\r\nHost: ", load->host, "\r\nUser-Agent: aws_load\r\nX-Amz-Date: ", load->time,
           "\r\nAuthorization: AWS4-HMAC-SHA256 Credential=" KEY_ID "/", load->scope,
           ", SignedHeaders=", signed_headers, ", Signature=");
    append_signature(load);
    APPEND(out, "\r\namz-sdk-request: attempt=1\r\namz-sdk-invocation-id: ");
    append_random_id(load, out);
    APPEND(out, "\r\nContent-Length: ");
    append_number(out, body.size);
    APPEND(out, "\r\n\r\n");
    buf_append(out, body);
}

/* Sends load->body. */
static void write_json_request(struct load *load, const char *action)
{
    buf_clear(&load->text);
    APPEND(&load->text, "POST\n/\n\ncontent-type:application/x-amz-json-1.0\nhost:", load->host,
           "\nx-amz-date:", load->time, "\nx-amz-target:", load->service->target, action,
           "\n\n" SIGNED_HEADERS "\n");
    append_digest(&load->text, buf_bytes(&load->body));
    APPEND(&load->out, "POST / HTTP/1.1\r\nX-Amz-Target: ", load->service->target, action,
           "\r\nContent-Type: application/x-amz-json-1.0");
    end_request(load, SIGNED_HEADERS, buf_bytes(&load->body));
}

static bool read_response(struct load *load, struct client *client)
{
    struct bytes body = buf_bytes(&client->in);
    struct bytes head = take_until(&body, BYTES_LITERAL("\r\n\r\n"));
    if (head.data == NULL)
        return false;
    if (take_until(&head, BYTES_LITERAL("Content-Length: ")).data == NULL)
        fail("a response has no length:", head);
    if (body.size < strtoull((const char *)head.data, NULL, 10))
        return false;
    if (!bytes_start_with(buf_bytes(&client->in), BYTES_LITERAL("HTTP/1.1 200")))
        fail("unexpected response:", buf_bytes(&client->in));
    load->service->read_body(load, client, body);
    return true;
}

/* ---- phases ---- */

static void send_step(struct load *load, struct client *client)
{
    buf_clear(&client->in);
    buf_clear(&load->out);
    if (load->service->write_request != NULL)
        load->service->write_request(load, *client->step);
    else if (!load->uses_resp)
        write_json_request(load, load->service->write_body(load, *client->step, client->missing));
    for (size_t i = 0; load->uses_resp && i < client->missing; i++)
        load->service->write_command(load, *client->step);
    if (send(client->fd, load->out.data, load->out.size, MSG_NOSIGNAL) != (ssize_t)load->out.size)
        fail("cannot send:", bytes_of_string(strerror(errno)));
}

/* Returns false if the phase has no more work. A receive that got too few messages is repeated. */
static bool continue_client(struct load *load, struct client *client)
{
    if (client->missing == 0) {
        client->step = client->step == NULL || client->step[1] == 0 ? NULL : client->step + 1;
        if (client->step == NULL && load->unstarted == 0)
            return false;
        if (client->step == NULL) {
            client->step = load->steps;
            load->unstarted -= load->batch;
        }
        client->missing = load->batch;
    }
    send_step(load, client);
    return true;
}

static bool receive_answer(struct load *load, struct client *client)
{
    ssize_t size = recv(client->fd, buf_reserve(&client->in, READ_SIZE), READ_SIZE, 0);
    if (size <= 0)
        fail("the server has closed a connection", BYTES_LITERAL(""));
    client->in.size += (size_t)size;
    return load->uses_resp ? load->service->read_replies(load, client)
                           : read_response(load, client);
}

static void run_phase(struct load *load, uint64_t count)
{
    ASSERT(count % load->batch == 0 &&
           strspn(load->steps, load->service->steps) == strlen(load->steps));
    double start = clock_seconds(CLOCK_MONOTONIC), cpu = clock_seconds(CLOCK_PROCESS_CPUTIME_ID);
    size_t busy = 0;
    load->unstarted = count;
    derive_signing_key(load);
    for (size_t i = 0; i < load->clients; i++)
        busy += continue_client(load, &load->connections[i]);
    while (busy > 0) {
        struct epoll_event events[CLIENTS_MAX];
        int ready = epoll_wait(load->epoll_fd, events, CLIENTS_MAX, -1);
        for (int i = 0; i < ready; i++) {
            if (receive_answer(load, events[i].data.ptr))
                busy -= !continue_client(load, events[i].data.ptr);
        }
    }
    printf("messages %llu seconds %.6f cpu %.6f\n", (unsigned long long)count,
           clock_seconds(CLOCK_MONOTONIC) - start, clock_seconds(CLOCK_PROCESS_CPUTIME_ID) - cpu);
    (void)fflush(stdout);
}

static void connect_client(const struct load *load, struct client *client)
{
    struct sockaddr_in address = {.sin_family = AF_INET,
                                  .sin_port = htons((uint16_t)load->port),
                                  .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = client};
    client->fd = socket(AF_INET, SOCK_STREAM, 0);
    if (connect(client->fd, (const struct sockaddr *)&address, sizeof(address)) != 0 ||
        setsockopt(client->fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)) != 0 ||
        epoll_ctl(load->epoll_fd, EPOLL_CTL_ADD, client->fd, &event) != 0)
        fail("cannot connect:", bytes_of_string(strerror(errno)));
}

static void read_options(struct load *load, int argc, char **argv)
{
    const struct number_option options[] = {
        {"--port", &load->port}, {"--clients", &load->clients}, {"--batch", &load->batch},
        {"--size", &load->size}, {"--groups", &load->groups},
    };
    if (argc < 3)
        fail("needs the arguments", BYTES_LITERAL("KIND NAME --port N"));
    load->uses_resp = strcmp(argv[1], load->service->name) != 0;
    load->name = argv[2];
    load->clients = 50;
    load->batch = 1;
    load->size = 100;
    for (int i = 3; i < argc; i += 2)
        number_option_set(options, COUNT_OF(options), argv[i], argv[i + 1]);
    ASSERT(load->clients <= CLIENTS_MAX && load->batch > 0 &&
           load->batch <= load->service->batch_max);
    ASSERT(load->size > 0 && load->size < POOL_SIZE);
}

static inline _Noreturn void run_load(const struct load_service *service, int argc, char **argv)
{
    struct load *load = mem_zero(sizeof(*load));
    load->service = service;
    read_options(load, argc, argv);
    /* Another process must not repeat the invocation ids. */
    load->prng = prng_init((uint64_t)(clock_seconds(CLOCK_MONOTONIC) * 1e9));
    for (size_t i = 0; i < POOL_SIZE; i++)
        load->pool[i] = (uint8_t)('a' + prng_next(&load->prng) % 26);
    (void)snprintf(load->host, sizeof(load->host), "127.0.0.1:%llu", load->port);
    load->epoll_fd = epoll_create1(0);
    for (size_t i = 0; i < load->clients; i++)
        connect_client(load, &load->connections[i]);
    char count[24];
    while (scanf("%7s %23s", load->steps, count) == 2)
        run_phase(load, number_or_exit(count));
    exit(0);
}
