/* Implements kv_ops.vacuum for LevelDB: finds the key ranges with many dead rows, and compacts
 * them. LevelDB itself merges a delete with the deleted row only after enough further writes. */
#pragma once

#include "fsm/leveldb/kv.h"

/* What a vacuum needs from LevelDB, besides the functions of `kv`. */
struct leveldb_tables_ops {
    /* Appends the property of leveldb_tables.h, and a 0 byte. */
    void (*list)(struct kv *kv, struct buf *out);
    /* Returns the bytes of the range in all tables. */
    uint64_t (*size)(struct kv *kv, struct bytes first, struct bytes last);
    /* Returns whether the directory has tables that are not in the list. */
    bool (*has_obsolete)(struct kv *kv);
    void (*compact)(struct kv *kv, struct bytes first, struct bytes last);
};

enum kv_err leveldb_vacuum_step(struct kv *kv, const struct leveldb_tables_ops *tables,
                                struct kv_vacuum *vacuum, struct buf *error);
