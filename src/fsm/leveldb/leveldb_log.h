/* Distinguishes a torn tail from damage in a LevelDB log file. LevelDB itself does not.
 *
 * With paranoid checks, LevelDB refuses a log that contains an invalid record anywhere; without
 * them, it silently drops batches from the middle. After a power cut during a flush, some file
 * systems leave zeros inside the last batch. Refusing such a log would keep a single node from
 * starting, although no confirmed write is missing.
 *
 * The write-ahead log uses the same rule. Batches are written one at a time, and each is synced
 * before the next one (L2). So if a later batch follows an invalid record, the record was synced,
 * and the file is damaged. If the invalid record is in the last batch, the batch was probably never
 * synced, and its tail is torn. If it was synced nevertheless, the applied index in LevelDB is now
 * lower than the flushed index in the write-ahead log, and the start detects the loss (L4).
 *
 *   log    := block*                       32768 bytes each, the last one shorter
 *   block  := record* zeros                zeros if fewer than 7 bytes are left
 *   record := crc:le32 size:le16 type:u8 data      crc: crc32c of type and data, masked
 *   type   := 1 a complete batch | 2 its first part | 3 a middle part | 4 its last part
 *
 * The format is described in LevelDB's doc/log_format.md. */
#pragma once

#include "base/os/disk.h"

enum leveldb_log_end {
    /* No record is invalid. The file may end inside a record, which LevelDB accepts. */
    LEVELDB_LOG_WHOLE,
    LEVELDB_LOG_TORN,    /* the last batch is invalid */
    LEVELDB_LOG_DAMAGED, /* an invalid batch is followed by later ones */
};

/* Checks the content of a log file. Sets *end to the end of the last complete batch before the
 * first invalid record. O(size). */
enum leveldb_log_end leveldb_log_check(struct bytes content, size_t *end);

/* Cuts a torn last batch off the newest log in dir that is not empty, and a torn last change off
 * the MANIFEST, and syncs them. Returns true if it has cut a file. Returns false if neither file
 * has a torn end, or if the disk fails. Appends to note what was cut or what is damaged. Blocks.
 * REQUIRES: no other process has the database open. */
MUST_USE bool leveldb_log_cut_torn_ends(struct disk *disk, const char *dir, struct buf *note);
