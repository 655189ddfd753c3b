/* Makes the catalog entry of a function library outside of a request. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

/* Runs the code of the library once, and appends the name and the data of its catalog entry
 * (commands/lua/library.h). Returns false and appends the reason to `error` if the code is invalid,
 * or does not end. */
MUST_USE bool library_entry_make(struct bytes code, struct buf *name, struct buf *data,
                                 struct buf *error);
