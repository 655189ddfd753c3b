/* A paged value of any type outside of the object cache, with its rows and a pager that reads them.
 * The pager applies rows late, drops pages at random, also during faults, and can fail. Use it like
 * this:
 *
 *     paged_box_init(&box, &set_type, &env, seed);
 *     paged_box_convert(&box, whole_set);
 *     struct edit edit = paged_box_begin(&box);
 *     ... read box.value, or change it with the edit ...
 *     if (paged_box_end(&box, &edit)) ... update the model ... */
#pragma once

#include "base/util/prng.h"
#include "row_map.h"
#include "data/paged/pager.h"

enum { PAGED_BOX_ID = 77, PAGED_BOX_INDEX_ID = 78 };

struct paged_box {
    struct pager pager; /* the first field; has the smallest pages until pager_set_limits */
    const struct type *type;
    struct type_env env;
    struct value *value; /* changes its address at the end of a command */
    struct row_map rows; /* the applied element rows and index rows */

    /* Settings. */
    uint32_t drops_per_million; /* chance that pages are dropped at a fault or after a command */
    uint64_t failing_fault;     /* the fault with this fault_count fails the command; 0: none */

    /* Counters. */
    uint64_t fault_count, read_count, damage_count;
    size_t memory_max; /* the highest paged_memory after a fault */

    struct prng prng;
    struct buf k_row;     /* after the last command that has not failed */
    struct buf out;       /* rows of the command in progress */
    struct buf unapplied; /* rows of earlier commands */
    uint64_t log_index, applied_index;
};

void paged_box_init(struct paged_box *box, const struct type *type, const struct type_env *env,
                    uint64_t seed);
void paged_box_fini(struct paged_box *box);

/* Gives the box a paged value with the content of `whole`, which the caller keeps. `whole` gets the
 * object id PAGED_BOX_ID if it has none. */
void paged_box_convert(struct paged_box *box, struct value *whole);
/* Gives the box an empty value of a type whose values are paged from the start. */
void paged_box_create(struct paged_box *box);

/* One command, which may also only read. If it has failed, paged_box_end discards its changes,
 * loads the value again, and returns false. */
struct edit paged_box_begin(struct paged_box *box);
bool paged_box_end(struct paged_box *box, const struct edit *edit);

/* These functions are for the time between commands. */
void paged_box_apply(struct paged_box *box);    /* afterwards box.rows has all changes */
void paged_box_drop_all(struct paged_box *box); /* applies, and drops all pages */
void paged_box_reload(struct paged_box *box);   /* applies, and decodes the value from its K row */

/* Applies, and copies the element rows to an empty map, for type_box_load. */
void paged_box_element_rows(struct paged_box *box, struct row_map *elements);

/* Builds an index of the element rows in `rows`, in slices of slice_count rows, and adds its rows
 * to the map. Returns NULL if the builder reports damage. */
struct paged *paged_box_build(struct row_map *rows, const struct paged_type *type,
                              struct page_limits limits, size_t slice_count);

/* Performs a read, and appends the result. */
void paged_box_read(const struct row_map *rows, const struct page_read *read, struct buf *out);

static inline struct paged *paged_box_paged(const struct paged_box *box)
{
    return box->type->paged->paged_of(box->value);
}
