/* The state of the work that no request waits for: expiry, eviction, key filters, paging out and
 * defragmentation. */
#pragma once

#include "exec/state/state.h"

/* DEBUG SET-ACTIVE-EXPIRE: starts or stops the background deletion of expired keys. */
void background_set_active_expiry(struct exec *exec, bool is_on);

/* ---- for exec/ ---- */

/* A pass over all objects that moves some of them (defragment.c). */
struct defragmentation {
    bool is_active;
    uint32_t shard;
    int database;
    uint64_t cursor;
    uint64_t continued_us; /* time of the last step, in microseconds since boot */
    uint64_t objects_per_ms;
};

/* The one large value that is not paged out, because an upstream is changing it (memory.c). */
struct kept_value {
    uint32_t shard;
    uint32_t keyspace_id;
    uint64_t order;
    struct buf key;
    uint64_t until_us; /* in microseconds since boot; 0: no value was ever kept */
};

/* Whether the evictions of all nodes reduce the data (evict.c). */
struct eviction_progress {
    uint64_t data;      /* of all shards in the last turn */
    uint64_t last_us;   /* when the data last shrank, or were within their limits; 0: no turn yet */
    bool keeps_reserve; /* The data have exceeded their limit, and a shard has no victims. */
    uint64_t written;   /* the sum of shard_background.written */
};

/* The part of one shard. Each pointer is NULL until its component is first used. */
struct shard_background {
    struct expiry_scan *expiry;
    struct element_expiry *elements;
    struct filter_scan *filter;
    struct victim_search *victim_search;
    struct eviction *eviction;
    bool is_full;     /* The data have reached their limit, and the policy permits no eviction. */
    uint64_t uses;    /* see background_use_stamp */
    uint64_t drops;   /* how often the objects of a database were dropped at once on a follower */
    uint64_t written; /* bytes of the recent entries; see evict_record_entry */
    uint64_t postponed_page_out; /* bytes that had to stay at the end of the last turn */
    uint64_t mirrored_rows;      /* in this turn; see budget_get_mirror */
};

struct background {
    struct shard_background *shards;
    struct defragmentation defragmentation;
    struct kept_value kept;
    struct eviction_progress eviction_progress;
    struct big_key_search *big_keys; /* NULL: nobody requests them */
    uint64_t reserved_memory;        /* see budget_reserve */
    uint64_t last_memory_max;        /* maxmemory in the last turn */
    uint64_t
        lowered_from; /* memory of the objects when maxmemory fell below it; 0: they fit again */
    uint64_t lowered_us;
    bool expires_actively;
    struct cache_mirror mirror;       /* see budget_get_mirror */
    uint64_t mirror_us;               /* the turn for which mirror.room was measured */
    struct list own_requests;         /* the active ones (own_request.h) */
    struct service_job *service_jobs; /* the first one, or NULL */
};

static inline struct shard_background *background_of(const struct exec_shard *es)
{
    return &es->exec->background->shards[es->id];
}

/* Returns a number that begins at 0, and grows whenever keys of the shard may have been used. */
static inline uint64_t background_use_stamp(const struct exec_shard *es)
{
    return background_of(es)->uses;
}

static inline void background_note_uses(const struct exec_shard *es)
{
    background_of(es)->uses++;
}

static inline void background_note_dropped_objects(const struct exec_shard *es)
{
    background_of(es)->drops++;
}

struct background *background_new(void);
void background_free(struct exec *exec); /* No read may be active. */

/* Starts the reads that are due, and evicts keys. To be called after the requests of a turn. */
void background_continue(struct exec *exec);
