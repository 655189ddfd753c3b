/* The checksums of S3, as "Checking object integrity" in its user guide describes them. */
#pragma once

#include "base/util/bytes.h"

/* The numbers are stored. */
enum checksum_algorithm {
    CHECKSUM_NONE,
    CHECKSUM_CRC32,
    CHECKSUM_CRC32C,
    CHECKSUM_CRC64NVME,
    CHECKSUM_SHA1,
    CHECKSUM_SHA256,
    CHECKSUM_ALGORITHMS,
};

enum { CHECKSUM_SIZE_MAX = 32, MD5_SIZE = 16 };

struct checksum {
    enum checksum_algorithm algorithm;
    bool is_composite;                /* It is the checksum of the checksums of the parts. */
    uint8_t value[CHECKSUM_SIZE_MAX]; /* A CRC is big-endian. The unused bytes are zero. */
};

size_t checksum_size(enum checksum_algorithm algorithm);
const char *checksum_name(enum checksum_algorithm algorithm);       /* "CRC32" */
enum checksum_algorithm checksum_find_algorithm(struct bytes name); /* ignores the case */
bool checksum_is_crc(enum checksum_algorithm algorithm);

static inline struct bytes checksum_bytes(const struct checksum *checksum)
{
    return bytes_of(checksum->value, checksum_size(checksum->algorithm));
}

static inline bool checksum_equals(const struct checksum *a, const struct checksum *b)
{
    return a->algorithm == b->algorithm && bytes_equal(checksum_bytes(a), checksum_bytes(b));
}

/* A running checksum. It may move between threads. Beginning a CRC costs about 4 µs. */
struct checksummer;
struct checksummer *checksummer_new(enum checksum_algorithm algorithm); /* NULL for CHECKSUM_NONE */
void checksummer_add(struct checksummer *checksummer, struct bytes bytes);
struct checksum checksummer_finish(struct checksummer *checksummer); /* at most once */
void checksummer_free(struct checksummer *checksummer);              /* NULL is legal */

/* Makes `whole`, the CRC of some bytes, that of these bytes and of `size` further ones whose CRC is
 * `next`. The CRC of no bytes is zero. Costs O(log size) if the size differs from the previous one,
 * and O(1) otherwise. */
struct crc_joiner {
    struct checksum whole;
    uint64_t size, factor; /* All zero is valid. */
};
void crc_joiner_add(struct crc_joiner *joiner, const struct checksum *next, uint64_t size);
