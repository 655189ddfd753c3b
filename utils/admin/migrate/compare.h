/* Compares the keys and function libraries of both sides while clients write to the source. A key
 * is equal, different, or busy: it has changed during each attempt. REQUIRES: STAGE_FOLLOWING. */
#pragma once

#include "migration.h"

MUST_USE bool compare_run(struct migration *migration); /* the step `compare` */

/* ---- for the switch ---- */

struct comparison;

struct comparison *comparison_new(struct migration *migration);
void comparison_free(struct comparison *comparison); /* NULL is legal */

/* These functions fail if there is a difference. The second one is for a moment without writes,
 * and compares as many of the busy keys as take little time. */
MUST_USE bool comparison_check_all(struct comparison *comparison);
MUST_USE bool comparison_check_busy_keys(struct comparison *comparison, uint64_t wait_us);

void comparison_note_result(const struct comparison *comparison);
