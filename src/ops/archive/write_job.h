/* The job that changes the files of the archive. It deletes files, and then appends entries to one
 * file and syncs it. Only one such job runs at a time. */
#pragma once

#include "base/os/worker.h"
#include "ops/archive/format.h"

/* The submitter fills in the fields up to `entries`, and `job.done`. */
struct archive_write_job {
    struct job job;
    struct disk *disk;
    const char *dir;
    struct buf obsolete; /* the paths of the files to delete, each with a terminating 0 */
    struct archive_file_id id;
    uint64_t offset;    /* the size of the file; 0: the job creates it */
    struct buf entries; /* `struct entry *`, with a reference each; none: the job only deletes */
    /* The results. After an error, the file may have any part of the entries. */
    enum disk_err err;
    int error_number;
};

job_fn archive_write_job_run;
