/* Computes HMAC-SHA256 (RFC 2104) with OpenSSL's libcrypto. A node uses it to prove that it has the
 * cluster secret. */
#pragma once

#include "base/util/bytes.h"

enum { HMAC_SIZE = 32 };

void hmac_sha256(struct bytes key, struct bytes message, uint8_t out[HMAC_SIZE]);

/* Compares in constant time, so the duration does not reveal where the values differ. */
bool hmac_equal(const uint8_t a[HMAC_SIZE], const uint8_t b[HMAC_SIZE]);
