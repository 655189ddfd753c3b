/* The names and the bytes of the files of the archive (FORMAT.md), and the function that reads a
 * file. These functions share no state, so helper threads call them. Read bytes are verified
 * (L11). */
#pragma once

#include "base/codec/entry.h"
#include "base/os/disk.h"

enum {
    ARCHIVE_FORMAT = 1,
    ARCHIVE_HEADER_SIZE = 48,
    ARCHIVE_HEAD_SIZE = 21, /* the part of a record before its payload */
};

/* What identifies a file. The header has all of it. */
struct archive_file_id {
    uint64_t cluster_id;
    uint32_t shard;
    uint64_t first_index; /* at least 1 */
    uint64_t after_us;    /* no entry before first_index has a later stamp */
};

/* Appends dir/name and a terminating 0. */
void archive_append_path(struct buf *out, const char *dir, const struct archive_file_id *id);
/* Returns false if this is not the name of a file of the archive. */
MUST_USE bool archive_parse_name(const char *name, struct archive_file_id *id);

void archive_append_header(struct buf *out, const struct archive_file_id *id);
/* Appends the head of the record of this entry. The payload of the entry follows it in the file. */
void archive_append_head(struct buf *out, const struct archive_file_id *id,
                         const struct entry *entry);

/* A place between two records of a file. */
struct archive_place {
    uint64_t offset; /* 0: before the header */
    uint64_t index;  /* of the record at this place */
};

/* Which entries to read. */
struct archive_range {
    uint64_t first_index, last_index;
    bool is_by_time; /* only ROWS entries with a stamp above after_us */
    uint64_t after_us;
    size_t size_max; /* reading ends when the entries need at least this much memory */
};

enum archive_read_result {
    ARCHIVE_READ_OK = 0,  /* last_index or size_max was reached */
    ARCHIVE_READ_END,     /* the file ends before a further complete record */
    ARCHIVE_READ_DAMAGED, /* or the file has another format: see archive_read_format */
    ARCHIVE_READ_FAILED,  /* the disk has returned an error */
};

/* Reads the file from *place on, which it moves past the valid records. Appends a `struct entry *`
 * to `entries` for each record in the range, whatever the result is. The caller owns these entries.
 * Blocks. */
MUST_USE enum archive_read_result archive_read_file(struct disk_file *file,
                                                    const struct archive_file_id *id,
                                                    const struct archive_range *range,
                                                    struct archive_place *place,
                                                    struct buf *entries);

/* Returns the format that the header of the file names; 0: there is no such header. Blocks. */
uint32_t archive_read_format(struct disk_file *file);

/* For a buffer of `struct entry *`. archive_release_entries releases those from `first` on, and
 * empties the buffer. */
static inline size_t archive_entry_count(const struct buf *entries)
{
    return entries->size / sizeof(struct entry *);
}
struct entry *archive_entry_at(const struct buf *entries, size_t position);
void archive_push_entry(struct buf *entries, struct entry *entry);
void archive_release_entries(struct buf *entries, size_t first);
