/* A storm: the nodes of a cluster fail one after the other, as in tests/faults/storm_test.py. A
 * leader is killed, loses its power, is frozen, is isolated, or transfers its leadership. The next
 * fault comes when all nodes work again. There are no other faults.
 *
 * In a storm, the clients of the surviving nodes must not notice anything but a delay. So each
 * error and each missing reply is a violation (caller.c), although it may be correct in other
 * runs. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct storm {
    bool is_drawn;       /* this run is a storm */
    bool is_calm;        /* all nodes work */
    uint64_t ends_at_us; /* end of the last fault, or the last time when all nodes have worked */
    uint64_t next_at_us; /* the next fault comes at this time */
    uint64_t faults;
};

struct cluster;
struct caller_options;
struct wires_options;
struct world_options;

/* Removes the faults that do not belong to a storm from the options that were drawn. */
void storm_limit_cluster(struct cluster *cluster);
void storm_limit_world(struct world_options *options);
void storm_limit_wires(struct wires_options *options);
void storm_limit_caller(struct caller_options *options);

/* Call in each step. Causes the next fault when its time has come. */
void storm_step(struct cluster *cluster);
