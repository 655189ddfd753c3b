/* The paged values of one keyspace that are in memory. A load of a page outlives its command, so it
 * uses this set to find out whether its value still exists. The set also chooses the value whose
 * pages leave memory next. It owns no value. */
#pragma once

#include "data/paged/paged.h"

struct paged_values;

struct paged_values *paged_values_new(void);
/* Does not use the values, which may be freed already. Any thread may call it. NULL is legal. */
void paged_values_free(struct paged_values *values);

void paged_values_add(struct paged_values *values, struct paged *paged);
void paged_values_remove(struct paged_values *values, const struct paged *paged);
/* Only compares the address, so `paged` may have been freed. `values` may be NULL. */
bool paged_values_has(const struct paged_values *values, const struct paged *paged);

/* Must be called after the memory of a value has changed. */
void paged_values_measure(struct paged_values *values, const struct paged *paged);

struct paged_totals {
    uint64_t values;
    uint64_t memory; /* bytes of the values that have pages in memory */
};

struct paged_totals paged_values_totals(const struct paged_values *values); /* NULL is legal */

/* Compares a few values in turn, and returns the one whose oldest page was used first. Returns NULL
 * if no value has pages in memory. */
struct paged *paged_values_choose_oldest(struct paged_values *values);
