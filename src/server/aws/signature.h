/* AWS Signature Version 4, in the header Authorization or in the query of a presigned URL. The
 * client derives a signing key from its secret and a scope (date, region and service), and signs a
 * canonical form of the request with it. Any region is accepted, and so is any service,
 * because the service of the scope is the one that gets the request (server/aws/routing.h).
 *
 * A URL may also have the older Version 2, which has no scope. */
#pragma once

#include "base/codec/hmac.h"
#include "base/http/request.h"

enum {
    AWS_CLOCK_SKEW_S = 15 * 60,
    AWS_EXPIRES_MAX_S = 7 * 24 * 3600,
    AWS_TIME_SIZE = 16, /* "20240131T235959Z" */
};

/* What a request claims. All zero is valid. The texts point into the request or into `text`. */
struct aws_signature {
    bool is_presigned, is_version_2, has_expires;
    struct bytes key_id, scope, signed_headers, digits;
    struct bytes service; /* a part of the scope; empty: the request names none */
    char time[AWS_TIME_SIZE + 1];
    int64_t time_s;    /* since 1970 */
    int64_t expires_s; /* for how long after time_s the signature is valid */
    struct buf text;
};

/* Returns false if the signature is missing or incomplete, and sets `error` (server/aws/errors.h).
 * key_id and service may be set even then. */
MUST_USE bool aws_signature_parse(struct aws_signature *signature,
                                  const struct http_request *request, struct buf *error);
void aws_signature_free(struct aws_signature *signature);

/* The signing key that a connection has used last. All zero is valid. */
struct aws_signing_key {
    struct buf source; /* the scope and the secret */
    uint8_t key[HMAC_SIZE];
};
void aws_signing_key_free(struct aws_signing_key *key);

/* The contexts of OpenSSL, which cost more than a digest if they are made for each request. */
struct aws_verifier;
struct aws_verifier *aws_verifier_new(void);
void aws_verifier_free(struct aws_verifier *verifier); /* NULL is legal */

void aws_sha256(struct aws_verifier *verifier, struct bytes bytes, uint8_t out[static HMAC_SIZE]);

struct aws_verification {
    const struct http_request *request;
    const struct aws_signature *signature; /* for which aws_signature_parse has returned true */
    struct bytes secret;
    int64_t now_s; /* since 1970 */
    struct aws_signing_key *cache;
    /* The signature has the rules of services with large bodies. It covers x-amz-content-sha256
     * instead of the body, all headers x-amz-*, and the path as it is. The errors have their names,
     * too. */
    bool is_before_body;
    struct bytes version_2_text; /* what was signed; empty: this version is refused */
};

/* Returns false if the signature is wrong or not valid now, and sets `error`. The duration does not
 * depend on the correct signature. */
MUST_USE bool aws_verify(struct aws_verifier *verifier, const struct aws_verification *what,
                         struct buf *error);
