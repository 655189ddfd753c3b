/* A prefix in a bucket of S3, as the storage of a backup. src/ops/backup/README.md has the design.
 */
#pragma once

#include "../tool.h"
#include "ops/backup/storage.h"

struct bucket;

/* dir is "s3://BUCKET[/PREFIX]" without a final slash. Borrows it and the tool. Sends nothing. */
struct bucket *bucket_new(const struct tool *tool, const char *dir, uint64_t timeout_s);
void bucket_free(struct bucket *bucket); /* releases the lock; NULL is legal */

struct backup_storage bucket_storage(struct bucket *bucket);

/* Must succeed before anything is changed. Waits for the lease of a process that has ended without
 * releasing it. pause_s is the longest planned time without a change. On false, the storage has the
 * reason. */
MUST_USE bool bucket_lock(struct bucket *bucket, uint64_t pause_s);
