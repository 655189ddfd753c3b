/* Decides which values have a page index, and converts them in the background (README.md). */
#pragma once

#include "exec/state/state.h"

struct paging *paging_new(void);
void paging_add_shard(struct exec_shard *es);
void paging_free(struct exec *exec); /* No read may be active. */

/* Updates the policy of each shard, and continues its conversion and its search. To be called after
 * the requests of each turn. While the process is stopping, nothing is converted. */
void paging_continue(struct exec *exec, bool is_stopping);

/* Returns whether a value of the shard is being converted, or waits for that. */
bool paging_has_conversion_work(const struct exec_shard *es);

/* Continues only the conversion of one shard. To be called when a suspended task has ended, because
 * the next task may hold the shard again before the turn ends. */
void paging_continue_conversion(struct exec_shard *es);

/* Returns whether writers of a converted value may get credit soon without any event. */
bool paging_has_delays(const struct exec *exec);

/* To be called immediately before each entry is applied. */
void paging_record_entry(struct exec_shard *es, const struct entry *entry);

/* Returns whether the request would change the elements of the frozen value, and must wait. It
 * must then join loader_await_conversion. REQUIRES: cache_has_frozen_value. */
bool paging_would_disturb_conversion(const struct exec_shard *es, const struct request *request);

/* Returns the size of the largest reply that a command may make from pages. */
uint64_t paging_large_value_max(const struct exec *exec);
