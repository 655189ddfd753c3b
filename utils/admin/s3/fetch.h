/* One blocking request of HTTP at a time (libcurl), and the texts in a reply of XML (Expat). */
#pragma once

#include <curl/curl.h>

#include "base/util/buf.h"

enum { FETCH_HEADER_SIZE = 128 };

/* The connection is kept between requests. The fields describe the last reply. */
struct fetch {
    CURL *curl; /* Further options may be set after fetch_begin. */
    struct curl_slist *headers;
    long status; /* 0: there was no complete reply, for the reason in `failure` */
    char failure[CURL_ERROR_SIZE];
    char etag[FETCH_HEADER_SIZE], bucket_region[FETCH_HEADER_SIZE]; /* "": no such header */
    struct buf body;
};

void fetch_fini(struct fetch *fetch); /* An all-zero struct is ready for use. */

/* Prepares a request, which fails after timeout_s without progress. Copies the texts. */
void fetch_begin(struct fetch *fetch, const char *method, const char *url, long timeout_s);
void fetch_add_header(struct fetch *fetch, const char *name, struct bytes value);
void fetch_set_content(struct fetch *fetch, struct bytes content); /* borrowed until fetch_run */
bool fetch_run(struct fetch *fetch); /* Returns whether the status is a success. */

/* Appends why the request has failed: the failure, or the status with the code and message of AWS.
 */
void fetch_append_reason(const struct fetch *fetch, struct buf *out);

/* Appends the text and a 0 byte for each element of the body with this name. Returns false if the
 * body is not well-formed. */
bool fetch_find_elements(const struct fetch *fetch, const char *name, struct buf *out);

/* Appends a text with %XX for all but the unreserved characters of a URL and those in `kept`. */
void fetch_append_encoded(struct buf *out, struct bytes text, const char *kept);

/* Returns the content with a terminating 0, which does not count for its size. */
static inline const char *string_of(struct buf *text)
{
    *buf_reserve(text, 1) = 0;
    return (const char *)text->data;
}
