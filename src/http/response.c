#include "http/response.h"

#include <time.h>

#include "base/assert.h"
#include "os/clock.h"

/* The phrase is optional (RFC 9112, 4), so a status may be missing here. */
static const char *phrase_of(int status)
{
    static const struct {
        int status;
        const char *phrase;
    } phrases[] = {
        {200, "OK"},
        {304, "Not Modified"},
        {400, "Bad Request"},
        {401, "Unauthorized"},
        {403, "Forbidden"},
        {404, "Not Found"},
        {405, "Method Not Allowed"},
        {408, "Request Timeout"},
        {413, "Content Too Large"},
        {414, "URI Too Long"},
        {415, "Unsupported Media Type"},
        {417, "Expectation Failed"},
        {431, "Request Header Fields Too Large"},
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
static void append_date(struct buf *out)
{
    time_t seconds = (time_t)(clock_wall_us() / 1000000);
    struct tm parts;
    char line[64];
    if (gmtime_r(&seconds, &parts) != NULL &&
        strftime(line, sizeof(line), "Date: %a, %d %b %Y %H:%M:%S GMT\r\n", &parts) > 0)
        buf_append_string(out, line);
}

void http_response_begin(struct buf *out, const struct http_response *response, size_t body_size)
{
    ASSERT(response->status >= 200 && response->status <= 599);
    ASSERT(response->status != 304 || body_size == 0);
    buf_printf(out, "HTTP/1.1 %d %s\r\n", response->status, phrase_of(response->status));
    append_date(out);
    if (response->status != 304)
        buf_printf(out, "Content-Type: %s\r\nContent-Length: %zu\r\n",
                   response->type == NULL ? HTTP_PLAIN_TEXT : response->type, body_size);
    if (response->headers != NULL)
        buf_append_string(out, response->headers);
}
