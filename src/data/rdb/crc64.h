/* The checksum of RDB files and payloads: the CRC-64 of Jones, reflected. */
#pragma once

#include "base/util/bytes.h"

/* Continues the checksum `crc` of the earlier bytes. The checksum of no bytes is 0. */
uint64_t rdb_crc64_update(uint64_t crc, struct bytes bytes);

static inline uint64_t rdb_crc64(struct bytes bytes)
{
    return rdb_crc64_update(0, bytes);
}
