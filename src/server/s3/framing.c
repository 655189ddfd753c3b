/* The strings to sign are those of "Signature Calculations for the Authorization Header:
 * Transferring Payload in Multiple Chunks" in the API reference of S3. */
#include "server/s3/framing.h"

#include <openssl/crypto.h>

#include "base/codec/hex.h"
#include "base/util/mem.h"
#include "data/bucket/checksum.h"
#include "server/aws/errors.h"

#define SHA256_OF_NOTHING "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"

enum { DIGITS_SIZE = 2 * HMAC_SIZE, LINE_MAX_SIZE = 256, TRAILER_LINES_MAX = 8 };

enum phase { PHASE_SIZE, PHASE_BYTES, PHASE_END_OF_CHUNK, PHASE_TRAILERS };

struct framing {
    enum phase phase;
    bool is_signed, is_verified;
    uint64_t left; /* bytes of the chunk */
    struct buf line, trailer;
    int trailer_lines;
    bool is_trailer_verified;

    uint8_t key[HMAC_SIZE];
    struct buf scope; /* the lines with the time and the scope */
    char previous[DIGITS_SIZE], claimed[DIGITS_SIZE];
    struct checksummer *digest; /* of the chunk */
};

struct framing *framing_new(bool is_signed, const struct aws_signature *signature,
                            const struct aws_signing_key *key)
{
    struct framing *framing = mem_zero(sizeof(*framing));
    framing->is_signed = is_signed;
    framing->is_verified = is_signed && signature != NULL;
    if (!framing->is_verified)
        return framing;
    ASSERT(signature->digits.size == DIGITS_SIZE);
    memcpy(framing->key, key->key, HMAC_SIZE);
    memcpy(framing->previous, signature->digits.data, DIGITS_SIZE);
    buf_printf(&framing->scope, "%s\n", signature->time);
    buf_append(&framing->scope, signature->scope);
    return framing;
}

void framing_free(struct framing *framing)
{
    if (framing == NULL)
        return;
    checksummer_free(framing->digest);
    buf_free(&framing->line);
    buf_free(&framing->trailer);
    buf_free(&framing->scope);
    mem_free(framing);
}

static bool refuse(struct buf *error)
{
    return aws_refuse(error, "InvalidRequest", "The body does not have the framing aws-chunked.");
}

/* ---- signatures ---- */

static void begin_signed_bytes(struct framing *framing)
{
    if (framing->is_verified)
        framing->digest = checksummer_new(CHECKSUM_SHA256);
}

static bool verify_signed_bytes(struct framing *framing, bool is_trailer, struct buf *error)
{
    if (!framing->is_verified)
        return true;
    const struct checksum digest = checksummer_finish(framing->digest);
    struct buf text = {0};
    uint8_t signature[HMAC_SIZE];
    checksummer_free(framing->digest);
    framing->digest = NULL;
    buf_printf(&text, "AWS4-HMAC-SHA256-%s\n", is_trailer ? "TRAILER" : "PAYLOAD");
    buf_append(&text, buf_bytes(&framing->scope));
    buf_printf(&text, "\n%.*s\n%s", DIGITS_SIZE, framing->previous,
               is_trailer ? "" : SHA256_OF_NOTHING "\n");
    hex_format(checksum_bytes(&digest), buf_extend(&text, DIGITS_SIZE));
    hmac_sha256(bytes_of(framing->key, HMAC_SIZE), buf_bytes(&text), signature);
    buf_free(&text);
    hex_format(bytes_of(signature, HMAC_SIZE), framing->previous);
    return CRYPTO_memcmp(framing->previous, framing->claimed, DIGITS_SIZE) == 0 ||
           aws_refuse(error, "SignatureDoesNotMatch", "The signature of a %s does not match.",
                      is_trailer ? "trailer" : "chunk");
}

static bool take_digits(struct framing *framing, struct bytes text, struct bytes beginning)
{
    if (!bytes_start_with(text, beginning) || text.size != beginning.size + DIGITS_SIZE)
        return false;
    memcpy(framing->claimed, text.data + beginning.size, DIGITS_SIZE);
    return true;
}

/* ---- lines ---- */

static bool begin_chunk(struct framing *framing, struct bytes line, struct buf *error)
{
    struct bytes digits = bytes_take_until(&line, ';');
    bool is_valid = digits.size > 0 && digits.size <= 2 * sizeof(framing->left);
    for (size_t i = 0; is_valid && i < digits.size; i++) {
        is_valid = hex_digit_value(digits.data[i]) >= 0;
        framing->left = framing->left << 4 | (uint8_t)hex_digit_value(digits.data[i]);
    }
    if (!is_valid ||
        (framing->is_signed ? !take_digits(framing, line, BYTES_LITERAL("chunk-signature="))
                            : line.size > 0))
        return refuse(error);
    begin_signed_bytes(framing);
    framing->phase = framing->left > 0 ? PHASE_BYTES : PHASE_TRAILERS;
    return framing->left > 0 || verify_signed_bytes(framing, false, error);
}

/* Some clients end a trailer with LF alone, or add empty lines. */
static bool add_trailer(struct framing *framing, struct bytes line, struct buf *error)
{
    if (++framing->trailer_lines > TRAILER_LINES_MAX ||
        (line.size > 0 && framing->is_trailer_verified))
        return refuse(error);
    if (line.size == 0)
        return true;
    if (framing->trailer.size == 0) {
        buf_append(&framing->trailer, line);
        return true;
    }
    if (!framing->is_signed ||
        !take_digits(framing, line, BYTES_LITERAL("x-amz-trailer-signature:")))
        return aws_refuse(error, "MalformedTrailerError", "The body has more than one trailer.");
    begin_signed_bytes(framing);
    if (framing->is_verified) {
        checksummer_add(framing->digest, buf_bytes(&framing->trailer));
        checksummer_add(framing->digest, BYTES_LITERAL("\n"));
    }
    framing->is_trailer_verified = true;
    return verify_signed_bytes(framing, true, error);
}

static bool end_line(struct framing *framing, struct buf *error)
{
    struct bytes line = buf_bytes(&framing->line);
    bool has_cr = line.size > 0 && line.data[line.size - 1] == '\r';
    line.size -= has_cr;
    buf_clear(&framing->line);
    if (framing->phase == PHASE_TRAILERS)
        return add_trailer(framing, line, error);
    if (!has_cr || (framing->phase == PHASE_END_OF_CHUNK && line.size > 0))
        return refuse(error);
    if (framing->phase == PHASE_SIZE)
        return begin_chunk(framing, line, error);
    framing->phase = PHASE_SIZE;
    return verify_signed_bytes(framing, false, error);
}

static struct bytes take_bytes(struct framing *framing, struct bytes input, struct buf *out)
{
    struct bytes part =
        bytes_of(input.data, input.size < framing->left ? input.size : (size_t)framing->left);
    buf_append(out, part);
    if (framing->is_verified)
        checksummer_add(framing->digest, part);
    framing->left -= part.size;
    if (framing->left == 0)
        framing->phase = PHASE_END_OF_CHUNK;
    return bytes_skip(input, part.size);
}

bool framing_decode(struct framing *framing, struct bytes input, struct buf *out, struct buf *error)
{
    while (input.size > 0) {
        if (framing->phase == PHASE_BYTES) {
            input = take_bytes(framing, input, out);
            continue;
        }
        size_t before = input.size;
        struct bytes part = bytes_take_until(&input, '\n');
        if (framing->line.size + part.size > LINE_MAX_SIZE)
            return refuse(error);
        buf_append(&framing->line, part);
        if (part.size < before && !end_line(framing, error))
            return false;
    }
    return true;
}

bool framing_finish(struct framing *framing, struct http_header *trailer, struct buf *error)
{
    if (framing->phase != PHASE_TRAILERS)
        return aws_refuse(error, "IncompleteBody", "The body ends before its last chunk.");
    if (framing->line.size > 0 && !end_line(framing, error))
        return false;
    if (framing->is_signed && framing->trailer.size > 0 && !framing->is_trailer_verified)
        return aws_refuse(error, "MalformedTrailerError", "The trailer has no signature.");
    trailer->value = buf_bytes(&framing->trailer);
    trailer->name = bytes_take_until(&trailer->value, ':');
    trailer->value = http_trim_spaces(trailer->value);
    return true;
}
