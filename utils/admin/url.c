#include "url.h"

#include "base/codec/hex.h"
#include "base/util/number.h"

enum { DEFAULT_PORT = 6379 };

static struct bytes bytes_between(const void *begin, const void *end)
{
    return bytes_of(begin, (size_t)((const uint8_t *)end - (const uint8_t *)begin));
}

/* Appends the text with each %XX replaced by its byte. */
static bool append_decoded(struct buf *out, struct bytes text)
{
    for (size_t at = 0; at < text.size; at++) {
        const uint8_t *byte = &text.data[at];
        if (*byte != '%') {
            buf_append_u8(out, *byte);
            continue;
        }
        if (text.size - at < 3 || hex_digit_value(byte[1]) < 0 || hex_digit_value(byte[2]) < 0)
            return false;
        buf_append_u8(out, (uint8_t)(hex_digit_value(byte[1]) * 16 + hex_digit_value(byte[2])));
        at += 2;
    }
    return true;
}

static bool parse_login(const char *begin, const char *end, struct url *out)
{
    const char *colon = memchr(begin, ':', (size_t)(end - begin));
    if (colon == NULL)
        return append_decoded(&out->password, bytes_between(begin, end));
    return append_decoded(&out->user, bytes_between(begin, colon)) &&
           append_decoded(&out->password, bytes_between(colon + 1, end));
}

bool url_parse_address(struct bytes text, char host[static MEMBERS_HOST_MAX + 1], uint16_t *port)
{
    uint64_t number = DEFAULT_PORT;
    if (text.size == 0)
        return false;
    const uint8_t *end = text.data + text.size;
    const uint8_t *colon = end[-1] == ']' ? NULL : memrchr(text.data, ':', text.size);
    if (colon != NULL && !number_parse_u64(bytes_between(colon + 1, end), &number))
        return false;
    struct bytes name = bytes_between(text.data, colon != NULL ? colon : end);
    if (name.size > 2 && name.data[0] == '[' && name.data[name.size - 1] == ']')
        name = bytes_of(name.data + 1, name.size - 2);
    if (number == 0 || number > UINT16_MAX || name.size == 0 || name.size > MEMBERS_HOST_MAX)
        return false;
    memcpy(host, name.data, name.size);
    host[name.size] = 0;
    *port = (uint16_t)number;
    return true;
}

bool url_parse(const char *text, struct url *out)
{
    struct bytes all = bytes_of_string(text);
    *out = (struct url){.has_tls = bytes_start_with(all, BYTES_LITERAL("rediss://"))};
    if (!out->has_tls && !bytes_start_with(all, BYTES_LITERAL("redis://")))
        return false;
    const char *rest = strchr(text, ':') + strlen("://");
    const char *at = strrchr(rest, '@');
    if (at != NULL && !parse_login(rest, at, out))
        return false;
    rest = at != NULL ? at + 1 : rest;
    return url_parse_address(bytes_between(rest, strchrnul(rest, '/')), out->host, &out->port);
}

void url_free(struct url *url)
{
    buf_free(&url->user);
    buf_free(&url->password);
}
