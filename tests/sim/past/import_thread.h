/* Runs the import thread (ops/import/) of each simulated node as a fiber, with the clock of the
 * simulator, and connects it to a simulated master by a pair of sockets. For this, the linker
 * redirects the calls SIM_NODE_CALLS of tests/tests.mk to import_thread.c. Between
 * import_threads_fini and the next import_threads_init, these calls are passed on unchanged. */
#pragma once

struct cluster;

/* `accept` takes the master's end of each new connection. Call before the nodes start. */
void import_threads_init(struct cluster *cluster, void (*accept)(void *context, int fd),
                         void *context);
void import_threads_fini(void); /* after all nodes are closed */

/* Runs the thread of each node that is not paused, until it waits. */
void import_threads_step(void);
