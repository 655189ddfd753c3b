/* The arguments of record writes (writer.h), and their execution on the leader of shard 0.
 * base/net/PEER.md describes the arguments, and fsm/store/FORMAT.md the records. */
#pragma once

#include "base/codec/upstream.h"
#include "exec/catalog/stored_scripts.h"

/* Appends a directive and its value to the argument of RECORD_CHANGE_SETTINGS. */
void record_change_append_setting(struct buf *argument, struct bytes name, struct bytes value);

/* Appends the argument of RECORD_CHANGE_PAUSE. A pause that has not ended can only become longer or
 * stricter. With ends_pause, the other parameters are not used. */
void record_change_append_pause(struct buf *argument, uint64_t duration_us, bool is_all,
                                bool ends_pause);

/* Appends the argument of RECORD_CHANGE_UPSTREAM. The leader chooses the epoch. With is_initial,
 * the write has an effect only if the cluster has never had a target. */
void record_change_append_upstream(struct buf *argument, const struct upstream_target *target,
                                   bool is_initial);

/* The data of the record RECORD_PAUSE. Times are those of the log (L10), in microseconds. */
struct pause_record {
    uint64_t written_us, until_us;
    bool is_all; /* All requests wait, not only writes. */
};

/* Returns a pause that has ended if the data are malformed. */
struct pause_record pause_record_parse(struct bytes data);

/* Appends the argument of RECORD_CHANGE_READER. The record `name` then ends lifetime_us after its
 * last use. With is_use, this use is now. Without, the record can only end earlier. */
void record_change_append_reader(struct buf *argument, struct bytes name, uint64_t lifetime_us,
                                 bool is_use);

/* The data of a record RECORD_READER. Times are those of the log, in microseconds. */
struct reader_record {
    uint64_t written_us; /* increases with each change */
    uint64_t since_us;   /* the record has been valid without a break since then */
    uint64_t used_us, until_us;
};

/* Returns all zero if the data are malformed. */
struct reader_record reader_record_parse(struct bytes data);

/* Executes a write in the open entry of shard 0. Returns NULL, or the error for the client if
 * nothing was changed. The argument may be malformed (L11). */
const char *record_change_execute(struct record_entry *entry, struct stored_scripts *scripts,
                                  enum record_change change, struct bytes argument);
