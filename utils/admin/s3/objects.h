/* The objects of one bucket of S3. Each function blocks, and repeats its request after a failure
 * that may pass. A path is "s3://BUCKET/KEY". After an error, `reason` has its text. */
#pragma once

#include "../tool.h"
#include "account.h"
#include "base/os/disk.h"
#include "fetch.h"

#define S3_SCHEME "s3://"

/* Set the first two fields, zero the others, and call account_init. */
struct objects {
    const struct tool *tool; /* for notes */
    long timeout_s; /* of one attempt without progress; the attempts take four times this */
    struct account account;
    uint64_t credentials_us; /* when they were found, in microseconds since boot; 0: never */
    bool has_contact;        /* Until then, the endpoint is probably wrong, so failures end soon. */
    struct fetch fetch;      /* has the content and the ETag of the last object */
    struct buf reason;
};

void objects_fini(struct objects *objects);

MUST_USE enum disk_err objects_get(struct objects *objects, const char *path);
/* Writes the object if it has this ETag, or with "" if it does not exist. Otherwise returns
 * DISK_EXISTS, unless it has this content already. */
MUST_USE enum disk_err objects_put(struct objects *objects, const char *path, struct bytes content,
                                   const char *etag);
enum disk_err objects_delete(struct objects *objects, const char *path);
/* Appends each name between "PATH/" and the next slash, with a 0 byte. */
MUST_USE enum disk_err objects_list(struct objects *objects, const char *path, struct buf *names);
