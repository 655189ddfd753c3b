#include "base/http/request.h"

#include <arpa/inet.h>

#include "base/codec/base64.h"
#include "base/util/glob.h"

struct bytes http_request_header(const struct http_request *request, const char *name)
{
    struct bytes wanted = bytes_of_string(name);
    for (size_t i = 0; i < request->header_count; i++) {
        if (http_header_has_name(&request->headers[i], wanted))
            return request->headers[i].value;
    }
    return (struct bytes){0};
}

static bool is_space(uint8_t byte)
{
    return byte == ' ' || byte == '\t';
}

struct bytes http_trim_spaces(struct bytes text)
{
    while (text.size > 0 && is_space(text.data[0]))
        text = bytes_of(text.data + 1, text.size - 1);
    while (text.size > 0 && is_space(text.data[text.size - 1]))
        text.size--;
    return text;
}

bool http_request_has_type(const struct http_request *request, const char *type)
{
    struct bytes value = http_request_header(request, "content-type");
    const uint8_t *end = value.size == 0 ? NULL : memchr(value.data, ';', value.size);
    if (end != NULL)
        value.size = (size_t)(end - value.data);
    return bytes_is_word(http_trim_spaces(value), type);
}

/* "name:80" becomes "name", and "[::1]:80" becomes "[::1]". */
struct bytes http_request_host_name(const struct http_request *request)
{
    struct bytes host = request->host;
    size_t size = host.size;
    while (size > 0 && host.data[size - 1] >= '0' && host.data[size - 1] <= '9')
        size--;
    return size > 0 && host.data[size - 1] == ':' ? bytes_of(host.data, size - 1) : host;
}

static bool is_numeric_address(struct bytes name)
{
    char text[INET6_ADDRSTRLEN] = "";
    struct in6_addr address;
    bool is_ipv6 = name.size > 2 && name.data[0] == '[' && name.data[name.size - 1] == ']';
    if (is_ipv6)
        name = bytes_of(name.data + 1, name.size - 2);
    if (name.size == 0 || name.size >= sizeof(text))
        return false;
    memcpy(text, name.data, name.size);
    return inet_pton(is_ipv6 ? AF_INET6 : AF_INET, text, &address) == 1;
}

/* A request without a host does not come from a browser. */
bool http_request_has_own_host(const struct http_request *request, char *const *names, size_t count)
{
    struct bytes name = http_request_host_name(request);
    if (request->host.data == NULL || bytes_is_word(name, "localhost") || is_numeric_address(name))
        return true;
    for (size_t i = 0; i < count; i++) {
        if (glob_match(bytes_of_string(names[i]), name, true))
            return true;
    }
    return false;
}

bool http_decode_basic(struct bytes value, struct buf *decoded, struct bytes *user,
                       struct bytes *password)
{
    ASSERT(decoded->size == 0);
    const struct bytes scheme = BYTES_LITERAL("Basic ");
    if (value.size < scheme.size || !bytes_equal_nocase(bytes_of(value.data, scheme.size), scheme))
        return false;
    struct bytes text = bytes_of(value.data + scheme.size, value.size - scheme.size);
    if (!base64_decode(http_trim_spaces(text), decoded) || decoded->size == 0)
        return false;
    const uint8_t *colon = memchr(decoded->data, ':', decoded->size);
    if (colon == NULL)
        return false;
    *user = bytes_of(decoded->data, (size_t)(colon - decoded->data));
    *password = bytes_of(colon + 1, decoded->size - user->size - 1);
    return true;
}
