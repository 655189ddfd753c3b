/* The command CLUSTER. cluster_replies.c has the subcommands that describe shards and members.
 * Subcommands that would change slots, epochs or members are refused: these changes are made by
 * Raft, and the error names the RAFT command to use. */
#include "ops/cluster/cluster_commands.h"

#include "base/codec/slot.h"
#include "commands/core/help.h"
#include "exec/commands/slot_stats.h"
#include "exec/commands/slots.h"
#include "ops/cluster/cluster_replies.h"
#include "server/request/redirect.h"

/* ---- the keys of a slot ---- */

static void reply_redirect_if_any(struct call *c, struct exec_redirect redirect)
{
    if (redirect.reason == EXEC_REDIRECT_NONE)
        return;
    redirect_write_error(&redirect, c->session, &c->reply);
    call_note_error(c);
}

static void cluster_count_keys(struct call *c)
{
    reply_redirect_if_any(c, slots_count_keys(c));
}

static void cluster_get_keys(struct call *c)
{
    reply_redirect_if_any(c, slots_get_keys(c));
}

/* ---- subcommands that need no state ---- */

static void cluster_keyslot(struct call *c)
{
    reply_int(&c->reply, slot_of_key(NULL, c->argv[2]));
}

/* Has no effect, because members and addresses are already stored in the Raft log. */
static void cluster_saveconfig(struct call *c)
{
    reply_ok(&c->reply);
}

static void cluster_refuse_change(struct call *c)
{
    static const struct {
        const char *name;
        const char *instead;
    } advice[] = {
        {"meet", "use RAFT ADD to add a node"},
        {"forget", "use RAFT REMOVE to remove a node"},
        {"reset", "use RAFT REMOVE to remove a node, then empty its data directory"},
        {"failover", "use RAFT TRANSFER to transfer the leadership of a shard"},
        {"replicate", "every node replicates every shard; use RAFT TRANSFER to change a leader"},
        {"bumpepoch", "epochs are Raft terms; use RAFT TRANSFER to change a leader"},
        {"set-config-epoch", "epochs are Raft terms; use RAFT TRANSFER to change a leader"},
    };
    const char *instead = "slots never move between shards; use RAFT TRANSFER to change a leader";
    for (size_t i = 0; i < COUNT_OF(advice); i++) {
        if (strcmp(advice[i].name, c->command->name) == 0)
            instead = advice[i].instead;
    }
    call_error(c, "ERR not supported: %s", instead);
}

static void cluster_help(struct call *c)
{
    static const char *const lines[] = {
        "COUNT-FAILURE-REPORTS <node id>",
        "    Return the number of nodes that report that node as failing; always 0.",
        "COUNTKEYSINSLOT <slot>",
        "    Return the number of keys in a slot of a shard that this node leads.",
        "GETKEYSINSLOT <slot> <count>",
        "    Return up to <count> keys in a slot of a shard that this node leads.",
        "INFO",
        "    Return the state of the cluster.",
        "KEYSLOT <key>",
        "    Return the slot of a key.",
        "LINKS",
        "    Return a map for each connection to another node.",
        "MYID",
        "    Return the id of this node.",
        "MYSHARDID",
        "    Return the id of the first shard that this node leads; if it leads none, of shard 0.",
        "NODES",
        "    Return a line for each node:",
        "    <id> <ip:port@cluster port> <flags> <master> <ping> <pong> <term> <link> <slot> ...",
        "REPLICAS <node id>",
        "    Return the lines of that node's replicas.",
        "SAVECONFIG",
        "    Has no effect: the members are in the Raft log.",
        "SHARDS",
        "    Return a map for each shard: its slots, and its nodes, the leader first.",
        "SLOT-STATS SLOTSRANGE <start slot> <end slot>",
        "    Return the number of keys in each slot of the shards that this node leads.",
        "SLOT-STATS ORDERBY KEY-COUNT [LIMIT <limit>] [ASC|DESC]",
        "    The same for all slots, sorted by the number of keys.",
        "SLOTS",
        "    Return for each shard with a leader: first slot, last slot, leader, and the voters",
        "    that lead no shard.",
        "Use RAFT to add and remove nodes and to transfer leadership; see RAFT HELP.",
        NULL,
    };
    help_reply(c, "CLUSTER", lines);
}

/* ---- command table ---- */

static const char *const stats_tips[] = {"nondeterministic_output", "request_policy:all_shards",
                                         NULL};

static const struct command_history slots_history[] = {
    {"4.0.0", "Added node IDs."},
    {"7.0.0", "Added additional networking metadata field."},
    {0},
};

static const char *const unpredictable[] = {"nondeterministic_output", NULL};

#define LOCAL     (RUN_LOCAL | RUN_IN_CLUSTER)
#define KEYS_HERE (RUN_ALL_SHARDS | RUN_SUSPENDS | RUN_IN_CLUSTER)
#define SEE       (CMD_STALE)
#define KEYS      (CMD_STALE)
#define CHANGE    (CMD_NO_ASYNC_LOADING | CMD_ADMIN | CMD_STALE)

static const struct command cluster_subcommands[] = {
    {
        .name = "addslots",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -3,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "slot:integer [slot ...]",
    },
    {
        .name = "addslotsrange",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "7.0.0",
        .group = GROUP_CLUSTER,
        .arity = -4,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "start-slot:integer end-slot:integer [start-slot end-slot ...]",
    },
    {
        .name = "bumpepoch",
        .summary = "Refused: epochs are terms of Raft.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .tips = unpredictable,
    },
    {
        .name = "count-failure-reports",
        .summary = "Counts the nodes that report a node as failing.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_reply_failure_reports,
        .syntax = "node-id",
        .tips = unpredictable,
    },
    {
        .name = "countkeysinslot",
        .summary = "Counts the keys of a slot.",
        .complexity = "O(N) where N is the number of keys in the slot",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = KEYS,
        .runs = KEYS_HERE,
        .function = cluster_count_keys,
        .syntax = "slot:integer",
    },
    {
        .name = "delslots",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -3,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "slot:integer [slot ...]",
    },
    {
        .name = "delslotsrange",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "7.0.0",
        .group = GROUP_CLUSTER,
        .arity = -4,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "start-slot:integer end-slot:integer [start-slot end-slot ...]",
    },
    {
        .name = "failover",
        .summary = "Refused: use RAFT TRANSFER.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "[FORCE | TAKEOVER]",
    },
    {
        .name = "flushslots",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
    },
    {
        .name = "forget",
        .summary = "Refused: use RAFT REMOVE.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "node-id",
    },
    {
        .name = "getkeysinslot",
        .summary = "Returns keys of a slot.",
        .complexity = "O(N) where N is the number of requested keys",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 4,
        .flags = KEYS,
        .runs = KEYS_HERE,
        .function = cluster_get_keys,
        .syntax = "slot:integer count",
        .tips = unpredictable,
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "5.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_help,
    },
    {
        .name = "info",
        .summary = "Returns the state of the cluster.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_reply_info,
        .tips = unpredictable,
    },
    {
        .name = "keyslot",
        .summary = "Returns the slot of a key.",
        .complexity = "O(N) where N is the size of the key",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_keyslot,
        .syntax = "key:string",
    },
    {
        .name = "links",
        .summary = "Lists the links between this node and the others.",
        .complexity = "O(N) where N is the number of nodes",
        .since = "7.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_reply_links,
        .tips = unpredictable,
    },
    {
        .name = "meet",
        .summary = "Refused: use RAFT ADD.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -4,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "ip port:integer [cluster-bus-port:integer]@4.0.0",
    },
    {
        .name = "myid",
        .summary = "Returns the id of this node.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_reply_myid,
    },
    {
        .name = "myshardid",
        .summary = "Returns the id of the first shard that this node leads, or of shard 0.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_reply_myshardid,
        .tips = unpredictable,
    },
    {
        .name = "nodes",
        .summary = "Returns a line for each node.",
        .complexity = "O(N) where N is the number of nodes",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = LOCAL,
        .function = cluster_reply_nodes,
        .tips = unpredictable,
    },
    {
        .name = "replicas",
        .summary = "Describes the nodes that follow a node.",
        .complexity = "O(N) where N is the number of nodes",
        .since = "5.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_reply_replicas,
        .syntax = "node-id",
        .tips = unpredictable,
    },
    {
        .name = "replicate",
        .summary = "Refused: all nodes replicate all shards.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "node-id",
    },
    {
        .name = "reset",
        .summary = "Refused: use RAFT REMOVE.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .flags = CMD_ADMIN | CMD_STALE | CMD_NOSCRIPT,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "[HARD | SOFT]",
    },
    {
        .name = "saveconfig",
        .summary = "Has no effect: the members are in the Raft log.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_saveconfig,
    },
    {
        .name = "set-config-epoch",
        .summary = "Refused: epochs are terms of Raft.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "config-epoch:integer",
    },
    {
        .name = "setslot",
        .summary = "Refused: slots belong to shards.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -4,
        .flags = CHANGE,
        .runs = LOCAL,
        .function = cluster_refuse_change,
        .syntax = "slot:integer <IMPORTING importing | MIGRATING migrating | NODE node | STABLE>",
    },
    {
        .name = "shards",
        .summary = "Lists the shards with their slots and nodes.",
        .complexity = "O(N) where N is the number of shards times that of nodes",
        .since = "7.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_reply_shards,
        .tips = unpredictable,
    },
    {
        .name = "slaves",
        .summary = "Describes the nodes that follow a node.",
        .complexity = "O(N) where N is the number of nodes",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CMD_ADMIN | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_reply_replicas,
        .syntax = "node-id",
        .tips = unpredictable,
        .deprecated_since = "5.0.0",
        .replaced_by = "`CLUSTER REPLICAS`",
    },
    {
        .name = "slot-stats",
        .summary = "Counts the keys of each slot.",
        .complexity = "O(N) where N is the number of keys in these slots",
        .since = "8.0.0",
        .group = GROUP_CLUSTER,
        .arity = -4,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = KEYS_HERE | RUN_INTERLEAVED,
        .function = slot_stats_reply,
        .syntax = "<SLOTSRANGE start-slot:integer end-slot:integer | "
                  "ORDERBY <metric [LIMIT limit] [ASC | DESC]>>",
        .tips = stats_tips,
    },
    {
        .name = "slots",
        .summary = "Lists ranges of slots with their nodes.",
        .complexity = "O(N) where N is the number of shards times that of nodes",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = LOCAL,
        .function = cluster_reply_slots,
        .tips = unpredictable,
        .history = slots_history,
        .deprecated_since = "7.0.0",
        .replaced_by = "`CLUSTER SHARDS`",
    },
    {0},
};

const struct command cluster_commands[] = {
    {
        .name = "cluster",
        .summary = "A container for Redis Cluster commands.",
        .complexity = "Depends on subcommand.",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .runs = LOCAL,
        .subcommands = cluster_subcommands,
    },
    {0},
};
