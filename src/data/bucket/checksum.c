/* All three CRCs are reflected, and begin and end with all bits inverted. zlib has only the first
 * one, so the others are computed by tables, eight bytes at a time. */
#include "data/bucket/checksum.h"

#include <openssl/evp.h>
#include <zlib.h>

#include "base/util/assert.h"
#include "base/util/endian.h"
#include "base/util/mem.h"

static const struct {
    const char *name;
    size_t size;
    uint64_t polynomial; /* reflected; 0: it is no CRC */
} ALGORITHMS[CHECKSUM_ALGORITHMS] = {
    [CHECKSUM_NONE] = {"", 0, 0},
    [CHECKSUM_CRC32] = {"CRC32", 4, 0xedb88320},
    [CHECKSUM_CRC32C] = {"CRC32C", 4, 0x82f63b78},
    [CHECKSUM_CRC64NVME] = {"CRC64NVME", 8, 0x9a6c9329ac4bc9b5},
    [CHECKSUM_SHA1] = {"SHA1", 20, 0},
    [CHECKSUM_SHA256] = {"SHA256", 32, 0},
};

size_t checksum_size(enum checksum_algorithm algorithm)
{
    return ALGORITHMS[algorithm].size;
}

const char *checksum_name(enum checksum_algorithm algorithm)
{
    return ALGORITHMS[algorithm].name;
}

enum checksum_algorithm checksum_find_algorithm(struct bytes name)
{
    for (enum checksum_algorithm at = CHECKSUM_CRC32; at < CHECKSUM_ALGORITHMS; at++) {
        if (bytes_is_word(name, ALGORITHMS[at].name))
            return at;
    }
    return CHECKSUM_NONE;
}

bool checksum_is_crc(enum checksum_algorithm algorithm)
{
    return ALGORITHMS[algorithm].polynomial != 0;
}

static uint64_t get_crc(const struct checksum *checksum)
{
    return checksum_size(checksum->algorithm) == sizeof(uint32_t) ? get_be32(checksum->value)
                                                                  : get_be64(checksum->value);
}

static void set_crc(struct checksum *checksum, uint64_t crc)
{
    if (checksum_size(checksum->algorithm) == sizeof(uint32_t))
        put_be32(checksum->value, (uint32_t)crc);
    else
        put_be64(checksum->value, crc);
}

/* Multiplies by x, modulo the polynomial. */
static uint64_t shift_crc(uint64_t crc, uint64_t polynomial)
{
    return crc >> 1 ^ ((crc & 1) != 0 ? polynomial : 0);
}

/* ---- computing ---- */

enum { SLICES = 8 };

struct checksummer {
    enum checksum_algorithm algorithm;
    EVP_MD_CTX *digest; /* NULL for a CRC */
    uint64_t crc;
    uint64_t tables[][256]; /* [i][byte]: the remainder of the byte, followed by i zero bytes */
};

static void fill_tables(struct checksummer *checksummer)
{
    uint64_t(*tables)[256] = checksummer->tables;
    for (size_t byte = 0; byte < 256; byte++) {
        tables[0][byte] = byte;
        for (int bit = 0; bit < 8; bit++)
            tables[0][byte] =
                shift_crc(tables[0][byte], ALGORITHMS[checksummer->algorithm].polynomial);
    }
    for (size_t slice = 1; slice < SLICES; slice++) {
        for (size_t byte = 0; byte < 256; byte++) {
            uint64_t before = tables[slice - 1][byte];
            tables[slice][byte] = before >> 8 ^ tables[0][before & 0xff];
        }
    }
}

struct checksummer *checksummer_new(enum checksum_algorithm algorithm)
{
    if (algorithm == CHECKSUM_NONE)
        return NULL;
    bool has_tables = checksum_is_crc(algorithm) && algorithm != CHECKSUM_CRC32;
    struct checksummer *checksummer =
        mem_alloc(sizeof(*checksummer) + (has_tables ? SLICES * sizeof(*checksummer->tables) : 0));
    *checksummer = (struct checksummer){.algorithm = algorithm};
    if (has_tables)
        fill_tables(checksummer);
    if (checksum_is_crc(algorithm))
        return checksummer;
    checksummer->digest = EVP_MD_CTX_new();
    bool is_ready =
        checksummer->digest != NULL &&
        EVP_DigestInit_ex2(checksummer->digest,
                           algorithm == CHECKSUM_SHA1 ? EVP_sha1() : EVP_sha256(), NULL) == 1;
    ASSERT(is_ready);
    return checksummer;
}

static void add_by_tables(struct checksummer *checksummer, struct bytes bytes)
{
    uint64_t(*t)[256] = checksummer->tables;
    uint64_t ones = UINT64_MAX >> (64 - 8 * checksum_size(checksummer->algorithm));
    uint64_t crc = checksummer->crc ^ ones;
    size_t at = 0;
    for (; bytes.size - at >= SLICES; at += SLICES) {
        crc ^= get_le64(bytes.data + at);
        crc = t[7][crc & 0xff] ^ t[6][crc >> 8 & 0xff] ^ t[5][crc >> 16 & 0xff] ^
              t[4][crc >> 24 & 0xff] ^ t[3][crc >> 32 & 0xff] ^ t[2][crc >> 40 & 0xff] ^
              t[1][crc >> 48 & 0xff] ^ t[0][crc >> 56];
    }
    for (; at < bytes.size; at++)
        crc = crc >> 8 ^ t[0][(crc ^ bytes.data[at]) & 0xff];
    checksummer->crc = crc ^ ones;
}

void checksummer_add(struct checksummer *checksummer, struct bytes bytes)
{
    if (bytes.size == 0)
        return;
    if (checksummer->digest != NULL) {
        int result = EVP_DigestUpdate(checksummer->digest, bytes.data, bytes.size);
        ASSERT(result == 1);
    } else if (checksummer->algorithm == CHECKSUM_CRC32) {
        checksummer->crc = crc32_z((uLong)checksummer->crc, bytes.data, bytes.size);
    } else {
        add_by_tables(checksummer, bytes);
    }
}

struct checksum checksummer_finish(struct checksummer *checksummer)
{
    struct checksum checksum = {.algorithm = checksummer->algorithm};
    if (checksummer->digest == NULL) {
        set_crc(&checksum, checksummer->crc);
        return checksum;
    }
    int result = EVP_DigestFinal_ex(checksummer->digest, checksum.value, NULL);
    ASSERT(result == 1);
    return checksum;
}

void checksummer_free(struct checksummer *checksummer)
{
    if (checksummer != NULL)
        EVP_MD_CTX_free(checksummer->digest);
    mem_free(checksummer);
}

/* ---- joining ----
 *
 * The CRC of A and B is that of A times x^(8 × the size of B), plus that of B. */

static uint64_t polynomial_one(enum checksum_algorithm algorithm)
{
    return UINT64_C(1) << (8 * checksum_size(algorithm) - 1);
}

static uint64_t multiply(enum checksum_algorithm algorithm, uint64_t a, uint64_t b)
{
    uint64_t product = 0;
    for (uint64_t bit = polynomial_one(algorithm); bit != 0; bit >>= 1) {
        product ^= (a & bit) != 0 ? b : 0;
        b = shift_crc(b, ALGORITHMS[algorithm].polynomial);
    }
    return product;
}

static uint64_t factor_of_size(enum checksum_algorithm algorithm, uint64_t size)
{
    uint64_t factor = polynomial_one(algorithm);
    for (uint64_t square = factor >> 8; size > 0; size >>= 1) {
        if ((size & 1) != 0)
            factor = multiply(algorithm, factor, square);
        square = multiply(algorithm, square, square);
    }
    return factor;
}

void crc_joiner_add(struct crc_joiner *joiner, const struct checksum *next, uint64_t size)
{
    ASSERT(checksum_is_crc(next->algorithm));
    joiner->whole.algorithm = next->algorithm;
    if (joiner->factor == 0 || joiner->size != size)
        joiner->factor = factor_of_size(next->algorithm, size);
    joiner->size = size;
    set_crc(&joiner->whole,
            multiply(next->algorithm, get_crc(&joiner->whole), joiner->factor) ^ get_crc(next));
}
