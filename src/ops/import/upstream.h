/* Imports the commands of a Redis master (REPLICAOF), or of append-only files. README.md explains
 * how. This header is for the node, which owns the component. Only the loop thread calls it. */
#pragma once

#include "commands/core/command.h"
#include "ops/cluster/cluster_state.h"

struct metrics;
struct server;
struct upstream;

/* The pointers are borrowed. */
struct upstream_options {
    struct cluster_state cluster;
    struct server *server;
    int wake_fd; /* the eventfd that wakes the loop; -1: there are no threads, and so no imports */
};

/* Adds the commands to the table, which must be complete before the other components exist. */
struct upstream *upstream_new(struct command_table *table);
/* To be called after the other workers have ended, and before server_free. NULL is legal. */
void upstream_free(struct upstream *upstream);

/* To be called once, before any command runs. Returns false and appends a line to `error` if the
 * directive replicaof cannot be used. */
MUST_USE bool upstream_open(struct upstream *upstream, const struct upstream_options *options,
                            struct buf *error);

void upstream_add_metrics(struct upstream *upstream, struct metrics *metrics);
/* Sets what INFO shows after the start has loaded a file. Legal before upstream_open. */
void upstream_record_file_load(struct upstream *upstream, uint64_t loaded_keys,
                               uint64_t expired_keys);

/* Starts or ends an attempt, and sends its batches. To be called in each turn after
 * server_execute. */
void upstream_execute(struct upstream *upstream, bool is_stopping);
/* To be called in each turn after server_handle_applied_entries. */
void upstream_handle_applied_entries(struct upstream *upstream);
