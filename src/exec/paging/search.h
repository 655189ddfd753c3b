/* Finds large values without a page index that no request has used yet, for instance in a restored
 * directory. The leader reads the K rows slowly, once in each term, and again if much smaller
 * values than before should be paged. */
#pragma once

#include "exec/load/row_scan.h"

struct paging_search {
    struct row_scan rows;
    uint64_t term;     /* of the last search; 0: none has begun */
    uint64_t size_min; /* paging_policy.cold_min at its beginning */
    bool is_active;
    uint64_t due_us; /* time of the next read, in microseconds since boot */
};

void paging_search_init(struct paging_search *search, struct exec_shard *es);
void paging_search_fini(struct paging_search *search);

/* Starts the next read if it is due. REQUIRES: the shard is not lent. */
void paging_search_continue(struct paging_search *search);
