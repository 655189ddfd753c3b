/* Reads the log of a shard at other nodes. A reader has a session (raft/rpc/sessions.h) with one
 * node at a time: first with the leader, and after a gap with any other node, because the files of
 * the archive outlive a replica.
 *
 *   first request := shard:le32 flags:u8 after:le64 passed:le64         later requests are empty
 *   answer        := status:u8 shard_count:le32 passed:le64
 *                    (index:le64 term:le64 kind:u8 size:le32 payload)*
 *
 * A reader by time needs no entry up to the index `passed`; 0: unknown. The time alone would not
 * show that the files of one node reach the log of another, if no entry between them has rows.
 *
 * At the end of the log, a later request waits up to REMOTE_POLL_US for an entry. */
#pragma once

#include "ops/archive/internal.h"
#include "ops/archive/reader.h"

enum { REMOTE_POLL_US = 1000 * 1000 };

enum remote_flag {
    REMOTE_BY_TIME = 1,      /* `after` is a time; otherwise it is an index */
    REMOTE_CHANGED_KEYS = 2, /* see archive_reader_of_changed_keys */
};

/* What follows the entries of an answer. */
enum remote_status {
    REMOTE_MORE,
    REMOTE_END,
    REMOTE_GAP,
    REMOTE_ELSEWHERE, /* The node cannot tell, because it has no readable replica. */
};

/* ---- remote_reader.c ---- */

struct remote_reader;

/* With has_gap, the replica of this node lacks the first entry. */
struct remote_reader *remote_reader_new(struct archive *archive, uint32_t shard, uint8_t flags,
                                        uint64_t after, uint64_t passed, bool has_gap);
void remote_reader_free(struct remote_reader *reader); /* NULL is legal */
/* These have the contracts of reader.h. The result is ARCHIVE_END while no node can tell. */
MUST_USE enum archive_status remote_reader_peek(struct remote_reader *reader, struct entry **entry);
void remote_reader_advance(struct remote_reader *reader);
/* Returns the index or the time after which the next entry follows. */
uint64_t remote_reader_position(const struct remote_reader *reader);
uint64_t remote_reader_passed(const struct remote_reader *reader);
size_t remote_reader_loaded_size(const struct remote_reader *reader);
/* The next ARCHIVE_END is again newer than the call that returns it. */
void remote_reader_forget_end(struct remote_reader *reader);

/* ---- served_readers.c ---- */

struct rpc_sessions *served_readers_open(struct archive *archive);

/* ---- reader.c ---- */

/* A reader that uses no other node. */
struct archive_reader *archive_reader_for_other_node(struct archive *archive, uint32_t shard,
                                                     bool is_by_time, uint64_t after,
                                                     uint64_t passed);
/* Returns 0 unless the reader has reached a gap. */
uint64_t archive_reader_passed(const struct archive_reader *reader);
