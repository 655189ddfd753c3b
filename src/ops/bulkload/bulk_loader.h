/* Makes a complete data directory from keys in any order, without a running server. The result is
 * a single node of a new cluster, whose shards begin with a snapshot at log index 1. A server can
 * start with it at any address, and other nodes can then be added. With the option `cluster`, it is
 * one of several nodes, and has only its own shards (layout.h).
 *
 *     bulk_loader_new --> bulk_loader_add_* --> bulk_loader_finish --> bulk_loader_free
 *
 * The bulk loader assigns slots, shards, hashes and object ids, and writes the N and T rows. So the
 * keys may come from a cluster with other shards and another seed. Memory does not depend on the
 * size of the data. During bulk_loader_finish, the data needs its disk space twice.
 *
 * The file DIR/BUILDING exists from bulk_loader_new until everything else is durable. A directory
 * with this file is never used: bulk_loader_discard_incomplete deletes what the bulk loader has
 * written.
 *
 * All functions block. The caller holds the lock of the directory (base/os/lock.h). The first error
 * is final: later calls do nothing and return false, and bulk_loader_error has its text. */
#pragma once

#include "base/codec/split_rows.h"
#include "data/value/value.h"
#include "fsm/leveldb/kv.h"
#include "raft/membership/identity.h"

struct bulk_loader;

struct bulk_loader_options {
    struct disk *disk;
    /* An existing directory without a log and without shards. Other files are not touched, except
     * that quoin.id is replaced. Borrowed. */
    const char *dir;
    uint32_t shards;
    struct slot_rules slot_rules;
    /* The cluster version whose formats the rows and the catalog have; 0: VERSION_OLDEST. Programs
     * that do not know it refuse the directory. At most VERSION_NEWEST. */
    uint16_t version;
    uint64_t seed;              /* a random number, from which the ids of the cluster are drawn */
    uint64_t hash_secret;       /* another one for the hash seed, because these ids are public */
    uint64_t former_cluster_id; /* whose data these are (base/codec/cluster_id.h); 0: none */
    /* The only member. node 0: the number is 1. store_id 0: a new one is drawn. The address may be
     * empty. */
    struct member self;
    /* NULL, or the members of a cluster that places its shards, with addresses. Of `self`, only the
     * number is used. The builds of all members need equal options except for dir and self, and the
     * same calls for the shards that they share. Borrowed. */
    const struct members *cluster;
    uint64_t stamp_us;   /* the log time at which the new cluster begins (L10); may be 0 */
    size_t memory_max;   /* for the sorter; 0: its default */
    struct kv_env *kv;   /* opens the databases of the shards; NULL: LevelDB with blob files */
    bool avoids_threads; /* for simulators */
    /* Optional. bulk_loader_finish calls it every few megabytes with the bytes of rows that it has
     * written, and their total. If it returns false, the build fails. */
    bool (*report_progress)(void *context, uint64_t done_size, uint64_t total_size);
    void *context;
};

/* Returns the content of quoin.id that a build with these options writes. */
struct identity bulk_loader_draw_identity(const struct bulk_loader_options *options);

/* Never returns NULL. If the directory cannot be used, bulk_loader_error has the reason. An
 * incomplete earlier build is discarded first. */
struct bulk_loader *bulk_loader_new(const struct bulk_loader_options *options);
/* Deletes everything that was written, unless bulk_loader_finish has succeeded. NULL is legal. */
void bulk_loader_free(struct bulk_loader *loader);

/* Returns one line about the first error, or NULL. */
const char *bulk_loader_error(const struct bulk_loader *loader);

/* Adds a key in the form of its rows (fsm/store/FORMAT.md). `head` is the value of its K row. If
 * that has an object id, the E rows of the key follow through bulk_loader_add_element, in any
 * order, before the next key. `element` is the part of the row key after the object id. `database`
 * is 0 to 15. A key that is added twice, and a damaged head, are errors. Expired keys are not left
 * out. */
bool bulk_loader_add_key(struct bulk_loader *loader, int database, struct bytes key,
                         struct bytes head);
bool bulk_loader_add_element(struct bulk_loader *loader, struct bytes element, struct bytes value);

/* The same for a key of the keyspace of a service. Its E rows must ascend, and the second function
 * follows them, because a value that is always paged gets its page index here, and a string its
 * index rows. REQUIRES: the definitions of the service were added before. */
bool bulk_loader_add_service_key(struct bulk_loader *loader, int keyspace, struct bytes key,
                                 struct bytes head);
bool bulk_loader_end_service_key(struct bulk_loader *loader);

/* Adds a token of ONCE of a shard that had these slots; `head` and the E rows are as
 * in bulk_loader_add_key. The slot of its request is unknown, so each new shard that has slots of
 * the old shard gets the token. If several old shards had the same token, one of them is kept. */
bool bulk_loader_add_token(struct bulk_loader *loader, struct slot_range slots, struct bytes token,
                           struct bytes head);

/* Adds a catalog entry; `kind` is an enum catalog_kind (data/keyspace/catalog.h). */
bool bulk_loader_add_catalog_entry(struct bulk_loader *loader, uint8_t kind, struct bytes name,
                                   struct bytes data);
/* The same for a catalog entry that each shard has for itself. */
bool bulk_loader_add_catalog_entry_to_all_shards(struct bulk_loader *loader, uint8_t kind,
                                                 struct bytes name, struct bytes data);

/* A key whose value is added in the form that it has in memory, in one or several pieces. */
struct bulk_loader_piece {
    int database;
    struct bytes key;
    int64_t expire_ms; /* 0: no expiry */
    /* The next elements, as a value without an object id (data/rdb/file.h describes pieces). The
     * bulk loader may give it an object id; the caller frees it. NULL: the value is a string. */
    struct value *value;
    /* The next bytes of a string. Except in the last piece, a multiple of STRING_CHUNK_SIZE. */
    struct bytes text;
    bool is_first, is_last;
};

/* Adds the next piece of a key. The pieces of one key follow each other. */
bool bulk_loader_add_piece(struct bulk_loader *loader, const struct bulk_loader_piece *piece);

/* Writes the shards, the log and quoin.id, makes them durable, and deletes BUILDING. */
MUST_USE bool bulk_loader_finish(struct bulk_loader *loader);

/* The content of the new quoin.id. Valid until bulk_loader_free. */
const struct identity *bulk_loader_identity(const struct bulk_loader *loader);
/* Without the internal keyspaces, and without the shards of other nodes. */
uint64_t bulk_loader_key_count(const struct bulk_loader *loader);
/* The same for the units of the service with this keyspace (struct service_keys). */
uint64_t bulk_loader_unit_count(const struct bulk_loader *loader, int keyspace);

/* If `dir` has the file BUILDING, deletes quoin.id, the log, the shards and then this file, and
 * sets *was_incomplete. Returns false and appends a line to `error` if a deletion fails. */
MUST_USE bool bulk_loader_discard_incomplete(struct disk *disk, const char *dir,
                                             bool *was_incomplete, struct buf *error);
