/* The rows that one element row has in the further orders. Private to this folder. */
#pragma once

#include "data/paged/paged.h"

struct paged_derived {
    int order_count;
    bool keeps_rows; /* false: the rows are only checked */
    bool has_long_key;
    uint32_t orders; /* a bit for each order that has a row */
    struct buf bytes;
    struct {
        size_t offset, key_size, value_size;
    } rows[PAGED_ORDERS_MAX];
};

/* Makes an empty set of rows. */
void derived_init(struct paged_derived *derived, const struct paged_type *type);
void derived_fini(struct paged_derived *derived);

/* Replaces the rows by those of the element row. Returns false if this row is damaged. */
MUST_USE bool derived_compute(struct paged_derived *derived, const struct paged_type *type,
                              struct paged_row element);

/* Returns false if the order has no row. The row points into `derived`. */
bool derived_row(const struct paged_derived *derived, int order, struct paged_row *row);

/* Checks a row that was read from disk, in any order or in the directory (L11). */
bool paged_type_accepts(const struct paged_type *type, int order, struct paged_row row);
