/* The keys and the fixed-size values of the rows of a stream. stream.h has their formats. Only the
 * files of the stream type use this header. */
#pragma once

#include "base/util/endian.h"
#include "data/stream/stream.h"

enum {
    STREAM_ROW_ENTRY = 0,
    STREAM_ROW_GROUP = 1,
    STREAM_ROW_CONSUMER = 2,
    STREAM_ROW_PENDING = 3,
};

enum {
    STREAM_ID_SIZE = 16,
    STREAM_ENTRY_KEY = 1 + STREAM_ID_SIZE,
    STREAM_GROUP_KEY = 5,
    STREAM_CONSUMER_KEY = 9,
    STREAM_PENDING_KEY = 5 + STREAM_ID_SIZE,
    STREAM_GROUP_HEAD = 24,    /* bytes of the value before the name */
    STREAM_CONSUMER_HEAD = 16, /* the same for a consumer */
    STREAM_PENDING_SIZE = 20,
};

/* Ids are big-endian in keys, so that the rows are sorted by id. */
static inline void stream_put_key_id(uint8_t *at, struct stream_id id)
{
    put_be64(at, id.ms);
    put_be64(at + 8, id.seq);
}

/* In the values of rows, ids are little-endian. */
static inline void stream_put_value_id(uint8_t *at, struct stream_id id)
{
    put_le64(at, id.ms);
    put_le64(at + 8, id.seq);
}

static inline struct stream_id stream_value_id(const uint8_t *at)
{
    return (struct stream_id){get_le64(at), get_le64(at + 8)};
}

/* Returns the id with which a key ends. */
static inline struct stream_id stream_key_id(struct bytes key)
{
    const uint8_t *at = key.data + key.size - STREAM_ID_SIZE;
    return (struct stream_id){get_be64(at), get_be64(at + 8)};
}

/* These functions fill the array, and return its bytes. */

static inline struct bytes stream_entry_key(uint8_t key[STREAM_ENTRY_KEY], struct stream_id id)
{
    key[0] = STREAM_ROW_ENTRY;
    stream_put_key_id(key + 1, id);
    return bytes_of(key, STREAM_ENTRY_KEY);
}

static inline struct bytes stream_group_key(uint8_t key[STREAM_GROUP_KEY], uint32_t group)
{
    key[0] = STREAM_ROW_GROUP;
    put_be32(key + 1, group);
    return bytes_of(key, STREAM_GROUP_KEY);
}

static inline struct bytes stream_consumer_key(uint8_t key[STREAM_CONSUMER_KEY], uint32_t group,
                                               uint32_t consumer)
{
    key[0] = STREAM_ROW_CONSUMER;
    put_be32(key + 1, group);
    put_be32(key + 5, consumer);
    return bytes_of(key, STREAM_CONSUMER_KEY);
}

static inline struct bytes stream_pending_key(uint8_t key[STREAM_PENDING_KEY], uint32_t group,
                                              struct stream_id id)
{
    key[0] = STREAM_ROW_PENDING;
    put_be32(key + 1, group);
    stream_put_key_id(key + 5, id);
    return bytes_of(key, STREAM_PENDING_KEY);
}

static inline struct bytes stream_encode_pending(uint8_t value[STREAM_PENDING_SIZE],
                                                 const struct stream_pending *pending)
{
    put_le32(value, pending->consumer);
    put_le64(value + 4, (uint64_t)pending->delivered_ms);
    put_le64(value + 12, pending->times);
    return bytes_of(value, STREAM_PENDING_SIZE);
}

/* These functions decode rows that were checked before. */

static inline struct stream_pending stream_decode_pending(struct bytes key, struct bytes value)
{
    uint64_t times = get_le64(value.data + 12);
    return (struct stream_pending){.id = stream_key_id(key),
                                   .consumer = get_le32(value.data),
                                   .delivered_ms = (int64_t)get_le64(value.data + 4),
                                   .times = times < STREAM_TIMES_MAX ? times : STREAM_TIMES_MAX};
}

static inline struct stream_entry stream_decode_entry(struct bytes key, struct bytes value)
{
    return (struct stream_entry){.id = stream_key_id(key),
                                 .pair_count = get_le32(value.data),
                                 .pairs = bytes_of(value.data + 4, value.size - 4)};
}
