/* The archive: the applied log entries of all shards, in files of this node, for readers that come
 * later than the compaction of the log. It is on only while the cluster has a reader. README.md has
 * the design, and FORMAT.md the files. reader.h reads one shard, and stream.h all shards by time.
 *
 * A *position* is a log time in microseconds. It divides the entries of all shards into those with
 * a stamp up to the position and the later ones, in the same way on every node. Clients see it
 * together with the id of the cluster (base/codec/position.h).
 *
 * All functions run on the event loop thread. Only archive_open and archive_close block. */
#pragma once

#include "base/metrics/metrics.h"
#include "base/util/log.h"
#include "base/util/turn_time.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"

struct archive;
struct exec;
struct rpc;
struct watermarks;

/* The cluster has one catalog entry for each kind of reader, with the time of its last use. */
enum archive_kind {
    ARCHIVE_FOR_BACKUP, /* needs the entries */
    ARCHIVE_FOR_STREAM, /* needs the entries, and C rows in them */
    /* A reader of the stream also needs published messages (exec/state/logged_messages.h). They
     * are logged only for two minutes after the last use. */
    ARCHIVE_FOR_MESSAGES,
    ARCHIVE_FOR_GRACE, /* the archive itself, after a leap of the wall clock (demand.c) */
};
enum { ARCHIVE_KIND_COUNT = ARCHIVE_FOR_GRACE + 1 };

/* ---- for readers ---- */

/* Returns NULL, or the error for the client (a static text without '-') if this node can have no
 * archive: `memory-only yes` or `archive-keep 0`. */
const char *archive_refusal(const struct archive *archive);

/* Turns the archive on, or keeps it on for `archive-keep` from now. Call it at each use: it is
 * O(1), and submits a catalog write at most once a minute. Returns whether the archive is *ready*:
 *
 *   - this node has applied the catalog entry, and
 *   - for ARCHIVE_FOR_STREAM, the last applied entry of each shard was written with the stream on.
 *
 * So a cut that begins after `true` can be continued by a reader. While the result is false, call
 * it again in each turn, until your own deadline: the cluster may have no leader. A reader that
 * resumes at a known position need not wait. REQUIRES: archive_refusal returns NULL. */
bool archive_use(struct archive *archive, enum archive_kind kind);

/* Returns a number that changes whenever a reader may have something new: an entry was applied, or
 * a read from a file has ended. The loop has a turn after each change. So the `is_over` function
 * of a waiting session need only compare this number. */
uint64_t archive_progress(const struct archive *archive);

/* ---- for the node ---- */

/* All pointers are borrowed. */
struct archive_options {
    struct disk *disk;
    const char *dir; /* the data directory; the files are in its subdirectory "archive" */
    uint64_t cluster_id;
    const struct replicas *replicas;
    struct rpc *rpc; /* NULL: the node has no links */
    struct exec *exec;
    struct watermarks *watermarks;
    struct worker *writer;  /* one thread: writes, syncs and deletes files */
    struct worker *readers; /* reads files */
    struct log *log;
    const struct turn_time *now; /* the time of the current turn */
    uint64_t keep_us;            /* see archive_observe */
    bool is_memory_only;
};

/* Lists the files. Blocks, but cannot fail: files that cannot
 * be used are a gap. Call it before the first turn. */
struct archive *archive_open(const struct archive_options *options);
/* To be called after a shard was added to the replicas. Ends all streams (stream.h). */
void archive_add_shard(struct archive *archive, uint32_t shard);
void archive_close(struct archive *archive); /* REQUIRES: the workers have ended. NULL is legal. */

/* Finds out which entries were applied since the last call, and turns the archive of each shard on
 * or off. Call it in each turn, after entries were applied. keep_us is the
 * directive archive-keep. O(shards + new entries). */
void archive_observe(struct archive *archive, uint64_t keep_us);

/* Returns how many bytes the archive keeps free on the disk, by deleting its oldest files. This is
 * more than `disk-reserve`, so that the files are deleted before writes are refused. */
static inline uint64_t archive_free_size_min(uint64_t disk_reserve)
{
    return disk_reserve + disk_reserve / 4;
}

struct archive_space {
    uint64_t size_max; /* the directive archive-max-size */
    /* Bytes that the disk lacks, as of a measurement in the last 100 ms; 0: it has enough. */
    uint64_t shortage;
};

/* Submits the next job that writes or deletes files, if one is due. Call it once in each turn,
 * after archive_observe. O(shards). */
void archive_continue(struct archive *archive, struct archive_space space);

/* ---- remote shards (raft/group/remote.h) ---- */

/* What the applied entries of a shard show. The leader announces it. */
struct archive_summary {
    uint64_t on_since_us; /* the ROWS entries from this stamp on have the stream on; 0: none has */
    uint64_t changed_us;  /* the stamp of the last entry with changes */
};
struct archive_summary archive_get_summary(const struct archive *archive, uint32_t shard);
/* No effect unless the shard is remote. */
void archive_set_summary(struct archive *archive, uint32_t shard, struct archive_summary summary);
/* Returns whether applied entries of the shard are still going to be written to the files. */
bool archive_lacks_entries(const struct archive *archive, uint32_t shard);

void archive_add_metrics(struct archive *archive, struct metrics *metrics);
