/* A *relocation* renames a large value to a key of another shard. Its rows travel in slices, and
 * nobody decodes them. So the value may be much larger than the memory, and keeps its page index.
 *
 *   source                                        target
 *   take-value   deletes the key; its head
 *   read-rows    a slice of its applied E rows -> stage-rows   logs them (participant/staging.h)
 *   ...          the E rows of held changes    -> stage-rows
 *                its head                      -> adopt-value  sets the key
 *
 * Only the first and the last step are changes of the transaction. */
#pragma once

#include "exec/multikey/rules.h"

/* Returns whether both keys of a RENAME allow a relocation. A participant that locks its whole
 * shard has the open entry for its own changes, so it cannot stage rows. */
bool relocation_is_possible(const struct multikey *multikey);

/* Moves the first key to the second one, without events. Returns false if the attempt has ended.
 * REQUIRES: both are locked exclusively, and the first one exists. */
MUST_USE bool relocation_run(const struct multikey *multikey);

/* The internal commands, each with its key as the first argument:
 *
 *   take-value key              replies head_size:le32 head rows
 *   read-rows key row-key       replies next_size:le32 next rows; `next` is empty after the last
 *   stage-rows key rows
 *   adopt-value key from head */
#define TAKE_VALUE_COMMAND  "take-value"
#define READ_ROWS_COMMAND   "read-rows"
#define STAGE_ROWS_COMMAND  "stage-rows"
#define ADOPT_VALUE_COMMAND "adopt-value"

void relocation_take_value(struct call *c);
void relocation_read_rows(struct call *c);
void relocation_stage_rows(struct call *c);
void relocation_adopt_value(struct call *c);
