/* Determines which shards a request needs, and whether it reads or writes. EXEC is classified by
 * its queued commands. The results do not depend on the state of any shard. */
#pragma once

#include "exec/internal.h"

/* A replica read whose keys changed during this many loads continues on a fiber. A command that
 * reads a part of a long string loads the whole string after this many loads. */
enum { ROUTE_LOAD_ROUNDS_MAX = 4 };

enum route_kind {
    ROUTE_NONE,       /* an EXEC whose commands use no shard (SELECT, PING) */
    ROUTE_ONE,        /* All keys belong to `shard`, or the request has no keys. */
    ROUTE_ALL,        /* The request uses the whole database: KEYS, FLUSHALL. */
    ROUTE_CROSS_SLOT, /* The keys belong to several shards, so the request is refused. */
};

struct route {
    enum route_kind kind;
    uint32_t shard;
};

struct route exec_route(const struct exec *exec, const struct request *request);

/* Returns the slot of the command's first key, or -1 if it has no keys. */
int exec_slot_of_command(const struct command *command, const struct bytes *argv, int argc);
int exec_slot_of_request(const struct request *request);

/* Returns whether a command of the request writes. Scripts do not count. */
bool exec_has_write_command(const struct request *request);
/* Like exec_has_write_command, but only for commands with the flag "write" of Redis. ACL SETUSER
 * and the token of ONCE do not count. */
bool exec_has_flagged_write(const struct request *request);
/* Returns whether a command or a script of the request may write. */
bool exec_request_may_write(const struct request *request);
/* Returns whether a command of the request may need more memory. Scripts do not count. */
bool exec_request_adds_data(const struct request *request);
/* Returns whether a command of the request runs a script. Its fiber then needs a larger stack. */
bool exec_request_runs_scripts(const struct request *request);

/* Returns whether the command changes nothing, including its script if it has one. A replica may
 * then answer it. */
bool exec_command_only_reads(struct exec *exec, const struct command *command,
                             const struct bytes *argv);

/* Returns whether the request is a transaction that also reads other shards than its own (KEYS,
 * SCAN). */
bool exec_request_spans_shards(const struct exec *exec, const struct request *request);

/* Returns whether a replica read must continue on a fiber because its keys have changed after each
 * of several loads. While a fiber reads the replica, committed entries wait. */
static inline bool exec_read_needs_fiber(const struct request *request)
{
    return request->wait.reads_replica && request->wait.load_rounds > ROUTE_LOAD_ROUNDS_MAX;
}

/* Returns whether the request may be suspended in the middle, and therefore needs a fiber. */
static inline bool exec_needs_fiber(const struct request *request)
{
    return request->queue != NULL || (request->command->runs & RUN_SUSPENDS) != 0 ||
           exec_read_needs_fiber(request);
}
