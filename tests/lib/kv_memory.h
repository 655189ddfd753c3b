/* Implements fsm/leveldb/kv.h in memory, for simulators and tests. Only durable batches survive a
 * simulated crash, and writes fail in the same ways as in LevelDB.
 *
 * After a failed write, a handle still returns OK, but its later batches are lost when the database
 * is opened again. LevelDB behaves in the same way, so a store must reopen the database after an
 * error (L2).
 *
 * A clone has the rows that the next process would find. The faults of writes fail it, too.
 *
 * Only one thread may use the database at a time. A write invalidates iterators, but not
 * snapshots. */
#pragma once

#include "base/os/disk.h"
#include "fsm/leveldb/kv.h"

struct kv_env *kv_memory_new(void);

/* Like kv_memory_new, but each database has a directory and a file CURRENT on a simulated disk. As
 * in LevelDB, opening a database replaces PATH/CURRENT by a rename that is not synced, and a write
 * syncs the directory. A database whose CURRENT is lost does not exist any more. The disk must
 * outlive the result. */
struct kv_env *kv_memory_new_on(struct disk *disk);

void kv_memory_free(struct kv_env *env); /* frees databases; no handle is open */

/* Returns an independent copy with the databases that the next process would find, without disk and
 * faults. */
struct kv_env *kv_memory_copy(const struct kv_env *env);
/* The same on a copy of its disk (sim_disk_copy). */
struct kv_env *kv_memory_copy_on(const struct kv_env *env, struct disk *disk);

/* Simulates a power cut. Calls on open handles fail with KV_IO, but the handles must still be
 * closed. The next process can open the databases. All faults are cleared. If there is a simulated
 * disk, call sim_disk_crash first. A batch that was only in the page cache when the database was
 * opened is lost, unless the CURRENT of that opening has survived. */
void kv_memory_crash(struct kv_env *env);

/* Simulates the death of the process. Unlike after a power cut, the next process finds the content
 * of the page cache. */
void kv_memory_kill(struct kv_env *env);

enum kv_memory_fault {
    KV_MEMORY_FAULT_NONE,
    KV_MEMORY_FAULT_WRITE_IO,        /* the batch is not durable */
    KV_MEMORY_FAULT_WRITE_IO_KEPT,   /* KV_IO, but the batch is durable */
    KV_MEMORY_FAULT_WRITE_IO_CACHED, /* KV_IO, and the batch is only in the page cache */
    KV_MEMORY_FAULT_WRITE_FULL,      /* KV_FULL, and the batch is not durable */
    KV_MEMORY_FAULT_READ_IO,         /* reads by key and by iterators fail */
    KV_MEMORY_FAULT_READ_DAMAGED,
    KV_MEMORY_FAULT_OPEN_IO,
    KV_MEMORY_FAULT_OPEN_FULL,
    KV_MEMORY_FAULT_POWER, /* all calls fail that open or change a database */
    /* One more batch becomes durable, but its write fails; then as POWER. */
    KV_MEMORY_FAULT_POWER_KEPT,
    /* One more batch gets into the page cache, but its write fails; then as POWER. */
    KV_MEMORY_FAULT_KILLED,
};

/* Sets a fault. The next call that it affects fails; with `always`, all such calls fail until the
 * fault KV_MEMORY_FAULT_NONE is set. */
void kv_memory_fail(struct kv_env *env, enum kv_memory_fault fault, bool always);

/* kv_memory_lose deletes the database. kv_memory_damage makes the next openings fail with
 * KV_DAMAGED. Both return false if the database does not exist. */
bool kv_memory_lose(struct kv_env *env, const char *path);
bool kv_memory_damage(struct kv_env *env, const char *path);

struct kv_memory_counts {
    uint64_t opens;
    uint64_t writes;       /* batches that became durable */
    uint64_t reads;        /* gets and seeks */
    uint64_t missed_seeks; /* of absent keys; LevelDB then passes all deleted rows that follow */
};
struct kv_memory_counts kv_memory_counts(const struct kv_env *env);

/* Returns the number of rows, durable or not, or 0 if the database does not exist. */
size_t kv_memory_rows(const struct kv_env *env, const char *path);
