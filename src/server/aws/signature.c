/* The format is that of "Create a signed AWS API request" in the user guide of AWS IAM. */
#include "server/aws/signature.h"

#include <ctype.h>
#include <openssl/core_names.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdlib.h>
#include <time.h>

#include "base/codec/base64.h"
#include "base/codec/hex.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "server/aws/errors.h"
#include "server/aws/text.h"

#define ALGORITHM   "AWS4-HMAC-SHA256"
#define TIME_FORMAT "%Y%m%dT%H%M%SZ"

enum { DATE_SIZE = 8, DIGITS_SIZE = 2 * HMAC_SIZE };

/* ---- parsing ---- */

/* The texts of a signature; `data` is NULL if one is missing. */
struct fields {
    struct bytes algorithm, credential, signed_headers, digits, time, expires;
    struct bytes old_key_id, old_digits, old_end; /* of Version 2 */
};

static void read_header(const struct http_request *request, struct bytes header,
                        struct fields *fields)
{
    fields->algorithm = bytes_take_until(&header, ' ');
    fields->time = http_request_header(request, "x-amz-date");
    if (fields->time.data == NULL)
        fields->time = http_request_header(request, "date");
    while (header.size > 0) {
        struct bytes value = http_trim_spaces(bytes_take_until(&header, ','));
        struct bytes name = bytes_take_until(&value, '=');
        if (bytes_equal(name, BYTES_LITERAL("Credential")))
            fields->credential = value;
        else if (bytes_equal(name, BYTES_LITERAL("SignedHeaders")))
            fields->signed_headers = value;
        else if (bytes_equal(name, BYTES_LITERAL("Signature")))
            fields->digits = value;
    }
}

static void read_query(struct bytes query, struct buf *text, struct fields *fields)
{
    const struct {
        const char *name;
        struct bytes *field;
    } names[] = {
        {"X-Amz-Algorithm", &fields->algorithm}, {"X-Amz-Credential", &fields->credential},
        {"X-Amz-Signature", &fields->digits},    {"X-Amz-SignedHeaders", &fields->signed_headers},
        {"X-Amz-Date", &fields->time},           {"X-Amz-Expires", &fields->expires},
        {"AWSAccessKeyId", &fields->old_key_id}, {"Signature", &fields->old_digits},
        {"Expires", &fields->old_end},
    };
    struct aws_parameter parameter;
    buf_clear(text);
    (void)buf_reserve(text, query.size + 1);
    while (query.size > 0 && aws_take_parameter(&query, text, &parameter)) {
        for (size_t i = 0; i < COUNT_OF(names); i++) {
            if (names[i].field->data == NULL &&
                bytes_equal(parameter.name, bytes_of_string(names[i].name)))
                *names[i].field = parameter.value;
        }
    }
}

static void format_time(int64_t seconds, char out[static AWS_TIME_SIZE + 1])
{
    struct tm parts;
    if (gmtime_r(&(time_t){seconds}, &parts) == NULL ||
        strftime(out, AWS_TIME_SIZE + 1, TIME_FORMAT, &parts) == 0)
        out[0] = 0;
}

/* The header Date may also have the format of HTTP. */
static bool parse_time(struct aws_signature *signature, struct bytes text)
{
    char copy[40] = "";
    struct tm parts = {0};
    if (text.size == 0 || text.size >= sizeof(copy))
        return false;
    memcpy(copy, text.data, text.size);
    bool is_basic = text.size == AWS_TIME_SIZE;
    if (strptime(copy, is_basic ? TIME_FORMAT : "%a, %d %b %Y %H:%M:%S %Z", &parts) !=
        copy + text.size)
        return false;
    signature->time_s = timegm(&parts);
    if (is_basic)
        memcpy(signature->time, copy, sizeof(signature->time));
    else
        format_time(signature->time_s, signature->time);
    return strlen(signature->time) == AWS_TIME_SIZE;
}

static bool check_fields(const struct aws_signature *signature, const struct fields *fields,
                         struct buf *error)
{
    const char *missing = fields->credential.data == NULL       ? "Credential"
                          : fields->digits.data == NULL         ? "Signature"
                          : fields->signed_headers.data == NULL ? "SignedHeaders"
                                                                : NULL;
    size_t slashes = 0;
    for (size_t i = 0; i < fields->credential.size; i++)
        slashes += fields->credential.data[i] == '/';
    if (!bytes_equal(fields->algorithm, BYTES_LITERAL(ALGORITHM)))
        return aws_refuse(error, "IncompleteSignature", "The algorithm must be " ALGORITHM ".");
    if (missing != NULL && signature->is_presigned)
        return aws_refuse(error, "IncompleteSignature",
                          "AWS query-string parameters must include 'X-Amz-%s'.", missing);
    if (missing != NULL)
        return aws_refuse(error, "IncompleteSignature",
                          "Authorization header requires '%s' parameter.", missing);
    return slashes == 4 ||
           aws_refuse(error, "IncompleteSignature",
                      "Credential must have exactly 5 slash-delimited elements, e.g. "
                      "keyid/date/region/service/term.");
}

/* The scope is "date/region/service/aws4_request". */
static struct bytes find_service(struct bytes scope)
{
    (void)bytes_take_until(&scope, '/');
    (void)bytes_take_until(&scope, '/');
    return bytes_take_until(&scope, '/');
}

static bool read_version_2(struct aws_signature *signature, const struct fields *fields,
                           struct buf *error)
{
    signature->key_id = fields->old_key_id;
    signature->digits = fields->old_digits;
    signature->expires_s = 0;
    return (fields->old_digits.size > 0 && number_parse_i64(fields->old_end, &signature->time_s)) ||
           aws_refuse(error, "AccessDenied",
                      "Query-string authentication requires the Signature, Expires and "
                      "AWSAccessKeyId parameters.");
}

bool aws_signature_parse(struct aws_signature *signature, const struct http_request *request,
                         struct buf *error)
{
    struct fields fields = {0};
    struct bytes header = http_request_header(request, "authorization");
    signature->is_presigned = header.data == NULL;
    if (signature->is_presigned)
        read_query(request->query, &signature->text, &fields);
    else
        read_header(request, header, &fields);
    signature->scope = fields.credential;
    signature->key_id = bytes_take_until(&signature->scope, '/');
    signature->service = find_service(signature->scope);
    signature->signed_headers = fields.signed_headers;
    signature->digits = fields.digits;
    signature->expires_s = AWS_CLOCK_SKEW_S;
    signature->has_expires = fields.expires.data != NULL;
    bool is_missing = fields.algorithm.data == NULL && fields.credential.data == NULL;
    signature->is_version_2 = is_missing && fields.old_key_id.size > 0;
    if (signature->is_version_2)
        return read_version_2(signature, &fields, error);
    if (is_missing)
        return aws_refuse(error, "AccessDenied",
                          "Access to the resource is denied: the request has no signature.");
    if (!check_fields(signature, &fields, error))
        return false;
    if (!parse_time(signature, fields.time))
        return aws_refuse(error, "IncompleteSignature",
                          "The signature needs X-Amz-Date in the basic format of ISO 8601, such as "
                          "20240131T235959Z.");
    if (fields.expires.data != NULL &&
        (!number_parse_i64(fields.expires, &signature->expires_s) || signature->expires_s < 0 ||
         signature->expires_s > AWS_EXPIRES_MAX_S))
        return aws_refuse(error, "IncompleteSignature",
                          "X-Amz-Expires must be between 0 and %d seconds.", AWS_EXPIRES_MAX_S);
    return true;
}

void aws_signature_free(struct aws_signature *signature)
{
    buf_free(&signature->text);
}

/* ---- digests ---- */

struct aws_verifier {
    EVP_MD *sha256;
    EVP_MD_CTX *digest;
    EVP_MAC_CTX *mac;
    struct buf text; /* the canonical request, and then the string to sign */
};

struct aws_verifier *aws_verifier_new(void)
{
    struct aws_verifier *verifier = mem_zero(sizeof(*verifier));
    EVP_MAC *hmac = EVP_MAC_fetch(NULL, "HMAC", NULL);
    char name[] = "SHA256";
    const OSSL_PARAM parameters[] = {
        OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_DIGEST, name, 0),
        OSSL_PARAM_construct_end()};
    verifier->sha256 = EVP_MD_fetch(NULL, name, NULL);
    verifier->digest = EVP_MD_CTX_new();
    verifier->mac = hmac == NULL ? NULL : EVP_MAC_CTX_new(hmac);
    bool is_ready = verifier->sha256 != NULL && verifier->digest != NULL && verifier->mac != NULL &&
                    EVP_MAC_CTX_set_params(verifier->mac, parameters) == 1;
    ASSERT(is_ready);
    EVP_MAC_free(hmac);
    return verifier;
}

void aws_verifier_free(struct aws_verifier *verifier)
{
    if (verifier == NULL)
        return;
    EVP_MAC_CTX_free(verifier->mac);
    EVP_MD_CTX_free(verifier->digest);
    EVP_MD_free(verifier->sha256);
    buf_free(&verifier->text);
    mem_free(verifier);
}

void aws_sha256(struct aws_verifier *verifier, struct bytes bytes, uint8_t out[static HMAC_SIZE])
{
    bool is_done = EVP_DigestInit_ex2(verifier->digest, verifier->sha256, NULL) == 1 &&
                   EVP_DigestUpdate(verifier->digest, bytes.data, bytes.size) == 1 &&
                   EVP_DigestFinal_ex(verifier->digest, out, NULL) == 1;
    ASSERT(is_done);
}

static void append_digest(struct aws_verifier *verifier, const uint8_t digest[static HMAC_SIZE])
{
    hex_format(bytes_of(digest, HMAC_SIZE), (char *)buf_extend(&verifier->text, DIGITS_SIZE));
}

/* `out` may be the key. */
static void sign(struct aws_verifier *verifier, struct bytes key, struct bytes message,
                 uint8_t out[static HMAC_SIZE])
{
    size_t size;
    bool is_done = EVP_MAC_init(verifier->mac, key.data, key.size, NULL) == 1 &&
                   EVP_MAC_update(verifier->mac, message.data, message.size) == 1 &&
                   EVP_MAC_final(verifier->mac, out, &size, HMAC_SIZE) == 1;
    ASSERT(is_done);
}

/* The parts of the scope are signed one after the other, beginning with the secret as the key. */
static void derive_key(struct aws_verifier *verifier, const struct aws_verification *what)
{
    struct buf *source = &verifier->text;
    struct bytes scope = what->signature->scope;
    buf_clear(source);
    buf_append(source, scope);
    buf_append_string(source, "/AWS4");
    buf_append(source, what->secret);
    struct aws_signing_key *cache = what->cache;
    if (source->size == cache->source.size &&
        CRYPTO_memcmp(source->data, cache->source.data, source->size) == 0)
        return;
    buf_clear(&cache->source);
    buf_append(&cache->source, buf_bytes(source));
    struct bytes key = bytes_of(source->data + scope.size + 1, source->size - scope.size - 1);
    for (; scope.size > 0; key = bytes_of(cache->key, HMAC_SIZE))
        sign(verifier, key, bytes_take_until(&scope, '/'), cache->key);
}

void aws_signing_key_free(struct aws_signing_key *key)
{
    buf_free(&key->source);
}

/* ---- the canonical request ---- */

/* The path is escaped a second time, and loses its empty parts. */
static void append_path(struct buf *out, struct bytes path)
{
    bool ends_with_slash = path.data[path.size - 1] == '/';
    while (path.size > 0) {
        struct bytes part = bytes_take_until(&path, '/');
        if (part.size > 0)
            buf_append_u8(out, '/');
        aws_append_url_encoded(out, part);
    }
    if (ends_with_slash)
        buf_append_u8(out, '/');
}

/* Escapes the bytes that the client has left unescaped, and spells all escapes in one way. */
static void append_exact_path(struct buf *out, struct bytes path)
{
    struct buf decoded = {0};
    if (!aws_append_path_decoded(&decoded, path))
        buf_append(out, path);
    else
        aws_append_path_encoded(out, buf_bytes(&decoded));
    buf_free(&decoded);
}

static int compare_parameters(const void *left, const void *right)
{
    const struct aws_parameter *a = left, *b = right;
    int order = bytes_compare(a->name, b->name);
    return order != 0 ? order : bytes_compare(a->value, b->value);
}

static struct bytes encode_part(struct buf *encoded, struct bytes part)
{
    size_t begin = encoded->size;
    aws_append_url_encoded(encoded, part);
    return bytes_of(encoded->data + begin, encoded->size - begin);
}

/* The parameters are escaped in the one canonical way, and then sorted. Returns false if the query
 * has an invalid escape. */
static bool append_query(struct buf *out, struct bytes query, bool is_presigned)
{
    struct buf decoded = {0}, encoded = {0}, all = {0};
    struct aws_parameter one;
    bool is_valid = true;
    (void)buf_reserve(&decoded, query.size + 1); /* Neither text may move. */
    const uint8_t *texts = buf_reserve(&encoded, 3 * query.size + 1024);
    while (query.size > 0 && (is_valid = aws_take_parameter(&query, &decoded, &one))) {
        if (is_presigned && bytes_equal(one.name, BYTES_LITERAL("X-Amz-Signature")))
            continue;
        one.name = encode_part(&encoded, one.name);
        one.value = encode_part(&encoded, one.value);
        buf_append(&all, bytes_of(&one, sizeof(one)));
    }
    ASSERT(encoded.data == texts);
    struct aws_parameter *parameters = (struct aws_parameter *)(void *)all.data;
    size_t count = all.size / sizeof(one);
    if (count > 0)
        qsort(parameters, count, sizeof(one), compare_parameters);
    for (size_t i = 0; i < count; i++) {
        buf_append_string(out, i == 0 ? "" : "&");
        buf_append(out, parameters[i].name);
        buf_append_u8(out, '=');
        buf_append(out, parameters[i].value);
    }
    buf_free(&decoded);
    buf_free(&encoded);
    buf_free(&all);
    return is_valid;
}

/* Several headers with this name are joined by commas, and several spaces become one. */
static void append_header(struct buf *out, const struct http_request *request, struct bytes name)
{
    bool is_first = true;
    buf_append(out, name);
    buf_append_u8(out, ':');
    for (size_t i = 0; i < request->header_count; i++) {
        struct bytes value = request->headers[i].value;
        if (!http_header_has_name(&request->headers[i], name))
            continue;
        if (!is_first)
            buf_append_u8(out, ',');
        is_first = false;
        for (size_t at = 0; at < value.size; at++) {
            if (!isblank(value.data[at]))
                buf_append_u8(out, value.data[at]);
            else if (at > 0 && !isblank(value.data[at - 1]))
                buf_append_u8(out, ' ');
        }
    }
    buf_append_u8(out, '\n');
}

/* Without X-Amz-Target in the signature, a recorded request could be sent with another action. The
 * names must be sorted, so no header is copied twice. */
static bool append_headers(struct buf *out, const struct aws_verification *what, struct buf *error)
{
    bool has_host = false,
         lacks_target = http_request_header(what->request, "x-amz-target").data != NULL;
    struct bytes previous = {0};
    for (struct bytes names = what->signature->signed_headers; names.size > 0;) {
        struct bytes name = bytes_take_until(&names, ';');
        bool is_lower = true;
        for (size_t i = 0; i < name.size; i++)
            is_lower &= !isupper(name.data[i]);
        if (!is_lower || bytes_compare(previous, name) >= 0)
            return aws_refuse(error, "SignatureDoesNotMatch",
                              "SignedHeaders must be sorted, and in lower case.");
        has_host |= bytes_equal(name, BYTES_LITERAL("host"));
        lacks_target &= !bytes_equal(name, BYTES_LITERAL("x-amz-target"));
        append_header(out, what->request, name);
        previous = name;
    }
    return (has_host && !lacks_target) ||
           aws_refuse(error, "SignatureDoesNotMatch",
                      "'%s' must be a 'SignedHeader' in the AWS Authorization.",
                      has_host ? "X-Amz-Target" : "Host");
}

static bool is_signed(const struct aws_signature *signature, struct bytes header)
{
    for (struct bytes names = signature->signed_headers; names.size > 0;) {
        if (bytes_equal_nocase(bytes_take_until(&names, ';'), header))
            return true;
    }
    return false;
}

/* Whoever has a presigned URL could otherwise add a header that turns its upload into a copy. */
static bool check_unsigned_headers(const struct aws_verification *what, struct buf *error)
{
    const struct bytes prefix = BYTES_LITERAL("x-amz-");
    for (size_t i = 0; i < what->request->header_count; i++) {
        struct bytes name = what->request->headers[i].name;
        if (name.size > prefix.size &&
            bytes_equal_nocase(bytes_of(name.data, prefix.size), prefix) &&
            !is_signed(what->signature, name) && !bytes_is_word(name, "x-amz-content-sha256"))
            return aws_refuse(
                error, "AccessDenied",
                "There were headers present in the request which were not signed: %.*s",
                AWS_SHOW(name));
    }
    return true;
}

/* Without is_before_body, the digest is computed, whatever X-Amz-Content-Sha256 claims. */
static bool append_payload(struct aws_verifier *verifier, const struct aws_verification *what,
                           struct buf *error)
{
    const struct http_request *request = what->request;
    struct bytes claimed = http_request_header(request, "x-amz-content-sha256");
    uint8_t digest[HMAC_SIZE];
    if (what->is_before_body && what->signature->is_presigned &&
        !is_signed(what->signature, BYTES_LITERAL("x-amz-content-sha256")))
        claimed = BYTES_LITERAL("UNSIGNED-PAYLOAD");
    if (what->is_before_body && claimed.data != NULL) {
        buf_append(&verifier->text, claimed);
        return true;
    }
    if (what->is_before_body && (request->length > 0 || request->is_chunked))
        return aws_refuse(error, "InvalidRequest",
                          "Missing required header for this request: x-amz-content-sha256");
    aws_sha256(verifier, request->body, digest);
    append_digest(verifier, digest);
    return true;
}

enum path_form { PATH_ESCAPED_TWICE, PATH_ESCAPED_ONCE, PATH_AS_SENT };

static bool digest_request(struct aws_verifier *verifier, const struct aws_verification *what,
                           enum path_form form, uint8_t digest[static HMAC_SIZE], struct buf *error)
{
    const struct http_request *request = what->request;
    struct buf *out = &verifier->text;
    buf_clear(out);
    buf_append_string(out, request->method);
    buf_append_u8(out, '\n');
    if (form == PATH_ESCAPED_TWICE)
        append_path(out, request->path);
    else if (form == PATH_ESCAPED_ONCE)
        append_exact_path(out, request->path);
    else
        buf_append(out, request->path);
    buf_append_u8(out, '\n');
    if (request->query.size > 0 &&
        !append_query(out, request->query, what->signature->is_presigned))
        return aws_refuse(error, "MalformedQueryString", "The query has an invalid escape.");
    buf_append_u8(out, '\n');
    if (!append_headers(out, what, error))
        return false;
    buf_append_u8(out, '\n');
    buf_append(out, what->signature->signed_headers);
    buf_append_u8(out, '\n');
    if (!append_payload(verifier, what, error))
        return false;
    aws_sha256(verifier, buf_bytes(out), digest);
    return true;
}

/* ---- verifying ---- */

static bool check_scope(const struct aws_verification *what, struct buf *error)
{
    const struct aws_signature *signature = what->signature;
    struct bytes rest = signature->scope, date = bytes_take_until(&rest, '/');
    struct bytes region = bytes_take_until(&rest, '/'), service = bytes_take_until(&rest, '/');
    const char *wanted = !bytes_equal(date, bytes_of(signature->time, DATE_SIZE))
                             ? "to the date of the request"
                         : region.size == 0  ? "to a valid region"
                         : service.size == 0 ? "to a service"
                         : !bytes_equal(rest, BYTES_LITERAL("aws4_request"))
                             ? "with a valid terminator: 'aws4_request'"
                             : NULL;
    return wanted == NULL ||
           aws_refuse(error, what->is_before_body ? "IncompleteSignature" : "SignatureDoesNotMatch",
                      "Credential should be scoped %s.", wanted);
}

/* SDKs recognize these errors, and correct their clocks by the header Date of the response. */
static bool check_time(const struct aws_verification *what, struct buf *error)
{
    const struct aws_signature *signature = what->signature;
    int64_t now_s = what->now_s;
    bool is_old = signature->time_s < now_s - signature->expires_s;
    if (!is_old && (signature->time_s <= now_s + AWS_CLOCK_SKEW_S || signature->is_version_2))
        return true;
    if (what->is_before_body && signature->is_presigned)
        return aws_refuse(error, "AccessDenied", "Request %s",
                          is_old ? "has expired" : "is not valid yet");
    if (what->is_before_body)
        return aws_refuse(
            error, "RequestTimeTooSkewed",
            "The difference between the request time and the current time is too large.");
    char now[AWS_TIME_SIZE + 1], limit[AWS_TIME_SIZE + 1];
    int64_t span_s = is_old ? signature->expires_s : AWS_CLOCK_SKEW_S;
    format_time(now_s, now);
    format_time(is_old ? now_s - span_s : now_s + span_s, limit);
    return aws_refuse(
        error, "SignatureDoesNotMatch", "Signature %s: %s is %s than %s (%s %c %lld %s.)",
        is_old ? "expired" : "not yet current", signature->time,
        is_old ? "now earlier" : "still later", limit, now, is_old ? '-' : '+',
        (long long)(span_s % 60 == 0 ? span_s / 60 : span_s), span_s % 60 == 0 ? "min" : "sec");
}

static bool refuse_digits(struct buf *error)
{
    return aws_refuse(error, "SignatureDoesNotMatch",
                      "The request signature we calculated does not match the signature you "
                      "provided. Check your AWS Secret Access Key and signing method. Consult the "
                      "service documentation for details.");
}

static bool verify_version_2(const struct aws_verification *what, struct buf *error)
{
    uint8_t digest[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    struct buf given = {0};
    if (what->version_2_text.size == 0)
        return aws_refuse(error, "IncompleteSignature", "The algorithm must be " ALGORITHM ".");
    if (!check_time(what, error))
        return false;
    bool is_equal =
        HMAC(EVP_sha1(), what->secret.data, (int)what->secret.size, what->version_2_text.data,
             what->version_2_text.size, digest, &size) != NULL &&
        base64_decode(what->signature->digits, &given) && given.size == size &&
        CRYPTO_memcmp(given.data, digest, size) == 0;
    buf_free(&given);
    return is_equal || refuse_digits(error);
}

static bool verify_with_path(struct aws_verifier *verifier, const struct aws_verification *what,
                             enum path_form form, struct buf *error)
{
    const struct aws_signature *signature = what->signature;
    uint8_t digest[HMAC_SIZE];
    char digits[DIGITS_SIZE];
    if (!digest_request(verifier, what, form, digest, error))
        return false;
    derive_key(verifier, what);
    buf_clear(&verifier->text);
    buf_append_string(&verifier->text, ALGORITHM "\n");
    buf_append_string(&verifier->text, signature->time);
    buf_append_u8(&verifier->text, '\n');
    buf_append(&verifier->text, signature->scope);
    buf_append_u8(&verifier->text, '\n');
    append_digest(verifier, digest);
    sign(verifier, bytes_of(what->cache->key, HMAC_SIZE), buf_bytes(&verifier->text), digest);
    hex_format(bytes_of(digest, HMAC_SIZE), digits);
    return (signature->digits.size == DIGITS_SIZE &&
            CRYPTO_memcmp(digits, signature->digits.data, DIGITS_SIZE) == 0) ||
           refuse_digits(error);
}

/* Most clients sign the path as they send it, also with unescaped characters such as '='. */
bool aws_verify(struct aws_verifier *verifier, const struct aws_verification *what,
                struct buf *error)
{
    if (what->signature->is_version_2)
        return verify_version_2(what, error);
    if (what->is_before_body && what->signature->is_presigned && !what->signature->has_expires)
        return aws_refuse(error, "IncompleteSignature",
                          "AWS query-string parameters must include 'X-Amz-Expires'.");
    if (!check_scope(what, error) || !check_time(what, error))
        return false;
    if (!what->is_before_body)
        return verify_with_path(verifier, what, PATH_ESCAPED_TWICE, error);
    return (verify_with_path(verifier, what, PATH_AS_SENT, error) ||
            verify_with_path(verifier, what, PATH_ESCAPED_ONCE, error)) &&
           check_unsigned_headers(what, error);
}
