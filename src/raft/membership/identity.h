/* The file quoin.id identifies a data directory: its node, its cluster and its number of shards.
 * The first start writes it before any other file, and every start checks it. A node that joins a
 * cluster writes the file a second time when it is accepted, and has no data before that.
 *
 *   DIR/quoin.id := "quoin-id 19\n" (NAME " " HEX16 "\n"){8}
 *                   "slots " rules "\n" "members " HEX* "\n" "sum " HEX16 "\n"
 *   NAME         := required | used | store | cluster | seed | node | shards | log
 *   log          := 1 once the write-ahead log exists
 *   rules        := base/codec/slot_rules.h
 *   members      := base/codec/members.h, two digits per byte
 *
 * `log` is set to 1 before the log has its first vote or acknowledged entry. If the log is missing
 * later, votes and entries are lost. The next start detects this even if all other data is missing
 * as well (L4). `members` has the first voters of each shard. It is empty before the cluster is
 * formed, and on a node that was added later. `sum` is the XXH3 hash of everything before its line.
 *
 * The file is text, so that an operator can read it. Example: "shards 0000000000000001". */
#pragma once

#include "base/codec/members.h"
#include "base/codec/slot_rules.h"
#include "base/os/disk.h"
#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/version.h"

/* It rises with the format of any file in the directory, so that a program refuses the directory
 * before it opens, and thereby changes, another file. */
enum { IDENTITY_FORMAT = 19 };

#define IDENTITY_FILE "quoin.id"

/* The version of the cluster, as far as this node has stored it (raft/membership/upgrade.h). */
struct cluster_version {
    uint16_t required; /* Programs that do not know this version are refused. */
    /* The formats of this version may be written. At most `required`. Code that depends on the
     * cluster version reads this field of the node's identity, and keeps no copy. */
    uint16_t used;
};

struct identity {
    struct cluster_version version;
    uint64_t store_id; /* random id of the data directory; not 0 */
    /* Random id of the cluster. 0: the node has no cluster yet, and seed and shards have no
     * meaning. */
    uint64_t cluster_id;
    uint64_t seed;    /* seed of the hashes in row keys */
    uint64_t node_id; /* not 0 */
    uint64_t shards;
    struct slot_rules slot_rules;
    uint64_t has_log;       /* 1: the write-ahead log has been created; 0: not yet */
    struct members members; /* the first voters of each shard */
};

enum identity_err {
    IDENTITY_OK = 0,
    IDENTITY_ABSENT,        /* the file does not exist */
    IDENTITY_OTHER_VERSION, /* this program is too old or too new for the directory */
    IDENTITY_DAMAGED,
    IDENTITY_DISK,
};

/* If these functions fail, they append one line to `error`, which names the file. Only for
 * IDENTITY_ABSENT they append nothing. */
MUST_USE enum identity_err identity_read(struct disk *disk, const char *dir, struct identity *out,
                                         struct buf *error);
MUST_USE enum identity_err identity_write(struct disk *disk, const char *dir,
                                          const struct identity *identity, struct buf *error);

/* The same for a file with another name, which has a future or a former identity. */
MUST_USE enum identity_err identity_read_named(struct disk *disk, const char *dir, const char *name,
                                               struct identity *out, struct buf *error);
MUST_USE enum identity_err identity_write_named(struct disk *disk, const char *dir,
                                                const char *name, const struct identity *identity,
                                                struct buf *error);
