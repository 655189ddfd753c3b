/* Describes the changes of the open entry as commands, for its C row (base/codec/changes.h).
 * Only the hot_*.c files use this header. Changes of elements are described by their types.
 *
 * A change is described when it is made, not when the entry closes. So a consumer gets every change
 * in its order, and a command has the size of its change. Each hot_describe_ function must be
 * called before the change, and requires that the change stream is on. */
#pragma once

#include "data/keyspace/hot.h"

struct hot_changes *hot_changes_new(void);
void hot_changes_free(struct hot_changes *changes); /* NULL is legal */

/* Internal keyspaces are not part of the stream. */
static inline bool hot_describes(const struct hot *hot, const struct keyspace *keyspace)
{
    return hot->changes != NULL && !keyspace_is_internal(keyspace);
}

void hot_describe_string(struct hot *hot, const struct keyspace *keyspace, struct bytes key,
                         struct bytes value, int64_t expire_ms);
void hot_describe_int(struct hot *hot, const struct keyspace *keyspace, const struct object *object,
                      int64_t value);
void hot_describe_string_part(struct hot *hot, const struct keyspace *keyspace,
                              const struct object *object, size_t offset, struct bytes bytes);
void hot_describe_expiry(struct hot *hot, const struct keyspace *keyspace,
                         const struct object *object, int64_t expire_ms);
void hot_describe_deletion(struct hot *hot, const struct keyspace *keyspace,
                           const struct object *object);
void hot_describe_rename(struct hot *hot, const struct keyspace *keyspace,
                         const struct object *from, struct bytes to);
/* old: the object of the key, its tombstone, or NULL. O(size of the value). */
void hot_describe_value(struct hot *hot, const struct keyspace *keyspace, struct bytes key,
                        const struct object *old, const struct value *value, int64_t expire_ms);
void hot_describe_flush(struct hot *hot, int database);
void hot_describe_swap(struct hot *hot, int a, int b);

/* hot_begin_description returns the writer for an edit of the key. hot_describe_end_of_edit
 * completes the commands of the edit, or removes them if the edit has no effect. */
struct change_writer *hot_begin_description(struct hot *hot, const struct keyspace *keyspace,
                                            struct bytes key);
void hot_describe_end_of_edit(struct hot *hot, const struct edit *edit, bool has_changed);

/* Appends the C row with the commands up to the savepoint, or with all commands if there is no
 * savepoint, and removes these commands. If the entry would be larger than CHANGES_SIZE_MAX, it
 * gets no C row, because no link could carry it. */
void hot_append_changes_row(struct hot *hot, struct buf *rows);

/* These functions may also be called while the stream is off. */
size_t hot_descriptions_size(const struct hot *hot);
void hot_drop_descriptions(struct hot *hot);
