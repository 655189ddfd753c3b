/* What a node knows and remembers for operators, behind the command OBSERVE (FORMAT.md). This
 * header is for the node, which owns the component. Only the loop thread calls it. */
#pragma once

#include "commands/core/command.h"

struct buf;
struct cluster_state;
struct log;
struct metrics;
struct observe;
struct rpc;
struct server;

/* Creates the component, and adds its command to the table. The table must be complete before the
 * other components exist, so observe_open passes them later. */
struct observe *observe_new(struct command_table *table);
/* REQUIRES: the server and the links are freed, and no other thread logs. NULL is legal. */
void observe_free(struct observe *observe);

/* From now on keeps the events in the lines of this log, which it borrows. Call it once, before
 * the other components are opened, so that the events include those of the start. */
void observe_keep_events(struct observe *observe, struct log *log);

/* All pointers are borrowed, and *cluster is copied. */
struct observe_options {
    const struct cluster_state *cluster;
    struct server *server;
    struct metrics *metrics;
    struct rpc *rpc; /* NULL: there are no other nodes */
};

void observe_open(struct observe *observe, const struct observe_options *options); /* once */

/* Call this in each turn, after server_execute and before the links are flushed. */
void observe_update(struct observe *observe);

/* Appends a line for each finding that keeps this node from serving or voting. Anyone may read
 * these lines, because they name only the numbers of nodes and shards. O(shards). */
void observe_explain_unreadiness(const struct observe *observe, struct buf *out);
