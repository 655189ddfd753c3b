/* The digests, ids and receipt handles of messages. */
#pragma once

#include "base/codec/hex.h"
#include "commands/sqs/request.h"

enum {
    SQS_CONTENT_ID_SIZE = 64, /* SHA-256 in hexadecimal digits */
    SQS_HANDLE_TEXT_SIZE = 64,
};

void sqs_md5(struct bytes bytes, uint8_t md5[QUEUE_MD5_SIZE]);
void sqs_reply_md5(struct reply *reply, const uint8_t md5[QUEUE_MD5_SIZE]);

/* Computes the deduplication id of ContentBasedDeduplication. */
void sqs_make_content_id(struct bytes body, uint8_t id[SQS_CONTENT_ID_SIZE]);

/* Makes the id of the next message of the queue. It does not reveal c->random. */
void sqs_make_id(const struct call *c, const struct value *queue, uint8_t id[QUEUE_ID_SIZE]);
void sqs_reply_id(struct reply *reply, const uint8_t id[QUEUE_ID_SIZE]);

/* Replies a SequenceNumber. All have 20 digits, so they also sort as text. */
void sqs_reply_sequence(struct reply *reply, uint64_t sequence);

/* What a receipt handle names. */
struct sqs_receipt {
    struct queue_position position;
    uint32_t number; /* queue_message.receipts at the time of the receipt */
};

void sqs_reply_handle(struct reply *reply, const struct value *queue,
                      const struct queue_message *message);
/* Returns false if this queue has not made the handle. */
MUST_USE bool sqs_parse_handle(const struct value *queue, struct bytes handle,
                               struct sqs_receipt *receipt);

/* Returns the secret for a new queue, which signs its receipt handles. */
uint64_t sqs_make_secret(const struct call *c);
