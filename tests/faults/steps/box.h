/* Runs one node, or three nodes that form a shard, on simulated machines without sockets and
 * threads. All machines have the same time. A client (writer.h) is connected to the first node,
 * which is always the leader because the others may not campaign. A run is therefore deterministic
 * up to the planned crash. A machine that stops is started again. */
#pragma once

#include "machine.h"
#include "writer.h"

enum {
    BOX_MACHINES_MAX = 3,
    BOX_TICK_US = 10000,
};

struct box {
    int count;
    struct machine machines[BOX_MACHINES_MAX];
    bool is_wanted[BOX_MACHINES_MAX]; /* the machine should be running */
    /* The last index that the node acknowledged to the leader. */
    uint64_t promised[BOX_MACHINES_MAX];
    uint64_t serial; /* number of the next link */
    struct writer writer;
    struct session *second_client; /* of box_send_once; NULL: none */
    uint64_t ticks, stops;
    uint64_t tick_us;
    /* The test has deleted the rows, so lost rows are no error. */
    bool may_lose_rows[BOX_MACHINES_MAX];
    char broken[512]; /* the first violation; "": none */
};

void box_init(struct box *box, int count);
void box_fini(struct box *box); /* stops all machines */

/* Advances the time by tick_us. Starts the machines that should be running, runs their jobs and one
 * turn each, delivers the messages between them, and passes the replies to the writer. */
void box_tick(struct box *box);

/* Crashes a machine. The next tick starts it again if is_wanted is set. */
void box_crash(struct box *box, int at, enum sim_crash how);

struct shard *box_shard(const struct box *box, int at); /* NULL: the machine is not running */
/* The first machine is the leader and serves requests. */
bool box_serves(const struct box *box);

/* Sends a request on a second connection to the first machine, and ignores its reply. REQUIRES:
 * box_serves. */
void box_send_once(struct box *box, const char *request);

void box_violate(struct box *box, const char *format, ...) PRINTF_LIKE(2, 3);

/* Returns whether all machines are running, have applied and flushed the same entries, and have no
 * rows left to delete. */
bool box_is_level(const struct box *box);
/* Checks that all machines have the same rows. REQUIRES: box_is_level. */
void box_compare(struct box *box);
