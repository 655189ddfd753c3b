/* Clients that wait while a storm changes the leaders (storm.h). Each node has a listener, which is
 * connected to it:
 *
 *   - The reader waits for the next entry of a stream, with XREAD BLOCK 0 and the id `$`. It must
 *     not miss an entry that was added after its request was blocked, whatever happens to leaders.
 *   - The subscriber receives the messages that scripts publish. It must receive no message twice,
 *     although the scripts change nothing and are sent again if their answers are lost (L8).
 *   - The writer adds the entries and runs the scripts. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

struct cluster;

enum { LISTENER_MESSAGES_MAX = 1 << 14 };

struct listener_id {
    uint64_t ms, seq;
};

struct listener {
    struct session *reader, *subscriber, *writer; /* NULL: not connected */
    struct buf read, published, written;          /* received bytes of the three clients */
    bool is_reading;
    /* When the request of the reader was surely blocked; 0: not yet. */
    uint64_t blocked_us;
    /* The lowest id of the entries that were added after this time; zero: none. */
    struct listener_id first;
    uint64_t written_us; /* when the writer has sent its request; 0: it has none */
    bool has_message[LISTENER_MESSAGES_MAX];
    uint64_t entries, messages;
};

struct listeners {
    struct listener *all; /* one for each node; NULL: no listeners in this run */
    struct prng prng; /* separate, so that the listeners do not change the other random choices */
    uint32_t last_message;
};

void listeners_init(struct cluster *cluster);
void listeners_fini(struct cluster *cluster);
void listener_step(struct cluster *cluster, int node);    /* REQUIRES: the node is running */
void listener_hang_up(struct cluster *cluster, int node); /* call before the node stops */
