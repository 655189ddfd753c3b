/* The head of an HTTP response. */
#pragma once

#include "base/util/buf.h"

#define HTTP_PLAIN_TEXT "text/plain; charset=utf-8"

/* No text may come from a client, unless its control characters were removed. */
struct http_response {
    int status;
    const char *type;    /* Content-Type; NULL: HTTP_PLAIN_TEXT; "": none */
    const char *headers; /* further lines, each with CR LF; may be NULL */
};

/* The header Date of one second. All zero is valid. */
struct http_date {
    uint64_t second; /* since 1970 */
    char line[64];
};

/* Appends the status line, the headers of the response, and those for a body of this size. The
 * caller appends its own headers and the empty line. */
void http_response_begin(struct buf *out, const struct http_response *response, uint64_t body_size,
                         struct http_date *date);
