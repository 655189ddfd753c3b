/* The blob files of a generation: which exist, and which may be deleted.
 *
 * One thread at a time adds, fills and retires files. Meanwhile other threads may read values and
 * hold pins. A pin stands for a state of LevelDB whose pointers somebody may still follow. A
 * retired file has no value that the newest state needs, but an older state may need it. So the
 * file is deleted only when no pin is older than its retirement. */
#pragma once

#include <pthread.h>

#include "base/util/list.h"
#include "fsm/blob/value_block.h"

struct blob_file {
    uint32_t number;
    struct disk_file *handle; /* NULL: a leftover of an earlier process, which is only deleted */
    uint64_t size;            /* bytes of complete blocks that LevelDB knows */
    uint64_t count;           /* number of values in these blocks */
    /* The number of changes when value_reclaim.c last examined the file, and how many of them were
     * deletes. */
    uint64_t checked_at;
    uint64_t deleted_at;
    /* The file would be rewritten if there were less free disk space (value_reclaim.c). */
    bool is_spared;
    bool was_surplus; /* Merging the file has begun once, and is not tried again. */
    /* A vacuum waits for the examination of the file, which is rewritten if this percentage of it
     * is dead. 0: no vacuum waits. */
    uint8_t vacuum_percent;
    uint64_t retired_at; /* the epoch in which the file was retired; 0: in use */
};

struct value_pin {
    struct list node;
    uint64_t epoch;
};

struct blob_files {
    struct disk *disk;
    char *dir;
    uint32_t last_number; /* the highest number that was ever used */
    pthread_mutex_t lock; /* protects the following fields */
    struct blob_file *files;
    size_t count;
    size_t capacity;
    uint64_t epoch;   /* increases when a file is retired */
    struct list pins; /* in the order of their epochs */
};

void blob_files_init(struct blob_files *files, struct disk *disk, const char *dir);
void blob_files_fini(struct blob_files *files); /* REQUIRES: no pins are left */

bool blob_files_number_is_valid(uint32_t number);

/* Opens an existing file. Returns KV_DAMAGED if it is missing or shorter than `size`. */
enum kv_err blob_files_open(struct blob_files *files, uint32_t number, uint64_t size,
                            uint64_t count, struct buf *error);
/* Retires the files in the directory that were not opened, because no pointer refers to them. */
enum kv_err blob_files_retire_leftovers(struct blob_files *files, struct buf *error);
/* Creates the next file. Its name is not durable yet. */
enum kv_err blob_files_create(struct blob_files *files, struct blob_file **out, struct buf *error);

/* Gives the directory `dir` a hard link to each file that has a V row, or else a copy. The names
 * are not synced. REQUIRES: as for blob_files_find. */
enum kv_err blob_files_clone(const struct blob_files *files, const char *dir, struct buf *error);

/* Returns the file with this number, in use or retired, or NULL. The pointer is valid until a file
 * is created or deleted. REQUIRES: the caller is the thread that changes the files. */
struct blob_file *blob_files_find(struct blob_files *files, uint32_t number);
/* Returns the newest file, or NULL if no file is in use. REQUIRES: as for blob_files_find. */
struct blob_file *blob_files_last(struct blob_files *files);
/* Makes the values up to `size` readable. */
void blob_files_set_size(struct blob_files *files, struct blob_file *file, uint64_t size,
                         uint64_t count);

/* Reads a value and verifies its checksum. Any thread may call this function while it holds a pin
 * that is older than the place. Returns KV_DAMAGED if the file does not contain the value. */
enum kv_err blob_files_read(struct blob_files *files, const struct value_place *place,
                            struct buf *out, struct buf *error);

/* The bytes after the last value of a reader. All zero is valid; the owner frees `bytes`. */
struct read_ahead {
    uint32_t file;
    uint64_t run_begin, run_end; /* offsets of the values that were read one after the other */
    uint64_t offset;             /* of `bytes` */
    struct buf bytes;
};

/* Like blob_files_read, but values that follow each other in their file, such as the chunks of a
 * long string, share their reads. At most as many bytes are read in vain as were used. */
enum kv_err blob_files_read_next(struct blob_files *files, const struct value_place *place,
                                 struct read_ahead *ahead, struct buf *out, struct buf *error);

/* Reads a value from the page cache, like kv_ops.get_now. The caller needs no pin: if the file is
 * retired, the result is KV_NOW_UNKNOWN. */
MUST_USE enum kv_now blob_files_read_now(struct blob_files *files, const struct value_place *place,
                                         struct buf *out);

void blob_files_pin(struct blob_files *files, struct value_pin *pin);
void blob_files_unpin(struct blob_files *files, struct value_pin *pin);

/* REQUIRES: a durable batch has removed the last pointer to the file. */
void blob_files_retire(struct blob_files *files, struct blob_file *file);
/* Deletes the retired files that no pin needs. If deleting fails, the next start tries again.
 * Returns true if retired files are left. */
bool blob_files_delete_retired(struct blob_files *files);
/* Deletes all blob files in a directory, of which none is open. */
enum kv_err blob_files_destroy(struct disk *disk, const char *dir, struct buf *error);

uint64_t blob_files_total_size(struct blob_files *files); /* bytes of all files */
/* Returns the number of values in all files, dead or not. REQUIRES: as for blob_files_find. */
uint64_t blob_files_total_count(const struct blob_files *files);

/* Converts the error of a disk, and appends a text that names the directory. */
enum kv_err blob_files_report(const struct blob_files *files, enum disk_err err, const char *action,
                              struct buf *error);
