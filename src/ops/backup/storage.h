/* Where the files of a backup are kept: in a directory, or in a bucket (utils/admin/s3/). A file is
 * only read or replaced as a whole. All operations block. */
#pragma once

#include "base/os/disk.h"

/* Each operation has the meaning of the function or operation with its name in base/os/disk.h. */
struct backup_storage_ops {
    enum disk_err (*read_file)(void *context, const char *path, struct buf *out);
    enum disk_err (*replace_file)(void *context, const char *dir, const char *path,
                                  struct bytes content);
    enum disk_err (*create_dir)(void *context, const char *path); /* disk_make_dir */
    enum disk_err (*list_dir)(void *context, const char *path,
                              struct buf *names); /* in any order */
    enum disk_err (*remove)(void *context, const char *path);
    const char *(*reason)(void *context); /* of the last error; valid until the next operation */
    bool may_act_late; /* An operation may take effect after its failure, or after its process has
                          ended. */
};

struct backup_storage {
    const struct backup_storage_ops *ops;
    void *context; /* borrowed */
};

struct backup_storage backup_storage_of_disk(struct disk *disk);

static inline const char *backup_storage_reason(struct backup_storage storage)
{
    return storage.ops->reason(storage.context);
}
