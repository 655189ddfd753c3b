/* Queries the Sentinels of --sentinel. Nothing is changed there. */
#pragma once

#include "side.h"

enum { SENTINEL_REPLICAS_MAX = 32 };

struct sentinel_view {
    struct address master;
    struct sentinel_replica {
        struct address address;
        bool is_down;
    } replicas[SENTINEL_REPLICAS_MAX];
    size_t replica_count;
};

/* The first Sentinel that names a master counts. The host in the URL of `source` is the name of
 * this master. */
MUST_USE bool sentinels_query(const struct side *source, struct sentinel_view *view);
