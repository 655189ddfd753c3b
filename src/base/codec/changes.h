/* The changes of a log entry as commands that Redis can execute. While the change stream is on
 * (exec/state/change_stream.h), each entry of kind ROWS has exactly one C row, directly after its
 * S rows. The C row is empty if the entry changes no key and no function library. An entry without
 * a C row is a gap in the stream. The store ignores C rows.
 *
 *   "C" -> change*
 *   change   := kind:u8 database:le16 count:le32 argument{count}       the first one is the name
 *   argument := size:u8 bytes | 0xff size:le32 bytes                 size:u8 is below 0xff
 *
 * The changes are in the order in which they were made, and those of one entry are atomic. The
 * entry that decides a transaction has its changes of all shards. The commands are deterministic,
 * and their times are absolute. fsm/store/FORMAT.md lists them. change_writer.h has the encoder.
 * All functions here may run on any thread. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum change_kind {
    CHANGE_KEY = 1,        /* NAME key ... */
    CHANGE_SUBCOMMAND = 2, /* NAME SUBCOMMAND key ... (XGROUP) */
    CHANGE_TWO_KEYS = 3,   /* RENAME key key */
    CHANGE_DATABASES = 4,  /* FLUSHDB, FLUSHALL and SWAPDB of all shards */
    CHANGE_FUNCTIONS = 5,  /* FUNCTION LOAD REPLACE code, FUNCTION DELETE name */
    /* FLUSHDB first last, FLUSHALL first last: one of several shards has deleted the keys of its
     * slots. Redis has no such command, so change_append_resp writes a script. */
    CHANGE_FLUSH_SLOTS = 6,
    CHANGE_MESSAGE = 7, /* PUBLISH or SPUBLISH channel text; only for the replicas of Redis */
};

enum {
    CHANGE_DATABASE_MAX = 16384,
    CHANGES_ROW_SIZE_MIN = 10, /* an empty C row */
    CHANGE_HEAD_SIZE = 7,
    CHANGE_LONG_ARGUMENT = 0xff,
};

/* One command. All bytes point into the C row. */
struct change {
    enum change_kind kind;
    int database; /* the database in which the command must run; 0 if that does not matter */
    uint32_t argument_count; /* includes the name; at least 1 */
    struct bytes arguments;  /* all of them, for change_next_argument */
    struct bytes name;       /* in upper case */
    int key_count;           /* 0 to 2 */
    struct bytes keys[2];
    uint16_t first_slot, last_slot; /* only for CHANGE_FLUSH_SLOTS; both are included */
};

/* Finds the value of the C row in the rows of an entry (entry_rows). Returns false if the entry has
 * none. O(number of S rows). */
MUST_USE bool changes_find(struct bytes rows, struct bytes *changes);

/* Appends a C row with this value. */
void changes_append_row(struct buf *rows, struct bytes changes);

enum changes_err {
    CHANGES_OK = 0,
    CHANGES_END, /* no more changes */
    CHANGES_BAD, /* invalid bytes (L11) */
};

/* Reads and checks the first change, and removes it from *rest. CHANGES_END and CHANGES_BAD leave
 * *rest unchanged. O(number of arguments). */
MUST_USE enum changes_err changes_next(struct bytes *rest, struct change *change);

/* Reads the first argument, and removes it from *rest, which begins as a copy of change.arguments.
 * Returns false at the end. */
bool change_next_argument(struct bytes *rest, struct bytes *argument);

/* Appends a command that Redis can execute, as an array of bulk strings. These bytes are valid as a
 * request, and as a reply in RESP2 and RESP3. They contain no SELECT.
 *
 * CHANGE_FLUSH_SLOTS becomes `EVAL script 0 name first last`. The script scans the selected
 * database (name FLUSHDB) or all of them (FLUSHALL), and deletes the keys of the slots. */
void change_append_resp(const struct change *change, struct buf *out);

/* If the change is a flush, it becomes a CHANGE_FLUSH_SLOTS of only those of its slots that are in
 * this range; its arguments do not change. Returns false if no slot is left. */
MUST_USE bool change_limit_flush(struct change *change, uint16_t first_slot, uint16_t last_slot);
