/* The arguments of catalog writes (writer.h), and their execution on the leader of shard 0.
 * base/net/PEER.md describes the arguments, and fsm/store/FORMAT.md the catalog entries. */
#pragma once

#include "base/codec/upstream.h"
#include "exec/catalog/stored_scripts.h"

/* Appends a directive and its value to the argument of CATALOG_CHANGE_SETTINGS. The argument of
 * CATALOG_CHANGE_PLACEMENT is one such pair, whose empty value deletes the catalog entry. */
void catalog_change_append_setting(struct buf *argument, struct bytes name, struct bytes value);

/* These functions append to the argument of CATALOG_CHANGE_USERS: first the data of
 * CATALOG_ACL_LOAD, then the data of users' catalog entries, and the names of access keys to
 * delete. The write deletes the entries of all other users. */
void catalog_change_begin_users(struct buf *argument, struct bytes load_entry);
void catalog_change_append_user(struct buf *argument, struct bytes name, struct bytes data);
void catalog_change_append_revoked_key(struct buf *argument, struct bytes name);

#define CATALOG_DELETED_USER "deleted" /* the data of a user that must not return */

/* Appends the argument of CATALOG_CHANGE_PAUSE. A pause that has not ended can only become longer
 * or stricter. With ends_pause, the other parameters are not used. */
void catalog_change_append_pause(struct buf *argument, uint64_t duration_us, bool is_all,
                                 bool ends_pause);

/* Appends the argument of CATALOG_CHANGE_UPSTREAM. The leader chooses the epoch. With is_initial,
 * the write has an effect only if the cluster has never had a target. */
void catalog_change_append_upstream(struct buf *argument, const struct upstream_target *target,
                                    bool is_initial);

/* The data of the catalog entry CATALOG_PAUSE. Times are those of the log (L10), in
 * microseconds. */
struct pause_entry {
    uint64_t written_us, until_us;
    bool is_all; /* All requests wait, not only writes. */
};

/* Returns a pause that has ended if the data are malformed. */
struct pause_entry pause_entry_parse(struct bytes data);

enum reader_change {
    READER_SHORTEN = 0, /* The catalog entry can only end earlier. */
    READER_USE = 1,     /* The last use is now. */
    /* As READER_SHORTEN, but only if the end has passed. So it cannot undo a concurrent use. */
    READER_CLOSE = 2,
};

/* Appends the argument of CATALOG_CHANGE_READER. The catalog entry `name` then ends lifetime_us
 * after its last use. */
void catalog_change_append_reader(struct buf *argument, struct bytes name, uint64_t lifetime_us,
                                  enum reader_change change);

/* The data of a catalog entry CATALOG_READER. Times are those of the log, in microseconds. */
struct reader_entry {
    uint64_t written_us;        /* increases with each change */
    uint64_t since_us;          /* the catalog entry has been valid without a break since then */
    uint64_t used_us, until_us; /* equal: the reader is closed */
};

/* Returns all zero if the data are malformed. */
struct reader_entry reader_entry_parse(struct bytes data);

/* The argument of CATALOG_CHANGE_SPLIT, and the data of CATALOG_SPLIT:
 *
 *   order := parent:le32 child:le32 slot:le16
 *
 * `child` is the number of shards that the sender knows. The order is refused if this id was
 * assigned already, so splits happen one after the other. */
struct split_order {
    uint32_t parent, child;
    uint16_t slot; /* the first one of the child */
};

void split_order_append(struct buf *out, struct split_order order);
MUST_USE bool split_order_decode(struct bytes data, struct split_order *out);

/* Executes a write in the open entry of shard 0. Returns NULL, or the error for the client if
 * nothing was changed. The argument may be malformed (L11). */
const char *catalog_change_execute(struct catalog_edit *edit, struct stored_scripts *scripts,
                                   enum catalog_change change, struct bytes argument);
