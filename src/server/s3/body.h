/* Checks the body of a request against all that its head promises: its framing, its size, its
 * SHA-256, its MD5 and its checksum. Functions set `error` with aws_refuse when they return false.
 *
 *   body_begin --> body_choose_checksum --> (body_decode, body_digest)* --> body_finish */
#pragma once

#include <openssl/types.h>

#include "data/bucket/checksum.h"
#include "server/aws/service.h"
#include "server/s3/framing.h"
#include "server/s3/request.h"

/* All zero is valid: a body of which nothing is promised. */
struct body {
    struct framing *framing; /* NULL: it has none */
    uint64_t size;           /* of the content so far */

    /* What the head promises. */
    bool has_size, has_md5, has_sha256, has_checksum, awaits_trailer;
    uint64_t promised_size;
    uint8_t promised_sha256[HMAC_SIZE];

    /* The promised values, and after body_finish the true ones. */
    uint8_t md5[MD5_SIZE];
    struct checksum checksum;

    /* Only body_digest uses these fields until body_finish, so it may run beside body_decode. */
    EVP_MD_CTX *md5_digest;
    struct checksummer *sha256_digest, *checksummer;
};

/* has_own_checksum: the headers x-amz-checksum-* are about this body. */
MUST_USE bool body_begin(struct body *body, const struct s3_request *request,
                         const struct aws_additions *additions, bool has_own_checksum,
                         struct buf *error);
void body_free(struct body *body);

/* Makes the body compute this checksum, unless it is CHECKSUM_NONE. Fails if the request has
 * another one. */
MUST_USE bool body_choose_checksum(struct body *body, enum checksum_algorithm algorithm,
                                   struct buf *error);

/* Appends the content of the next bytes, which is never longer than they are. */
MUST_USE bool body_decode(struct body *body, struct bytes input, struct buf *content,
                          struct buf *error);
void body_digest(struct body *body, struct bytes content); /* on any thread */
MUST_USE bool body_finish(struct body *body, struct buf *error);

/* ---- checksums in headers ---- */

/* Reads a header such as x-amz-checksum-algorithm. A missing one leaves *algorithm as it is. */
MUST_USE bool body_read_algorithm(const struct s3_request *request, const char *name,
                                  enum checksum_algorithm *algorithm, struct buf *error);

/* Reads the one header x-amz-checksum-NAME, and leaves *checksum as it is if there is none. A
 * suffix with the number of parts is ignored. */
MUST_USE bool body_read_checksum(const struct s3_request *request, struct checksum *checksum,
                                 struct buf *error);

/* Sets the value of a checksum whose algorithm is set. */
MUST_USE bool body_parse_checksum(struct bytes base64, struct checksum *checksum);
