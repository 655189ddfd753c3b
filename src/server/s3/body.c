#include "server/s3/body.h"

#include <openssl/evp.h>

#include "base/codec/base64.h"
#include "base/util/number.h"
#include "data/bucket/record.h"

#define CHECKSUM_PREFIX "x-amz-checksum-"
#define SDK_ALGORITHM   "x-amz-sdk-checksum-algorithm"

static bool decode_exactly(struct bytes base64, uint8_t *out, size_t size)
{
    struct buf decoded = {0};
    bool is_valid = base64_decode(base64, &decoded) && decoded.size == size && size > 0;
    if (is_valid)
        memcpy(out, decoded.data, size);
    buf_free(&decoded);
    return is_valid;
}

/* ---- checksums in headers ---- */

bool body_parse_checksum(struct bytes base64, struct checksum *checksum)
{
    return decode_exactly(base64, checksum->value, checksum_size(checksum->algorithm));
}

static enum checksum_algorithm algorithm_of_header(struct bytes name)
{
    return s3_has_prefix(name, CHECKSUM_PREFIX)
               ? checksum_find_algorithm(bytes_skip(name, strlen(CHECKSUM_PREFIX)))
               : CHECKSUM_NONE;
}

bool body_read_algorithm(const struct s3_request *request, const char *name,
                         enum checksum_algorithm *algorithm, struct buf *error)
{
    struct bytes value = s3_header(request, name);
    if (value.data == NULL)
        return true;
    *algorithm = checksum_find_algorithm(value);
    return *algorithm != CHECKSUM_NONE ||
           aws_refuse(error, "InvalidRequest",
                      "%s must be CRC32, CRC32C, CRC64NVME, SHA1 or SHA256.", name);
}

/* The SDK for JavaScript puts the CRC of an empty body into each URL that it presigns. */
static bool is_left_by_presigner(const struct s3_request *request, struct http_header header)
{
    return header.value.data == s3_parameter(request, CHECKSUM_PREFIX "crc32").data &&
           bytes_equal(header.value, BYTES_LITERAL("AAAAAA=="));
}

bool body_read_checksum(const struct s3_request *request, struct checksum *checksum,
                        struct buf *error)
{
    struct http_header header;
    bool has_one = false;
    for (size_t at = 0; s3_next_amz_header(request, &at, &header);) {
        enum checksum_algorithm algorithm = algorithm_of_header(header.name);
        if (algorithm == CHECKSUM_NONE || is_left_by_presigner(request, header))
            continue;
        if (has_one)
            return aws_refuse(error, "InvalidRequest",
                              "Expecting a single x-amz-checksum- header. Multiple checksum Types "
                              "are not allowed.");
        has_one = true;
        checksum->algorithm = algorithm;
        if (!body_parse_checksum(bytes_take_until(&header.value, '-'), checksum))
            return aws_refuse(error, "InvalidRequest", "Value for %.*s header is invalid.",
                              AWS_SHOW(header.name));
    }
    return true;
}

/* ---- the head ---- */

static bool read_framing(struct body *body, const struct s3_request *request,
                         const struct aws_additions *additions, struct bytes form,
                         struct buf *error)
{
    bool is_signed = aws_is_in_list(
        form, "STREAMING-AWS4-HMAC-SHA256-PAYLOAD STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER");
    if (!is_signed && !bytes_equal(form, BYTES_LITERAL("STREAMING-UNSIGNED-PAYLOAD-TRAILER")))
        return aws_refuse(error, "NotImplemented", "This server does not have the framing %.*s.",
                          AWS_SHOW(form));
    if (is_signed && additions->signature != NULL && additions->signature->is_version_2)
        return aws_refuse(error, "InvalidRequest", "Signed chunks need Signature Version 4.");
    body->framing = framing_new(is_signed, additions->signature, additions->signing_key);
    struct bytes size = s3_header(request, "x-amz-decoded-content-length");
    body->has_size = size.data != NULL;
    return !body->has_size || number_parse_u64(size, &body->promised_size) ||
           aws_refuse(error, "InvalidArgument", "x-amz-decoded-content-length is not a number.");
}

static bool read_payload_header(struct body *body, const struct s3_request *request,
                                const struct aws_additions *additions, struct buf *error)
{
    struct bytes value = s3_header(request, "x-amz-content-sha256");
    if (bytes_start_with(value, BYTES_LITERAL("STREAMING-")))
        return read_framing(body, request, additions, value, error);
    body->has_size = !request->http->is_chunked;
    body->promised_size = request->http->length;
    body->has_sha256 = value.data != NULL && !bytes_equal(value, BYTES_LITERAL("UNSIGNED-PAYLOAD"));
    return !body->has_sha256 || hex_parse(value, body->promised_sha256, HMAC_SIZE) ||
           aws_refuse(error, "InvalidArgument",
                      "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, a form of STREAMING, or a "
                      "valid sha256 value.");
}

static bool read_checksum_headers(struct body *body, const struct s3_request *request,
                                  struct buf *error)
{
    struct bytes trailer = s3_header(request, "x-amz-trailer");
    enum checksum_algorithm named = CHECKSUM_NONE;
    if (!body_read_checksum(request, &body->checksum, error) ||
        !body_read_algorithm(request, SDK_ALGORITHM, &named, error))
        return false;
    body->has_checksum = body->checksum.algorithm != CHECKSUM_NONE;
    body->awaits_trailer = trailer.data != NULL;
    if (body->awaits_trailer && (body->has_checksum || body->framing == NULL ||
                                 algorithm_of_header(trailer) == CHECKSUM_NONE))
        return aws_refuse(
            error, "InvalidRequest",
            "x-amz-trailer must name the only checksum of a body with the framing aws-chunked.");
    if (body->awaits_trailer)
        body->checksum.algorithm = algorithm_of_header(trailer);
    if (body->checksum.algorithm != CHECKSUM_NONE)
        return true;
    /* A presigned URL may name the algorithm, although its signer did not have the body. */
    body->checksum.algorithm = named;
    return http_request_header(request->http, SDK_ALGORITHM).data == NULL ||
           aws_refuse(error, "InvalidRequest",
                      SDK_ALGORITHM " needs a header with the checksum, or x-amz-trailer.");
}

bool body_begin(struct body *body, const struct s3_request *request,
                const struct aws_additions *additions, bool has_own_checksum, struct buf *error)
{
    struct bytes md5 = s3_header(request, "content-md5");
    body->has_md5 = md5.data != NULL;
    if (body->has_md5 && !decode_exactly(md5, body->md5, MD5_SIZE))
        return aws_refuse(error, "InvalidDigest", "The Content-MD5 you specified was invalid.");
    if (!read_payload_header(body, request, additions, error) ||
        (has_own_checksum && !read_checksum_headers(body, request, error)))
        return false;
    return body->promised_size <= S3_PART_SIZE_MAX || aws_refuse(error, "EntityTooLarge", "%s", "");
}

void body_free(struct body *body)
{
    framing_free(body->framing);
    EVP_MD_CTX_free(body->md5_digest);
    checksummer_free(body->sha256_digest);
    checksummer_free(body->checksummer);
    *body = (struct body){0};
}

bool body_choose_checksum(struct body *body, enum checksum_algorithm algorithm, struct buf *error)
{
    ASSERT(body->md5_digest == NULL);
    if (algorithm == CHECKSUM_NONE || body->checksum.algorithm == algorithm)
        return true;
    if (body->has_checksum || body->awaits_trailer)
        return aws_refuse(
            error, "InvalidRequest",
            "Checksum Type mismatch occurred, expected checksum Type: %s, actual checksum Type: %s",
            checksum_name(algorithm), checksum_name(body->checksum.algorithm));
    body->checksum.algorithm = algorithm;
    return true;
}

/* ---- the content ---- */

static bool refuse_size(struct buf *error)
{
    return aws_refuse(
        error, "IncompleteBody",
        "You did not provide the number of bytes specified by the Content-Length HTTP header.");
}

bool body_decode(struct body *body, struct bytes input, struct buf *content, struct buf *error)
{
    size_t before = content->size;
    if (body->framing == NULL)
        buf_append(content, input);
    else if (!framing_decode(body->framing, input, content, error))
        return false;
    body->size += content->size - before;
    if (body->has_size && body->size > body->promised_size)
        return refuse_size(error);
    return body->size <= S3_PART_SIZE_MAX || aws_refuse(error, "EntityTooLarge", "%s", "");
}

void body_digest(struct body *body, struct bytes content)
{
    bool is_done = true;
    if (body->md5_digest == NULL) {
        body->md5_digest = EVP_MD_CTX_new();
        is_done =
            body->md5_digest != NULL && EVP_DigestInit_ex2(body->md5_digest, EVP_md5(), NULL) == 1;
        body->sha256_digest = checksummer_new(body->has_sha256 ? CHECKSUM_SHA256 : CHECKSUM_NONE);
        body->checksummer = checksummer_new(body->checksum.algorithm);
    }
    is_done = is_done && EVP_DigestUpdate(body->md5_digest, content.data, content.size) == 1;
    ASSERT(is_done);
    if (body->sha256_digest != NULL)
        checksummer_add(body->sha256_digest, content);
    if (body->checksummer != NULL)
        checksummer_add(body->checksummer, content);
}

static bool read_trailer(struct body *body, struct buf *error)
{
    struct http_header trailer = {0};
    if (body->framing != NULL && !framing_finish(body->framing, &trailer, error))
        return false;
    body->has_checksum |= body->awaits_trailer;
    if (body->awaits_trailer ? algorithm_of_header(trailer.name) != body->checksum.algorithm
                             : trailer.name.size > 0)
        return aws_refuse(error, "MalformedTrailerError",
                          "The trailer is not the one that x-amz-trailer names.");
    return !body->awaits_trailer || body_parse_checksum(trailer.value, &body->checksum) ||
           aws_refuse(error, "InvalidRequest", "Value for %.*s trailing header is invalid.",
                      AWS_SHOW(trailer.name));
}

bool body_finish(struct body *body, struct buf *error)
{
    uint8_t md5[MD5_SIZE];
    if (!read_trailer(body, error))
        return false;
    if (body->has_size && body->size != body->promised_size)
        return refuse_size(error);
    body_digest(body, BYTES_LITERAL(""));
    int result = EVP_DigestFinal_ex(body->md5_digest, md5, NULL);
    ASSERT(result == 1);
    const struct checksum none = {0};
    const struct checksum sha256 =
        body->has_sha256 ? checksummer_finish(body->sha256_digest) : none;
    const struct checksum checksum =
        body->checksummer != NULL ? checksummer_finish(body->checksummer) : none;
    if (body->has_sha256 && memcmp(sha256.value, body->promised_sha256, HMAC_SIZE) != 0)
        return aws_refuse(
            error, "XAmzContentSHA256Mismatch",
            "The provided 'x-amz-content-sha256' header does not match what was computed.");
    if (body->has_md5 && memcmp(md5, body->md5, MD5_SIZE) != 0)
        return aws_refuse(error, "BadDigest",
                          "The Content-MD5 you specified did not match what we received.");
    if (body->has_checksum && !checksum_equals(&checksum, &body->checksum))
        return aws_refuse(error, "BadDigest",
                          "The %s you specified did not match the calculated checksum.",
                          checksum_name(checksum.algorithm));
    memcpy(body->md5, md5, MD5_SIZE);
    body->checksum = checksum;
    return true;
}
