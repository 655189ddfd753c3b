/* Ensures that only one process uses a data directory: flock on DIR/LOCK. The file also contains
 * the process id of the holder. The kernel releases the lock when the holder ends, for any
 * reason. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum lock_err {
    LOCK_OK = 0,
    LOCK_HELD, /* another process holds the lock; the error text has its id */
    LOCK_IO,   /* the file cannot be created or locked; the error text has the reason */
};

struct lock;

/* Takes the lock of an existing directory. Sets *out on LOCK_OK; otherwise appends one line,
 * without a line end, to error. Waits up to 100 ms for a holder that is exiting. */
MUST_USE enum lock_err lock_acquire(const char *dir, struct lock **out, struct buf *error);

void lock_release(struct lock *lock); /* leaves an empty file; NULL is legal */
