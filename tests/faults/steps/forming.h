/* Runs two nodes that form a cluster at their first start, over loopback sockets. Each node has its
 * own thread. A machine that stops in the meantime is started again. */
#pragma once

#include "machine.h"

enum { FORMING_PORTS = 4 };

struct forming {
    int port_claims[FORMING_PORTS];
    struct machine machines[2]; /* node 1, which creates the cluster, and node 2 */
    _Atomic int open_count;     /* number of threads whose node has started or failed to start */
    char broken[256];           /* the first violation; "": none */
};

void forming_init(struct forming *forming);

/* Runs both nodes until they are open, and checks that they belong to one cluster with the same
 * members. */
void forming_run(struct forming *forming);

void forming_fini(struct forming *forming);
