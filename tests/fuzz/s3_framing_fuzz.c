/* The input is the content of a body in each form of aws-chunked, and a list of changes to this
 * body. It is also decoded as it is. The result must not depend on how the bytes are split, and a
 * body with verified signatures must have its original content and trailer. */
#include "base/codec/hex.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "changed_sample.h"
#include "data/bucket/checksum.h"
#include "server/s3/framing.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

#define TIME    "20240131T120000Z"
#define SCOPE   "20240131/r/s3/aws4_request"
#define SEED    "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"
#define TRAILER "x-amz-checksum-crc32:AAAAAA=="

enum { DIGITS_SIZE = 2 * HMAC_SIZE, CONTENT_MAX = 40 };

enum form { UNSIGNED, UNVERIFIED, VERIFIED };

static const struct aws_signing_key KEY = {.key = "any key"};

/* ---- the client ---- */

static void append_sha256(struct buf *out, struct bytes bytes)
{
    struct checksummer *checksummer = checksummer_new(CHECKSUM_SHA256);
    checksummer_add(checksummer, bytes);
    const struct checksum digest = checksummer_finish(checksummer);
    hex_format(checksum_bytes(&digest), buf_extend(out, DIGITS_SIZE));
    checksummer_free(checksummer);
}

/* Replaces the previous signature by the next one. */
static void sign(char digits[static DIGITS_SIZE + 1], bool is_trailer, struct bytes bytes)
{
    struct buf text = {0};
    uint8_t signature[HMAC_SIZE];
    buf_printf(&text, "AWS4-HMAC-SHA256-%s\n" TIME "\n" SCOPE "\n%s\n",
               is_trailer ? "TRAILER" : "PAYLOAD", digits);
    if (!is_trailer) {
        append_sha256(&text, (struct bytes){0});
        buf_append_u8(&text, '\n');
    }
    append_sha256(&text, bytes);
    hmac_sha256(bytes_of(KEY.key, HMAC_SIZE), buf_bytes(&text), signature);
    hex_format(bytes_of(signature, HMAC_SIZE), digits);
    buf_free(&text);
}

/* The first byte of each chunk chooses its size. */
static struct buf encode(struct bytes content, bool is_signed, bool has_trailer)
{
    struct buf body = {0};
    char digits[] = SEED;
    for (size_t size = 1; size > 0; content = bytes_skip(content, size)) {
        size = content.size == 0 ? 0 : 1 + content.data[0] % content.size;
        sign(digits, false, bytes_of(content.data, size));
        buf_printf(&body, "%zx%s%s\r\n", size, is_signed ? ";chunk-signature=" : "",
                   is_signed ? digits : "");
        buf_append(&body, bytes_of(content.data, size));
        buf_append_string(&body, size > 0 ? "\r\n" : has_trailer ? TRAILER "\r\n" : "");
    }
    sign(digits, true, BYTES_LITERAL(TRAILER "\n"));
    if (is_signed && has_trailer)
        buf_printf(&body, "x-amz-trailer-signature:%s\r\n", digits);
    buf_append_string(&body, "\r\n");
    return body;
}

/* ---- the server ---- */

struct result {
    bool is_valid;
    struct buf content, end; /* `end` is the trailer, or the error. */
};

static void free_result(struct result *result)
{
    buf_free(&result->content);
    buf_free(&result->end);
}

/* The decoder gets copies that are freed afterwards, so a sanitizer detects a pointer into them. */
static struct result decode(struct bytes body, enum form form, uint64_t read_max)
{
    const struct aws_signature signature = {
        .time = TIME, .scope = BYTES_LITERAL(SCOPE), .digits = BYTES_LITERAL(SEED)};
    struct framing *framing =
        framing_new(form != UNSIGNED, form == VERIFIED ? &signature : NULL, &KEY);
    struct prng prng = prng_init(body.size);
    struct result result = {.is_valid = true};
    for (size_t at = 0, size; result.is_valid && at < body.size; at += size) {
        size = prng_between(&prng, 1, read_max);
        size = size < body.size - at ? size : body.size - at;
        uint8_t *copy = memcpy(mem_alloc(size), body.data + at, size);
        result.is_valid =
            framing_decode(framing, bytes_of(copy, size), &result.content, &result.end);
        ASSERT(result.content.size <= at + size);
        mem_free(copy);
    }
    struct http_header trailer = {0};
    result.is_valid = result.is_valid && framing_finish(framing, &trailer, &result.end);
    ASSERT(result.is_valid == (result.end.size == 0));
    buf_append(&result.end, trailer.name);
    buf_append_string(&result.end, trailer.name.size > 0 ? ":" : "");
    buf_append(&result.end, trailer.value);
    framing_free(framing);
    return result;
}

static struct result decode_in_all_ways(struct bytes body, enum form form)
{
    struct result whole = decode(body, form, UINT32_MAX);
    for (uint64_t read_max = 1; read_max <= 90; read_max += 89) {
        struct result split = decode(body, form, read_max);
        ASSERT(bytes_equal(buf_bytes(&split.content), buf_bytes(&whole.content)));
        ASSERT(bytes_equal(buf_bytes(&split.end), buf_bytes(&whole.end)));
        free_result(&split);
    }
    return whole;
}

static void check_round_trip(struct bytes content, enum form form, bool has_trailer)
{
    struct buf body = encode(content, form != UNSIGNED, has_trailer);
    for (size_t changes = 0; changes <= 2 && changes * SAMPLE_CHANGE_SIZE <= content.size;
         changes++) {
        if (changes > 0)
            apply_change(&body, content.data + (changes - 1) * SAMPLE_CHANGE_SIZE, "\r\n;:=0f ");
        struct result result = decode_in_all_ways(buf_bytes(&body), form);
        bool is_same =
            bytes_equal(buf_bytes(&result.content), content) &&
            bytes_equal(buf_bytes(&result.end), bytes_of_string(has_trailer ? TRAILER : ""));
        ASSERT(changes > 0 ? is_same || !result.is_valid || form != VERIFIED
                           : is_same && result.is_valid);
        free_result(&result);
    }
    buf_free(&body);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    const enum form form = (enum form)(data[0] % 3);
    const struct bytes rest = bytes_of(data + 1, size - 1);
    check_round_trip(bytes_of(rest.data, rest.size % (CONTENT_MAX + 1)), form, data[0] % 2 == 0);
    struct result result = decode_in_all_ways(rest, form);
    free_result(&result);
    return 0;
}
