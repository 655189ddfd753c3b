/* The journal is all that a volatile log stores: the epoch, the terms and votes, and the few
 * entries that must outlast a restart of all members. These are no-ops, member lists, and entries
 * with *lasting* rows, such as users, without their other rows. Numbered anew, they form a Raft log
 * of their own, with which each start begins. raft/EPOCHS.md has the argument, and FORMAT.md the
 * file.
 *
 * Only journal_write may run on another thread than the loop. */
#pragma once

#include "base/os/disk.h"
#include "raft/wal/wal.h"

#define JOURNAL_NAME "quoin.journal" /* the directory of its two copies */

enum { JOURNAL_FIRST_EPOCH = 1 };

struct journal_options {
    struct disk *disk;
    const char *dir; /* the data directory */
    uint64_t store_id;
    uint32_t group_count;
    bool was_begun; /* An earlier start has stored a journal, so a missing one is WAL_GONE. */
    bool (*is_lasting)(struct bytes row_key);
};

/* The fold of the first `index` entries of a group, which are committed. */
struct journal_base {
    uint64_t index, term, stamp_us;
    struct buf lineage;
    struct buf members; /* empty: those with which the group was founded */
    struct buf rows;    /* puts */
};

/* For tools that need a durable log: if the data directory has a journal, returns true, and says so
 * in `error`. Blocks. */
bool journal_report_presence(struct disk *disk, const char *dir, struct buf *error);

/* Reads the journal, or begins an empty one. Blocks, and writes nothing. After an error, `error`
 * names the file, and *out is NULL. */
MUST_USE enum wal_err journal_open(struct journal **out, const struct journal_options *options,
                                   struct buf *error);
void journal_free(struct journal *journal); /* NULL is legal */

uint64_t journal_epoch(const struct journal *journal);
/* The next write stores the epoch. REQUIRES: it is higher than the present one. */
void journal_set_epoch(struct journal *journal, uint64_t epoch);

/* The rows with which the store of the group begins. Valid until the log changes. */
const struct journal_base *journal_base(const struct journal *journal, uint32_t group);

/* ---- for raft/wal/. Indexes are those of the running log. ---- */

/* Fills the empty state with the log of the journal. REQUIRES: nothing was put since the opening.
 */
void journal_recover(const struct journal *journal, uint32_t group, struct wal_group_state *out);

void journal_put_hard_state(struct journal *journal, uint32_t group, struct wal_hard_state hard);
/* The entry replaces all from its index on. O(its M rows). */
void journal_put_entry(struct journal *journal, uint32_t group, const struct entry *entry);
/* Folds the entries up to this committed index into the base. */
void journal_fold(struct journal *journal, uint32_t group, uint64_t index);

/* Appends the position of the base, which a snapshot must bring along. */
void journal_append_position(const struct journal *journal, uint32_t group, struct buf *out);
bool journal_position_is_valid(struct bytes position);
/* Keeps the position and the lasting rows of a received snapshot. They replace the log of the group
 * if journal_reset follows. */
void journal_stage_snapshot(struct journal *journal, uint32_t group, struct bytes position,
                            struct bytes rows);
void journal_reset(struct journal *journal, uint32_t group, uint64_t term, struct bytes members);

/* Returns whether journal_encode has something new to store. */
bool journal_has_changes(const struct journal *journal);
/* Prepares the changes for journal_write. O(whole journal) if there are any. */
void journal_encode(struct journal *journal);
/* Writes and syncs what was encoded, if anything. Blocks. After DISK_FULL, the call may be
 * repeated. After any error, `error` has one line. */
MUST_USE enum disk_err journal_write(struct journal *journal, struct buf *error);
