/* Declarations that the files of the stream type share: stream.c (entries), stream_group.c
 * (consumer groups), stream_pending.c (pending entries) and stream_rows.c (rows). stream_paged.h
 * has the paged form. */
#pragma once

#include "data/stream/stream.h"
#include "data/stream/stream_history.h"

enum { STREAM_FORM_WHOLE = 1 };

/* A node: it contains consecutive entries of a stream. The nodes are the records of the id map
 * stream.nodes. */
struct stream_node {
    struct stream_id first; /* first id that the node ever contained; never changes */
    struct pack *pack;      /* format: field_count field* entry* */
    uint32_t count;         /* number of entries that exist */
    uint32_t added;         /* number of entries that exist or were deleted */
};

/* The format of an entry in the pack of a node:
 *
 * entry := flags ms-delta seq-delta [pair_count] (value* | (field value)*) items
 *
 * With the flag STREAM_ENTRY_SAME_FIELDS, the entry has the fields of the node's first entry, and
 * stores only its values. The deltas are relative to the first id of the node. `items` is the
 * number of pack entries before it that belong to this entry, for iterating backwards. */
enum { STREAM_ENTRY_SAME_FIELDS = 1 };

/* The numbers in the K row. They are valid in every form. */
struct stream_counts {
    uint32_t groups, consumers;
    uint64_t pending;
};

struct stream {
    struct value value;
    struct stream_id last_id, max_deleted_id;
    uint64_t entries_added;
    struct id_map nodes;
    struct stream_group **groups; /* sorted by name */
    uint32_t group_count, group_capacity;
    uint32_t first_unused;           /* next number for a group, consumer or producer */
    size_t nodes_memory;             /* size of all packs */
    size_t groups_memory;            /* size of groups and consumers, without their id maps */
    size_t maps_memory;              /* size of the id maps of groups and consumers */
    struct message_history *history; /* NULL until a message is added or the settings change */
    struct stream_paging *paging;    /* NULL unless the form is VALUE_FORM_PAGED */
    struct stream_counts counts;
    uint64_t loaded; /* during a load: the number of entries loaded so far */
};

static inline struct stream *as_stream(const struct value *value)
{
    ASSERT(value->type == TYPE_STREAM);
    return (struct stream *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

struct value *stream_create(const struct type_env *env);
void stream_free(struct value *value);
struct stream_id stream_first_id(const struct value *value); /* 0-0 if the stream is empty */
void stream_groups_free(struct stream *stream);

/* Returns whether a group that has read `read` entries, up to the id `last`, can count on from
 * there: the number is known, and XDEL has deleted no later entry. */
static inline bool stream_continues_count(const struct value *value, struct stream_id last,
                                          int64_t read)
{
    return read != STREAM_READ_UNKNOWN &&
           stream_id_compare(last, as_stream(value)->max_deleted_id) >= 0;
}

/* Adds an entry in memory, to the last node or to a new one. The caller writes the row. Defined in
 * stream.c. */
void stream_add_entry(struct stream *stream, struct stream_id id, const struct bytes *pairs,
                      uint32_t pair_count, const struct type_env *env);
/* The same for an entry that was decoded from its row. Defined in stream_rows.c. */
void stream_add_entry_of_row(struct stream *stream, struct stream_entry entry,
                             const struct type_env *env);

uint64_t stream_trim_nodes(struct edit *edit, const struct stream_trim *trim); /* in stream.c */

/* These functions read or change groups in memory, and write no rows. Defined in stream_group.c. */
struct stream_group *stream_group_insert(struct stream *stream, uint32_t number, struct bytes name);
struct stream_consumer *stream_consumer_insert(struct stream *stream, struct stream_group *group,
                                               uint32_t number, struct bytes name);
struct stream_group *stream_group_by_number(const struct stream *stream, uint32_t number);
uint32_t stream_count_consumers(const struct stream *stream);
/* These two return false if the row is damaged. */
bool stream_load_group_row(struct stream *stream, struct bytes element, struct bytes row_value);
bool stream_load_consumer_row(struct stream *stream, struct bytes element, struct bytes row_value);

/* Defined in stream_pending.c. stream_pending_insert adds a pending entry or transfers it, without
 * writing its row. It returns true if the entry was not pending in this group before.
 * stream_pending_remove_all removes the entries of a consumer, or of the whole group if consumer is
 * NULL, and does not describe this change. */
bool stream_pending_insert(struct stream *stream, struct stream_group *group,
                           struct stream_consumer *consumer, struct stream_id id,
                           int64_t delivered_ms, uint64_t times);
void stream_pending_remove_all(struct edit *edit, struct stream_group *group,
                               const struct stream_consumer *consumer);
uint64_t stream_count_pending(const struct stream *stream);

/* Defined in stream_idle.c. stream_idle_add must be called for each delivery of a pending entry. */
void stream_idle_add(struct stream *stream, const struct stream_group *group,
                     const struct stream_pending *pending);
size_t stream_idle_memory(const struct stream_group *group);
void stream_idle_free(struct stream_group *group);

/* Each of these functions puts or deletes one row, or does nothing if the stream has no element
 * rows. In a paged stream they also change the page. Defined in stream_keys.c. */
void stream_put_row(struct edit *edit, struct bytes element, struct bytes value);
void stream_delete_row(struct edit *edit, struct bytes element);
void stream_put_entry(struct edit *edit, struct stream_id id, const struct bytes *pairs,
                      uint32_t pair_count);
void stream_delete_entry(struct edit *edit, struct stream_id id);
void stream_put_group(struct edit *edit, const struct stream_group *group);
void stream_delete_group(struct edit *edit, const struct stream_group *group);
void stream_put_consumer(struct edit *edit, const struct stream_group *group,
                         const struct stream_consumer *consumer);
void stream_delete_consumer(struct edit *edit, const struct stream_group *group,
                            const struct stream_consumer *consumer);
void stream_put_pending(struct edit *edit, const struct stream_group *group,
                        const struct stream_pending *pending);
void stream_delete_pending(struct edit *edit, const struct stream_group *group,
                           struct stream_id id);

/* stream_piece.c: append_piece of struct type. */
bool stream_append_piece(struct edit *edit, const struct value *piece);
