/* The keys of objects, their index rows, and the definitions of buckets (FORMAT.md). The *name* of
 * an object is "bucket/key". It is also the key of its record, and the subject of all its keys. */
#pragma once

#include "data/bucket/record.h"
#include "data/value/index_rows.h"

enum { BUCKET_NAME_MAX = 63, S3_KEY_MAX = 1024, S3_NAME_MAX = BUCKET_NAME_MAX + 1 + S3_KEY_MAX };

/* No name has this byte, because it is not valid in UTF-8. */
enum { S3_AFTER_NAME = 0xff };

/* By the rules of Amazon for general purpose buckets. */
bool bucket_name_is_valid(struct bytes bucket);

/* A key has 1 to S3_KEY_MAX bytes of UTF-8, without NUL. */
bool s3_key_is_valid(struct bytes key);

/* ---- keys ---- */

enum s3_key_kind {
    S3_KEY_UPLOAD = 'u', /* by the id of an upload: its record */
    S3_KEY_LOOSE = 'l',  /* by the id of a part: a record that is being written, or retired */
    S3_KEY_PIECE = 'p',
};

void s3_append_key(struct buf *out, struct bytes name, enum s3_key_kind kind,
                   const uint8_t id[static S3_ID_SIZE]);
void s3_append_piece_key(struct buf *out, struct bytes name, const uint8_t id[static S3_ID_SIZE],
                         uint32_t number);
/* The same for the piece of the same part that is `distance` behind the piece `key`. */
void s3_append_later_piece_key(struct buf *out, struct bytes key, uint32_t distance);
void s3_append_key_of_slot(struct buf *out, uint16_t slot); /* It never exists. */

/* These functions accept any bytes. */
struct bytes s3_name_of_key(struct bytes key);
bool s3_is_piece_key(struct bytes key);

/* ---- index rows ---- */

enum { S3_SMALL_PIECES_MAX = 4 }; /* of a record that S3_INDEX_DEADLINES marks as small */

enum s3_index {
    S3_INDEX_OBJECTS = 1, /* name 0 */
    S3_INDEX_UPLOADS,     /* name 0 id */
    S3_INDEX_DEADLINES,   /* is_retired:u8 deadline_ms:be64 key */
};

enum { S3_DEADLINE_PREFIX_SIZE = 1 + sizeof(uint64_t) };

void s3_append_deadline_prefix(struct buf *out, bool is_retired, int64_t deadline_ms);

/* The payload in the first two indexes: what a listing shows. */
struct s3_summary {
    uint64_t size;
    int64_t time_us, bucket_us;
    uint8_t md5[MD5_SIZE];
    uint16_t part_count; /* 0: the object is not multipart */
    enum checksum_algorithm algorithm;
    bool is_composite;
};

MUST_USE bool s3_summary_decode(struct s3_summary *summary, struct bytes payload);

/* ---- buckets ---- */

/* Borrows all bytes. */
struct bucket {
    int64_t created_us;
    struct bytes location;   /* as the client has named it; it has no effect */
    struct bytes tags, cors; /* pairs */
};

void bucket_append_definition_name(struct buf *out, struct bytes bucket);
void bucket_encode(const struct bucket *bucket, struct buf *out);

/* Accepts any definition (L11), and returns false unless it is that of a bucket. */
MUST_USE bool bucket_decode(struct bucket *bucket, struct bytes *bucket_name,
                            struct bytes definition_name, struct bytes data);
MUST_USE bool definitions_find_bucket(const struct definitions *definitions, struct bytes name,
                                      struct bucket *bucket);
