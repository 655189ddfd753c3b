/* The M rows that only the store itself writes. They record which cluster and shard the database
 * belongs to, and the log position of its rows (L2, L4). FORMAT.md describes their format. */
#pragma once

#include "fsm/store/store.h"

enum { STORE_FORMAT = 23 }; /* of all rows, also in log entries and backups */

/* Like struct store_meta, but owns its bytes. A zeroed struct is valid: index 0, and no
 * members. */
struct meta {
    uint64_t index;
    uint64_t term;
    uint64_t stamp_us;
    /* Index of the snapshot that created this generation; 0: it was not created by an install. */
    uint64_t installed;
    bool is_clone;
    struct buf members, lineage;
};

struct meta_identity {
    uint64_t identity;
    uint32_t shard;
};

void meta_free(struct meta *meta);
void meta_copy(struct meta *to, const struct meta *from); /* REQUIRES: *to is valid or all zero */
/* Returns the fields of `meta` as a struct store_meta, which borrows its bytes. */
struct store_meta meta_to_store_meta(const struct meta *meta);

/* True if only the store itself may write this key. REQUIRES: key is not empty. */
bool meta_is_reserved_key(struct bytes key);

/* These functions add M rows to a batch. */
void meta_put_position(struct kv *kv, struct kv_batch *batch, const struct meta *meta);
void meta_put_installed(struct kv *kv, struct kv_batch *batch, const struct meta *meta);
void meta_put_identity(struct kv *kv, struct kv_batch *batch, const struct meta_identity *identity);

/* Reads the M rows of a database. Returns STORE_LOST if a row is missing or has a wrong size, and
 * STORE_FOREIGN or STORE_UNKNOWN_FORMAT according to the identity row. The error text names
 * path. */
MUST_USE enum store_err meta_read(struct kv *kv, const char *path,
                                  const struct meta_identity *identity, struct meta *out,
                                  struct buf *error);

enum store_err store_err_from_kv(enum kv_err err);
