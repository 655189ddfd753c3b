/* A file system in memory, for tests and simulators. It records what was synced. A simulated crash
 * removes unsynced data completely, partly, or in the middle of a write.
 *
 * The content and size of a file are durable after a sync of the file. The change of a name
 * (create, link, rename, remove, make_dir) is durable after sync_dir of its directory. Without
 * sync_dir, even a synced file can lose its name: POSIX allows this, although ext4 would keep the
 * name. A rename is atomic. If a directory loses its name, all files in it are lost.
 *
 * Only one thread may use the disk at a time. The directory of a path is the part before its last
 * slash, and need not exist. `remove` also removes an empty directory. list_dir hides the names
 * that begin with a dot, which belong to other simulated parts.
 *
 * The process aborts if the key of an encrypted file (base/encryption/FORMAT.md) ever produces two
 * different bytes at one offset. */
#pragma once

#include "base/util/prng.h"
#include "base/os/disk.h"

struct disk *sim_disk_new(void);
void sim_disk_free(struct disk *disk); /* all handles must be closed; NULL is legal */

/* Returns an independent disk with the present content, all of it durable, and without faults. */
struct disk *sim_disk_copy(const struct disk *disk);

/* ---- crashes ---- */

enum sim_crash {
    SIM_CRASH_LOSE, /* all unsynced changes are lost */
    SIM_CRASH_KEEP, /* all unsynced changes survive */
    SIM_CRASH_TEAR, /* random unsynced sectors and directory changes survive */
    SIM_CRASH_DRAW, /* one of the above, drawn for each file and for the names */
    /* Only the process dies. The page cache survives, but its unsynced data does not become
     * durable: a later crash can still remove it. */
    SIM_CRASH_KILL,
};

enum { SIM_SECTOR_SIZE = 512 };

/* Simulates a crash and a restart. All calls on open files then return DISK_IO. Faults and the
 * power limit are cleared. Flipped bits and the capacity remain. */
void sim_disk_crash(struct disk *disk, struct prng *prng, enum sim_crash how);

/* Returns the number of steps so far. Each call that changes the disk is a step, even if it fails:
 * open that creates a file, write, sync, allocate, link, rename, remove, make_dir, sync_dir. */
uint64_t sim_disk_steps(const struct disk *disk);

/* Cuts the power after this many further steps. All later calls fail with DISK_IO and change
 * nothing, except that the first failed write stores the beginning of its data. UINT64_MAX: no
 * limit. */
void sim_disk_cut_power_after(struct disk *disk, uint64_t steps);

/* ---- faults ---- */

enum sim_fault {
    SIM_FAULT_NONE,
    SIM_FAULT_WRITE_IO,   /* half of the bytes are written, then DISK_IO */
    SIM_FAULT_WRITE_FULL, /* half of the bytes are written, then DISK_FULL */
    SIM_FAULT_SYNC_IO,    /* nothing becomes durable */
    SIM_FAULT_READ_IO,
    SIM_FAULT_OPEN_IO, /* opening an existing file */
    SIM_FAULT_SIZE_IO, /* reading the size of an open file */
    SIM_FAULT_ALLOCATE_FULL,
    SIM_FAULT_RENAME_FULL,
    SIM_FAULT_STEP_IO, /* any step fails with DISK_IO; a write stores half of its bytes */
};

/* Sets a fault. The next call that it affects fails; with `always`, all such calls fail until
 * SIM_FAULT_NONE is set. */
void sim_disk_fail(struct disk *disk, enum sim_fault fault, bool always);

/* Sets a fault for one call, after `calls` calls of that kind have succeeded. */
void sim_disk_fail_later(struct disk *disk, enum sim_fault fault, uint64_t calls);

/* From now on, the disk is like a file system without hard links, also after a crash. */
void sim_disk_refuse_links(struct disk *disk);

/* Limits the total size of all files; one with several names counts once. Initially there is no
 * limit. */
void sim_disk_set_capacity(struct disk *disk, uint64_t bytes);
uint64_t sim_disk_used(const struct disk *disk);

/* Flips bits of a stored byte, durably. Returns false if the file does not exist or is shorter. */
bool sim_disk_flip_bits(struct disk *disk, const char *path, uint64_t offset, uint8_t flip);

/* ---- looking ---- */

struct sim_disk_counts {
    uint64_t reads;
    uint64_t writes;
    uint64_t write_backs;
    uint64_t syncs;
    uint64_t dir_syncs;
    uint64_t bytes_written;
};
struct sim_disk_counts sim_disk_counts(const struct disk *disk);

/* Returns whether the name is durable: its directory was synced after the last change of the name,
 * so no crash can remove the name or restore the old file. Returns false if the name does not
 * exist. */
bool sim_disk_name_is_synced(const struct disk *disk, const char *path);

bool sim_disk_exists(const struct disk *disk, const char *path);

/* Returns the current content of a file, borrowed until the next call. The result is empty if the
 * file does not exist. */
struct bytes sim_disk_content(const struct disk *disk, const char *path);
