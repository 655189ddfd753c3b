/* Builds a data directory (ops/bulkload/bulk_loader.h) and starts a node with it, on a machine that
 * may stop at any step. */
#pragma once

#include "box.h"

/* The node must have all keys if the build has succeeded, and otherwise all or none. */
void building_run(struct box *box);
