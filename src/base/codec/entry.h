/* A Raft log entry. The leader creates the entry once; the log, the WAL and the row buffer then
 * share it without copying. Only the loop changes reference counts; a helper thread may read an
 * entry while the loop holds a reference for it.
 *
 *   payload := stamp_us:le64 rows          (kind ROWS; rows as in base/codec/rows.h)
 *   payload :=                             (kind NOOP)
 *   payload := members                     (kind MEMBERS; base/codec/members.h) */
#pragma once

#include "base/util/bytes.h"

enum entry_kind {
    ENTRY_NOOP = 1,
    ENTRY_ROWS = 2,
    ENTRY_MEMBERS = 3,
};

enum { ENTRY_STAMP_SIZE = 8 };

struct entry {
    uint64_t index; /* log index; set when the entry is proposed */
    uint64_t term;
    uint32_t refs;
    uint8_t kind; /* enum entry_kind; other values are refused when an entry is read */
    size_t size;  /* size of the payload */
    uint8_t *payload;
    /* Ranges of the payload, so that the event loop need not read all rows in one turn. Set only in
     * large entries, before they are applied; 0: unknown. */
    size_t elements_from, elements_to; /* has only rows of elements, and times of expiry */
    size_t keys_from;                  /* from here on, there are only K rows */
    size_t key_count;                  /* number of these K rows */
};

/* An entry that was received from another node and is not stored yet. */
struct entry_view {
    uint64_t term;
    uint8_t kind; /* entry_is_valid(kind, payload) is true */
    struct bytes payload;
    /* Set for large entries: the receiver keeps a reference instead of copying the payload. */
    struct entry *entry;
};

/* Creates an entry with one reference, which the caller owns. The entry takes ownership of payload,
 * which comes from mem_alloc, or is NULL if size is 0. */
struct entry *entry_new(enum entry_kind kind, uint8_t *payload, size_t size);
struct entry *entry_retain(struct entry *entry); /* adds a reference and returns entry */
/* Removes a reference, and frees the entry if that was the last one. NULL is legal. */
void entry_release(struct entry *entry);

/* These functions return the time and the rows of an entry of kind ROWS, whose payload was verified
 * when the entry was created or received. */
uint64_t entry_stamp_us(const struct entry *entry);
struct bytes entry_rows(const struct entry *entry);

/* Returns whether the payload is valid for an entry of this kind. Checks each row. O(size). */
bool entry_is_valid(uint8_t kind, struct bytes payload);
