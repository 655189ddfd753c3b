#include "commands.h"

#include <unistd.h>

#include "base/os/disk_read_only.h"
#include "base/os/path.h"
#include "base/util/mem.h"
#include "raft/membership/identity.h"

static bool is_data_directory(const char *dir)
{
    char *path = path_new(dir, IDENTITY_FILE);
    bool has_identity = access(path, F_OK) == 0;
    mem_free(path);
    return has_identity;
}

enum backup_err read_complete_manifest(const char *dir, struct backup_manifest *out,
                                       struct buf *error)
{
    enum backup_err err = backup_manifest_read(disk_read_only(), dir, out, error);
    if (err == BACKUP_ABSENT && is_data_directory(dir))
        buf_printf(error,
                   "; this is the data directory of a server, and not a backup. To check it, run "
                   "quoin-admin inspect %s",
                   dir);
    if (err != BACKUP_OK || out->chain_count > 0)
        return err;
    buf_printf(error, "%s: the first backup has not been completed", dir);
    return BACKUP_ABSENT;
}
