/*   handle := hex(sent_ms:be64 sequence:be64 receipt:be32 signature:12)
 *
 * The signature is the beginning of the MD5 of the queue's secret and the other fields. Their size
 * is fixed, so a signature cannot be extended to other fields. */
#include "commands/sqs/identity.h"

/* The functions of OpenSSL 3 look the algorithm up for each call, which takes longer than the
 * digest of a short message. Those of OpenSSL 1.1 do not. */
#define OPENSSL_API_COMPAT 10101
#include <openssl/crypto.h>
#include <openssl/md5.h>
#include <openssl/sha.h>

#include "base/util/endian.h"
#include "base/util/number.h"

enum { RECEIPT_SIZE = 20, SIGNATURE_SIZE = 12, HANDLE_SIZE = RECEIPT_SIZE + SIGNATURE_SIZE };

#define SEQUENCE_FIRST UINT64_C(10000000000000000000)

static bool read_hex(struct bytes text, uint8_t *bytes, size_t size)
{
    if (text.size != 2 * size)
        return false;
    for (size_t i = 0; i < size; i++) {
        uint64_t byte;
        if (!hex_parse_u64(bytes_of(text.data + 2 * i, 2), &byte))
            return false;
        bytes[i] = (uint8_t)byte;
    }
    return true;
}

/* ---- digests ---- */

void sqs_md5(struct bytes bytes, uint8_t md5[QUEUE_MD5_SIZE])
{
    (void)MD5(bytes.data, bytes.size, md5);
}

void sqs_reply_md5(struct reply *reply, const uint8_t md5[QUEUE_MD5_SIZE])
{
    hex_format(bytes_of(md5, QUEUE_MD5_SIZE),
               reply_reserve_bulk(reply, (size_t)2 * QUEUE_MD5_SIZE));
}

void sqs_make_content_id(struct bytes body, uint8_t id[SQS_CONTENT_ID_SIZE])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    (void)SHA256(body.data, body.size, digest);
    hex_format(bytes_of(digest, sizeof(digest)), id);
}

/* ---- ids ---- */

/* Clients can predict c->random, but not the hash seed. */
uint64_t sqs_make_secret(const struct call *c)
{
    uint8_t source[2 * sizeof(uint64_t)], digest[SHA256_DIGEST_LENGTH];
    put_le64(source, c->types->hash_seed);
    put_le64(source + 8, c->random);
    (void)SHA256(source, sizeof(source), digest);
    return get_le64(digest);
}

void sqs_make_id(const struct call *c, const struct value *queue, uint8_t id[QUEUE_ID_SIZE])
{
    uint8_t source[4 * sizeof(uint64_t)];
    put_le64(source, queue_secret(queue));
    put_le64(source + 8, queue_next_sequence(queue));
    put_le64(source + 16, c->random);
    put_le64(source + 24, (uint64_t)c->now_us);
    sqs_md5(bytes_of(source, sizeof(source)), id);
    uuid_mark_random(id);
}

void sqs_reply_id(struct reply *reply, const uint8_t id[QUEUE_ID_SIZE])
{
    uuid_format(id, reply_reserve_bulk(reply, UUID_TEXT_SIZE));
}

void sqs_reply_sequence(struct reply *reply, uint64_t sequence)
{
    char text[NUMBER_INTEGER_SIZE_MAX];
    reply_bulk(reply, bytes_of(text, number_format_u64(text, SEQUENCE_FIRST + sequence)));
}

/* ---- receipt handles ---- */

static void sign_receipt(const struct value *queue, const uint8_t receipt[RECEIPT_SIZE],
                         uint8_t signature[QUEUE_MD5_SIZE])
{
    uint8_t source[sizeof(uint64_t) + RECEIPT_SIZE];
    put_le64(source, queue_secret(queue));
    memcpy(source + sizeof(uint64_t), receipt, RECEIPT_SIZE);
    sqs_md5(bytes_of(source, sizeof(source)), signature);
}

void sqs_reply_handle(struct reply *reply, const struct value *queue,
                      const struct queue_message *message)
{
    uint8_t handle[RECEIPT_SIZE + QUEUE_MD5_SIZE];
    put_be64(handle, (uint64_t)message->position.sent_ms);
    put_be64(handle + 8, message->position.sequence);
    put_be32(handle + 16, message->receipts);
    sign_receipt(queue, handle, handle + RECEIPT_SIZE);
    hex_format(bytes_of(handle, HANDLE_SIZE), reply_reserve_bulk(reply, SQS_HANDLE_TEXT_SIZE));
}

bool sqs_parse_handle(const struct value *queue, struct bytes handle, struct sqs_receipt *receipt)
{
    uint8_t bytes[HANDLE_SIZE], signature[QUEUE_MD5_SIZE];
    if (!read_hex(handle, bytes, sizeof(bytes)))
        return false;
    sign_receipt(queue, bytes, signature);
    *receipt = (struct sqs_receipt){.position = {(int64_t)get_be64(bytes), get_be64(bytes + 8)},
                                    .number = get_be32(bytes + 16)};
    return CRYPTO_memcmp(signature, bytes + RECEIPT_SIZE, SIGNATURE_SIZE) == 0;
}
