/* Reads rows of a shard on a reader thread. */
#pragma once

#include "exec/state/state.h"

/* Starts the read. When the rows were read, `done` is called with read->job, and must end the
 * read with shard_read_end and store_read_fini. Returns false, and has freed
 * the read, if LevelDB is not open or the job queue of the readers is full. */
MUST_USE bool exec_begin_read(struct exec_shard *es, struct store_read *read, job_fn *done);
