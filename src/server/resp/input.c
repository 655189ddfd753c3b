#include "server/resp/input.h"

#include "base/util/mem.h"
#include "server/request/forwarding.h"

enum {
    REQUESTS_MIN = 1,              /* most clients send one request at a time */
    ARGS_MIN = 16,                 /* smallest capacity of input->args */
    ARGS_KEPT_MAX = 1024,          /* after the parsed requests, a larger array is freed */
    BYTES_KEPT_MAX = 64 * 1024,    /* an empty buffer is freed if it is larger */
    BYTES_STEP = BUF_POOL_SIZE,    /* capacity of a new buffer */
    GROWTH_MAX = 64 * 1024 * 1024, /* the buffer grows by at most this size at once */
    READ_MAX = 64 * 1024,          /* maximum bytes that are read from a client per turn */
    POSITIONS_UNCOUNTED = 64 * 1024,
};

static void free_arguments(struct input *input)
{
    mem_free(input->args);
    input->args = NULL;
    input->arg_capacity = 0;
}

void input_free(struct input *input)
{
    buf_free(&input->bytes);
    resp_parser_free(&input->parser);
    mem_free(input->requests);
    free_arguments(input);
    *input = (struct input){0};
}

/* ---- parsing ---- */

static void forget_requests(struct input *input)
{
    input->next = input->count = input->arg_count = 0;
}

static bool are_same_rules(const struct input_rules *a, const struct input_rules *b)
{
    return a->is_trusted == b->is_trusted && a->limits.bulk_max == b->limits.bulk_max;
}

static void reserve_arguments(struct input *input, uint32_t count)
{
    if (input->arg_capacity - input->arg_count >= count)
        return;
    uint32_t capacity = input->arg_count + count;
    if (capacity < input->arg_capacity * 2)
        capacity = input->arg_capacity * 2;
    if (capacity < ARGS_MIN)
        capacity = ARGS_MIN;
    input->args = mem_realloc(input->args, capacity * sizeof(*input->args));
    input->arg_capacity = capacity;
}

static struct input_request *add_request(struct input *input)
{
    if (input->count == input->capacity) {
        input->capacity = input->capacity == 0                ? REQUESTS_MIN
                          : input->capacity < INPUT_AHEAD_MAX ? INPUT_AHEAD_MAX
                                                              : 2 * input->capacity;
        input->requests = mem_realloc(input->requests, input->capacity * sizeof(*input->requests));
    }
    return &input->requests[input->count++];
}

/* Copies the arguments of the request that the parser has completed. */
static void copy_arguments(struct input *input, const uint8_t *base)
{
    const struct resp_parser *parser = &input->parser;
    reserve_arguments(input, parser->arg_count);
    struct bytes *args = input->args + input->arg_count;
    for (uint32_t i = 0; i < parser->arg_count; i++)
        args[i] = resp_parser_arg(parser, base, i);
}

/* Stores the request that the parser has completed. `base` is its first byte. */
static void store_request(struct input *input, const uint8_t *base)
{
    struct resp_parser *parser = &input->parser;
    if (input->arg_count == 0 && parser->arg_count > ARGS_KEPT_MAX && !parser->is_inline) {
        free_arguments(input);
        input->args = resp_parser_take_args(parser, base);
        input->arg_capacity = parser->arg_count;
    } else {
        copy_arguments(input, base);
    }
    struct input_request *request = add_request(input);
    request->first_arg = input->arg_count;
    request->argc = parser->arg_count;
    parsed_request_init(&request->parsed, input->args + input->arg_count, (int)parser->arg_count,
                        parser->consumed);
    input->arg_count += parser->arg_count;
}

/* Returns whether another request may be parsed. The arguments of an inline request are in the
 * memory of the parser, and the next request would overwrite them. */
static bool can_parse_more(const struct input *input)
{
    bool has_batches = input->rules.has_batches && input->rules.is_trusted;
    return input->count < (has_batches ? PIPELINE_BATCH_MAX : INPUT_AHEAD_MAX) &&
           input->arg_count < (has_batches ? INPUT_BATCH_ARGS : INPUT_AHEAD_ARGS) &&
           !input->parser.is_inline;
}

static void remove_bytes(struct input *input, size_t size)
{
    input->head += size;
    ASSERT(input->head <= input->bytes.size);
    if (input->head < input->bytes.size)
        return;
    input->head = 0;
    buf_clear(&input->bytes);
    if (input->bytes.capacity > BYTES_KEPT_MAX)
        buf_free(&input->bytes);
}

/* Parses requests that are completely in the buffer. The state of the parser at the end belongs to
 * the next request, and is used when the requests before it are finished. */
static enum input_err parse_requests(struct input *input)
{
    size_t at = input->head;
    while (at < input->bytes.size) {
        const uint8_t *base = input->bytes.data + at;
        enum resp_err err = resp_parse(&input->parser, bytes_of(base, input->bytes.size - at),
                                       &input->rules.limits, input->rules.is_trusted);
        /* An I/O thread may have found the error under old rules. */
        input->has_begun_ahead = err == RESP_BAD || (input->count > 0 && err != RESP_OK);
        if (err == RESP_OK) {
            store_request(input, base);
            at += input->parser.consumed;
            if (can_parse_more(input))
                continue;
            return INPUT_OK;
        }
        /* An empty request after other requests is parsed and removed when they are finished. */
        if (input->count > 0)
            return INPUT_OK;
        if (err != RESP_EMPTY)
            return err == RESP_BAD ? INPUT_BAD : INPUT_PARTIAL;
        remove_bytes(input, input->parser.consumed);
        at = input->head;
    }
    return input->count > 0 ? INPUT_OK : INPUT_PARTIAL;
}

enum input_err input_parse(struct input *input, const struct input_rules *rules)
{
    bool is_ahead = input->next < input->count || input->has_begun_ahead;
    if (is_ahead && !are_same_rules(&input->rules, rules)) {
        forget_requests(input);
        resp_parser_restart(&input->parser);
    }
    if (input->next < input->count)
        return INPUT_OK;
    ASSERT(input->count == 0 && input->arg_count == 0);
    input->rules = *rules;
    return parse_requests(input);
}

bool input_take_only_request(struct input *input, struct buf *out)
{
    if (input_size(input) != input_current(input)->parsed.size || input->parser.is_inline)
        return false;
    *out = input->bytes;
    input->bytes = (struct buf){0};
    input->head = 0;
    return true;
}

/* The buffer is missing after input_take_only_request. */
void input_finish_request(struct input *input)
{
    size_t size = input->bytes.data == NULL ? 0 : input_current(input)->parsed.size;
    input->next++;
    if (input->next == input->count) {
        forget_requests(input);
        if (input->arg_capacity > ARGS_KEPT_MAX)
            free_arguments(input);
    }
    remove_bytes(input, size);
}

/* ---- reading ---- */

/* Reserves space for the next read, and returns its size in bytes. For a large argument, the buffer
 * doubles whenever it is full. It does not grow at once to the size that the client has announced:
 * a client could then occupy memory without sending anything. */
static size_t reserve_space(struct input *input, struct buf_pool *pool)
{
    struct buf *bytes = &input->bytes;
    if (bytes->capacity == 0)
        buf_pool_allocate(pool, bytes);
    input_move_to_front(input);
    size_t room = bytes->capacity - bytes->size;
    size_t want = BYTES_STEP;
    if (input->parser.want > want)
        want = input->parser.want;
    if (want > BYTES_STEP && want > bytes->capacity)
        want = bytes->capacity > BYTES_STEP ? bytes->capacity : BYTES_STEP;
    if (want > GROWTH_MAX)
        want = GROWTH_MAX;
    if (room < want && room < BYTES_STEP / 2)
        (void)buf_reserve(bytes, want);
    return bytes->capacity - bytes->size;
}

struct input_read input_read(struct input *input, struct conn *conn, struct buf_pool *pool)
{
    struct input_read read = {0};
    size_t room, got, size_max = input->rules.is_trusted ? READ_MAX : INPUT_UNTRUSTED_READ_MAX;
    do {
        room = reserve_space(input, pool);
        if (!input->rules.is_trusted && room > size_max)
            room = size_max;
        read.err = conn_read(conn, input->bytes.data + input->bytes.size, room, &got);
        if (read.err != CONN_OK)
            return read;
        input->bytes.size += got;
        read.size += got;
        read.calls++;
        /* The event poll would not report input that TLS has already decrypted. */
    } while ((got == room && read.size < size_max) || conn_has_input(conn));
    return read;
}

size_t input_positions_size(const struct input *input)
{
    size_t size = resp_parser_memory(&input->parser);
    return size > POSITIONS_UNCOUNTED ? size : 0;
}

/* ---- memory ---- */

void input_move_to_front(struct input *input)
{
    /* The arguments of the parsed requests point into the buffer. */
    if (input->next < input->count) {
        forget_requests(input);
        resp_parser_restart(&input->parser);
    }
    if (input->head == 0)
        return;
    buf_consume(&input->bytes, input->head);
    input->head = 0;
}

void input_shrink(struct input *input)
{
    input_move_to_front(input);
    free_arguments(input);
    mem_free(input->requests);
    input->requests = NULL;
    input->capacity = 0;
    struct buf *bytes = &input->bytes;
    if (bytes->size == 0) {
        buf_free(bytes);
        resp_parser_free(&input->parser);
    } else if (bytes->capacity / 2 > bytes->size) {
        bytes->data = mem_realloc(bytes->data, bytes->size);
        bytes->capacity = bytes->size;
    }
}

size_t input_argument_memory(const struct input *input)
{
    return resp_parser_memory(&input->parser) + input->arg_capacity * sizeof(*input->args) +
           input->capacity * sizeof(*input->requests);
}
