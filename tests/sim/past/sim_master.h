/* A simulated Redis master for REPLICAOF. Its keys k0, k1, ... are numbers. The first ones are
 * accounts, which only transactions change, and whose sum is always 0. Most commands are not
 * idempotent. The master keeps its state after each command or transaction. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

enum { SIM_MASTER_ACCOUNTS = 6, SIM_MASTER_KEYS = 12, SIM_MASTER_LINKS_MAX = 8 };

/* The value of entry-max for which sim_master_write_large chooses its sizes. */
enum { SIM_MASTER_ENTRY_MAX = 32 << 10 };

struct sim_master_state {
    uint64_t offset; /* in the stream of commands */
    int64_t values[SIM_MASTER_KEYS];
    bool exists[SIM_MASTER_KEYS];
};

struct sim_master_link {
    int fd; /* -1: this place is free */
    struct buf input, output;
    bool is_streaming;
    uint64_t offset; /* The stream up to here is in `output`, or was sent. */
};

struct sim_master {
    struct prng *prng;
    struct buf stream;
    struct buf states;               /* struct sim_master_state, in the order of their offsets */
    uint64_t backlog_offset;         /* A replica with a lower offset needs a full sync. */
    uint64_t acknowledged;           /* the highest offset in a REPLCONF ACK */
    bool flushes;                    /* sim_master_write may draw FLUSHALL. */
    uint64_t large_begin, large_end; /* the offsets of the last large transaction */
    uint64_t full_syncs, partial_syncs;
    struct sim_master_link links[SIM_MASTER_LINKS_MAX];
};

void sim_master_init(struct sim_master *master, struct prng *prng); /* borrows `prng` */
void sim_master_fini(struct sim_master *master);

void sim_master_accept(struct sim_master *master, int fd); /* takes the socket */
void sim_master_close_links(struct sim_master *master);
/* Answers the replicas, and sends each a random number of bytes. */
void sim_master_step(struct sim_master *master);

void sim_master_write(struct sim_master *master); /* executes a random command or transaction */
/* Executes a transaction that is too large for a transaction over shards. With `fails`, a part of
 * it is also too large for a shard. REQUIRES: the keys a and b are in different shards, and
 * `flushes` is false, because a FLUSHALL in the same batch would need no locks. */
void sim_master_write_large(struct sim_master *master, bool fails);

/* The result is valid until the next write. */
const struct sim_master_state *sim_master_states(const struct sim_master *master, size_t *count);
const struct sim_master_state *sim_master_newest(const struct sim_master *master);
