/* Compresses the strings of RDB files with LZF. rdb.c describes the format, and reads it. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

/* Appends the text as a compressed string. Returns false and appends nothing if the text is short,
 * or if compression would save less than an eighth. */
MUST_USE bool rdb_put_compressed(struct buf *out, struct bytes text);
