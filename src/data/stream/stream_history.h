/* The message history of a stream. Because of it, a stream adds a message only once, even if its
 * producer sends it twice (XADD IDMP; redis.io/docs/latest/develop/data-types/streams/idempotency).
 * For each producer, the history contains the names of its newest messages and the ids of their
 * entries: at most `size_max` messages, and none older than `duration_s` seconds. If an entry is
 * deleted, its message stays in the history.
 *
 * Only the files of the stream type use this header. Commands use the functions in stream.h.
 *
 *   all, oldest first:         m0 <-> m1 <-> m2 <-> m3      number: how many messages came before
 *   of one producer:           m0 ---------> m2             a hash table finds messages by name
 *
 * Rows (their prefixes follow those in stream.h):
 *     E 0x04 producer:be32 -> name
 *     E 0x05 number:be64   -> producer:le32 id:16 added_ms:le64 name
 *     head part := duration:le32 size_max:le32 added:le64 duplicates:le64 producers:le32
 *                  messages:le32               omitted until a message is added
 *                                             or the settings are changed */
#pragma once

#include "base/util/list.h"
#include "data/stream/stream.h"

enum {
    STREAM_ROW_PRODUCER = 4,
    STREAM_ROW_MESSAGE = 5,
    MESSAGE_HISTORY_HEAD_SIZE = 32,
};

struct producer {
    uint32_t number; /* no other producer, group or consumer has this number */
    uint32_t count;  /* number of messages; never 0 */
    struct buf name;
    struct list messages; /* linked by message.of_producer, oldest first */
};

struct message {
    struct list in_all, of_producer;
    struct message *next; /* next message in the same hash bucket */
    struct producer *producer;
    uint64_t number, hash;
    struct stream_id id;
    int64_t added_ms;
    uint32_t size;
    uint8_t name[];
};

struct message_history {
    uint32_t duration_s, size_max;
    uint64_t added, duplicates; /* totals since the stream was created */
    struct list messages;       /* linked by message.in_all, oldest first */
    uint32_t count;             /* number of messages */
    uint32_t bucket_count;      /* a power of two, or 0 without messages */
    struct message **buckets;
    struct producer **producers; /* sorted by name */
    uint32_t producer_count, producer_capacity;
    size_t memory; /* all allocations except the struct itself */

    uint32_t expected_producers, expected_messages; /* numbers from the K row */
    struct buf by_number; /* only during a load: pointers to all producers, sorted by number */
};

struct message_history *message_history_new(void);
void message_history_free(struct message_history *history); /* NULL is legal */
struct message_history *message_history_copy(const struct message_history *history);
size_t message_history_memory(const struct message_history *history); /* 0 for NULL */

/* Returns a hash of the content, or 0 for NULL. */
uint64_t message_history_digest(const struct message_history *history);
void message_history_check(const struct message_history *history);

/* Appends all rows of producers and messages. */
void message_history_append_rows(const struct value *value, struct buf *rows);

/* Appends the part of the stream's K row that describes the message history. If is_head is true,
 * only the K row is in memory, so the function writes the numbers of producers and messages that
 * were read from it. */
void message_history_encode_head(const struct message_history *history, bool is_head,
                                 struct buf *out);

/* Decodes the part of the K row that message_history_encode_head has written. Returns NULL if the
 * bytes are damaged. */
struct message_history *message_history_decode_head(const uint8_t *head);

/* These functions load the rows of producers and messages, in the order of their keys. The first
 * two load one row each. After the last row, message_history_finish_load checks the number of rows.
 * All return false if the rows are inconsistent (L11). */
bool message_history_load_producer(struct message_history *history, struct bytes element,
                                   struct bytes row_value, uint32_t first_unused);
bool message_history_load_message(struct message_history *history, struct bytes element,
                                  struct bytes row_value, const struct type_env *env);
bool message_history_finish_load(struct message_history *history);
