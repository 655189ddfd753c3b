/* The fields of struct archive, for the files of this folder and for white-box tests. */
#pragma once

#include "exec/catalog/changes.h"
#include "ops/archive/archive.h"
#include "ops/archive/files.h"
#include "ops/archive/write_job.h"

/* What the applied entries of a shard show (demand.c). */
struct archive_seen {
    uint64_t index;       /* the entries up to this one were examined */
    uint64_t on_since_us; /* the ROWS entries from this stamp on have the stream on; 0: none has */
    uint64_t changed_us;  /* the stamp of the last entry with changes */
    bool has_lost_rows, is_readable;
};

struct archive_shard {
    struct shard *shard;
    struct archive_files files;
    struct archive_seen seen;
    /* The wall time since which this process lacks the replica; 0: it has it. The last file then
     * ends before this time, and may expire. */
    uint64_t left_us;
    bool is_on;
    /* The other fields are valid while is_on (writer.c). */
    uint64_t synced_index; /* the next entry to write follows this one */
    uint64_t synced_us;    /* no entry up to synced_index has a later stamp */
    /* When this process created the last file, in microseconds since boot. 0: the next entry begins
     * a new file. */
    uint64_t created_us;
    uint64_t failing_since_us; /* in microseconds since boot; 0: the last write has succeeded */
};

/* The catalog entries of the readers, as far as this node has applied them (demand.c). */
struct archive_demand {
    struct reader_entry reader_entries[ARCHIVE_KIND_COUNT]; /* all zero: there is none */
    uint64_t submitted_us[ARCHIVE_KIND_COUNT];              /* in microseconds since boot */
    /* The state of shard 0 that `reader_entries` include, and one that they will include next. */
    struct archive_records_state {
        uint64_t index, watermark_us;
        bool has_caught_up;
    } known, next;
    bool had_files;   /* at the start */
    uint64_t wall_us; /* of the last turn; before the first one, the time of the log */
    /* The first turn after the last leap of the wall clock; all zero: its grace period is over. */
    struct turn_time leap;
    bool has_grace; /* of this node or of the cluster: no file expires, and no reader is closed */
};

struct archive_writer {
    struct archive_write_job write;
    bool is_busy;
    uint32_t shard;      /* the last one that was written */
    uint64_t size;       /* bytes that the job appends */
    uint64_t stalled_us; /* while is_busy: from this time on, the job counts as stalled */
    /* No job begins before retry_us, and no shortage counts before measured_us. These times are in
     * microseconds since boot. */
    uint64_t retry_us, measured_us;
    bool found_full_disk; /* in the last job */
};

struct archive_counters {
    uint64_t bytes_written, errors, gaps, files_dropped;
};

struct archive {
    struct archive_options options;
    char *dir;
    uint64_t keep_us;
    uint64_t progress;
    struct archive_demand demand;
    struct archive_writer writer;
    struct archive_counters counters;
    struct list orphans; /* readers that were freed while a helper thread uses them */
    struct list parked;  /* streams (archive_stream_park), the oldest first */
    size_t parked_count;
    struct rpc_sessions *sessions; /* remote.h */
    uint64_t remote_due_us; /* A remote reader continues at this time since boot; 0: none waits. */
    struct archive_shard *shards;
    uint32_t found_count; /* No later shard had files at the start. */
};

/* ---- demand.c ---- */
void archive_open_demand(struct archive *archive);
bool archive_has_reader(const struct archive *archive, enum archive_kind kind);
/* These examine a ROWS entry: whether it has a C row, and whether it may change a key. */
bool archive_entry_has_stream(const struct entry *entry);
bool archive_entry_has_changes(const struct entry *entry);

/* ---- reader.c ---- */
struct archive_reader;
bool archive_reader_is_in_files(const struct archive_reader *reader);
/* After ARCHIVE_END: returns a time up to which the shard has no further entry. */
uint64_t archive_reader_watermark_us(const struct archive_reader *reader);
void archive_reader_forget_end(struct archive_reader *reader); /* see remote_reader_forget_end */
size_t archive_reader_loaded_size(const struct archive_reader *reader); /* bytes, at most */
void archive_free_orphaned_readers(struct archive *archive);

/* ---- stream.c ---- */
/* Frees the streams that were parked before this time, in microseconds since boot, and the older
 * ones of those that exceed the limits. O(parked streams * shards). */
void archive_free_parked_streams(struct archive *archive, uint64_t before_us);

/* ---- writer.c ---- */
void archive_continue_writing(struct archive *archive, struct archive_space space);
void archive_turn_on(struct archive_shard *as);
void archive_turn_off(struct archive_shard *as);
/* Returns whether the log is compacted without regard to the archive, because its disk fails. */
bool archive_is_failing(const struct archive *archive, const struct archive_shard *as);
