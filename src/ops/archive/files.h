/* The list of the files of one shard, in memory. It changes no file. */
#pragma once

#include "ops/archive/format.h"

struct archive_file {
    struct archive_file_id id;
    uint64_t size; /* bytes */
};

/* A zeroed struct is an empty list. The files are ordered by their first index. */
struct archive_files {
    struct archive_file *at;
    size_t count, capacity;
    uint64_t size; /* bytes of all files */
};

void archive_files_free(struct archive_files *files);

/* REQUIRES: no file of the list has a higher first index. */
void archive_files_append(struct archive_files *files, struct archive_file file);
void archive_files_grow_last(struct archive_files *files, uint64_t size);

/* Removes a file from the list, and appends its path in `dir` to `paths`. O(files). */
void archive_files_remove(struct archive_files *files, size_t position, const char *dir,
                          struct buf *paths);

/* These return the only file in which to look for the entry with this index, or for the first entry
 * after this time. NULL: the files begin later. The result is valid until the list changes. */
const struct archive_file *archive_files_find_index(const struct archive_files *files,
                                                    uint64_t index);
const struct archive_file *archive_files_find_time(const struct archive_files *files,
                                                   uint64_t after_us);
