/* The formats with which a cluster imports the commands of an *upstream*: a Redis master, or the
 * append-only files of Redis. ops/import/README.md explains the protocol, and fsm/store/FORMAT.md
 * has the grammars. All functions may run on any thread, and the parsers accept any bytes (L11). */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    UPSTREAM_HISTORY_SIZE = 40, /* of a replication id of Redis */
    UPSTREAM_PROBLEM_MAX = 400,
    UPSTREAM_HOST_MAX = 255,
};

/* The name of the request that applies a batch. Its arguments are any key of the shard, and the
 * batch. With an empty batch, the request only reads the position. The reply is a bulk string:
 * position_size:le32 position, and then the RESP2 replies of the items UPSTREAM_READ. */
#define UPSTREAM_REQUEST "upstream-batch"
/* The name of the request that applies a batch with keys of any shards, as one transaction. Its
 * arguments are the versions of all positions, each as le64, and the batch. The reply is a bulk
 * string with shard:le32 version:le64 for each shard that has stored the position. */
#define UPSTREAM_JOINT_REQUEST "upstream-joint-batch"
/* Begins the error of a batch with a command that cannot be executed. No item has had an effect. */
#define UPSTREAM_FAILURE "IMPORT "

/* ---- the target: one catalog entry ---- */

enum upstream_kind { UPSTREAM_NONE, UPSTREAM_SERVER, UPSTREAM_FILES };

/* All zero: the cluster has never had a target. */
struct upstream_target {
    uint64_t epoch; /* increases with each change of the target */
    enum upstream_kind kind;
    uint16_t port;   /* of the server */
    uint64_t node;   /* the node that has the files */
    uint64_t offset; /* where the commands begin in the first file */
    /* The host of the server, or the paths of the files, each ended by a 0 byte. Borrowed. */
    struct bytes text;
};

void upstream_target_append(struct buf *out, const struct upstream_target *target);
/* Returns false and sets *target to zero if the data are malformed. */
bool upstream_target_parse(struct bytes data, struct upstream_target *target);

/* ---- the position: one record in each shard ---- */

/* Only in the mode OFF does a shard accept writes of clients, and expire or evict keys. */
enum upstream_mode {
    UPSTREAM_OFF,
    UPSTREAM_FOLLOWING, /* Clients may read. */
    UPSTREAM_LOADING,   /* The data are incomplete, so clients cannot use them. */
    UPSTREAM_ABANDONED, /* The same after the import was ended. FLUSHALL sets the mode OFF. */
};

static inline bool upstream_is_incomplete(enum upstream_mode mode)
{
    return mode == UPSTREAM_LOADING || mode == UPSTREAM_ABANDONED;
}

enum upstream_link { UPSTREAM_DOWN, UPSTREAM_SYNCING, UPSTREAM_UP };

/* All zero: the shard has no such catalog entry. */
struct upstream_position {
    enum upstream_mode mode; /* the first byte of the catalog entry */
    uint64_t epoch;          /* of the target */
    uint64_t version;        /* a new random number after each batch */
    /* The shard has the effects of the commands of this history up to this offset, and of no later
     * ones. An empty history: the data belong to none. */
    char history[UPSTREAM_HISTORY_SIZE + 1];
    uint64_t offset;
    uint32_t database; /* the selected database at the offset */
    /* A transaction that ends at this offset was too large for a joint batch, so the commands
     * before it are applied shard by shard; 0: there was none. */
    uint64_t divided_end;

    /* The other fields are only for INFO and ROLE, which so work on every node. */
    enum upstream_link link;
    uint64_t read_offset;                   /* how much was received */
    uint64_t time_us;                       /* the log time of the batch */
    char problem[UPSTREAM_PROBLEM_MAX + 1]; /* why the link is down */
};

void upstream_position_append(struct buf *out, const struct upstream_position *position);
/* Returns false and sets *position to zero if the data are malformed. */
bool upstream_position_parse(struct bytes data, struct upstream_position *position);

/* ---- batches ---- */

struct upstream_batch {
    /* The position after the batch. Its version is that of the position before the batch. */
    struct upstream_position position;
    bool skips_errors;  /* A command that replies with an error is only logged. */
    struct bytes items; /* borrowed */
};

void upstream_batch_append(struct buf *out, const struct upstream_batch *batch);
/* Does not check the items. */
MUST_USE bool upstream_batch_parse(struct bytes data, struct upstream_batch *batch);

enum upstream_item_kind {
    UPSTREAM_COMMAND,
    UPSTREAM_READ,   /* a command whose reply is returned */
    UPSTREAM_PIECE,  /* a name, a key, and a payload of DUMP with more of its elements */
    UPSTREAM_SCRIPT, /* the argument is a script for later EVALSHA commands */
};

struct upstream_item {
    enum upstream_item_kind kind;
    uint32_t database;
    const struct bytes *argv;
    int argc; /* at least 1 */
};

void upstream_item_append(struct buf *out, const struct upstream_item *item);
/* Reads the first item of *rest, and removes it from there. Returns false if the bytes are no item.
 * The arguments point into these bytes; their array replaces the content of `args`. */
MUST_USE bool upstream_item_read(struct bytes *rest, struct buf *args, struct upstream_item *item);
