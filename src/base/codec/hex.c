#include "base/codec/hex.h"

void hex_format(struct bytes bytes, void *out)
{
    static const char digits[] = "0123456789abcdef";
    char *text = out;
    for (size_t i = 0; i < bytes.size; i++) {
        text[2 * i] = digits[bytes.data[i] >> 4];
        text[2 * i + 1] = digits[bytes.data[i] & 15];
    }
}

int hex_digit_value(uint8_t byte)
{
    if (byte >= '0' && byte <= '9')
        return byte - '0';
    uint8_t lower = byte | 0x20;
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

void uuid_mark_random(uint8_t uuid[static UUID_SIZE])
{
    uuid[6] = (uuid[6] & 0x0f) | 0x40;
    uuid[8] = (uuid[8] & 0x3f) | 0x80;
}

void uuid_format(const uint8_t uuid[static UUID_SIZE], void *out)
{
    static const size_t group_sizes[] = {4, 2, 2, 2, 6};
    char *text = out;
    for (size_t i = 0, at = 0; at < UUID_SIZE; at += group_sizes[i++]) {
        if (i > 0)
            *text++ = '-';
        hex_format(bytes_of(uuid + at, group_sizes[i]), text);
        text += 2 * group_sizes[i];
    }
}
