/* The receipts of a shard. A receipt is the result of a forwarded request that a committed entry
 * has stored, so that the origin of the request can query it after a failure (L8,
 * router/forward/origin.h). The receipts are a part of the replicated state: only the S rows of log
 * entries change them.
 *
 * In a log entry:
 *   "S" origin incarnation number -> flags:u8 result                               a receipt
 *   "S" origin incarnation 0      -> index:le64 bound:le64 number:le64*            a deletion
 *
 * In LevelDB:
 *   "S" 0 0 0      -> origin:le64*                      the origins that have receipts, ascending
 *   "S" origin 0 0 -> receipt*
 *   receipt        := incarnation:le64 number:le64 term:le64 index:le64 size:le32 flags:u8 result
 *
 * A deletion keeps the receipts of this incarnation that have at least the number `bound`, or one
 * of the listed numbers, or come from an entry after `index`. It deletes all others of the origin.
 *
 * A deletion with the incarnation 0 is for a removed node. The process of that node may still run
 * and return, so the deletion leaves a *tombstone*: a receipt with the number RECEIPT_TOMBSTONE,
 * which belongs to every incarnation.
 *
 * Nearly all receipts are deleted within a fraction of a second, and nobody reads them. So there is
 * no index: the receipts of an origin are one buffer, which a deletion compacts. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    /* The flag that this module uses. router/forward/effect.h has the others, and the result. */
    RECEIPT_LACKS_REPLY = 2,

    RECEIPT_TOMBSTONE = 0,
    RECEIPT_HEAD_SIZE = 36,
    /* A receipt that would make those of the shard larger than RECEIPTS_SIZE_MAX loses its result,
     * unless its value has at most RECEIPT_SHORT_SIZE bytes. Both numbers belong to the format,
     * because all members must keep the same bytes (L6). */
    RECEIPTS_SIZE_MAX = 64 << 20,
    RECEIPT_SHORT_SIZE = 64,
};

struct receipt {
    uint64_t incarnation, number;
    uint64_t term, index; /* of the log entry */
    /* The value of the S row, which is not empty. With RECEIPT_LACKS_REPLY it may have only the
     * flags. */
    struct bytes value;
};

/* Removes the first receipt from *rest. Returns false at the end, and for invalid bytes. */
MUST_USE bool receipt_next(struct bytes *rest, struct receipt *out);

/* The requests whose receipts one process of an origin may still need. Such a statement never
 * becomes false, because an origin does not open a request again. */
struct open_requests {
    uint64_t origin;
    uint64_t incarnation; /* 0: the node was removed, and needs nothing */
    uint64_t bound;       /* All requests from this number on count as open. */
    struct bytes numbers; /* the open ones below `bound`, as ascending le64 */
};

bool open_requests_contain(const struct open_requests *open, uint64_t number);

struct receipts;

struct receipts *receipts_new(void);
void receipts_free(struct receipts *receipts); /* NULL is legal */

/* Applies the S rows at the beginning of the rows of an entry. Ignores invalid ones (L6). A
 * deletion is O(receipts of its origin). */
void receipts_apply(struct receipts *receipts, uint64_t term, uint64_t index, struct bytes rows);

size_t receipts_size(const struct receipts *receipts); /* bytes of all receipts */
/* Returns the lowest origin above `after` that has receipts; 0: none. */
uint64_t receipts_next_origin(const struct receipts *receipts, uint64_t after);

/* Appends the receipts of the open requests, for receipt_next. */
void receipts_append_open(const struct receipts *receipts, const struct open_requests *open,
                          struct buf *out);
/* Appends a row that deletes all other receipts of the origin, if there are any. `applied_index` is
 * the last entry that was applied to the receipts. */
void receipts_append_deletion(const struct receipts *receipts, const struct open_requests *open,
                              uint64_t applied_index, struct buf *rows);

/* ---- for the store ---- */

/* Appends the puts and deletes for LevelDB that the changes since the last call require. */
void receipts_take_changes(struct receipts *receipts, struct buf *rows);
/* Appends the key of the row of an origin in LevelDB; origin 0: of the list of origins. */
void receipts_append_key(struct buf *out, uint64_t origin);
/* Adds the receipts of an origin from the value of its row. Returns false if the value is invalid,
 * or the origin is 0 or has receipts already. */
MUST_USE bool receipts_load_origin(struct receipts *receipts, uint64_t origin, struct bytes value);
