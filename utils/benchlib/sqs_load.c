/* Load generator for the messages of one queue: many connections in one thread.
 *
 *   sqs_load sqs|stream NAME --port N [--clients N] [--batch N] [--size BYTES] [--groups N]
 *
 * Each line of the input is a phase: STEPS COUNT. STEPS has the letters s (send), r (receive) and d
 * (delete). Each connection repeats these steps, with --batch messages in each, until COUNT
 * messages have passed them. A delete takes the oldest receipts of this process.
 *
 * With `sqs`, a step is one request as the SDKs send it: JSON, Signature V4 and an invocation id.
 * With `stream`, it is a pipeline of --batch commands XADD, XREADGROUP or XACK. The queue, or the
 * stream and its group "group", must exist. After each phase, the output is
 *
 *   messages N seconds S cpu S
 *
 * Any error of the server ends the program with exit code 1. */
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

#define KEY_ID         "BENCHBENCHBENCHBENCH" /* sqs.py creates this key */
#define SECRET         "benchbenchbenchbenchbenchbenchbenchbench"
#define SCOPE_END      "/us-east-1/sqs/aws4_request"
#define SIGNED_HEADERS "content-type;host;x-amz-date;x-amz-target"

enum {
    CLIENTS_MAX = 256,
    BATCH_MAX = 10,
    POOL_SIZE = 1 << 20,
    READ_SIZE = 16 * 1024,
    DATE_SIZE = 8,
    /* The reply of XREADGROUP with one entry has this many lines, and one of them is the id. */
    ENTRY_LINES = 13,
    ENTRY_ID_LINE = 7,
};

struct client {
    int fd;
    const char *step; /* in load.steps */
    size_t missing;   /* messages that this step still needs */
    struct buf in;
};

struct load {
    bool is_stream;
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
    fprintf(stderr, "sqs_load: %s %.*s\n", what, (int)detail.size, (const char *)detail.data);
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

static struct bytes next_body(struct load *load)
{
    return bytes_of(load->pool + prng_next(&load->prng) % (POOL_SIZE - load->size), load->size);
}

static void keep_receipt(struct load *load, struct bytes receipt)
{
    ASSERT(receipt.size > 0 && receipt.size <= UINT8_MAX);
    if (load->receipts_begin > load->receipts.size / 2) {
        buf_consume(&load->receipts, load->receipts_begin);
        load->receipts_begin = 0;
    }
    buf_append_u8(&load->receipts, (uint8_t)receipt.size);
    buf_append(&load->receipts, receipt);
}

static struct bytes take_receipt(struct load *load)
{
    ASSERT(load->receipts_begin < load->receipts.size);
    const uint8_t *at = load->receipts.data + load->receipts_begin;
    load->receipts_begin += 1U + at[0];
    return bytes_of(at + 1, at[0]);
}

/* ---- streams ---- */

static void append_bulk(struct buf *out, struct bytes word)
{
    buf_append_u8(out, '$');
    append_number(out, word.size);
    APPEND(out, "\r\n");
    buf_append(out, word);
    APPEND(out, "\r\n");
}

static void write_command(struct load *load, char step)
{
    struct buf *out = &load->out;
    APPEND(out, step == 's'   ? "*5\r\n$4\r\nXADD\r\n"
                : step == 'd' ? "*4\r\n$4\r\nXACK\r\n"
                              : "*9\r\n$10\r\nXREADGROUP\r\n$5\r\nGROUP\r\n$5\r\ngroup\r\n"
                                "$1\r\nc\r\n$5\r\nCOUNT\r\n$1\r\n1\r\n$7\r\nSTREAMS\r\n");
    append_bulk(out, bytes_of_string(load->name));
    APPEND(out, step == 's'   ? "$1\r\n*\r\n$1\r\nf\r\n"
                : step == 'd' ? "$5\r\ngroup\r\n"
                              : "$1\r\n>\r\n");
    if (step != 'r')
        append_bulk(out, step == 's' ? next_body(load) : take_receipt(load));
}

/* The two functions that read return false while the input is incomplete. */
static bool read_replies(struct load *load, struct client *client)
{
    size_t lines = *client->step == 's' ? 2 : *client->step == 'r' ? ENTRY_LINES : 1;
    struct bytes rest = buf_bytes(&client->in), ids[BATCH_MAX];
    size_t id_count = 0;
    for (size_t i = 0; i < lines * client->missing; i++) {
        struct bytes line = take_until(&rest, BYTES_LITERAL("\n"));
        if (line.data == NULL)
            return false;
        if (line.data[0] == '-' || line.data[1] == '-' || bytes_equal(line, BYTES_LITERAL(":0\r")))
            fail("unexpected reply:", line);
        if (i % lines == ENTRY_ID_LINE)
            ids[id_count++] = bytes_of(line.data, line.size - 1);
    }
    for (size_t i = 0; i < id_count; i++)
        keep_receipt(load, ids[i]);
    client->missing = 0;
    return true;
}

/* ---- SQS ---- */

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
    (void)snprintf(load->scope, sizeof(load->scope), "%.*s" SCOPE_END, DATE_SIZE, load->time);
    hmac_sha256(BYTES_LITERAL("AWS4" SECRET), bytes_of(load->time, DATE_SIZE), key);
    const char *const names[] = {"us-east-1", "sqs", "aws4_request"};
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

static void append_signature(struct load *load, const char *action)
{
    struct buf *text = &load->text;
    uint8_t digest[HMAC_SIZE];
    SHA256_CTX fresh;
    (void)SHA256_Init(&fresh);
    finish_digest(fresh, buf_bytes(&load->body), digest);
    buf_clear(text);
    APPEND(text, "POST\n/\n\ncontent-type:application/x-amz-json-1.0\nhost:", load->host,
           "\nx-amz-date:", load->time, "\nx-amz-target:AmazonSQS.", action,
           "\n\n" SIGNED_HEADERS "\n");
    append_hex(text, digest, sizeof(digest));
    finish_digest(fresh, buf_bytes(text), digest);
    buf_clear(text);
    APPEND(text, "AWS4-HMAC-SHA256\n", load->time, "\n", load->scope, "\n");
    append_hex(text, digest, sizeof(digest));
    finish_digest(load->inner, buf_bytes(text), digest);
    finish_digest(load->outer, bytes_of(digest, sizeof(digest)), digest);
    append_hex(&load->out, digest, sizeof(digest));
}

static void append_message_members(struct load *load, char step)
{
    struct buf *body = &load->body;
    APPEND(body, step == 's' ? "\"MessageBody\":\"" : "\"ReceiptHandle\":\"");
    buf_append(body, step == 's' ? next_body(load) : take_receipt(load));
    if (step == 's' && load->groups > 0) {
        APPEND(body, "\",\"MessageGroupId\":\"g");
        append_number(body, load->sent++ % load->groups);
        APPEND(body, "\",\"MessageDeduplicationId\":\"");
        append_random_id(load, body);
    }
    APPEND(body, "\"");
}

/* Returns the name of the action. */
static const char *write_body(struct load *load, char step, size_t count)
{
    struct buf *body = &load->body;
    buf_clear(body);
    APPEND(body, "{\"QueueUrl\":\"http://", load->host, "/000000000000/", load->name, "\",");
    if (step == 'r') {
        APPEND(body, "\"MaxNumberOfMessages\":");
        append_number(body, count);
        APPEND(body, "}");
        return "ReceiveMessage";
    }
    if (load->batch == 1) {
        append_message_members(load, step);
        APPEND(body, "}");
        return step == 's' ? "SendMessage" : "DeleteMessage";
    }
    for (size_t i = 0; i < count; i++) {
        APPEND(body, i == 0 ? "\"Entries\":[" : "},", "{\"Id\":\"");
        append_number(body, i);
        APPEND(body, "\",");
        append_message_members(load, step);
    }
    APPEND(body, "}]}");
    return step == 's' ? "SendMessageBatch" : "DeleteMessageBatch";
}

static void write_request(struct load *load, char step, size_t count)
{
    const char *action = write_body(load, step, count);
    struct buf *out = &load->out;
    APPEND(out, "POST / HTTP/1.1\r\nHost: ", load->host, "\r\nX-Amz-Target: AmazonSQS.", action,
           "\r\nContent-Type: application/x-amz-json-1.0\r\nUser-Agent: sqs_load\r\nX-Amz-Date: ",
           load->time, "\r\nAuthorization: AWS4-HMAC-SHA256 Credential=" KEY_ID "/", load->scope,
           ", SignedHeaders=" SIGNED_HEADERS ", Signature=");
    append_signature(load, action);
    APPEND(out, "\r\namz-sdk-request: attempt=1\r\namz-sdk-invocation-id: ");
    append_random_id(load, out);
    APPEND(out, "\r\nContent-Length: ");
    append_number(out, load->body.size);
    APPEND(out, "\r\n\r\n");
    buf_append(out, buf_bytes(&load->body));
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
    if (!bytes_start_with(buf_bytes(&client->in), BYTES_LITERAL("HTTP/1.1 200")) ||
        take_until(&body, BYTES_LITERAL("\"SenderFault\"")).data != NULL)
        fail("unexpected response:", buf_bytes(&client->in));
    if (*client->step != 'r')
        client->missing = 0;
    while (client->missing > 0 &&
           take_until(&body, BYTES_LITERAL("\"ReceiptHandle\":\"")).data != NULL) {
        keep_receipt(load, take_until(&body, BYTES_LITERAL("\"")));
        client->missing--;
    }
    return true;
}

/* ---- phases ---- */

static void send_step(struct load *load, struct client *client)
{
    buf_clear(&client->in);
    buf_clear(&load->out);
    if (!load->is_stream)
        write_request(load, *client->step, client->missing);
    for (size_t i = 0; load->is_stream && i < client->missing; i++)
        write_command(load, *client->step);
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
    return load->is_stream ? read_replies(load, client) : read_response(load, client);
}

static void run_phase(struct load *load, uint64_t count)
{
    ASSERT(count % load->batch == 0 && strspn(load->steps, "srd") == strlen(load->steps));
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
        fail("needs the arguments", BYTES_LITERAL("sqs|stream NAME --port N"));
    load->is_stream = strcmp(argv[1], "stream") == 0;
    load->name = argv[2];
    load->clients = 50;
    load->batch = 1;
    load->size = 100;
    for (int i = 3; i < argc; i += 2)
        number_option_set(options, COUNT_OF(options), argv[i], argv[i + 1]);
    ASSERT(load->clients <= CLIENTS_MAX && load->batch > 0 && load->batch <= BATCH_MAX);
    ASSERT(load->size > 0 && load->size < POOL_SIZE);
}

int main(int argc, char **argv)
{
    struct load *load = mem_zero(sizeof(*load));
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
