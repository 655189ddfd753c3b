/* The rows of transactions over several shards (L13). exec/txn/README.md explains the protocol.
 *
 *   "P" id -> is_whole:u8 lock_count:le32 lock* delta_count:le32 delta* rows
 *                                                            a participant is prepared
 *   "D" id -> positions                                      the transaction is committed
 *   "F"    -> positions                                      only in the entry of a finish
 *   "R" run -> last_index:le64 step_index:le64               the shard depends on another one
 *   "R" id  -> the same, with last_index 2^64 - 2            it has presumed an abort
 *
 *   id        := shard:be32 term:be64 number:be64
 *   run       := shard:be32 term:be64 stamp_us:be64                of its lineage; encoded as an id
 *   lock      := keyspace:le16 is_exclusive:u8 size:le32 key
 *   delta     := ksid:le32 keys:le64 expiring:le64 size:le64      in two's complement
 *   positions := (shard:le32 index:le64)*
 *
 * A D row names the entries with the P rows. An F row names these and the entry with the D row. The
 * store ignores F rows. All functions may run on any thread, and the decoders check each field. */
#pragma once

#include "base/codec/lineage.h"
#include "base/util/assert.h"
#include "base/util/buf.h"

/* One attempt of a transaction. */
struct txn_id {
    uint32_t shard;  /* the first shard, whose leader coordinates */
    uint64_t term;   /* of that leader */
    uint64_t number; /* unique in this term; at least 1 */
};

enum { TXN_ROW_KEY_SIZE = 21, TXN_POSITION_SIZE = 12, TXN_DELTA_SIZE = 28 };

static inline bool txn_id_equal(struct txn_id a, struct txn_id b)
{
    return a.number == b.number && a.shard == b.shard && a.term == b.term;
}

/* Returns a hash for base/util/hash_index.h. Clients cannot choose ids, so it needs no seed. */
static inline uint64_t txn_id_hash(struct txn_id id)
{
    return id.number + id.shard * UINT64_C(0x9e3779b97f4a7c15);
}

/* `kind` is that of a P, D or R row. The decoder returns false for any other key. */
void txn_row_key_append(struct buf *out, uint8_t kind, struct txn_id id);
MUST_USE bool txn_row_key_decode(struct bytes key, uint8_t kind, struct txn_id *id);

/* A key that a participant locks. */
struct txn_lock {
    uint16_t keyspace; /* the number of a database, or of an internal keyspace */
    bool is_exclusive;
    struct bytes key;
};

void txn_lock_append(struct buf *out, struct txn_lock lock);
/* Removes the first lock from *rest. Returns false at the end, and for invalid bytes. */
MUST_USE bool txn_lock_next(struct bytes *rest, struct txn_lock *lock);

/* Returns false if `locks` is not a sequence of valid locks. */
MUST_USE bool txn_count_locks(struct bytes locks, uint32_t *count);

/* What a participant adds to the N row of a keyspace. Other requests change this row meanwhile. */
struct txn_delta {
    uint32_t ksid;
    int64_t keys, expiring, size;
};

void txn_delta_append(struct buf *out, struct txn_delta delta);
MUST_USE bool txn_delta_next(struct bytes *rest, struct txn_delta *delta);

/* The value of a P row. To commit the participant, fold `rows`, and add the deltas to the N
 * rows. */
struct txn_prepared {
    /* The participant locks its whole shard. Its rows may then include M and N rows, and it has no
     * deltas. Otherwise it has only K, E, T and G rows. It never has a C row. */
    bool is_whole;
    struct bytes locks, deltas; /* for txn_lock_next and txn_delta_next */
    struct bytes rows;          /* base/codec/rows.h */
};

/* Appends a complete P row to the rows of an entry. */
void txn_prepared_append_row(struct buf *rows, struct txn_id id,
                             const struct txn_prepared *prepared);
/* The result points into `value`. Checks the locks, the deltas and the framing of the rows. */
MUST_USE bool txn_prepared_decode(struct bytes value, struct txn_prepared *prepared);

struct txn_position {
    uint32_t shard;
    uint64_t index;
};

void txn_position_append(struct buf *out, struct txn_position position);
MUST_USE bool txn_position_next(struct bytes *rest, struct txn_position *position);

/* A committed entry of another shard on which a step of a transaction relies. */
struct txn_dependency {
    uint32_t shard;
    struct lineage_run run;
};

/* Appends nothing if the run names no entry. */
void txn_dependency_append(struct buf *out, struct txn_dependency dependency);
MUST_USE bool txn_dependency_next(struct bytes *rest, struct txn_dependency *dependency);
