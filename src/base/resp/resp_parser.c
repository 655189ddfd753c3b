/* The parser is a state machine over the tokens of a request, with a fast path: parse_complete_args
 * reads arguments that are completely in the buffer. parse_argument_size and parse_argument_bytes
 * handle all other input (partial input, unusual numbers, errors), and store how far they have
 * read. */
#include "base/resp/resp_parser.h"

#include <stdio.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "base/util/words.h"

/* The phases of a request: START -> COUNT -> HEAD <-> BODY -> DONE, or START -> INLINE -> DONE.
 * After an error, the phase is BAD. */
enum phase {
    PHASE_START = 0,
    PHASE_INLINE,
    PHASE_COUNT, /* "*3\r\n" */
    PHASE_HEAD,  /* "$5\r\n" */
    PHASE_BODY,  /* "hello\r\n" */
    PHASE_DONE,
    PHASE_BAD,
};

enum {
    ARGS_CAPACITY_MIN = 16,
    ARGS_CAPACITY_KEPT = 1024,     /* a larger array is freed before the next request */
    UNQUOTED_CAPACITY_KEPT = 4096, /* a larger buffer is freed before the next request */
    QUICK_DIGITS_MAX = 9,          /* a number with at most this many digits needs no range check */
    LINE_END_SIZE = 2,
};

struct input {
    struct bytes buffered;
    const struct resp_limits *limits;
    bool authenticated;
    uint64_t bulk_max; /* the largest argument that this client may send now */
};

static enum resp_err fail_protocol(struct resp_parser *parser, const char *what)
{
    (void)snprintf(parser->error, sizeof(parser->error), "Protocol error: %s", what);
    parser->phase = PHASE_BAD;
    return RESP_BAD;
}

static enum resp_err request_more_input(struct resp_parser *parser, size_t want)
{
    ASSERT(want > 0);
    parser->want = want;
    return RESP_MORE;
}

static enum resp_err complete_request(struct resp_parser *parser, size_t consumed)
{
    parser->consumed = consumed;
    parser->phase = PHASE_DONE;
    return parser->arg_count > 0 ? RESP_OK : RESP_EMPTY;
}

static void begin_request(struct resp_parser *parser)
{
    if (parser->args_capacity > ARGS_CAPACITY_KEPT) {
        mem_free(parser->args);
        parser->args = NULL;
        parser->args_capacity = 0;
    }
    if (parser->unquoted.capacity > UNQUOTED_CAPACITY_KEPT)
        buf_free(&parser->unquoted);
    buf_clear(&parser->unquoted);
    parser->arg_count = 0;
    parser->is_inline = false;
    parser->at = 0;
    parser->scanned = 0;
    parser->phase = PHASE_START;
}

/* Adds an argument to the array. The array grows with the arguments that have arrived, not with the
 * announced count: otherwise a client could make the server allocate memory by sending only a
 * count. */
static void add_argument(struct resp_parser *parser, size_t offset, size_t size)
{
    if (parser->arg_count == parser->args_capacity) {
        uint32_t capacity = parser->args_capacity * 2;
        if (capacity < ARGS_CAPACITY_MIN)
            capacity = ARGS_CAPACITY_MIN;
        parser->args = mem_realloc(parser->args, capacity * sizeof(*parser->args));
        parser->args_capacity = capacity;
    }
    parser->args[parser->arg_count++] = (struct resp_span){offset, size};
}

static inline bool is_digit(uint8_t byte)
{
    return (uint8_t)(byte - '0') <= 9;
}

static inline bool is_line_end(const uint8_t *two_bytes)
{
    return memcmp(two_bytes, "\r\n", LINE_END_SIZE) == 0;
}

/* Reads a number of up to nine digits and its CRLF. Returns their size. Returns 0 if the line is
 * incomplete or has another form: then parse_any_number must read it. */
static inline size_t parse_short_number(const uint8_t *digits, size_t size, int64_t *value)
{
    if (size <= LINE_END_SIZE || !is_digit(digits[0]))
        return 0;
    int64_t sum = digits[0] - '0';
    size_t i = 1;
    for (; !is_line_end(digits + i); i++) {
        if (!is_digit(digits[i]) || sum == 0 || i == QUICK_DIGITS_MAX || i + LINE_END_SIZE == size)
            return 0;
        sum = sum * 10 + (digits[i] - '0');
    }
    *value = sum;
    return i + LINE_END_SIZE;
}

enum line {
    LINE_COMPLETE,
    LINE_PART,    /* the line is not complete yet, and is within the limit */
    LINE_TOO_BIG, /* the line is longer than the limit */
};

/* Searches for the byte `end` in the token at parser->at. *size is the number of bytes before
 * it. */
static enum line find_line(struct resp_parser *parser, const struct input *in, char end,
                           size_t *size)
{
    size_t limit = in->limits->inline_max;
    size_t left = in->buffered.size - parser->at;
    size_t searched = left <= limit ? left : limit + 1;
    const uint8_t *token = in->buffered.data + parser->at;
    const uint8_t *found = NULL;
    if (searched > parser->scanned)
        found = memchr(token + parser->scanned, end, searched - parser->scanned);
    parser->scanned = searched;
    if (found == NULL)
        return left > limit ? LINE_TOO_BIG : LINE_PART;
    *size = (size_t)(found - token);
    parser->scanned = *size; /* if only the LF is missing, the next call does not search again */
    return LINE_COMPLETE;
}

/* Reads a number in any valid form, between the type byte at parser->at and the CRLF. On RESP_OK,
 * *is_number is true if the number is valid, and *line_size is the size of the whole line. */
static enum resp_err parse_any_number(struct resp_parser *parser, const struct input *in,
                                      const char *too_big, bool *is_number, int64_t *value,
                                      size_t *line_size)
{
    size_t size = 0;
    enum line line = find_line(parser, in, '\r', &size);
    if (line == LINE_TOO_BIG)
        return fail_protocol(parser, too_big);
    if (line == LINE_PART)
        return request_more_input(parser, LINE_END_SIZE);
    if (in->buffered.size - parser->at == size + 1)
        return request_more_input(parser, 1);
    const uint8_t *token = in->buffered.data + parser->at;
    ASSERT(size > 0 && token[size] == '\r');
    *is_number = token[size + 1] == '\n' && number_parse_i64(bytes_of(token + 1, size - 1), value);
    *line_size = size + LINE_END_SIZE;
    return RESP_OK;
}

static enum resp_err parse_unusual_line(struct resp_parser *parser, const struct input *in,
                                        const char *too_big, const char *invalid, int64_t *value)
{
    bool is_number = false;
    size_t size = 0;
    enum resp_err err = parse_any_number(parser, in, too_big, &is_number, value, &size);
    if (err != RESP_OK)
        return err;
    if (!is_number)
        return fail_protocol(parser, invalid);
    parser->at += size;
    parser->scanned = 0;
    return RESP_OK;
}

/* Reads the line at parser->at (a type byte, a number, CRLF) and moves parser->at to the next
 * one. */
static inline enum resp_err parse_number_line(struct resp_parser *parser, const struct input *in,
                                              const char *too_big, const char *invalid,
                                              int64_t *value)
{
    const uint8_t *token = in->buffered.data + parser->at;
    size_t size = parse_short_number(token + 1, in->buffered.size - parser->at - 1, value);
    if (__builtin_expect(size == 0, 0))
        return parse_unusual_line(parser, in, too_big, invalid, value);
    parser->at += 1 + size;
    parser->scanned = 0;
    return RESP_OK;
}

static enum resp_err parse_argument_count(struct resp_parser *parser, const struct input *in)
{
    int64_t count = 0;
    enum resp_err err = parse_number_line(parser, in, "too big mbulk count string",
                                          "invalid multibulk length", &count);
    if (err != RESP_OK)
        return err;
    if (count > (int64_t)in->limits->args_max)
        return fail_protocol(parser, "invalid multibulk length");
    if (count > RESP_UNAUTHENTICATED_ARGS_MAX && !in->authenticated)
        return fail_protocol(parser, "unauthenticated multibulk length");
    if (count <= 0)
        return complete_request(parser, parser->at);
    parser->args_expected = (uint32_t)count;
    parser->phase = PHASE_HEAD;
    return RESP_OK;
}

static enum resp_err fail_on_wrong_type(struct resp_parser *parser, uint8_t got)
{
    char what[] = "expected '$', got '?'";
    bool ends_text = got == '\r' || got == '\n' || got == '\0';
    what[sizeof(what) - 3] = (char)(ends_text ? ' ' : got);
    return fail_protocol(parser, what);
}

static enum resp_err parse_argument_size(struct resp_parser *parser, const struct input *in)
{
    if (parser->at == in->buffered.size)
        return request_more_input(parser, 1);
    if (in->buffered.data[parser->at] != '$')
        return fail_on_wrong_type(parser, in->buffered.data[parser->at]);
    int64_t size = 0;
    enum resp_err err =
        parse_number_line(parser, in, "too big bulk count string", "invalid bulk length", &size);
    if (err != RESP_OK)
        return err;
    if (size < 0 || (uint64_t)size > in->limits->bulk_max)
        return fail_protocol(parser, "invalid bulk length");
    if (size > RESP_UNAUTHENTICATED_BULK_MAX && !in->authenticated)
        return fail_protocol(parser, "unauthenticated bulk length");
    parser->bulk_size = (size_t)size;
    parser->phase = PHASE_BODY;
    return RESP_OK;
}

static enum resp_err parse_argument_bytes(struct resp_parser *parser, const struct input *in)
{
    size_t left = in->buffered.size - parser->at;
    size_t needed = parser->bulk_size + LINE_END_SIZE;
    if (left < needed)
        return request_more_input(parser, needed - left);
    const uint8_t *end = in->buffered.data + parser->at + parser->bulk_size;
    if (!is_line_end(end))
        return fail_protocol(parser, "expected CRLF after bulk");
    add_argument(parser, parser->at, parser->bulk_size);
    parser->at += needed;
    parser->phase = PHASE_HEAD;
    return RESP_OK;
}

/* Reads arguments on the fast path: each must be completely in the buffer and have the usual form.
 * Stops at the first other argument, and when the array is full. The fields of the parser are
 * copied, because the compiler would load them again after each store to the array. */
static void parse_complete_args(struct resp_parser *parser, const struct input *in)
{
    const uint8_t *data = in->buffered.data;
    const size_t size = in->buffered.size;
    const uint32_t count_max = parser->args_expected < parser->args_capacity
                                   ? parser->args_expected
                                   : parser->args_capacity;
    struct resp_span *args = parser->args;
    uint32_t count = parser->arg_count;
    size_t at = parser->at;
    while (count < count_max && at < size && data[at] == '$') {
        int64_t bulk_size = 0;
        size_t number_size = parse_short_number(data + at + 1, size - at - 1, &bulk_size);
        size_t body = at + 1 + number_size;
        if (number_size == 0 || (uint64_t)bulk_size > in->bulk_max)
            break;
        size_t end = body + (size_t)bulk_size;
        if (size < end + LINE_END_SIZE || !is_line_end(data + end))
            break;
        args[count++] = (struct resp_span){body, (size_t)bulk_size};
        at = end + LINE_END_SIZE;
    }
    if (at > parser->at)
        parser->scanned = 0;
    parser->arg_count = count;
    parser->at = at;
}

static enum resp_err parse_arguments(struct resp_parser *parser, const struct input *in)
{
    while (true) {
        if (parser->phase == PHASE_HEAD)
            parse_complete_args(parser, in);
        if (parser->arg_count == parser->args_expected)
            return complete_request(parser, parser->at);
        enum resp_err err = parser->phase == PHASE_HEAD ? parse_argument_size(parser, in) : RESP_OK;
        if (err == RESP_OK)
            err = parse_argument_bytes(parser, in);
        if (err != RESP_OK)
            return err;
    }
}

static enum resp_err split_inline_request(struct resp_parser *parser, struct bytes line,
                                          const struct input *in)
{
    while (true) {
        size_t offset = parser->unquoted.size;
        enum words_err err = words_next(&line, &parser->unquoted);
        if (err == WORDS_END)
            return RESP_OK;
        if (err == WORDS_UNBALANCED)
            return fail_protocol(parser, "unbalanced quotes in request");
        if (parser->arg_count == in->limits->args_max)
            return fail_protocol(parser, "invalid multibulk length");
        if (parser->arg_count == RESP_UNAUTHENTICATED_WORDS_MAX && !in->authenticated)
            return fail_protocol(parser, "unauthenticated multibulk length");
        add_argument(parser, offset, parser->unquoted.size - offset);
    }
}

static enum resp_err parse_inline_request(struct resp_parser *parser, const struct input *in)
{
    size_t size = 0;
    enum line line = find_line(parser, in, '\n', &size);
    if (line == LINE_TOO_BIG)
        return fail_protocol(parser, "too big inline request");
    if (line == LINE_PART)
        return request_more_input(parser, 1);
    struct bytes text = bytes_of(in->buffered.data, size);
    if (size > 0 && text.data[size - 1] == '\r')
        text.size--;
    enum resp_err err = split_inline_request(parser, text, in);
    if (err != RESP_OK)
        return err;
    parser->is_inline = true;
    /* If the only argument is "", it still needs a valid pointer. */
    (void)buf_reserve(&parser->unquoted, 1);
    return complete_request(parser, size + 1);
}

enum resp_err resp_parse(struct resp_parser *parser, struct bytes buffered,
                         const struct resp_limits *limits, bool authenticated)
{
    ASSERT(limits->inline_max >= RESP_INLINE_LIMIT_MIN && limits->args_max > 0);
    struct input in = {buffered, limits, authenticated, limits->bulk_max};
    if (!authenticated && in.bulk_max > RESP_UNAUTHENTICATED_BULK_MAX)
        in.bulk_max = RESP_UNAUTHENTICATED_BULK_MAX;
    if (parser->phase == PHASE_DONE)
        begin_request(parser);
    if (parser->phase == PHASE_START) {
        if (buffered.size == 0)
            return request_more_input(parser, 1);
        parser->phase = buffered.data[0] == '*' ? PHASE_COUNT : PHASE_INLINE;
    }
    if (parser->phase == PHASE_BAD)
        return RESP_BAD;
    ASSERT(buffered.size >= parser->at);
    if (parser->phase == PHASE_INLINE)
        return parse_inline_request(parser, &in);
    if (parser->phase == PHASE_COUNT) {
        enum resp_err err = parse_argument_count(parser, &in);
        if (err != RESP_OK)
            return err;
    }
    return parse_arguments(parser, &in);
}

void resp_parser_restart(struct resp_parser *parser)
{
    begin_request(parser);
}

struct bytes *resp_parser_take_args(struct resp_parser *parser, const uint8_t *base)
{
    _Static_assert(sizeof(struct resp_span) == sizeof(struct bytes), "the array is reused");
    ASSERT(parser->arg_count > 0 && !parser->is_inline);
    struct bytes *args = (struct bytes *)(void *)parser->args;
    for (uint32_t i = 0; i < parser->arg_count; i++) {
        struct resp_span span;
        memcpy(&span, &args[i], sizeof(span));
        args[i] = bytes_of(base + span.offset, span.size);
    }
    parser->args = NULL;
    parser->args_capacity = 0;
    return args;
}

size_t resp_parser_memory(const struct resp_parser *parser)
{
    return parser->args_capacity * sizeof(*parser->args) + parser->unquoted.capacity;
}

void resp_parser_free(struct resp_parser *parser)
{
    mem_free(parser->args);
    buf_free(&parser->unquoted);
    *parser = (struct resp_parser){0};
}
