/* Parses bytes as the requests of one HTTP connection. The result must not depend on how the bytes
 * are split into reads, and a request must keep the limits unless its body is streamed. Random
 * bytes are rarely HTTP, so each input is also used as a list of changes to a valid stream. */
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "changed_sample.h"
#include "base/http/parser.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { BODY_MAX = 24 };

static const char valid_stream[] =
    "GET /a?b=c HTTP/1.1\r\nHost: h:1\r\nAuthorization: Basic dTpw\r\nEmpty:\r\n\r\n"
    "POST http://h/resp HTTP/1.1\r\nHost: x\r\nContent-Type: a/b; c\r\nExpect: 100-continue\r\n"
    "Content-Length: 4\r\n\r\nPING\r\n"
    "POST / HTTP/1.1\r\nHost: h\r\nTransfer-Encoding: chunked\r\n\r\n"
    "3;x=y\r\nabc\r\n10\r\n0123456789abcdef\r\n0\r\nTrailer: t\r\n\r\n"
    "HEAD /u HTTP/1.1\r\nHost: h\r\nConnection: upgrade\r\nUpgrade: h2c\r\n\r\n"
    "PUT /s HTTP/1.1\r\nHost: h\r\nExpect: 100-continue\r\nTransfer-Encoding: chunked\r\n\r\n"
    "1a\r\nabcdefghijklmnopqrstuvwxyz\r\n2;x\r\n01\r\n0\r\nTrailer: t\r\n\r\n"
    "GET / HTTP/1.0\r\n\r\n";

static bool streams_put(void *context, const struct http_request *head)
{
    (void)context;
    return strcmp(head->method, "PUT") == 0;
}

static void note_text(struct buf *notes, struct bytes text)
{
    buf_printf(notes, " %zu:", text.size);
    buf_append(notes, text);
}

static void note_header(struct buf *notes, struct http_header header)
{
    ASSERT(header.name.size > 0 && memchr(header.name.data, ' ', header.name.size) == NULL);
    for (size_t i = 0; i < header.value.size; i++)
        ASSERT(header.value.data[i] >= ' ' || header.value.data[i] == '\t');
    note_text(notes, header.name);
    note_text(notes, header.value);
    struct buf decoded = {0};
    struct bytes user, password;
    if (http_decode_basic(header.value, &decoded, &user, &password))
        ASSERT(user.size + 1 + password.size == decoded.size);
    buf_free(&decoded);
}

static void note_request(struct buf *notes, const struct http_request *request)
{
    ASSERT(request->body.size <= BODY_MAX && request->header_count <= HTTP_HEADERS_MAX);
    ASSERT(!request->is_streamed || request->body.size == 0);
    ASSERT(bytes_start_with(request->path, BYTES_LITERAL("/")));
    buf_printf(notes, "%s %d %d", request->method, request->keeps_alive,
               http_request_has_type(request, "a/b"));
    note_text(notes, request->path);
    note_text(notes, request->query);
    note_text(notes, request->host);
    note_text(notes, request->body);
    for (size_t i = 0; i < request->header_count; i++)
        note_header(notes, request->headers[i]);
}

/* The parser gets a copy that is freed afterwards, so a sanitizer detects a pointer into it. */
static enum http_parsed parse_copy(struct http_parser *parser, struct bytes *stream, size_t size)
{
    uint8_t *copy = mem_alloc(size + 1);
    memcpy(copy, stream->data, size);
    size_t consumed;
    enum http_parsed parsed = http_parse(parser, bytes_of(copy, size), &consumed);
    mem_free(copy);
    ASSERT(consumed <= size && (parsed != HTTP_PARSED_PART || consumed == size));
    *stream = bytes_of(stream->data + consumed, stream->size - consumed);
    return parsed;
}

/* read_max 0: one read. Returns the number of requests. */
static int parse_stream(struct bytes stream, uint64_t read_max, struct buf *notes)
{
    struct prng prng = prng_init(stream.size);
    struct http_parser *parser = http_parser_new(BODY_MAX);
    enum http_parsed parsed = HTTP_PARSED_PART;
    bool is_streamed = false;
    int count = 0;
    http_parser_set_body_rules(parser, (struct http_body_rules){.streams = streams_put}, NULL);
    while (parsed != HTTP_PARSED_BAD && (stream.size > 0 || parsed == HTTP_PARSED_EXPECTATION)) {
        size_t size = read_max == 0 ? stream.size : (size_t)prng_between(&prng, 1, read_max);
        parsed = parse_copy(parser, &stream, size < stream.size ? size : stream.size);
        if (is_streamed)
            buf_append(notes, http_parser_take_body(parser));
        if (is_streamed && size % 2 == 0)
            http_parser_free_body(parser);
        if (parsed == HTTP_PARSED_HEAD)
            note_request(notes, http_parser_request(parser));
        is_streamed = parsed == HTTP_PARSED_HEAD || (is_streamed && parsed == HTTP_PARSED_PART);
        if (parsed == HTTP_PARSED_EXPECTATION)
            buf_append_string(notes, "100");
        if (parsed == HTTP_PARSED_BAD)
            buf_printf(notes, "%d %s", http_parser_fault(parser)->status,
                       http_parser_fault(parser)->text);
        if (parsed != HTTP_PARSED_REQUEST)
            continue;
        count++;
        note_request(notes, http_parser_request(parser));
        http_parser_reset(parser);
    }
    http_parser_free(parser);
    return count;
}

static int check_stream(struct bytes stream)
{
    struct buf whole = {0};
    int count = parse_stream(stream, 0, &whole);
    for (uint64_t read_max = 1; read_max <= 17; read_max += 16) {
        struct buf split = {0};
        (void)parse_stream(stream, read_max, &split);
        ASSERT(bytes_equal(buf_bytes(&whole), buf_bytes(&split)));
        buf_free(&split);
    }
    buf_free(&whole);
    return count;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct buf stream = change_sample(valid_stream, "\r\n \t:;0f/?", bytes_of(data, size));
    int count = check_stream(buf_bytes(&stream));
    ASSERT(size >= SAMPLE_CHANGE_SIZE || count == 6);
    buf_free(&stream);
    (void)check_stream(bytes_of(data, size));
    return 0;
}
