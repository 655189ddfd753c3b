/* Determines which shards a request needs, and whether a replica may answer it. EXEC is classified
 * by its queued commands. The results do not depend on the state of any shard. */
#pragma once

#include "exec/load/load.h"

enum route_kind {
    ROUTE_NONE,       /* an EXEC whose commands use no shard (SELECT, PING) */
    ROUTE_ONE,        /* All keys belong to `shard`, or the request has no keys. */
    ROUTE_ALL,        /* The request uses the whole database: KEYS, FLUSHALL. */
    ROUTE_SEVERAL,    /* a transaction over several shards, of which `shard` is the first */
    ROUTE_CROSS_SLOT, /* The request needs exec_has_transactions, and is refused. */
};

struct route {
    enum route_kind kind;
    uint32_t shard;
};

struct route exec_route(const struct exec *exec, const struct request *request);

/* A blocked command whose timeout has passed examines no keys, writes nothing, and waits for no
 * lock. But the action of a service still takes what is available at this moment. */
static inline bool exec_only_reports_timeout(const struct request *request)
{
    return request->wait.block.is_timed_out && !command_is_service(request->command);
}

/* Returns the slot of the command's first key, or -1 if it has no keys. */
int exec_slot_of_command(const struct exec *exec, const struct command *command,
                         const struct bytes *argv, int argc);
int exec_slot_of_request(const struct exec *exec, const struct request *request);

/* Returns whether the command changes nothing, including its script if it has one. A replica may
 * then answer it. */
bool exec_command_only_reads(struct exec *exec, const struct command *command,
                             const struct bytes *argv);

/* Returns whether a replica read must continue on a fiber because its keys have changed after each
 * of several loads. While a fiber reads the replica, committed entries wait. */
static inline bool exec_read_needs_fiber(const struct request *request)
{
    return request->wait.reads_replica && request->wait.load_rounds > LOAD_ROUNDS_MAX;
}

/* Returns whether the request may be suspended in the middle, and therefore needs a fiber. */
static inline bool exec_needs_fiber(const struct request *request)
{
    return request->queue != NULL || (request->command->runs & RUN_SUSPENDS) != 0 ||
           exec_read_needs_fiber(request) || request->wait.bulk_load != NULL;
}
