/* Determines which shards a request needs, and whether a replica may answer it. EXEC is classified
 * by its queued commands. The results do not depend on the state of any shard. */
#pragma once

#include "exec/state/request.h"

/* Returns whether the script of this EVAL or EVALSHA is declared as read-only, either by the
 * command (EVAL_RO) or by the script's first line. */
bool route_script_is_readonly(struct exec *exec, const struct command *command,
                              const struct bytes *argv);

/* Finds the only shard that the request uses. Returns false if it uses several shards or none. A
 * request without keys that uses a shard, such as ACL SETUSER, uses the first one. */
bool route_find_shard(const struct exec *exec, const struct request *request, uint32_t *shard);
/* Returns whether the request may become a transaction that changes several shards. Any script or
 * action of a service may. */
bool route_may_write_several_shards(const struct exec *exec, const struct request *request);

/* Returns whether the request may be executed again without consequences: it changes nothing,
 * including its scripts, and is no transaction that publishes messages. */
bool route_request_only_reads(struct exec *exec, const struct request *request);

/* ---- for exec/ ---- */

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

struct route route_of_request(const struct exec *exec, const struct request *request);

/* A blocked command whose timeout has passed examines no keys, writes nothing, and waits for no
 * lock. But the action of a service still takes what is available at this moment. */
static inline bool route_only_reports_timeout(const struct request *request)
{
    return request->wait.block.is_timed_out && !command_is_service(request->command);
}

/* Returns the slot of the command's first key, or -1 if it has no keys. */
int route_slot_of_command(const struct exec *exec, const struct command *command,
                          const struct bytes *argv, int argc);
int route_slot_of_request(const struct exec *exec, const struct request *request);

/* Returns whether the command changes nothing, including its script if it has one. A replica may
 * then answer it. */
bool route_command_only_reads(struct exec *exec, const struct command *command,
                              const struct bytes *argv);
