/* Streams. A stream contains entries, which are lists of field, value pairs, sorted by id. It also
 * contains consumer groups with their pending entries: entries that were delivered to a consumer,
 * but not acknowledged yet.
 *
 * In memory, entries are stored in nodes, and an id map finds a node by its first id.
 * stream-node-max-entries and stream-node-max-bytes limit the size of a node. A node stores the
 * fields of its first entry once; entries with the same fields store only their values. A pending
 * entry is in a map of its group and in a map of its consumer.
 *
 * Rows (fsm/store/FORMAT.md); a stream has no inline form.
 *     E 0x00 ms:be64 seq:be64                 -> pairs:le32 pack          an entry
 *     E 0x01 group:be32                       -> last:id read:le64 name   a group
 *     E 0x02 group:be32 consumer:be32         -> seen:le64 active:le64 name
 *     E 0x03 group:be32 ms:be64 seq:be64      -> consumer:le32 delivered:le64 times:le64   pending
 *     head := last:id added:le64 max_deleted:id first_unused:le32 groups:le32 consumers:le32
 *             pending:le64 [message_history]                id := ms:le64 seq:le64
 * stream_history.h describes the message history and its rows.
 *
 * All functions also work on a paged stream (stream_paged.h), where they may cause page faults.
 * After a failed fault they find nothing, but groups and consumers that were found stay valid. */
#pragma once

#include "data/containers/id_map.h"
#include "data/containers/idle_heap.h"
#include "data/containers/pack.h"
#include "data/paged/paged.h"
#include "data/value/value.h"

enum { STREAM_SCRATCH = 24 };

#define STREAM_ID_MAX       ((struct stream_id){UINT64_MAX, UINT64_MAX})
#define STREAM_READ_UNKNOWN (-1) /* entries_read has this value if the number is unknown */

/* stream_id_increment changes an id to the next higher one, and stream_id_decrement to the next
 * lower one. Both return false if there is no such id. */
bool stream_id_increment(struct stream_id *id);
bool stream_id_decrement(struct stream_id *id);

/* One entry of a stream. It is valid until the stream changes. */
struct stream_entry {
    struct stream_id id;
    uint32_t pair_count;

    /* Only stream_entry_next_pair uses the other fields. */
    const struct pack *pack;    /* of the node; NULL if the entry is in a row */
    pack_position field, value; /* positions of the next pair in the node */
    bool has_own_fields;
    struct bytes pairs; /* the remaining pairs in the row */
};

/* The text of a field or of a value. `bytes` may point to `scratch`, so the struct must not be
 * copied. */
struct stream_text {
    struct bytes bytes;
    char scratch[STREAM_SCRATCH];
};

/* Reads the next field, value pair of an entry. Call it at most pair_count times for each entry. */
void stream_entry_next_pair(struct stream_entry *entry, struct stream_text *field,
                            struct stream_text *value);

/* For readers of rows that do not load the stream. *entry points into the row.
 * stream_decode_entry_row returns false if the row is damaged (L11). */
bool stream_is_entry_row(struct bytes element);
MUST_USE bool stream_decode_entry_row(struct bytes element, struct bytes row_value,
                                      struct stream_entry *entry);

/* The rows of the pending entries follow those of all entries, groups and consumers.
 * stream_append_pending_prefix appends the beginning of their keys: of all, if group is NULL, or of
 * those of one group. stream_decode_pending_row returns false if the row is damaged. */
struct stream_group;
struct stream_pending;
void stream_append_pending_prefix(const struct stream_group *group, struct buf *out);
MUST_USE bool stream_decode_pending_row(struct bytes element, struct bytes row_value,
                                        struct stream_pending *pending);

/* ---- the stream ---- */

struct stream_info {
    struct stream_id last_id, max_deleted_id, first_id; /* first_id is 0-0 if the stream is empty */
    uint64_t entries_added;
    uint64_t nodes;
    uint32_t groups;
};

struct stream_info stream_info(const struct value *value); /* decodes the first entry */
struct stream_id stream_last_id(const struct value *value);
bool stream_has_failed(const struct value *value); /* see paged_has_failed */
void stream_set_ids(struct edit *edit, struct stream_id last_id, uint64_t entries_added,
                    struct stream_id max_deleted_id);

/* Appends an entry. Its id must be above the last id of the stream. `pairs` contains field, value,
 * field, value and so on. */
void stream_append(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                   uint32_t pair_count);
bool stream_find_entry(const struct value *value, struct stream_id id, struct stream_entry *entry);
bool stream_has_entry(const struct value *value, struct stream_id id);
bool stream_remove(struct edit *edit, struct stream_id id); /* false if there was no such entry */

/* How deletions treat entries that consumer groups still reference. A group references its pending
 * entries and the entries that it has not delivered yet. */
enum stream_references {
    STREAM_KEEP_REFERENCES, /* delete the entries; they remain pending */
    STREAM_DROP_REFERENCES, /* delete the entries and their pending records */
    STREAM_ONLY_ACKED,      /* delete only entries that no group references */
};

struct stream_trim {
    /* True: delete all entries below min_id. False: delete the oldest entries until max_count are
     * left. */
    bool by_id;
    bool is_approximate; /* delete only whole nodes, so that more entries may remain */
    enum stream_references references;
    /* For STREAM_ONLY_ACKED: a deletion behind a kept entry does not raise max_deleted_id, as in
     * Redis. The lag of groups may then be too high. */
    bool keeps_max_deleted_id;
    uint64_t max_count;
    struct stream_id min_id;
    uint64_t limit; /* for is_approximate: maximum number of entries to examine; 0: no limit */
};

/* Deletes old entries and returns their number. */
uint64_t stream_trim(struct edit *edit, const struct stream_trim *trim);

/* An iterator over the entries from id `from` to id `to`, including both, in either direction. It
 * is valid until the next change of the stream. */
struct stream_walk {
    const struct value *value;
    struct stream_id from, to;
    bool is_reverse, has_begun;
    struct id_cursor node;
    pack_position at;
    struct paged_cursor row; /* in place of `node` and `at` if the stream is paged */
};

struct stream_walk stream_walk_begin(const struct value *value, struct stream_id from,
                                     struct stream_id to, bool is_reverse);
bool stream_next(struct stream_walk *walk, struct stream_entry *entry);

/* Computes how many entries a group still has to read. `last` is the last id that was delivered to
 * the group, and `read` is the group's entries_read. Returns false if the number cannot be
 * determined. */
bool stream_lag(const struct value *value, struct stream_id last, int64_t read, uint64_t *lag);

/* Returns how many entries had been added to the stream, including deleted ones, up to the entry at
 * `id`. Returns STREAM_READ_UNKNOWN if the number cannot be determined. */
int64_t stream_entries_read_at(const struct value *value, struct stream_id id);

/* Returns the new entries_read of a group when an entry is delivered to it. The group has read
 * `read` entries, up to the id `last`, and `next` is the id of the first entry after it. Returns
 * STREAM_READ_UNKNOWN if entries between the two were deleted and the number cannot be
 * determined. */
int64_t stream_entries_read_after(const struct value *value, struct stream_id last, int64_t read,
                                  struct stream_id next);

/* ---- groups ---- */

/* An entry that a consumer has received, but not acknowledged yet. */
struct stream_pending {
    struct stream_id id;
    uint32_t consumer; /* number of the consumer; 0: released by XNACK */
    int64_t delivered_ms;
    uint64_t times; /* number of deliveries, at most STREAM_TIMES_MAX */
};

#define STREAM_TIMES_MAX ((uint64_t)INT64_MAX)

struct stream_consumer {
    uint32_t number;
    struct buf name;
    int64_t seen_ms, active_ms; /* active_ms is -1 if the consumer never got an entry */

    /* Only this folder uses the other fields. */
    struct id_map pending; /* records: struct stream_id */
};

struct stream_group {
    uint32_t number;
    struct buf name;
    struct stream_id last_id;
    int64_t entries_read;
    struct stream_consumer **consumers; /* sorted by name */
    uint32_t consumer_count;

    /* Only this folder uses the other fields. */
    uint32_t consumer_capacity;
    struct id_map pending;  /* records: struct stream_pending; empty if the stream is paged */
    struct idle_heap *idle; /* the same entries; NULL until CLAIM is used */
    struct paged *paged;    /* of the stream; NULL if it is not paged */
    /* If the stream is paged: stream_find_longest_idle leaves out all entries before this one. */
    struct idle_item idle_from;
};

/* stream_group_at returns the group at an index; groups are sorted by name. stream_group_find
 * returns the group with a name, or NULL if there is none. */
struct stream_group *stream_group_at(const struct value *value, uint32_t index);
struct stream_group *stream_group_find(const struct value *value, struct bytes name);

/* The functions below change groups, consumers and pending entries, and write the rows of these
 * changes. stream_group_add requires a name that no other group of the stream has. */
struct stream_group *stream_group_add(struct edit *edit, struct bytes name, struct stream_id last,
                                      int64_t entries_read);
void stream_group_remove(struct edit *edit, struct stream_group *group);

/* Sets the id of the entry that was delivered last, and the number of entries read up to this id.
 * It writes no row, because one command may deliver many entries. */
void stream_group_set_position(struct stream_group *group, struct stream_id last_id,
                               int64_t entries_read);

/* Writes the row of the group. Call this after stream_group_set_position. */
void stream_group_write_row(struct edit *edit, struct stream_group *group);

struct stream_consumer *stream_consumer_find(const struct stream_group *group, struct bytes name);
struct stream_consumer *stream_consumer_by_number(const struct stream_group *group,
                                                  uint32_t number);
struct stream_consumer *stream_consumer_add(struct edit *edit, struct stream_group *group,
                                            struct bytes name, int64_t now_ms);
void stream_consumer_remove(struct edit *edit, struct stream_group *group,
                            struct stream_consumer *consumer);

/* These functions set when a consumer last sent a command, and when it last got an entry.
 * stream_consumer_write_row must follow before the edit ends. */
void stream_consumer_set_seen(struct stream_consumer *consumer, int64_t seen_ms);
void stream_consumer_set_active(struct stream_consumer *consumer, int64_t active_ms);
void stream_consumer_write_row(struct edit *edit, struct stream_group *group,
                               struct stream_consumer *consumer);

/* ---- pending entries ---- */

/* Reads a pending entry. Returns false if the entry is not pending. */
bool stream_pending_find(const struct stream_group *group, struct stream_id id,
                         struct stream_pending *pending);

/* Counts the pending entries of a consumer, or of the whole group if consumer is NULL. */
uint64_t stream_pending_count(const struct stream_group *group,
                              const struct stream_consumer *consumer);

/* Reads the lowest and the highest pending id. Returns false if no entry is pending. */
bool stream_pending_bounds(const struct stream_group *group, struct stream_id *first,
                           struct stream_id *last);

/* An iterator over the pending entries of a consumer, or of the whole group if consumer is NULL, in
 * the order of their ids from `from` on. It is valid until the next change of the stream. */
struct stream_pending_walk {
    const struct stream_group *group;
    const struct stream_consumer *consumer;
    struct id_cursor record;
    struct paged_cursor row; /* in place of `record`; the caller may set is_transient */
};

struct stream_pending_walk stream_pending_walk_begin(const struct stream_group *group,
                                                     const struct stream_consumer *consumer,
                                                     struct stream_id from);
bool stream_pending_next(struct stream_pending_walk *walk, struct stream_pending *pending);

/* Adds a pending entry, or transfers it to this consumer if the entry is already pending. If
 * consumer is NULL, the entry is released: it stays pending, but belongs to no consumer until one
 * claims it. */
void stream_pending_put(struct edit *edit, struct stream_group *group,
                        struct stream_consumer *consumer, struct stream_id id, int64_t delivered_ms,
                        uint64_t times);
bool stream_pending_remove(struct edit *edit, struct stream_group *group, struct stream_id id);

/* Reads the pending entry with the earliest time of delivery. Returns false if there is none.
 * Entries that were deleted from the stream are left out. The first call for a group is O(n log n),
 * and all others are O(log n) on average. stream_skip_longest_idle makes the next call return the
 * entry after this one. The entry is left out until it is delivered again, so the caller must
 * deliver it. */
bool stream_find_longest_idle(struct edit *edit, struct stream_group *group,
                              struct stream_pending *pending);
void stream_skip_longest_idle(struct stream_group *group, const struct stream_pending *pending);

/* Counts the pending entries that belong to no consumer. O(number of consumers). */
uint64_t stream_count_released(const struct stream_group *group);

/* Returns true if every group has received and acknowledged the entry. Also returns true if there
 * are no groups. */
bool stream_entry_is_acked(const struct value *value, struct stream_id id);

/* Removes the entry from the pending entries of all groups. Returns the number of groups in which
 * it was pending. */
uint32_t stream_remove_references(struct edit *edit, struct stream_id id);

/* ---- loading pages in advance: see paged_expect_key. Only for paged streams. ---- */

/* For reading, adding or deleting the entry with this id. */
void stream_expect_entry(const struct value *value, struct stream_id id);
/* For stream_pending_remove, or for stream_pending_put of an entry that is already pending. */
void stream_expect_pending(const struct stream_group *group, struct stream_id id);
/* For delivering the next entry of the group: for reading it, for stream_entries_read_after and
 * stream_pending_put, and for the rows of the group and of the consumer, which may be NULL. */
void stream_expect_delivery(const struct value *value, const struct stream_group *group,
                            const struct stream_consumer *consumer, int64_t delivered_ms);
void stream_await_expected(const struct value *value);

/* ---- the message history: see stream_history.h ---- */

enum {
    STREAM_IDMP_DURATION_DEFAULT = 100, /* seconds */
    STREAM_IDMP_DURATION_MAX = 86400,
    STREAM_IDMP_SIZE_DEFAULT = 100, /* maximum number of messages of each producer */
    STREAM_IDMP_SIZE_MAX = 10000,
    STREAM_MESSAGE_DIGEST = 16,
};

struct stream_message_history_info {
    uint32_t duration_s, size_max;
    /* The present numbers of producers and messages in the history. They are unknown while only the
     * K row is loaded (VALUE_FORM_HEAD). */
    uint64_t producers, messages;
    uint64_t added, duplicates; /* totals since the stream was created */
};

struct stream_message_history_info stream_message_history_info(const struct value *value,
                                                               int64_t now_ms);

/* Looks up a message of a producer in the message history. Returns the id of its entry in *id, or
 * returns false if the history does not contain the message. */
bool stream_message_find(const struct edit *edit, struct bytes producer, struct bytes name,
                         int64_t now_ms, struct stream_id *id);

/* Visits all messages of the history, also expired ones, oldest first. Returns their number. */
uint64_t stream_visit_messages(const struct value *value,
                               void (*visit)(void *ctx, struct bytes producer, struct bytes name,
                                             struct stream_id id),
                               void *ctx);

/* Adds a new message and the id of its entry to the message history. The names must not be empty,
 * and stream_message_find must not find the message. Also removes expired messages, and the
 * oldest message of the producer if it has too many. */
void stream_message_add(struct edit *edit, struct bytes producer, struct bytes name,
                        struct stream_id id, int64_t now_ms);
/* Counts a message that the stream did not add, because the history already contains it. */
void stream_message_count_duplicate(struct edit *edit);

/* Raises the totals of struct stream_message_history_info to those of a stream that is imported. */
void stream_raise_message_totals(struct edit *edit, uint64_t added, uint64_t duplicates);

/* Sets how long and how many messages stay in the message history, and empties the history. If the
 * settings are unchanged, does nothing and returns false. */
bool stream_configure_message_history(struct edit *edit, uint32_t duration_s, uint32_t size_max);

/* Computes the name of a message that has none (XADD IDMPAUTO) from the field, value pairs of its
 * entry. The order of the pairs does not matter. */
void stream_message_digest(const struct bytes *pairs, uint32_t pair_count,
                           uint8_t digest[STREAM_MESSAGE_DIGEST]);
