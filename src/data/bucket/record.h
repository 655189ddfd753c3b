/* A *record* describes an object, a multipart upload, or bytes that belong to neither. It lists its
 * *parts*, whose bytes are further keys, the *pieces* (FORMAT.md). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "data/bucket/checksum.h"

enum {
    S3_ID_SIZE = 16,           /* of an upload or a part */
    S3_INLINE_MAX = 64 << 10,  /* The record of an object up to this size has its bytes. */
    S3_PIECE_SIZE = 256 << 10, /* All pieces of a part but the last have this size. */
    S3_PART_SIZE_MIN = 5 << 20,
    S3_PARTS_MAX = 10000,
};

#define S3_PART_SIZE_MAX   (UINT64_C(5) << 30)
#define S3_OBJECT_SIZE_MAX (UINT64_C(64) << 30)

/* The numbers are stored. */
enum record_state {
    RECORD_OBJECT,
    RECORD_UPLOAD,  /* a multipart upload that is neither complete nor aborted */
    RECORD_WRITING, /* one part that a request is still sending */
    RECORD_RETIRED, /* parts that nothing needs any more, except downloads that have begun */
};

/* Borrows all bytes. All zero is an empty object. */
struct s3_record {
    enum record_state state;
    int64_t time_us;     /* of the last change of an object, or of the beginning of an upload */
    int64_t deadline_ms; /* of all but objects: the pieces may be deleted from this time on */
    int64_t bucket_us;   /* of an upload: when its bucket was created */
    uint64_t size;
    uint8_t md5[MD5_SIZE];      /* of a multipart object: that of the MD5s of its parts */
    uint8_t upload[S3_ID_SIZE]; /* of a multipart object, or else zero */
    struct checksum checksum;   /* An upload has no value yet. */
    struct bytes headers, tags; /* pairs */
    struct bytes parts;         /* S3_PART_ENCODED_SIZE bytes for each */
    struct bytes body;
};

struct s3_part {
    uint8_t id[S3_ID_SIZE];
    uint16_t number;
    uint64_t size;
    int64_t time_us;
    uint8_t md5[MD5_SIZE];
    struct checksum checksum;
};

enum { S3_PART_ENCODED_SIZE = S3_ID_SIZE + 2 + 8 + 8 + MD5_SIZE + 1 + CHECKSUM_SIZE_MAX };

void s3_record_encode(const struct s3_record *record, struct buf *out);

/* Accepts any bytes (L11), in O(1). It does not compare the size with those of the parts. */
MUST_USE bool s3_record_decode(struct s3_record *record, struct bytes data);

void part_append(struct buf *parts, const struct s3_part *part);
struct s3_part part_at(struct bytes parts, size_t index); /* REQUIRES: it exists */

static inline size_t part_count(struct bytes parts)
{
    return parts.size / S3_PART_ENCODED_SIZE;
}

static inline uint64_t piece_count(uint64_t size)
{
    return size / S3_PIECE_SIZE + (size % S3_PIECE_SIZE != 0);
}

bool record_is_multipart(const struct s3_record *record);

/* Such an object is read together with its record. */
static inline bool record_has_one_piece(const struct s3_record *record)
{
    return part_count(record->parts) == 1 && piece_count(record->size) == 1;
}

/* ---- ETags ---- */

/* Appends the ETag with its quotes. part_count 0: the object is not multipart. */
void etag_append(struct buf *out, const uint8_t md5[static MD5_SIZE], size_t part_count);
void record_append_etag(struct buf *out, const struct s3_record *record);

/* Returns whether a list of ETags, with or without quotes, has that of the record, or is "*". */
bool record_matches_etags(const struct s3_record *record, struct bytes list);

/* ---- pairs ----
 *
 * Headers, tags and the rules of CORS are sequences of a name and a value. */

void pair_append(struct buf *pairs, struct bytes name, struct bytes value);

/* Removes the first pair. Returns false at the end, and for invalid bytes. */
MUST_USE bool pair_next(struct bytes *pairs, struct bytes *name, struct bytes *value);
struct bytes pair_find(struct bytes pairs, struct bytes name); /* `data` is NULL if there is none */
