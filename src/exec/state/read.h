/* Reads rows of a shard on a reader thread. */
#pragma once

#include "exec/internal.h"

/* Starts the read. The kind of its job also contains the number of the shard. The caller ends the
 * read with shard_read_end and store_read_fini when the job is done. Returns false, and has freed
 * the read, if LevelDB is not open or the job queue of the readers is full. */
MUST_USE bool exec_begin_read(struct exec_shard *es, struct store_read *read, enum exec_job kind);
