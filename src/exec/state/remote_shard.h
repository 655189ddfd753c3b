/* What exec/ knows about a shard whose rows are only on other nodes (raft/group/remote.h), or whose
 * replica lags. Its leader sends a *summary*, which loan.h and exec/catalog/following.h use in
 * place of the object cache:
 *
 *   summary  := term:le64 index:le64 slots_version:le32 data_size:le64
 *               position_size:le32 position database*
 *   database := number:le32 keys:le64 expiring:le64 average_ttl_ms:le64
 *
 * `position` has the data of the catalog entry CATALOG_UPSTREAM_POSITION. The databases ascend. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct remote_database {
    int number;
    int64_t keys, expiring, ttl_ms;
};

struct remote_shard {
    /* The origin and CLIENT TRACKING have received the entries up to this one, or need not. */
    uint64_t reported_index;
    uint64_t term, index;   /* of the last entry that the leader had applied; 0: no summary */
    uint32_t slots_version; /* shard_slots_version of the leader */
    uint64_t data_size;
    struct buf position;
    struct buf databases; /* struct remote_database */
};

void remote_shard_fini(struct remote_shard *remote);

/* Replaces the summary. Returns false if it is malformed (L11); only a part of it is used then. */
MUST_USE bool remote_shard_read_summary(struct remote_shard *remote, struct bytes summary);
/* Returns the first database in use with at least this number, or one with the number
 * DATABASE_MAX. */
struct remote_database remote_shard_find_database(const struct remote_shard *remote, int from);
