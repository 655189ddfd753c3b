/* Clients that check the order of a connection's effects (server/request/order.h). Each node has a
 * pipeliner. It opens a connection, sends one pipeline at once, and waits for the replies; this is
 * a *round*. A pipeline has writes to all shards with and without replies, PUBLISH, scripts and
 * transactions that publish, and WAIT. It ends with PING, with QUIT, or with the end of the input.
 * Each node also has a subscriber, which receives the messages and the keyspace events.
 *
 * Each write creates a key of its own, so the log shows when the write was committed. The checks:
 *
 *   - No write is committed twice, and no subscriber receives a message twice.
 *   - When a later request has a reply, a committed write or a delivered message, the earlier
 * writes are committed, unless they were refused or the client has received an error for them.
 *   - The message of PUBLISH is not delivered if an earlier write has failed for lack of a leader.
 *   - Each subscriber receives the messages and events of a round in their order, if no leader and
 *     no link has changed meanwhile, and no commit was overdue.
 *   - In a storm, all writes of a connection are committed before the server closes it.
 *   - WAIT gets no error, and reports no more copies than exist. */
#pragma once

#include "base/util/prng.h"
#include "base/codec/entry.h"

struct cluster;

struct pipeliners {
    struct pipeliner *all; /* one for each node; NULL: no pipeliners in this run */
    struct prng prng; /* separate, so that the pipeliners do not change the other random choices */
    struct pipeline_effect *effects; /* the writes and messages of all rounds, by number */
    struct pipeline_round *rounds;
    uint32_t effect_count, round_count;
    bool had_refused_writes; /* some node has refused all writes, as on a full disk */
    uint64_t breaks;         /* wires.breaks in the last step */
    /* The last steps in which a leader or a link changed, and in which a node refused a request. */
    uint64_t disturbed_step, refused_step;
};

void pipeliners_init(struct cluster *cluster); /* call before the nodes start */
void pipeliners_fini(struct cluster *cluster);
void pipeliners_step(struct cluster *cluster);
void pipeliner_hang_up(struct cluster *cluster, int node); /* call before the node stops */

/* Call for each entry with rows when the first node has applied it. */
void pipeliners_note_entry(struct cluster *cluster, uint32_t shard, const struct entry *entry);

bool pipeliners_are_idle(const struct cluster *cluster);
/* Checks all rounds. REQUIRES: the nodes have applied all entries that can still be committed. */
void pipeliners_check(struct cluster *cluster);
