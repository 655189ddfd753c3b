#include "http/request.h"

struct bytes http_request_header(const struct http_request *request, const char *name)
{
    for (size_t i = 0; i < request->header_count; i++) {
        if (bytes_is_word(request->headers[i].name, name))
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

/* RFC 4648, section 4. The padding at the end is optional. */
static bool decode_base64(struct bytes text, struct buf *out)
{
    static const char digits[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    for (int i = 0; i < 2 && text.size > 0 && text.data[text.size - 1] == '='; i++)
        text.size--;
    uint32_t bits = 0, bit_count = 0;
    for (size_t i = 0; i < text.size; i++) {
        const char *digit = memchr(digits, text.data[i], sizeof(digits) - 1);
        if (digit == NULL)
            return false;
        bits = bits << 6 | (uint32_t)(digit - digits);
        bit_count += 6;
        if (bit_count >= 8) {
            bit_count -= 8;
            buf_append_u8(out, (uint8_t)(bits >> bit_count));
        }
    }
    return text.size % 4 != 1;
}

bool http_decode_basic(struct bytes value, struct buf *decoded, struct bytes *user,
                       struct bytes *password)
{
    ASSERT(decoded->size == 0);
    const struct bytes scheme = BYTES_LITERAL("Basic ");
    if (value.size < scheme.size || !bytes_equal_nocase(bytes_of(value.data, scheme.size), scheme))
        return false;
    struct bytes text = bytes_of(value.data + scheme.size, value.size - scheme.size);
    if (!decode_base64(http_trim_spaces(text), decoded) || decoded->size == 0)
        return false;
    const uint8_t *colon = memchr(decoded->data, ':', decoded->size);
    if (colon == NULL)
        return false;
    *user = bytes_of(decoded->data, (size_t)(colon - decoded->data));
    *password = bytes_of(colon + 1, decoded->size - user->size - 1);
    return true;
}
