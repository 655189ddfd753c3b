/* A queue of SQS: its attributes, its settings of variable size, and its messages. The value is
 * always paged (data/paged/paged.h), so any function may cause a page fault unless its comment
 * differs, and finds nothing in a failed value. FORMAT.md describes the rows.
 *
 * Functions are O(log n). Bytes that they return are valid until the queue changes or the command
 * ends. Times are Unix times in ms from the log. This folder checks no limit of the API: the
 * commands do. */
#pragma once

#include "data/value/value.h"

enum {
    QUEUE_NAME_MAX = 80,
    QUEUE_ID_SIZE = 16,    /* of a message id */
    QUEUE_MD5_SIZE = 16,   /* of the digest of a body */
    QUEUE_TOKEN_MAX = 128, /* bytes of a group, a deduplication id or a sender */
    QUEUE_RECEIVE_MAX = 10,
    QUEUE_MESSAGES_MAX = 500 * 1000 * 1000, /* so that value.count can count all rows */
    QUEUE_DEDUPLICATION_MS = 5 * 60 * 1000, /* also the lifetime of a receive attempt */
    QUEUE_SETTING_NAME_MAX = 1024,
    QUEUE_MESSAGE_OVERHEAD =
        4096, /* bytes that a message adds to a log entry besides its content */
};

/* ---- attributes: in the K row, so reading them causes no page fault ---- */

struct queue_attributes {
    int64_t created_ms, modified_ms;
    int64_t purged_ms;               /* 0: never */
    uint32_t visibility_seconds;     /* VisibilityTimeout */
    uint32_t retention_seconds;      /* MessageRetentionPeriod */
    uint32_t delay_seconds;          /* DelaySeconds */
    uint32_t wait_seconds;           /* ReceiveMessageWaitTimeSeconds */
    uint32_t message_size_max;       /* MaximumMessageSize */
    uint32_t receive_count_max;      /* maxReceiveCount; 0: there is no dead-letter queue */
    bool is_fifo;                    /* must not change after queue_init */
    bool deduplicates_by_content;    /* ContentBasedDeduplication */
    bool deduplicates_in_group;      /* DeduplicationScope is messageGroup */
    bool limits_throughput_by_group; /* FifoThroughputLimit is perMessageGroupId */
    bool has_managed_encryption;     /* SqsManagedSseEnabled */
};

/* Returns the attributes of a standard queue for which CreateQueue has named none. */
struct queue_attributes queue_default_attributes(int64_t now_ms);

/* Completes the new value of call_edit_begin. `secret` is a random number that signs the receipt
 * handles. */
void queue_init(struct edit *edit, const struct queue_attributes *attributes, uint64_t secret);

const struct queue_attributes *queue_attributes(const struct value *queue);
void queue_set_attributes(struct edit *edit, const struct queue_attributes *attributes);
uint64_t queue_secret(const struct value *queue);
uint64_t queue_next_sequence(const struct value *queue); /* of the next message; never falls */

/* ---- settings: named texts, one row each ---- */

enum queue_setting {
    QUEUE_TEXT = 0, /* an attribute that struct queue_attributes lacks, such as Policy */
    QUEUE_TAG = 1,
};

/* The QUEUE_TEXT with the name of the dead-letter queue. It exists if receive_count_max is set. */
#define QUEUE_DEAD_LETTER_TARGET BYTES_LITERAL("deadLetterTarget")

/* A name has at most QUEUE_SETTING_NAME_MAX bytes. The functions that return bool return false if
 * there is no such setting. queue_setting_at counts in the order of the names. */
bool queue_get_setting(const struct value *queue, enum queue_setting kind, struct bytes name,
                       struct bytes *text);
uint64_t queue_count_settings(const struct value *queue, enum queue_setting kind);
bool queue_setting_at(const struct value *queue, enum queue_setting kind, uint64_t index,
                      struct bytes *name, struct bytes *text);
void queue_put_setting(struct edit *edit, enum queue_setting kind, struct bytes name,
                       struct bytes text);
bool queue_delete_setting(struct edit *edit, enum queue_setting kind, struct bytes name);

/* A purge calls queue_save_settings, deletes the key, and calls queue_restore_settings instead of
 * queue_init for the new value. So it does not depend on the number of messages. The attributes,
 * the settings, the secret and the next sequence number are kept. O(settings). */
void queue_save_settings(const struct value *queue, struct buf *saved);
void queue_restore_settings(struct edit *edit, struct bytes saved);

/* ---- messages ---- */

/* Identifies a message within its queue. Messages are sorted by these fields. */
struct queue_position {
    int64_t sent_ms; /* the retention period begins here */
    uint64_t sequence;
};

/* The part of a message that never changes. The caller of queue_add fills it in. */
struct queue_content {
    uint8_t id[QUEUE_ID_SIZE];
    uint8_t body_md5[QUEUE_MD5_SIZE];
    struct bytes body;
    struct bytes attributes; /* the message attributes, as commands/sqs/ encodes them */
    struct bytes sender, deduplication_id, trace_header; /* each may be empty */
    struct bytes source; /* name of the queue from which a dead letter was moved; else empty */
};

static inline size_t queue_content_size(const struct queue_content *content)
{
    return content->body.size + content->attributes.size + content->sender.size +
           content->deduplication_id.size + content->trace_header.size + content->source.size;
}

/* The part of a message that receives change. A copy, so it stays valid when the queue changes. */
struct queue_message {
    struct queue_position position;
    int64_t visible_ms;        /* end of the delay or of the visibility timeout */
    int64_t first_received_ms; /* in any queue; 0: never */
    int64_t received_ms;       /* of the last receipt in this queue */
    uint32_t receipts;         /* number of receives in this queue */
    uint32_t earlier_receipts; /* number of receives in other queues */
    uint64_t attempt;          /* identifies the request of the last receipt; 0: none */
    uint8_t attempt_index;     /* the place of the message in the reply to that request */
    uint8_t group_size;        /* 0: no group */
    uint8_t group[QUEUE_TOKEN_MAX];
};

static inline struct bytes queue_group_of(const struct queue_message *message)
{
    return bytes_of(message->group, message->group_size);
}

/* Returns the number of receives in all queues. */
static inline uint32_t queue_receive_count(const struct queue_message *message)
{
    uint64_t count = (uint64_t)message->receipts + message->earlier_receipts;
    return count < UINT32_MAX ? (uint32_t)count : UINT32_MAX;
}

/* Returns a message for queue_add that was sent at now_ms, and is visible at once. */
struct queue_message queue_new_message(struct bytes group, int64_t now_ms);

/* Adds a message, and sets its sequence number. REQUIRES: it has no receipts; in a FIFO queue it
 * has a group, and was sent now; the content does not point into this queue; the queue has fewer
 * than QUEUE_MESSAGES_MAX messages. A FIFO queue ignores visible_ms, because its present delay
 * applies to all messages that it has never delivered. */
void queue_add(struct edit *edit, struct queue_message *message,
               const struct queue_content *content);

/* Returns false if there is no such message, or if it has expired. */
bool queue_find(const struct value *queue, struct queue_position position, int64_t now_ms,
                struct queue_message *message);
/* REQUIRES: the message exists. Returns false only if the value has failed. */
bool queue_read_content(const struct value *queue, struct queue_position position,
                        struct queue_content *content);

/* Finds a message by its age: index 0 is the oldest one that has not expired. */
bool queue_message_at(const struct value *queue, uint64_t index, int64_t now_ms,
                      struct queue_message *message);

/* Returns when the delay or the visibility timeout of the message ends. No page fault. */
int64_t queue_visible_ms(const struct value *queue, const struct queue_message *message);
bool queue_has_expired(const struct value *queue, const struct queue_message *message,
                       int64_t now_ms);

/* Finds the message that a receive takes next. It may have expired: the caller must then remove it.
 * `previous` is the message that the same request has taken last, or NULL. A FIFO queue continues
 * with the group of that message, and a fair queue with another group. */
bool queue_next(const struct value *queue, const struct queue_message *previous, int64_t now_ms,
                struct queue_message *message);

/* Returns the first time after now_ms at which a message may become available, or 0. */
int64_t queue_next_change_ms(const struct value *queue, int64_t now_ms);

/* These functions change a message that the queue has returned since its last change of this
 * message, and update *message. queue_receive counts a new receipt; the caller has set `attempt`
 * and `attempt_index`. queue_hide keeps the receipt, and also stores these two fields. */
void queue_receive(struct edit *edit, struct queue_message *message, int64_t now_ms,
                   int64_t visible_ms);
void queue_hide(struct edit *edit, struct queue_message *message, int64_t visible_ms);
void queue_remove(struct edit *edit, const struct queue_message *message);

/* Finds the messages that are still in flight under the receipts of this attempt, in the order of
 * attempt_index. Returns their number. */
int queue_find_attempt(const struct value *queue, uint64_t attempt, int64_t now_ms,
                       struct queue_message messages[QUEUE_RECEIVE_MAX]);

/* ---- deduplication ---- */

/* The message that was sent first with a deduplication id. */
struct queue_original {
    uint8_t id[QUEUE_ID_SIZE];
    uint64_t sequence;
};

/* The group counts only if the queue deduplicates within groups. An id is kept for
 * QUEUE_DEDUPLICATION_MS, also if its message is deleted. */
bool queue_find_original(const struct value *queue, struct bytes group, struct bytes id,
                         int64_t now_ms, struct queue_original *original);
void queue_put_original(struct edit *edit, struct bytes group, struct bytes id, int64_t now_ms,
                        const struct queue_original *original);

/* ---- loading pages in advance ---- */

/* These functions note the scattered pages that adding or changing a message needs, and
 * queue_await_expected loads them. They only save time: before the edit, other requests can use the
 * shard during the load. `group` and `deduplication_id` may be empty. */
void queue_expect_add(const struct value *queue, struct bytes group, struct bytes deduplication_id);
void queue_expect_receive(const struct value *queue, const struct queue_message *message);
void queue_expect_change(const struct value *queue, const struct queue_message *message);
void queue_await_expected(const struct value *queue);

/* ---- depth ---- */

/* The three numbers add up to the messages that have not expired. */
struct queue_depth {
    uint64_t visible, in_flight, delayed;
    int64_t oldest_sent_ms; /* 0 if there is no message */
};

struct queue_depth queue_depth(const struct value *queue, int64_t now_ms);

/* Returns the number of stored messages, including expired ones. No page fault. */
uint64_t queue_length(const struct value *queue);

/* Returns how many messages one receive may take so that at most `max` are in flight. */
uint64_t queue_room_in_flight(const struct value *queue, uint64_t max, int64_t now_ms);
