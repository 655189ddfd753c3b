#include "base/util/version.h"

#include <inttypes.h>

#include "base/util/assert.h"

void version_explain_other_format(struct buf *error, uint64_t found, uint64_t own)
{
    ASSERT(found != own);
    buf_printf(error, "format %" PRIu64 " is %s than format %" PRIu64 " of this program. Use %s",
               found, found > own ? "newer" : "older", own,
               found > own ? "a newer release" : "the release that has this format");
}

void version_explain_other_version(struct buf *error, uint16_t found)
{
    ASSERT(found < VERSION_OLDEST || found > VERSION_NEWEST);
    if (found > VERSION_NEWEST)
        buf_printf(error,
                   "the cluster requires version " VERSION_FORMAT ", but this program knows "
                   "only " VERSION_FORMAT ". Use a newer release",
                   VERSION_PARTS(found), VERSION_PARTS(VERSION_NEWEST));
    else
        buf_printf(error,
                   "the cluster has version " VERSION_FORMAT ", but this program needs at "
                   "least " VERSION_FORMAT ". Use the release that has this version",
                   VERSION_PARTS(found), VERSION_PARTS(VERSION_OLDEST));
}
