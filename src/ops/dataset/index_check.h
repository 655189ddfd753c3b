/* Checks that the X rows of a shard are those of its keys (L17). The same pass compares the owned
 * keys with their owners (owner_check.h). */
#pragma once

#include "base/codec/row_source.h"

/* Returns false, and appends one line to `problem`, if an index lacks a row, has another payload,
 * or has a row that belongs to no key. The same if the source fails, a covered key is damaged, or
 * an owned key and its owner disagree. An index that is being filled may lack rows. Foreign rows,
 * and those of dropped indexes, are left out. Blocks. Reads each covered key and each X row once;
 * only for indexes that are being filled, and to describe a problem, it looks up single rows. */
MUST_USE bool index_check_shard(struct row_source *source, uint32_t shard, struct buf *problem);
