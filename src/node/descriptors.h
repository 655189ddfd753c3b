/* Divides the limit of open files. The server reserves the files that it needs itself, because the
 * process would end if the log could not open its next segment. Clients get the rest
 * (node_limit_clients). */
#pragma once

#include "base/config/config.h"

enum { NODE_OPEN_FILES_SUM = 4096 }; /* tables that LevelDB keeps open, all shards together */

/* Returns how many blob files a shard should have at most. */
uint32_t node_blob_files_max(const struct config *config);
