/* Builds the data directory from the files of Redis, before the node opens its log and shards. The
 * files are only read. An RDB file, or the RDB part of an AOF, is passed to the bulk loader. If
 * commands follow it, the same build stores the catalog entries that make the node replay them. */
#pragma once

#include "base/util/log.h"
#include "ops/bulkload/bulk_loader.h"
#include "ops/import/redis_files.h"

struct rdb_load_options {
    const struct redis_files *files;
    struct bulk_loader_options loader; /* without its fields for progress */
    struct type_env types;
    int databases;          /* the directive; keys of other databases are unsupported */
    bool skips_unsupported; /* the directive import-skip-unsupported */
    struct log *log;
    int64_t now_ms; /* Keys that have expired are left out, unless commands may follow. */

    /* Called every few megabytes. Sets *now_us to a monotonic time. If it returns false, the load
     * fails. */
    bool (*may_continue)(void *context, uint64_t *now_us);
    void *context;
};

struct rdb_load_result {
    struct identity identity; /* the content of the new quoin.id */
    uint64_t loaded_keys, expired_keys;
};

/* Blocks, and logs its progress. After a failure
 * the directory has no quoin.id and no data, and `error` has one line. */
MUST_USE bool rdb_load(const struct rdb_load_options *options, struct rdb_load_result *result,
                       struct buf *error);
