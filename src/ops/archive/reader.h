/* Reads the applied entries of one shard in the order of their indexes, also those of the kinds
 * NOOP and MEMBERS. Recent entries come from the log in memory, and older ones from the files of
 * the archive, which a helper thread reads and verifies.
 *
 * In a cluster that places its shards, a reader gets what this node lacks from other nodes.
 *
 * A reader keeps nothing from being deleted: a reader that is too slow gets ARCHIVE_GAP. It needs
 * 256 KiB and the size of one entry. All functions run on the event loop thread. */
#pragma once

#include "ops/archive/archive.h"

enum archive_status {
    ARCHIVE_OK = 0,
    /* A file is being read. Try again when archive_progress has changed. */
    ARCHIVE_LOADING,
    /* There is nothing more at present. Try again when archive_progress has changed. */
    ARCHIVE_END,
    /* This node does not have the next entry: it was deleted or damaged, the archive was off, or
     * the node has received a snapshot instead. Another node may have it. This result is final. */
    ARCHIVE_GAP,
    /* Only from stream.h: the next entry was written while the stream was off, so no node has its
     * changes. This result is final. */
    ARCHIVE_STREAM_WAS_OFF,
};

struct archive_reader;

/* The first entry is the one after after_index, which this node need not have applied yet. */
struct archive_reader *archive_reader_after_index(struct archive *archive, uint32_t shard,
                                                  uint64_t after_index);
/* This reader returns only ROWS entries, beginning with the first one after the time after_us. */
struct archive_reader *archive_reader_after_time(struct archive *archive, uint32_t shard,
                                                 uint64_t after_us);
/* For a remote shard. Like archive_reader_after_index, but only the leader is asked, and the
 * entries lack the values of keys and the rows of elements. */
struct archive_reader *archive_reader_of_changed_keys(struct archive *archive, uint32_t shard,
                                                      uint64_t after_index);
/* Legal while a file is being read, and with NULL. Call it before archive_close. */
void archive_reader_free(struct archive_reader *reader);

/* Sets *entry to the next entry, without moving past it. Its payload is valid (entry_is_valid). The
 * entry is borrowed until archive_reader_advance or the end of the turn; entry_retain keeps it. */
MUST_USE enum archive_status archive_reader_peek(struct archive_reader *reader,
                                                 struct entry **entry);
/* Moves past the entry. REQUIRES: the last archive_reader_peek has returned ARCHIVE_OK. */
void archive_reader_advance(struct archive_reader *reader);
