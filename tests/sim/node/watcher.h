/* Checks the reads of replicas in a simulated cluster. Each node has a watcher with a READONLY
 * connection, which reads two counters. Both counters are always incremented in one transaction.
 *
 * In every reply both counters must be equal. They must never decrease on a node, even after a new
 * leader, restarts, power cuts, lost rows or installs. They must not exceed the number of
 * increments that were sent. A replica may return old values, however. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

struct cluster;

struct watcher {
    struct session *reader, *writer; /* NULL: not connected */
    struct buf received;
    int replies;   /* missing replies of the current read */
    uint64_t seen; /* the highest value that this node has returned */
    uint64_t reads;
};

struct watchers {
    struct watcher *all; /* one for each node; NULL: no watchers in this run */
    struct prng prng;    /* separate, so that the watchers do not change the other random choices */
    uint64_t writes;     /* number of increments that were sent */
};

void watchers_init(struct cluster *cluster);
void watchers_fini(struct cluster *cluster);
void watcher_step(struct cluster *cluster, int node);    /* REQUIRES: the node is running */
void watcher_hang_up(struct cluster *cluster, int node); /* call before the node stops */
