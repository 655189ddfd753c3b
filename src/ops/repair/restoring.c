#include "ops/repair/restoring.h"

#include "ops/repair/files.h"

bool restoring_check_is_finished(struct disk *disk, const char *dir, struct buf *error)
{
    bool is_begun;
    if (!repair_find_name(disk, dir, RESTORING_FILE, &is_begun, error))
        return false;
    if (is_begun)
        buf_printf(error,
                   "%s: quoin-admin restore has failed or was interrupted; run it again. To give "
                   "up the restore, delete %s/" RESTORING_FILE,
                   dir, dir);
    return !is_begun;
}
