/* A row source over a sorted map in memory, for tests. */
#pragma once

#include "base/codec/row_source.h"

struct row_source *rows_in_memory_new(void);
void rows_in_memory_free(struct row_source *source); /* after its cursors */

/* Applies encoded rows (base/codec/rows.h). REQUIRES: the source has no cursors. */
void rows_in_memory_apply(struct row_source *source, struct bytes rows);

/* Lets all steps fail after this number of further steps. */
void rows_in_memory_fail_after(struct row_source *source, size_t steps);
