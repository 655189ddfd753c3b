/* The attempt for the target UPSTREAM_FILES: replays the commands of append-only files. Offsets
 * count the bytes of all files from the first command on, so a restart continues the replay. The
 * files are only read. */
#pragma once

#include "ops/import/shard_queues.h"

/* Runs on the import thread, after shard_queues_read_positions. The shards stay in the mode LOADING
 * until the last command is confirmed. An incomplete command or transaction at the end of the last
 * file is dropped, because a crash of Redis leaves one there. */
void replay_files(struct attempt *attempt, struct shard_queues *queues);
