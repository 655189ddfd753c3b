/* The id of a cluster is a random number that is not 0. A restore or a recovery makes a new cluster
 * from the data of a former one. Its id keeps the lower half of the former id, so all clusters with
 * a common past are *related*, without a list of their ancestors. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Returns an id that is related to former_id. REQUIRES: former_id is not 0. */
static inline uint64_t cluster_id_derive(uint64_t former_id, uint64_t random)
{
    uint64_t id = former_id ^ (random % UINT32_MAX + 1) << 32;
    return id != 0 ? id : ~former_id << 32;
}

/* An id is not related to itself, nor to 0. */
static inline bool cluster_ids_are_related(uint64_t a, uint64_t b)
{
    return a != b && a != 0 && b != 0 && (uint32_t)a == (uint32_t)b;
}
