#include "base/http/response.h"

#include <time.h>

#include "base/os/clock.h"
#include "base/util/assert.h"
#include "base/util/number.h"

/* The phrase is optional (RFC 9112, 4), so a status may be missing here. */
static const char *phrase_of(int status)
{
    static const struct {
        int status;
        const char *phrase;
    } phrases[] = {
        {200, "OK"},
        {202, "Accepted"},
        {204, "No Content"},
        {206, "Partial Content"},
        {304, "Not Modified"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {409, "Conflict"},
        {411, "Length Required"},
        {412, "Precondition Failed"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {416, "Range Not Satisfiable"},
        {417, "Expectation Failed"},
        {431, "Request Header Fields Too Large"},
        {500, "Internal Server Error"},
        {501, "Not Implemented"},
        {503, "Service Unavailable"},
        {505, "HTTP Version Not Supported"},
        {507, "Insufficient Storage"},
    };
    for (size_t i = 0; i < COUNT_OF(phrases); i++) {
        if (phrases[i].status == status)
            return phrases[i].phrase;
    }
    return "";
}

/* The server never leaves the locale "C", so the names are English. */
static void update_date(struct http_date *date)
{
    uint64_t second = clock_wall_us() / 1000000;
    if (second == date->second)
        return;
    date->second = second;
    struct tm parts;
    if (gmtime_r(&(time_t){(time_t)second}, &parts) == NULL ||
        strftime(date->line, sizeof(date->line), "Date: %a, %d %b %Y %H:%M:%S GMT\r\n", &parts) ==
            0)
        date->line[0] = 0;
}

static void append_number(struct buf *out, const char *before, uint64_t number, const char *after)
{
    char digits[NUMBER_INTEGER_SIZE_MAX];
    buf_append_string(out, before);
    buf_append(out, bytes_of(digits, number_format_u64(digits, number)));
    buf_append_string(out, after);
}

void http_response_begin(struct buf *out, const struct http_response *response, uint64_t body_size,
                         struct http_date *date)
{
    ASSERT(response->status >= 200 && response->status <= 599);
    bool has_body = response->status != 204 && response->status != 304;
    const char *type = response->type == NULL ? HTTP_PLAIN_TEXT : response->type;
    ASSERT(has_body || body_size == 0);
    append_number(out, "HTTP/1.1 ", (uint64_t)response->status, " ");
    buf_append_string(out, phrase_of(response->status));
    buf_append_string(out, "\r\n");
    update_date(date);
    buf_append_string(out, date->line);
    if (has_body && type[0] != 0) {
        buf_append_string(out, "Content-Type: ");
        buf_append_string(out, type);
        buf_append_string(out, "\r\n");
    }
    if (has_body)
        append_number(out, "Content-Length: ", body_size, "\r\n");
    if (response->headers != NULL)
        buf_append_string(out, response->headers);
}
