#include "fetch.h"

#include <ctype.h>
#include <expat.h>
#include <limits.h>
#include <stdlib.h>

#include "base/util/assert.h"

/* No object that one request can write is larger. */
#define BODY_SIZE_MAX (UINT64_C(5) << 30)

static size_t receive_body(char *data, size_t one, size_t size, void *context)
{
    struct buf *body = context;
    buf_append(body, bytes_of(data, one * size));
    return body->size <= BODY_SIZE_MAX ? size : 0;
}

static size_t receive_header(char *data, size_t one, size_t size, void *context)
{
    struct fetch *fetch = context;
    struct bytes rest = bytes_of(data, one * size), name = bytes_take_until(&rest, ':');
    char *field = bytes_is_word(name, "etag")                  ? fetch->etag
                  : bytes_is_word(name, "x-amz-bucket-region") ? fetch->bucket_region
                                                               : NULL;
    for (size_t i = 0, at = 0; field != NULL && i < rest.size && at + 1 < FETCH_HEADER_SIZE; i++) {
        if (rest.data[i] > ' ')
            field[at++] = (char)rest.data[i];
        field[at] = 0;
    }
    return size;
}

void fetch_fini(struct fetch *fetch)
{
    curl_easy_cleanup(fetch->curl);
    curl_slist_free_all(fetch->headers);
    buf_free(&fetch->body);
}

void fetch_begin(struct fetch *fetch, const char *method, const char *url, long timeout_s)
{
    CURL *curl = fetch->curl != NULL ? fetch->curl : curl_easy_init();
    ASSERT(curl != NULL);
    curl_easy_reset(curl);
    curl_slist_free_all(fetch->headers);
    buf_clear(&fetch->body);
    *fetch = (struct fetch){.curl = curl, .body = fetch->body};
    (void)curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, method);
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_DEFAULT_PROTOCOL, "https");
    (void)curl_easy_setopt(curl, CURLOPT_PATH_AS_IS, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECTTIMEOUT, timeout_s);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_LOW_SPEED_TIME, timeout_s);
    (void)curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, fetch->failure);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, receive_body);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, &fetch->body);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERFUNCTION, receive_header);
    (void)curl_easy_setopt(curl, CURLOPT_HEADERDATA, fetch);
    const char *authorities = getenv("AWS_CA_BUNDLE");
    if (authorities == NULL)
        authorities = getenv("SSL_CERT_FILE"); /* OpenSSL reads it, but libcurl does not. */
    if (authorities != NULL)
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, authorities);
}

void fetch_add_header(struct fetch *fetch, const char *name, struct bytes value)
{
    struct buf line = {0};
    buf_printf(&line, "%s: ", name);
    buf_append(&line, bytes_take_until(&value, '\n'));
    fetch->headers = curl_slist_append(fetch->headers, string_of(&line));
    buf_free(&line);
}

void fetch_set_content(struct fetch *fetch, struct bytes content)
{
    (void)curl_easy_setopt(fetch->curl, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)content.size);
    (void)curl_easy_setopt(fetch->curl, CURLOPT_POSTFIELDS,
                           content.size == 0 ? "" : (const char *)content.data);
}

bool fetch_run(struct fetch *fetch)
{
    (void)curl_easy_setopt(fetch->curl, CURLOPT_HTTPHEADER, fetch->headers);
    CURLcode code = curl_easy_perform(fetch->curl);
    if (code == CURLE_OK)
        (void)curl_easy_getinfo(fetch->curl, CURLINFO_RESPONSE_CODE, &fetch->status);
    else if (fetch->failure[0] == 0)
        (void)snprintf(fetch->failure, sizeof(fetch->failure), "%s", curl_easy_strerror(code));
    return fetch->status / 100 == 2;
}

void fetch_append_reason(const struct fetch *fetch, struct buf *out)
{
    static const char *const names[] = {"Code", "Message"};
    if (fetch->status == 0) {
        buf_append_string(out, fetch->failure);
        if (strstr(fetch->failure, "wrong version number") != NULL)
            buf_append_string(out, "; the endpoint may need http:// instead of https://");
        return;
    }
    buf_printf(out, "HTTP status %ld", fetch->status);
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct buf text = {0};
        if (fetch_find_elements(fetch, names[i], &text) && text.size > 0)
            buf_printf(out, ": %.300s", string_of(&text));
        buf_free(&text);
    }
}

void fetch_append_encoded(struct buf *out, struct bytes text, const char *kept)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool is_plain = byte != 0 && (isalnum(byte) || strchr("-._~", byte) != NULL ||
                                      strchr(kept, byte) != NULL);
        buf_printf(out, is_plain ? "%c" : "%%%02X", byte);
    }
}

/* ---- XML ---- */

struct search {
    const char *name;
    bool is_inside;
    struct buf *out;
};

static void begin_element(void *context, const char *name, const char **attributes)
{
    struct search *search = context;
    (void)attributes;
    search->is_inside = strcmp(name, search->name) == 0;
}

static void end_element(void *context, const char *name)
{
    struct search *search = context;
    if (strcmp(name, search->name) == 0)
        buf_append_u8(search->out, 0);
    search->is_inside = false;
}

static void add_text(void *context, const char *text, int size)
{
    struct search *search = context;
    if (search->is_inside)
        buf_append(search->out, bytes_of(text, (size_t)size));
}

bool fetch_find_elements(const struct fetch *fetch, const char *name, struct buf *out)
{
    struct search search = {.name = name, .out = out};
    XML_Parser parser = XML_ParserCreate(NULL);
    ASSERT(parser != NULL);
    XML_SetUserData(parser, &search);
    XML_SetElementHandler(parser, begin_element, end_element);
    XML_SetCharacterDataHandler(parser, add_text);
    bool is_valid =
        fetch->body.size <= INT_MAX && XML_Parse(parser, (const char *)fetch->body.data,
                                                 (int)fetch->body.size, true) == XML_STATUS_OK;
    XML_ParserFree(parser);
    return is_valid;
}
