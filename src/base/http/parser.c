/* llhttp parses the head in a buffer that never moves, so the target and the headers are only
 * pointers into this buffer. The callbacks pause llhttp at the end of the head and at the end of
 * the request. */
#include "base/http/parser.h"

#include <llhttp.h>
#include <stdarg.h>
#include <stdio.h>

#include "base/util/mem.h"

enum { TLS_HANDSHAKE_RECORD = 0x16 }; /* the first byte of a client that uses TLS */

enum phase { PHASE_HEAD, PHASE_BODY, PHASE_COMPLETE };

/* What http_parser_reset clears. */
struct progress {
    enum phase phase;
    bool has_begun, has_method, has_target;
    size_t head_size;
    /* The bytes after the head, with the framing of chunks. For a streamed body, they count from
     * its last byte of content. */
    size_t framed_size;
    const uint8_t *content_end; /* in the present input, if it has streamed content */
    uint32_t framed_end;        /* the last four of these bytes; the very last is the lowest */
    struct bytes target;
    struct http_header header; /* the one that is being parsed */
    struct buf body;
    struct http_request request;
    struct http_fault fault; /* status 0: none */
};

struct http_parser {
    llhttp_t llhttp;
    size_t body_max;
    struct http_body_rules rules;
    void *context;
    struct progress now;
    struct http_header headers[HTTP_HEADERS_MAX];
    uint8_t head[HTTP_HEAD_MAX];
};

static bool refuse(struct http_parser *parser, int status, const char *format, ...)
    PRINTF_LIKE(3, 4);

/* Stores the first fault. Always returns false. */
static bool refuse(struct http_parser *parser, int status, const char *format, ...)
{
    struct http_fault *fault = &parser->now.fault;
    if (fault->status != 0)
        return false;
    fault->status = status;
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(fault->text, sizeof(fault->text), format, arguments);
    va_end(arguments);
    return false;
}

static bool refuse_large_body(struct http_parser *parser, size_t size_max)
{
    return refuse(parser, 413, "The body of the request is larger than %zu bytes.", size_max);
}

/* ---- the callbacks of llhttp ---- */

static struct progress *progress_of(llhttp_t *llhttp)
{
    return &((struct http_parser *)llhttp->data)->now;
}

/* llhttp reports a text in several parts if the input ends inside of it. Trailers are ignored. */
static int extend_text(llhttp_t *llhttp, struct bytes *text, const char *at, size_t size)
{
    if (progress_of(llhttp)->phase != PHASE_HEAD)
        return HPE_OK;
    if (text->data == NULL)
        text->data = (const uint8_t *)at;
    text->size = (size_t)((const uint8_t *)at + size - text->data);
    return HPE_OK;
}

static int begin_message(llhttp_t *llhttp)
{
    progress_of(llhttp)->has_begun = true;
    return HPE_OK;
}

static int end_method(llhttp_t *llhttp)
{
    progress_of(llhttp)->has_method = true;
    return HPE_OK;
}

static int add_to_target(llhttp_t *llhttp, const char *at, size_t size)
{
    return extend_text(llhttp, &progress_of(llhttp)->target, at, size);
}

static int end_target(llhttp_t *llhttp)
{
    progress_of(llhttp)->has_target = true;
    return HPE_OK;
}

static int add_to_name(llhttp_t *llhttp, const char *at, size_t size)
{
    return extend_text(llhttp, &progress_of(llhttp)->header.name, at, size);
}

static int add_to_value(llhttp_t *llhttp, const char *at, size_t size)
{
    return extend_text(llhttp, &progress_of(llhttp)->header.value, at, size);
}

static int end_header(llhttp_t *llhttp)
{
    struct http_parser *parser = llhttp->data;
    struct progress *now = &parser->now;
    if (now->phase != PHASE_HEAD)
        return HPE_OK;
    if (now->request.header_count == HTTP_HEADERS_MAX) {
        (void)refuse(parser, 431, "The request has more than %d headers.", HTTP_HEADERS_MAX);
        return HPE_USER;
    }
    if (now->header.name.size == 0) {
        (void)refuse(parser, 400, "A header of the request has no name.");
        return HPE_USER;
    }
    struct bytes value = http_trim_spaces(now->header.value);
    parser->headers[now->request.header_count++] =
        (struct http_header){now->header.name, value.size == 0 ? BYTES_LITERAL("") : value};
    now->header = (struct http_header){0};
    return HPE_OK;
}

static int end_head(llhttp_t *llhttp)
{
    progress_of(llhttp)->phase = PHASE_BODY;
    return HPE_PAUSED;
}

static int add_to_body(llhttp_t *llhttp, const char *at, size_t size)
{
    struct http_parser *parser = llhttp->data;
    if (size == 0) /* llhttp reports this for an empty input. */
        return HPE_OK;
    if (parser->now.request.is_streamed) {
        parser->now.content_end = (const uint8_t *)at + size;
    } else if (size > parser->body_max - parser->now.body.size) {
        (void)refuse_large_body(parser, parser->body_max);
        return HPE_USER;
    }
    buf_append(&parser->now.body, bytes_of(at, size));
    return HPE_OK;
}

static int end_message(llhttp_t *llhttp)
{
    progress_of(llhttp)->phase = PHASE_COMPLETE;
    return HPE_PAUSED;
}

static const llhttp_settings_t callbacks = {
    .on_message_begin = begin_message,
    .on_method_complete = end_method,
    .on_url = add_to_target,
    .on_url_complete = end_target,
    .on_header_field = add_to_name,
    .on_header_value = add_to_value,
    .on_header_value_complete = end_header,
    .on_headers_complete = end_head,
    .on_body = add_to_body,
    .on_message_complete = end_message,
};

/* ---- the rules for a complete head ---- */

/* llhttp accepts some lone line feeds, and headers that continue on the next line. A proxy in front
 * of this server might find other headers in such a request (request smuggling). */
static bool check_lines(struct http_parser *parser)
{
    const uint8_t *line = parser->head, *end = line + parser->now.head_size;
    while (line < end) {
        if (line > parser->head && (*line == ' ' || *line == '\t'))
            return refuse(parser, 400, "A header of the request continues on the next line.");
        const uint8_t *lf = memchr(line, '\n', (size_t)(end - line));
        const uint8_t *cr = memchr(line, '\r', (size_t)(end - line));
        if (cr == NULL || lf != cr + 1)
            return refuse(parser, 400, "A line of the request does not end with CR LF.");
        line = lf + 1;
    }
    return true;
}

static bool check_single_headers(struct http_parser *parser)
{
    static const char *const names[] = {"Host",   "Authorization", "Content-Type",
                                        "Origin", "Expect",        "Transfer-Encoding"};
    for (size_t n = 0; n < COUNT_OF(names); n++) {
        struct bytes name = bytes_of_string(names[n]);
        size_t count = 0;
        for (size_t i = 0; i < parser->now.request.header_count; i++)
            count += http_header_has_name(&parser->headers[i], name);
        if (count > 1)
            return refuse(parser, 400, "The request has several headers %s.", names[n]);
    }
    return true;
}

/* Removes and returns the bytes before the first of these characters. */
static struct bytes take_until(struct bytes *text, const char *ends)
{
    size_t size = 0;
    while (size < text->size && strchr(ends, text->data[size]) == NULL)
        size++;
    struct bytes taken = bytes_of(text->data, size);
    *text = bytes_of(text->data + size, text->size - size);
    return taken;
}

static void split_path(struct http_request *request, struct bytes rest)
{
    request->path = take_until(&rest, "?");
    if (request->path.size == 0)
        request->path = BYTES_LITERAL("/");
    if (rest.size > 0)
        request->query = bytes_of(rest.data + 1, rest.size - 1);
}

/* A target is "/path?query", or "scheme://host/path?query" (RFC 9112, 3.2). */
static bool split_target(struct http_parser *parser)
{
    struct http_request *request = &parser->now.request;
    struct bytes rest = parser->now.target;
    request->host = http_request_header(request, "host");
    if (request->host.data == NULL && parser->llhttp.http_minor > 0)
        return refuse(parser, 400, "The request has no header Host.");
    if (!bytes_start_with(rest, BYTES_LITERAL("/"))) {
        (void)take_until(&rest, ":");
        if (!bytes_start_with(rest, BYTES_LITERAL("://")))
            return refuse(parser, 400, "The target of the request is not a path.");
        rest = bytes_of(rest.data + 3, rest.size - 3);
        request->host = take_until(&rest, "/?");
    }
    split_path(request, rest);
    return true;
}

static bool check_length(struct http_parser *parser)
{
    struct http_request *request = &parser->now.request;
    const struct http_body_rules *rules = &parser->rules;
    size_t length_max = parser->body_max;
    request->length = parser->llhttp.content_length;
    request->is_chunked = (parser->llhttp.flags & F_CHUNKED) != 0;
    bool may_be_large = request->length > HTTP_HEAD_MAX || request->is_chunked;
    request->is_streamed =
        may_be_large && rules->streams != NULL && rules->streams(parser->context, request);
    if (request->is_streamed)
        return true;
    if (may_be_large && rules->find_length_max != NULL) {
        size_t own = rules->find_length_max(parser->context, request);
        length_max = own < length_max ? own : length_max;
    }
    return request->length <= length_max || refuse_large_body(parser, length_max);
}

static bool check_framing(struct http_parser *parser)
{
    struct bytes coding = http_request_header(&parser->now.request, "transfer-encoding");
    struct bytes expectation = http_request_header(&parser->now.request, "expect");
    /* llhttp would take the body of CONNECT for the next request. */
    if (parser->llhttp.method == HTTP_CONNECT)
        return refuse(parser, 501, "This server is no proxy, so it does not have CONNECT.");
    if (coding.data != NULL && parser->llhttp.http_minor == 0)
        return refuse(parser, 400, "HTTP/1.0 has no Transfer-Encoding.");
    if (coding.data != NULL &&
        (!bytes_is_word(coding, "chunked") || (parser->llhttp.flags & F_CHUNKED) == 0))
        return refuse(parser, 501, "The only Transfer-Encoding of this server is chunked.");
    if (!check_length(parser))
        return false;
    if (expectation.data != NULL && !bytes_is_word(expectation, "100-continue"))
        return refuse(parser, 417, "The only expectation of this server is 100-continue.");
    return true;
}

static bool refuse_version(struct http_parser *parser)
{
    return refuse(parser, 505, "This server supports only HTTP/1.0 and HTTP/1.1.");
}

static bool check_head(struct http_parser *parser)
{
    struct http_request *request = &parser->now.request;
    request->method = llhttp_method_name((llhttp_method_t)parser->llhttp.method);
    request->keeps_alive =
        parser->llhttp.http_minor > 0 && llhttp_should_keep_alive(&parser->llhttp);
    if (parser->llhttp.http_major != 1)
        return refuse_version(parser);
    return check_lines(parser) && check_single_headers(parser) && split_target(parser) &&
           check_framing(parser);
}

/* ---- parsing ---- */

static bool refuse_syntax(struct http_parser *parser, llhttp_errno_t err)
{
    /* llhttp also reports an invalid version if no CR LF follows a valid one. */
    bool is_supported = parser->llhttp.http_major == 1 && parser->llhttp.http_minor <= 1;
    if ((err == HPE_INVALID_VERSION && !is_supported) || err == HPE_PAUSED_H2_UPGRADE)
        return refuse_version(parser);
    if (parser->head[0] == TLS_HANDSHAKE_RECORD)
        return refuse(parser, 400, "The client uses TLS, but this port does not.");
    if (parser->head[0] == '*')
        return refuse(parser, 400, "The client uses the Redis protocol, but this port uses HTTP.");
    return refuse(parser, 400, "The request is not valid HTTP: %s.",
                  llhttp_get_error_reason(&parser->llhttp));
}

/* Runs llhttp until the input or the phase ends, and sets *used. */
static bool run_llhttp(struct http_parser *parser, struct bytes input, size_t *used)
{
    const char *begin = input.size == 0 ? "" : (const char *)input.data;
    llhttp_errno_t err = llhttp_execute(&parser->llhttp, begin, input.size);
    *used = input.size;
    if (err != HPE_PAUSED)
        return err == HPE_OK || refuse_syntax(parser, err);
    *used = (size_t)(llhttp_get_error_pos(&parser->llhttp) - begin);
    ASSERT(*used <= input.size);
    llhttp_resume(&parser->llhttp);
    return true;
}

static bool parse_head(struct http_parser *parser, struct bytes input, size_t *used)
{
    struct progress *now = &parser->now;
    size_t room = HTTP_HEAD_MAX - now->head_size;
    struct bytes copy =
        bytes_of(parser->head + now->head_size, input.size < room ? input.size : room);
    if (copy.size > 0)
        memcpy(parser->head + now->head_size, input.data, copy.size);
    if (!run_llhttp(parser, copy, used))
        return false;
    now->head_size += *used;
    if (now->phase != PHASE_HEAD)
        return check_head(parser);
    if (now->head_size < HTTP_HEAD_MAX)
        return true;
    return refuse(parser, now->has_target ? 431 : 414,
                  "The request line and the headers are larger than %d bytes.", HTTP_HEAD_MAX);
}

/* llhttp also accepts a lone line feed after the last chunk or trailer. */
static bool check_end_of_chunks(struct http_parser *parser)
{
    enum { CR_LF_CR_LF = 0x0d0a0d0a };
    return http_request_header(&parser->now.request, "transfer-encoding").data == NULL ||
           parser->now.framed_end == CR_LF_CR_LF ||
           refuse(parser, 400, "The last line of the chunks does not end with CR LF.");
}

static bool parse_slice(struct http_parser *parser, struct bytes input, size_t *used)
{
    struct progress *now = &parser->now;
    size_t framed_max = 2 * parser->body_max + HTTP_HEAD_MAX, room = framed_max - now->framed_size;
    now->content_end = NULL;
    if (!run_llhttp(parser, bytes_of(input.data, input.size < room ? input.size : room), used))
        return false;
    now->framed_size = now->content_end == NULL ? now->framed_size + *used
                                                : (size_t)(input.data + *used - now->content_end);
    for (size_t i = *used < sizeof(uint32_t) ? 0 : *used - sizeof(uint32_t); i < *used; i++)
        now->framed_end = now->framed_end << 8 | input.data[i];
    if (!now->request.is_streamed)
        now->request.body = buf_bytes(&now->body);
    if (now->phase == PHASE_COMPLETE)
        return check_end_of_chunks(parser);
    return now->framed_size < framed_max ||
           refuse(parser, 413, "The chunks of the request have too much framing.");
}

/* Only a streamed body may need several slices. */
static bool parse_body(struct http_parser *parser, struct bytes input, size_t *used)
{
    bool is_valid = parse_slice(parser, input, used);
    for (size_t more = 0; is_valid && parser->now.phase != PHASE_COMPLETE && *used < input.size;
         *used += more)
        is_valid = parse_slice(parser, bytes_skip(input, *used), &more);
    return is_valid;
}

bool http_parser_expects_continue(const struct http_parser *parser)
{
    return parser->llhttp.http_minor > 0 &&
           http_request_header(&parser->now.request, "expect").data != NULL;
}

enum http_parsed http_parse(struct http_parser *parser, struct bytes input, size_t *consumed)
{
    ASSERT(parser->now.phase != PHASE_COMPLETE && parser->now.fault.status == 0);
    *consumed = 0;
    if (parser->now.phase == PHASE_HEAD) {
        if (!parse_head(parser, input, consumed))
            return HTTP_PARSED_BAD;
        if (parser->now.phase == PHASE_HEAD)
            return HTTP_PARSED_PART;
        if (parser->now.request.is_streamed)
            return HTTP_PARSED_HEAD;
        if (http_parser_expects_continue(parser))
            return HTTP_PARSED_EXPECTATION;
        input = bytes_of(input.data + *consumed, input.size - *consumed);
    }
    size_t used;
    if (!parse_body(parser, input, &used))
        return HTTP_PARSED_BAD;
    *consumed += used;
    return parser->now.phase == PHASE_COMPLETE ? HTTP_PARSED_REQUEST : HTTP_PARSED_PART;
}

/* ---- the parser ---- */

struct http_parser *http_parser_new(size_t body_max)
{
    /* The large arrays are not cleared, so their unused pages need no memory. */
    struct http_parser *parser = mem_alloc(sizeof(*parser));
    parser->now.body = (struct buf){0};
    parser->body_max = body_max;
    parser->rules = (struct http_body_rules){0};
    http_parser_reset(parser);
    return parser;
}

void http_parser_set_body_rules(struct http_parser *parser, struct http_body_rules rules,
                                void *context)
{
    parser->rules = rules;
    parser->context = context;
}

void http_parser_free(struct http_parser *parser)
{
    if (parser != NULL)
        buf_free(&parser->now.body);
    mem_free(parser);
}

void http_parser_reset(struct http_parser *parser)
{
    buf_free(&parser->now.body);
    parser->now = (struct progress){.request.headers = parser->headers};
    llhttp_init(&parser->llhttp, HTTP_REQUEST, &callbacks);
    parser->llhttp.data = parser;
}

const struct http_request *http_parser_request(const struct http_parser *parser)
{
    ASSERT(parser->now.phase == PHASE_COMPLETE || parser->now.request.is_streamed);
    return &parser->now.request;
}

struct bytes http_parser_take_body(struct http_parser *parser)
{
    struct progress *now = &parser->now;
    struct bytes part = buf_bytes(&now->body);
    ASSERT(now->request.is_streamed);
    buf_clear(&now->body);
    return part;
}

void http_parser_free_body(struct http_parser *parser)
{
    ASSERT(parser->now.request.is_streamed && parser->now.body.size == 0);
    buf_free(&parser->now.body);
}

const struct http_fault *http_parser_fault(const struct http_parser *parser)
{
    ASSERT(parser->now.fault.status != 0);
    return &parser->now.fault;
}

const struct http_request *http_parser_head(const struct http_parser *parser)
{
    return parser->now.phase == PHASE_BODY ? &parser->now.request : NULL;
}

const struct http_request *http_parser_partial_head(struct http_parser *parser)
{
    struct progress *now = &parser->now;
    if (!now->has_target || now->target.size == 0)
        return NULL;
    now->request.method = llhttp_method_name((llhttp_method_t)parser->llhttp.method);
    if (now->request.path.size == 0)
        split_path(&now->request, now->target);
    return &now->request;
}

void http_parser_skip_body(struct http_parser *parser)
{
    struct progress *now = &parser->now;
    ASSERT(now->phase == PHASE_BODY);
    now->phase = PHASE_COMPLETE;
    buf_free(&now->body);
    now->request.body = BYTES_LITERAL("");
    now->request.lacks_body = true;
    now->request.keeps_alive = false;
}

bool http_parser_has_begun(const struct http_parser *parser)
{
    return parser->now.has_begun;
}

size_t http_parser_body_size(const struct http_parser *parser)
{
    return parser->now.body.size;
}

bool http_parser_is_head(const struct http_parser *parser)
{
    return parser->now.has_method && parser->llhttp.method == HTTP_HEAD;
}
