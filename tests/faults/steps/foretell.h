/* Checks quoin-admin inspect (utils/admin/inspect). Before a machine starts, the code of the tool
 * predicts from the simulated disk what the start will do. Afterwards the prediction is compared
 * with the real start. */
#pragma once

#include "machine.h"

struct foretold {
    bool starts;
    bool is_consistent;
    bool has_shard; /* false: the node does not belong to a cluster yet, so it has no shards */
    struct shard_status shard;
    char verdict[256]; /* the last line of the tool's report */
};

/* Predicts the next start of a machine, without changing its disk. REQUIRES: the machine is not
 * running, and its disk has no fault. */
void foretell(const struct machine *machine, struct foretold *out);

/* Compares the prediction with the start that has happened. `out` describes the first difference;
 * "": there is none. REQUIRES: no fault was simulated during the start. */
void foretold_compare(const struct foretold *foretold, const struct machine *machine, char *out,
                      size_t size);
