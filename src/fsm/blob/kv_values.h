/* A database that keeps large values out of another database.
 *
 * LevelDB writes each value to its log, to a table, and again whenever it merges tables. This
 * database appends large values to blob files instead, and stores only pointers in LevelDB. So a
 * large value is written once, and once more if it outlives most values of its file.
 *
 *      write:  values -> blob file -> sync -> LevelDB batch with the pointers -> sync
 *
 * A pointer is never durable before its value (L2). The callers see only complete values, so they
 * need not know that blob files exist. */
#pragma once

#include "base/os/disk.h"
#include "fsm/leveldb/kv.h"

/* 0: the default */
struct kv_values_options {
    size_t value_size_min; /* smaller values stay in the other database; at least KV_HEAD_SIZE */
    uint64_t file_size;    /* size at which the next file begins */
    size_t block_size;     /* bytes that are written at once */
    /* Of all databases together, because all blob files are open. A database that would soon have
     * more than its share gets larger ones. Files of 2 GB do not grow any more. */
    uint32_t files_max;
    uint32_t database_count; /* number of databases that share the disk; the default is 1 */
    /* Clients must not know this number. Otherwise they could have stored values that look like
     * pointers before the database got blob files. */
    uint64_t seed;
    uint64_t positions_size_max; /* see kv_values_set_positions_size_max */
};

/* Returns an environment whose databases store small values and pointers in databases of `inner`,
 * and blob files in the same directories. `disk` and `inner` must outlive the result. options may
 * be NULL. */
struct kv_env *kv_values_new(struct disk *disk, struct kv_env *inner,
                             const struct kv_values_options *options);

/* Replaces options.database_count, also for the open databases. REQUIRES: count > 0. */
void kv_values_set_database_count(struct kv_env *env, uint32_t count);

/* Sets how much memory all databases together may use to remember the positions of large values
 * (value_positions.h). This makes reads much cheaper, but is useful only if the data are larger
 * than the memory. 0, which is the default: none. */
void kv_values_set_positions_size_max(struct kv_env *env, uint64_t size_max);
uint64_t kv_values_positions_memory(struct kv_env *env);
void kv_values_free(struct kv_env *env); /* frees no databases; none is open; NULL is legal */
