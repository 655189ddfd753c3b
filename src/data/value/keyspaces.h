/* The numbers of the keyspaces of a shard: first the databases, then the *internal* keyspaces.
 *
 * An internal keyspace is stored like a database, but no client can select, flush, swap, scan or
 * watch it. Its keys are never evicted, and cause no events and no C rows. */
#pragma once

#include "base/util/bytes.h"
#include "data/value/index_rows.h"
#include "data/value/registry.h"

enum {
    EVERY_DATABASE = -1,            /* only where a function names it */
    DATABASE_MAX = 16384,           /* the highest value of the directive databases */
    KEYSPACE_TOKENS = DATABASE_MAX, /* the tokens of ONCE (exec/request/once.h) */
    DATA_SERVICES(DATA_CONSTANT)    /* one for each service */
    KEYSPACE_MAX,                   /* All numbers are lower. */
};

/* All tokens have this slot, in each shard. So both halves of a split shard find them. */
enum { TOKEN_SLOT = 0 };

enum { SERVICE_COUNT = KEYSPACE_MAX - KEYSPACE_TOKENS - 1 };

/* The position of a service's keyspace in tables of services. A constant expression. */
#define SERVICE_INDEX(keyspace) ((keyspace)-KEYSPACE_TOKENS - 1)

static inline bool keyspace_is_of_service(int number)
{
    return number > KEYSPACE_TOKENS;
}

/* ---- ids ----
 *
 * Rows name a keyspace by an id. The initial ids of databases count up from 1, and each flush takes
 * a higher one. Those of the internal keyspaces count down from 0, modulo 2^32, and never change.
 */

enum { KEYSPACE_TOKENS_ID = 0, KEYSPACE_FIRST_NEW_ID = DATABASE_MAX + 1 };

static inline bool keyspace_id_is_internal(uint32_t id)
{
    return (uint32_t)(0 - id) < KEYSPACE_MAX - DATABASE_MAX;
}

/* Returns the id of a keyspace that was never flushed or swapped. */
static inline uint32_t keyspace_initial_id(int number)
{
    return (uint32_t)(number < DATABASE_MAX ? number + 1 : KEYSPACE_TOKENS - number);
}

/* The reverse of keyspace_initial_id. Returns KEYSPACE_MAX for an id that only a flush assigns. */
static inline int keyspace_of_initial_id(uint32_t id)
{
    if (keyspace_id_is_internal(id))
        return KEYSPACE_TOKENS + (int)(0 - id);
    return id <= DATABASE_MAX ? (int)id - 1 : KEYSPACE_MAX;
}

/* ---- services ---- */

/* How a service places its keys. Keys with the same *subject* have the same slot and the same lock,
 * so a command can use all of them. All functions accept any bytes. */
struct service_keys {
    /* Returns the key itself, or a part of it. */
    struct bytes (*subject_of_key)(struct bytes key);
    uint16_t (*slot_of_subject)(struct bytes subject);
    index_rows_fn *index_rows; /* NULL: the service has no indexes */
    /* Returns whether the key leaves memory when its change is applied. NULL: no key does. */
    bool (*is_transient)(struct bytes key);
    /* For reports: the plural of what users store, and whether a key stands for one of them. */
    const char *unit_name;
    bool (*is_unit)(struct bytes key);
    /* For checks: an *owned* key belongs to exactly one other key with its subject, whose string
     * lists it. NULL: no key does. Only a service with indexes may have such keys. */
    bool (*is_owned)(struct bytes key);
    /* Appends the next key that this key owns, and sets the size of its string. *position is 0 at
     * first. Returns false at the end. */
    bool (*next_owned_key)(struct bytes key, struct bytes string, uint64_t *position,
                           struct buf *owned, uint64_t *size);
};
