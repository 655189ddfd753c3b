/* Finds the way from the root of a tree to a row, and loads and pins its pages. Private to this
 * folder. */
#pragma once

#include "data/paged/page.h"

enum descent_mode {
    DESCENT_LOAD, /* pins the pages, and causes a fault for a missing page */
    DESCENT_PIN,  /* pins the pages, and ends at a missing page */
    DESCENT_PEEK, /* ends at a missing page, and pins nothing */
};

/* A path from the root. Valid until the value changes. It stays valid during a fault, because its
 * pages are pinned. */
struct descent {
    enum descent_mode mode;
    int order;
    int lowest_level; /* the search ends at this level */

    int height;
    int level;     /* where the search has ended; `steps` are set from here up to `height` */
    uint32_t at;   /* the position in the leaf */
    bool is_found; /* the leaf has the key at this position */
    struct descriptor *steps[PAGE_LEVELS_MAX]; /* by level */
};

/* Not a function that returns the struct, which would clear and copy `steps`. */
static inline void descent_init(struct descent *path, int order, enum descent_mode mode)
{
    path->mode = mode;
    path->order = order;
    path->lowest_level = 0;
    path->at = 0;
    path->is_found = false;
}

/* These functions return true if the path has reached a page of lowest_level that is in memory.
 * They return false at a missing page, or if the command has failed. A key leads to the position of
 * the first row in its leaf that is not below the key, which may be the end of the leaf. REQUIRES:
 * the tree is not empty, and the rank is below its count. */
bool descent_to_key(struct paged *paged, struct descent *path, struct bytes key);
bool descent_to_rank(struct paged *paged, struct descent *path, uint64_t rank);

/* Loads and pins the page of path->steps[path->level], as far as the mode permits. */
bool descent_enter(struct paged *paged, struct descent *path);

/* Takes back one pin from each page of the path. */
void descent_unpin(struct paged *paged, const struct descent *path);

uint64_t descent_rank(const struct descent *path); /* the number of rows before the position */

/* Returns the page that follows the lowest page of the path, or the highest page that begins with
 * the same key. Returns NULL at the end of the tree. */
const struct descriptor *descent_successor(const struct descent *path);

/* Describes the read of the missing page at which the path ends, and those of the leaves that will
 * probably be needed next. Returns their number, which is at least 1. The caller frees them. */
size_t descent_new_reads(struct paged *paged, const struct descent *path,
                         struct page_read *reads[PAGE_READS_MAX]);

static inline struct leaf *descent_leaf(const struct descent *path)
{
    return as_leaf(path->steps[0]->page);
}

/* The parent of the page at this level, and the position in it. REQUIRES: level < height. */
static inline struct inner *descent_parent(const struct descent *path, int level)
{
    return as_inner(path->steps[level + 1]->page);
}

static inline uint32_t descent_position(const struct descent *path, int level)
{
    return (uint32_t)(path->steps[level] - descent_parent(path, level)->children);
}
