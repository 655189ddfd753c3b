/* A record is a small piece of named data that belongs to the whole cluster and not to a database,
 * such as an ACL user or a function library. The first shard stores all records, because every node
 * is a member of it. FLUSHALL keeps records, and snapshots contain them.
 *
 * The leader changes a record in its open entry, and records_find on the leader returns the new
 * data at once. When the entry is applied, each node, including the leader, adds the record to its
 * list of changes. exec/catalog/owner.h takes the record from this list, and passes it to the
 * component that uses it.
 *
 * A record is one row (fsm/store/FORMAT.md, "M r"). */
#pragma once

#include "base/codec/rows.h"
#include "base/codec/upstream.h"
#include "base/util/buf.h"
#include "base/util/hash_index.h"
#include "base/util/list.h"

enum record_kind {
    RECORD_USER = 'u',    /* an ACL user */
    RECORD_BACKUP = 'b',  /* the time of the last backup; the name is empty */
    RECORD_LIBRARY = 'f', /* a function library */
    RECORD_READER = 'a',  /* a kind of reader of the archive (ops/archive/archive.h) */
    RECORD_SCRIPT = 's',  /* a script for EVALSHA (exec/catalog/stored_scripts.h) */
    /* The number of SCRIPT FLUSH commands. There is one such record, with an empty name. */
    RECORD_SCRIPT_FLUSHES = 'n',
    RECORD_SETTING = 'c', /* a directive of the cluster (server/commands/settings.h) */
    RECORD_PAUSE = 'p',   /* CLIENT PAUSE. There is one such record, with an empty name. */
    /* Until when the change stream is on (exec/state/change_stream.h). The name is empty. Unlike
     * most records, each shard has its own. */
    RECORD_CHANGE_STREAM = 'x',
    /* The next two records have empty names (base/codec/upstream.h). Each shard has its own
       position. */
    RECORD_UPSTREAM = 'U',
    RECORD_UPSTREAM_POSITION = 'P',
    RECORD_ACCESS_KEY = 'k', /* server/access/access_keys.h */
};
enum { RECORD_KIND_COUNT = 12 };

enum { RECORD_NAME_MAX = 64 * 1024 };

/* The key of a record: a prefix, the kind, and a digest of the name. */
struct record_key {
    uint8_t bytes[18];
};

struct record {
    struct hash_node by_key;
    struct list link;         /* in records->all */
    struct list changed_link; /* in records->changed */
    struct record_key key;
    struct buf name;
    /* The data of the record and whether it exists, as of the applied index. */
    struct buf data;
    bool exists;
    /* How often applied entries and snapshots have changed the record since the last time that it
     * was taken from the list of changes. A snapshot counts twice: it deletes and adds the
     * record. */
    uint64_t change_count;
    /* On the leader: the data of the record and whether it exists, after the entry newest_index. */
    struct buf newest;
    bool newest_exists;
    /* The last entry that changed the record and is not applied yet; 0: there is none. */
    uint64_t newest_index;
};

struct records;

struct records *records_new(void);
void records_free(struct records *records); /* NULL is legal */

/* ---- the leader ---- */

/* Finds the newest data of a record, including changes that are not applied yet. Returns false if
 * the record does not exist. *data is valid until the next change. */
bool records_find(const struct records *records, enum record_kind kind, struct bytes name,
                  struct bytes *data);

/* Returns the record of this kind that follows `record`, or NULL at the end. record NULL: returns
 * the first one. */
const struct record *records_next(const struct records *records, enum record_kind kind,
                                  const struct record *record);
/* Returns the newest data of the record, including changes that are not applied yet. */
struct bytes record_newest_data(const struct record *record);
enum record_kind record_kind(const struct record *record);

/* records_put and records_delete change a record in the open entry, which has the log index
 * `index`. Name and data are copied. REQUIRES: a record that is deleted exists. */
void records_put(struct records *records, uint64_t index, enum record_kind kind, struct bytes name,
                 struct bytes data);
void records_delete(struct records *records, uint64_t index, enum record_kind kind,
                    struct bytes name);

/* Appends the row that records_put would add to the entry. */
void records_append_put_row(struct buf *rows, enum record_kind kind, struct bytes name,
                            struct bytes data);

/* records_has_changes returns true if the open entry changes a record. records_append_changes
 * appends the rows of these changes to the entry. */
bool records_has_changes(const struct records *records);
void records_append_changes(struct records *records, struct buf *rows);

/* Drops all changes that are not applied, because leadership was lost. */
void records_drop_unapplied_changes(struct records *records);

/* ---- all nodes ---- */

/* Like records_find, but without the changes that are not applied yet. */
bool records_find_applied(const struct records *records, enum record_kind kind, struct bytes name,
                          struct bytes *data);

/* Applies a row of the entry at `index`, or a row that was read at the start. Returns false if the
 * row does not belong to a record. */
bool records_apply_row(struct records *records, uint64_t index, const struct row *row);

/* Deletes all records, because a snapshot has replaced the rows. The records of the snapshot are
 * applied afterwards. */
void records_clear(struct records *records);

/* Removes the next record from the list of changes and returns it, or returns NULL if the list is
 * empty. The caller then uses the fields `exists` and `data`. The record is valid until the next
 * call. */
const struct record *records_take_next_change(struct records *records);

/* Returns the mode in the newest data of RECORD_UPSTREAM_POSITION. O(1). A helper thread to which
 * the shard is lent may call this function, too. */
enum upstream_mode records_upstream_mode(const struct records *records);

/* Returns a number that increases with every change of a function library, also with a change that
 * is not applied yet, or that was dropped. */
uint64_t records_library_version(const struct records *records);
/* On the leader: returns the index of the newest entry that changed a function library, whether it
 * is applied or not; 0: there was none in this term. */
uint64_t records_library_index(const struct records *records);

/* Returns the record of this kind that follows `record` and exists in the applied state, or NULL at
 * the end. record NULL: returns the first one. */
const struct record *records_next_applied(const struct records *records, enum record_kind kind,
                                          const struct record *record);

/* Appends the range of row keys that contains all records: from (inclusive) and to (exclusive). */
void records_append_key_range(struct buf *from, struct buf *to);

/* Returns whether this is the row key of a record of the kind. */
bool records_is_key_of_kind(struct bytes row_key, enum record_kind kind);

/* Decodes a put of a record. Returns false if it is damaged, or belongs to no record. *name and
 * *data point into the row. */
MUST_USE bool records_decode_row(const struct row *row, enum record_kind *kind, struct bytes *name,
                                 struct bytes *data);
