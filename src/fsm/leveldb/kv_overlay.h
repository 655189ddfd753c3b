/* Two databases that look like one: a damaged *base*, which is only read, and an *overlay*, which
 * receives all writes. FORMAT.md describes the rows of the overlay.
 *
 * LevelDB accepts no more writes when it has failed to merge a damaged table, and it tries the same
 * merge again after each opening. The table cannot be dropped, because its keys would disappear, or
 * older values would return. So the base stays as it is, and a read that needs its damaged block
 * continues to fail. */
#pragma once

#include "fsm/leveldb/kv.h"

#define KV_OVERLAY_DIR "overlay" /* in the directory of the base */

/* Returns the combined database. Takes both databases, and closes them when it is closed. */
struct kv *kv_overlay_new(struct kv *base, struct kv *overlay);
