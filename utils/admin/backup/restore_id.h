/* With --cluster, each machine restores only its own shards. The replicas of a shard must have
 * equal rows and ids, so the first run draws all that is not determined by the backup, and prints
 * it as the restore id. The other runs read it. */
#pragma once

#include "base/util/assert.h"
#include "base/util/bytes.h"

struct restore_id {
    uint64_t seed, hash_secret; /* see struct bulk_loader_options */
    uint64_t time_us;           /* of the restored state */
    uint64_t start_us;          /* the first log time of the new cluster */
    uint64_t checksum;          /* of the other fields, the options and the backup */
};

enum { RESTORE_ID_TEXT_SIZE = 5 * 16 + 1 };

/* Returns `out`. */
const char *restore_id_format(const struct restore_id *id, char out[static RESTORE_ID_TEXT_SIZE]);
MUST_USE bool restore_id_parse(const char *text, struct restore_id *out);

/* `inputs` has all else on which the rows depend. */
uint64_t restore_id_checksum(const struct restore_id *id, struct bytes inputs);
