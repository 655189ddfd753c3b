/* A complete HTTP request, as the parser has checked it (RFC 9110 and 9112). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct http_header {
    struct bytes name;
    struct bytes value; /* without the spaces around it */
};

/* Ignores the case. Most names differ in their size, which saves the call. */
static inline bool http_header_has_name(const struct http_header *header, struct bytes name)
{
    return header->name.size == name.size && bytes_equal_nocase(header->name, name);
}

/* All bytes belong to the parser. */
struct http_request {
    const char *method; /* "GET" */
    struct bytes path;  /* as it was sent: percent-encoded bytes are not decoded */
    struct bytes query; /* after the '?' */
    /* "name" or "name:port", from the header Host or from an absolute target. Only HTTP/1.0 may
     * omit it; `data` is then NULL. */
    struct bytes host;
    const struct http_header *headers;
    size_t header_count;
    uint64_t length;   /* of Content-Length; 0 without it */
    bool is_chunked;   /* It has Transfer-Encoding instead. */
    struct bytes body; /* without the framing of chunks */
    bool is_streamed;  /* `body` is empty, and the handler reads it with http_receive. */
    bool lacks_body;   /* The body was not received; see http_screen_fn. */
    bool keeps_alive;  /* The client may send another request on this connection. */
};

/* Returns the value of the first header with this name, whose case is ignored. If there is none,
 * `data` is NULL. */
struct bytes http_request_header(const struct http_request *request, const char *name);

/* Returns whether Content-Type is this media type. Parameters such as charset are ignored. */
bool http_request_has_type(const struct http_request *request, const char *type);

/* Returns whether only the operator can control the name in Host: it is a numeric address,
 * "localhost", or matches one of the patterns. Another site can point its own name to this server
 * (DNS rebinding). */
bool http_request_has_own_host(const struct http_request *request, char *const *names,
                               size_t count);

/* Returns `host` without its port. */
struct bytes http_request_host_name(const struct http_request *request);

/* Decodes the value of the header Authorization with the scheme Basic (RFC 7617). *user and
 * *password point into `decoded`, which must be empty. Returns false for any other value. */
MUST_USE bool http_decode_basic(struct bytes value, struct buf *decoded, struct bytes *user,
                                struct bytes *password);

struct bytes http_trim_spaces(struct bytes text);
