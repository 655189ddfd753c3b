#include "base/codec/hex.h"

void hex_format(struct bytes bytes, void *out)
{
    char *text = out;
    for (size_t i = 0; i < bytes.size; i++) {
        text[2 * i] = hex_digit(bytes.data[i] >> 4);
        text[2 * i + 1] = hex_digit(bytes.data[i] & 15);
    }
}

int hex_digit_value(uint8_t byte)
{
    if (byte >= '0' && byte <= '9')
        return byte - '0';
    uint8_t lower = byte | 0x20;
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

bool hex_parse(struct bytes digits, uint8_t *out, size_t size)
{
    for (size_t i = 0; i < size && digits.size == 2 * size; i++) {
        int high = hex_digit_value(digits.data[2 * i]),
            low = hex_digit_value(digits.data[2 * i + 1]);
        if (high < 0 || low < 0)
            return false;
        out[i] = (uint8_t)(high << 4 | low);
    }
    return digits.size == 2 * size;
}

bool hex_parse_u64(struct bytes digits, uint64_t *number)
{
    ASSERT(digits.size <= 2 * sizeof(*number));
    *number = 0;
    for (size_t i = 0; i < digits.size; i++) {
        int value = hex_digit_value(digits.data[i]);
        if (value < 0 || digits.data[i] != (uint8_t)hex_digit((uint64_t)value))
            return false;
        *number = *number << 4 | (uint64_t)value;
    }
    return true;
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
