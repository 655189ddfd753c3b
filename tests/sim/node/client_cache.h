/* A client with CLIENT TRACKING that caches the counters, with or without BCAST and READONLY.
 *
 * Whenever the client waits for no reply, its cache contains no value that its node has replaced by
 * an applied entry. So each change is invalidated in the end, and the client reads its own writes
 * through any node. Nor does the cache keep a key that a transaction has created, read and
 * deleted. */
#pragma once

#include "reader.h"

struct client_cache {
    struct talk talk;
    bool is_broadcast;
    int replies;      /* number of replies that are missing */
    uint32_t counter; /* of the request that waits */
    enum { CACHE_GREETS, CACHE_READS, CACHE_INCREMENTS, CACHE_READS_BRIEF_KEY } request;
    /* With BCAST, a message may overtake the reply that it invalidates. */
    bool is_reply_invalid;
    bool has_value[READER_COUNTERS_MAX];
    uint64_t values[READER_COUNTERS_MAX];
    uint64_t written[READER_COUNTERS_MAX]; /* the reply to its last increment */
    char brief_key[32];                    /* exists only inside a transaction */
    bool has_brief_value;
};

void client_cache_step(struct client_cache *cache, struct cluster *cluster);
void client_cache_hang_up(struct client_cache *cache);
