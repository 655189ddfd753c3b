/* This component watches the disk, the data and the connections of this node:
 *
 *   space.c, ballast.c  little free space: writes are refused until there is space again
 *   stall.c             a disk that does not respond, and flushes that fail
 *   damage.c            damaged rows: a snapshot from another member replaces them
 *   contact.c           dead connections, and the loss of the majority
 *   broken_link.c       a voter that only this node cannot reach; a part of contact.c
 *   commits.c           a log that no majority stores: clients stop waiting for it
 *
 * The first four only find problems. level.c combines their results into one health level for each
 * shard, reports it to the other members, and transfers the leadership to a healthier voter.
 *
 * This component does not refuse commands itself. The caller passes its errors to exec/, which
 * refuses them. All functions run on the event loop thread and do not block, except health_new and
 * health_begin_watching. */
#pragma once

#include "base/os/disk.h"
#include "base/os/worker.h"
#include "base/util/log.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"
#include "raft/peers/peers.h"
#include "raft/wal/wal.h"

/* Limits from the configuration. CONFIG SET can change them. */
struct health_limits {
    /* Writes are refused when fewer bytes are free; 0: there is no reserve. */
    uint64_t disk_reserve;
    uint64_t segment_size; /* bytes of a new segment of the write-ahead log */
    uint64_t wait_max_us;  /* the directive forward-timeout; 0: writes wait without a limit */
    uint64_t election_timeout_us; /* a shorter stall of the log is no health problem */
};

struct health_options {
    struct disk *disk; /* disk, log and dir must exist until health_free */
    struct log *log;
    const char *dir;    /* the data directory */
    uint64_t disk_size; /* bytes; 0: the size is unknown, so there is no ballast */
    struct health_limits limits;
};

struct health;

/* Creates the component. Blocks. Call this before the write-ahead log and LevelDB are opened. On a
 * full disk, the function deletes the ballast file, so that they have enough space to open. */
struct health *health_new(const struct health_options *options);
void health_free(struct health *health); /* NULL is legal; REQUIRES: the store worker has ended */

bool health_found_full_disk(const struct health *health); /* true if health_new found a full disk */

/* The objects that this component watches. They must exist until health_free. */
struct health_subjects {
    const struct replicas *replicas;
    struct wal *wal;
    struct worker *helper; /* resizes the ballast; it must not wait for flushes */
    struct peers *peers;   /* NULL: this node has no links */
};

/* Begins to watch these objects and reserves the ballast file. Blocks. Call this once, after
 * everything is open. */
void health_begin_watching(struct health *health, const struct health_subjects *subjects);
/* To be called after a shard was added to the replicas. */
void health_add_shard(struct health *health, uint32_t shard);

/* Looks for all problems except disk space, and reacts to them. Call this once per turn, before
 * commands are executed. Returns true if the result of health_find_stall may have changed. */
bool health_step(struct health *health, uint64_t boot_us);

/* Call this when a job of the log or of the store has completed, which shows that the disk
 * responds. */
void health_record_log_progress(struct health *health);
void health_record_store_progress(struct health *health);

/* ---- health level ---- */

/* The *health level*: why a node should not lead a shard. A higher number is worse, and a node with
 * several problems has the highest number. The numbers are part of the protocol between nodes
 * (base/net/PEER.md). */
enum health_level {
    HEALTH_OK,
    HEALTH_CONNECTION, /* a connection to another member is dead */
    HEALTH_OLD_USERS,  /* the node lags in the first shard, which has the ACL users */
    HEALTH_DAMAGE,     /* rows are damaged, or lost */
    HEALTH_RESERVE,    /* less than disk-reserve is free */
    HEALTH_FLUSH,      /* flushes fail or do not end */
    HEALTH_FULL,       /* the log or LevelDB has no space */
    HEALTH_CUT_OFF,    /* because of dead connections, log entries cannot reach a majority */
    HEALTH_STALL,      /* the disk of the log does not respond */
};

/* Return one word for INFO ("disk-full"), and a clause for logs and errors ("its disk is full").
 * They accept any number, because it may come from another node. */
const char *health_level_name(unsigned level);
const char *health_level_text(unsigned level);

/* Reports whether this node may have missed changes of ACL users. Call this once per turn. */
void health_set_users_old(struct health *health, bool are_old);

enum health_level health_level_of_shard(const struct health *health, uint32_t shard);
/* True while this node lacks disk space, and a healthier voter may soon take the shard. Writes
 * should then wait instead of being refused. */
bool health_awaits_successor(const struct health *health, uint32_t shard);
enum health_level health_level_of_node(const struct health *health); /* the worst of all shards */

/* True if the other node is linked, and has sent something within the last second, or is this
 * node. REQUIRES: this
 * node has links. */
bool health_is_in_contact(const struct health *health, uint64_t node);
/* False if this node has had no contact to a majority of the voters for some seconds. */
bool health_has_majority(const struct health *health);
/* Also false if the same holds for the voters of another shard than shard 0. */
bool health_has_majority_in_all_shards(const struct health *health);
/* Returns for how long shard 0 has lacked this contact; 0 while health_has_majority is true. */
uint64_t health_time_without_majority_us(const struct health *health);

/* ---- what clients get ---- */

/* Returns the error for commands that write, or NULL while writes are accepted. They are refused if
 * this node lacks disk space, or if so many voters have none that no write could be committed. The
 * pointer is valid until health_free, but the text may change. */
const char *health_write_error(const struct health *health);

/* Why the writes to a shard have made no progress for longer than wait_max_us. */
struct health_stall {
    /* A sentence for clients, valid until the next health_step; NULL: writes make progress. */
    const char *reason;
    bool is_commit;  /* true: no majority stores the log; false: this node does not flush */
    bool is_cut_off; /* No majority answers, so reads make no progress either. Implies is_commit. */
};
struct health_stall health_find_stall(const struct health *health, uint32_t shard);

/* ---- disk space ---- */

/* Checks the free disk space a few times per second, and more often while it is running out. Call
 * this once per turn. took_deletes: since the last call, a client has deleted data while other
 * writes were refused. Returns true if the space
 * was checked in this call. The caller then passes health_write_error and health_deletes_max to
 * exec/. */
bool health_check_disk_space(struct health *health, uint64_t boot_us,
                             const struct health_limits *limits, bool took_deletes);

/* Returns the error for writes while this node itself lacks disk space, or NULL. The pointer is
 * valid until health_free, but health_check_disk_space may change the text. */
const char *health_refusal_text(const struct health *health);

/* Returns how many payload bytes of deletes the log can still store while other writes are
 * refused. */
size_t health_deletes_max(const struct health *health);

/* Returns how many payload bytes this node and a majority can still log and flush, or 0 if
 * the space is ample. O(shards) if it is not. */
size_t health_change_size_max(const struct health *health);

/* True if the disk has no space for the next flush. Then nothing may be written to the LevelDB of
 * the shard. */
bool health_lacks_flush_space(const struct health *health, uint32_t shard);
/* True if the disk has no space for a flush, and deletes wait for one or would be refused. */
bool health_do_deletes_lack_room(const struct health *health);
/* Returns how many bytes must be freed so that `wanted` bytes are free, as of the last check. The
 * result is at least 1 while the log or LevelDB has no space, and 0 if the free space is
 * unknown. */
uint64_t health_disk_shortage(const struct health *health, uint64_t wanted);
uint64_t health_disk_free(const struct health *health); /* free bytes at the last check */
