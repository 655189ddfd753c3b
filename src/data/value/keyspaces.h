/* The numbers of the keyspaces of a shard: first the databases, then the *internal* keyspaces.
 *
 * An internal keyspace is stored like a database, but no client can select, flush, swap, scan or
 * watch it. Its keys are never evicted, and cause no events and no C rows. */
#pragma once

#include "base/util/bytes.h"
#include "data/value/registry.h"

enum {
    DATABASE_COUNT = 16,              /* databases that clients can select */
    KEYSPACE_TOKENS = DATABASE_COUNT, /* the tokens of ONCE (exec/request/once.h) */
    DATA_SERVICES(DATA_CONSTANT)      /* one for each service */
    KEYSPACE_COUNT,
};

static inline bool keyspace_is_of_service(int number)
{
    return number > KEYSPACE_TOKENS;
}

/* ---- ids ----
 *
 * Rows name a keyspace by an id. The ids of databases count up from 1, and each flush takes a new
 * one. Those of the internal keyspaces count down from 0, modulo 2^32, and never change. */

enum { KEYSPACE_TOKENS_ID = 0 };

static inline bool keyspace_id_is_internal(uint32_t id)
{
    return (uint32_t)(0 - id) < KEYSPACE_COUNT - DATABASE_COUNT;
}

/* Returns the id of a keyspace that was never flushed or swapped. */
static inline uint32_t keyspace_initial_id(int number)
{
    return (uint32_t)(number < DATABASE_COUNT ? number + 1 : KEYSPACE_TOKENS - number);
}

/* ---- services ---- */

/* How a service places its keys. Keys with the same *subject* have the same slot and the same lock,
 * so a command can use all of them. Both functions accept any bytes. */
struct service_keys {
    /* Returns the key itself, or a part of it. */
    struct bytes (*subject_of_key)(struct bytes key);
    uint16_t (*slot_of_subject)(struct bytes subject);
};
