/* CRC16 with the polynomial 0x1021. Four bytes are processed at once: the steps for single bytes
 * depend on each other, and took three times as long for a key of 16 bytes. */
#include "base/util/crc16.h"

/* The CRC is linear: the remainder of a byte is the XOR of the remainders of its bits. So these
 * macros compute a table from the remainders of the bits 0 to 7. */
#define REMAINDER(b, r0, r1, r2, r3, r4, r5, r6, r7)                                               \
    (((b)&1 ? (r0) : 0) ^ ((b)&2 ? (r1) : 0) ^ ((b)&4 ? (r2) : 0) ^ ((b)&8 ? (r3) : 0) ^           \
     ((b)&16 ? (r4) : 0) ^ ((b)&32 ? (r5) : 0) ^ ((b)&64 ? (r6) : 0) ^ ((b)&128 ? (r7) : 0))
#define FOUR(b, ...)                                                                               \
    REMAINDER(b, __VA_ARGS__), REMAINDER((b) + 1, __VA_ARGS__), REMAINDER((b) + 2, __VA_ARGS__),   \
        REMAINDER((b) + 3, __VA_ARGS__)
#define SIXTEEN(b, ...)                                                                            \
    FOUR(b, __VA_ARGS__), FOUR((b) + 4, __VA_ARGS__), FOUR((b) + 8, __VA_ARGS__),                  \
        FOUR((b) + 12, __VA_ARGS__)
#define SIXTY_FOUR(b, ...)                                                                         \
    SIXTEEN(b, __VA_ARGS__), SIXTEEN((b) + 16, __VA_ARGS__), SIXTEEN((b) + 32, __VA_ARGS__),       \
        SIXTEEN((b) + 48, __VA_ARGS__)
#define TABLE(...)                                                                                 \
    {                                                                                              \
        SIXTY_FOUR(0, __VA_ARGS__), SIXTY_FOUR(64, __VA_ARGS__), SIXTY_FOUR(128, __VA_ARGS__),     \
            SIXTY_FOUR(192, __VA_ARGS__)                                                           \
    }

/* remainders[n][b] is the CRC of the byte b and n zero bytes after it. */
static const uint16_t remainders[4][256] = {
    TABLE(0x1021, 0x2042, 0x4084, 0x8108, 0x1231, 0x2462, 0x48c4, 0x9188),
    TABLE(0x3331, 0x6662, 0xccc4, 0x89a9, 0x0373, 0x06e6, 0x0dcc, 0x1b98),
    TABLE(0x3730, 0x6e60, 0xdcc0, 0xa9a1, 0x4363, 0x86c6, 0x1dad, 0x3b5a),
    TABLE(0x76b4, 0xed68, 0xcaf1, 0x85c3, 0x1ba7, 0x374e, 0x6e9c, 0xdd38),
};

uint16_t crc16(struct bytes bytes)
{
    const uint8_t *data = bytes.data;
    size_t left = bytes.size;
    uint16_t crc = 0;
    for (; left >= 4; left -= 4, data += 4)
        crc = remainders[3][(crc >> 8) ^ data[0]] ^ remainders[2][(crc & 0xff) ^ data[1]] ^
              remainders[1][data[2]] ^ remainders[0][data[3]];
    for (; left > 0; left--, data++)
        crc = (uint16_t)((crc << 8) ^ remainders[0][(crc >> 8) ^ *data]);
    return crc;
}
