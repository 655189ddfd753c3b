/* The commands of operators, together with their state: RAFT, CLUSTER, FAILOVER, ROLE, WAIT, SAVE,
 * INFO, MEMORY and SHUTDOWN. This header is for the node, which owns the component. Only the loop
 * thread calls it. */
#pragma once

#include "base/metrics/metrics.h"
#include "commands/core/command.h"
#include "ops/admin/shutdown.h"

struct admin;
struct cluster_state;
struct server;

/* Creates the component, and adds its commands to the table. The table must be complete before the
 * other components exist, so admin_open passes them later. Borrows `metrics`, which INFO shows. */
struct admin *admin_new(struct command_table *table, struct metrics *metrics);
void admin_free(struct admin *admin); /* after server_free; NULL is legal */

/* Called once, before any command runs. Copies *cluster, and borrows its components and the server.
 * Adds the metrics of ops/admin/ and of the server. `seed` is for the random run id. */
void admin_open(struct admin *admin, const struct cluster_state *cluster, struct server *server,
                uint64_t seed);

/* Returns whether a command waits for a flush of the shard. Call it in each turn for each shard. */
bool admin_needs_flush(struct admin *admin, uint32_t shard);

/* Call this in each turn, after admin_needs_flush and before the server checks its waits. */
void admin_update(struct admin *admin);

/* Returns whether the loop must not sleep, because the next turn starts a sync. */
bool admin_needs_turn(const struct admin *admin);

struct shutdown_request admin_shutdown_request(const struct admin *admin);

/* Returns whether this node describes itself as a replica of Redis (cluster/role.h). */
bool admin_is_replica(const struct admin *admin);
