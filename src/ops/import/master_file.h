/* Replaces the data of all shards by the RDB file that a master sends after +FULLRESYNC. */
#pragma once

#include "ops/import/master.h"

/* The shards are in the mode LOADING from the batch that deletes their data. If the result is true,
 * all keys are confirmed, and *database is the one that is selected after the file. Returns false
 * like the functions of master.h. */
MUST_USE bool master_file_load(struct master *master, uint32_t *database);
