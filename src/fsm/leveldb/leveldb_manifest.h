/* Takes back a change of LevelDB's MANIFEST that a power cut has interrupted, and compares the
 * MANIFEST with the files of its directory.
 *
 * The MANIFEST has the format of a log (leveldb_log.h). Each batch is a change: it adds tables,
 * removes tables, or names the oldest log that is still needed. LevelDB appends a change, syncs the
 * directory and the MANIFEST, and only then deletes the files that the change replaces. After a
 * power cut in between, the change may be torn. Or it is complete, but the name of a new table is
 * lost. LevelDB refuses to open in both cases.
 *
 * An earlier state is as good as the newest one if all its tables and its log still exist: then no
 * row is lost. If a synced change is damaged, or its table is lost, the replaced files are deleted
 * already, and no such state exists. So the files decide, and not bytes that follow an invalid
 * record, which a client could forge in a key.
 *
 *   change := field*                                          all numbers are varints
 *   field  := 1 text | 2 log_number | 3 number | 4 number | 9 number
 *           | 5 level text | 6 level removed_table | 7 level added_table size text text
 *   text   := size byte{size} */
#pragma once

#include "base/os/disk.h"

/* Returns the size of the longest beginning of the MANIFEST for which all files exist, or 0 if
 * there is none. `names` lists the directory, as disk_ops.list_dir does. O(size * log(names)). */
size_t leveldb_manifest_find_usable_size(struct bytes content, const struct buf *names);

/* Cuts the MANIFEST in dir to that size, and syncs it. Returns true if it has cut the file, and
 * appends this to note. Blocks. REQUIRES: no other process has the database open. */
MUST_USE bool leveldb_manifest_cut_unusable_end(struct disk *disk, const char *dir,
                                                struct buf *note);

/* LevelDB takes a record with a damaged size for the torn end of its file, and ignores it. It then
 * deletes the tables that the MANIFEST no longer names. A later log may have the right applied
 * index, so that no other check notices the loss. So this function returns false, and appends the
 * reason to `error`, if a log that the MANIFEST needs is missing or incomplete, although a later
 * one exists, or if the MANIFEST is invalid before it names a log. A power cut leaves no such
 * state. Blocks. */
MUST_USE bool leveldb_manifest_check_logs(struct disk *disk, const char *dir, struct buf *error);

bool leveldb_is_table_name(const char *name);

/* Appends the names of the tables and logs that the MANIFEST needs to `needed`, in the form of
 * `names`. Returns false if the MANIFEST has an invalid record, or needs a file that `names`
 * lacks. */
MUST_USE bool leveldb_manifest_list_needed_files(struct bytes content, const struct buf *names,
                                                 struct buf *needed);

/* An *orphan* is a table that the MANIFEST does not need. A compaction is writing it, or has
 * failed, or has replaced it while a reader used it; after an error, LevelDB deletes no file any
 * more.
 *
 * Returns the bytes of the orphans in dir, and deletes them if `deletes` is true. Returns 0 if the
 * MANIFEST has an invalid record, or needs a missing file. Blocks. REQUIRES for `deletes`: the
 * database is closed. */
uint64_t leveldb_manifest_find_orphans(struct disk *disk, const char *dir, bool deletes);
