/* RAFT, the command with which operators manage the cluster: its table, and the subcommands that
 * concern only this node. */
#include "ops/admin/raft_commands.h"

#include "base/metrics/info.h"
#include "commands/core/help.h"
#include "ops/admin/internal.h"
#include "ops/admin/raft_changes.h"
#include "ops/admin/raft_members.h"

/* RAFT SNAPSHOT [shard]. A restart then replays no entry that is applied now. */
static void raft_snapshot(struct call *c)
{
    struct admin *admin = call_context(c);
    uint32_t shard;
    if (!raft_check_argument_count(c, 3))
        return;
    if (c->argc == 2)
        flusher_flush_all(&admin->flusher);
    else if (raft_parse_shard(&admin->cluster, c, 2, &shard))
        flusher_flush_shard(&admin->flusher, shard);
    else
        return;
    reply_ok(&c->reply);
}

/* RAFT INFO [shard]. */
static void raft_info(struct call *c)
{
    const struct admin *admin = call_context(c);
    struct buf text = {0};
    uint32_t shard = 0;
    if (!raft_check_argument_count(c, 3) ||
        (c->argc == 3 && !raft_parse_shard(&admin->cluster, c, 2, &shard)))
        return;
    metrics_append_section(admin->metrics, SECTION_RAFT, c->argc == 3 ? "shard" : NULL,
                           metric_number(shard).text, &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

static void raft_help(struct call *c)
{
    static const char *const lines[] = {
        "ADD <node> <host>:<port>[@<cluster port>]",
        "    Add a node that was started with this cluster in its configuration. It becomes a",
        "    learner, and a voter when it has caught up. The default cluster port is",
        "    port + 10000.",
        "INFO [<shard>]",
        "    Return the fields of INFO raft, for one shard or for all.",
        "MEMBERS",
        "    Return a map for each member of the cluster and each node that is joining.",
        "PROMOTE <node>",
        "    Make a learner a voter. This happens automatically; the error gives the reason if it",
        "    is not possible yet.",
        "REMOVE <node>",
        "    Remove another node from all shards.",
        "SNAPSHOT [<shard>]",
        "    Flush the applied entries to LevelDB now, and truncate the log.",
        "TRANSFER [<shard>] <node>",
        "    Transfer the leadership of one shard, or of all shards that this node leads, to "
        "another",
        "    voter. With several shards, the nodes balance the leaders again after some time.",
        "A follower forwards ADD, PROMOTE, REMOVE and TRANSFER to the leader.",
        NULL,
    };
    help_reply(c, "RAFT", lines);
}

#define SEE    (CMD_LOADING | CMD_STALE)
#define CHANGE (CMD_ADMIN | CMD_NOSCRIPT | CMD_STALE)

static const struct command raft_subcommands[] = {
    {
        .name = "add",
        .summary = "Adds a node to the cluster.",
        .complexity = "O(1); the node receives the data in the background",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 4,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .function = raft_add_command,
        .syntax = "node:integer address",
    },
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = RUN_LOCAL,
        .function = raft_help,
    },
    {
        .name = "info",
        .summary = "Returns this node's state of the shards and of the links to other nodes.",
        .complexity = "O(N) where N is the number of shards times that of members",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .flags = SEE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS,
        .function = raft_info,
        .syntax = "[shard:integer]",
    },
    {
        .name = "members",
        .summary = "Lists the members of the cluster.",
        .complexity = "O(N) where N is the number of shards",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 2,
        .flags = SEE,
        .runs = RUN_LOCAL,
        .function = raft_members_command,
    },
    {
        .name = "promote",
        .summary = "Makes a learner a voter.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .function = raft_promote_command,
        .syntax = "node:integer",
    },
    {
        .name = "remove",
        .summary = "Removes a node from the cluster.",
        .complexity = "O(1); the change is made in the background",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = 3,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .function = raft_remove_command,
        .syntax = "node:integer",
    },
    {
        .name = "snapshot",
        .summary = "Flushes the applied entries and truncates the log.",
        .complexity = "O(1); the flush runs in the background",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .traits = TRAIT_USES_APPLIED,
        .function = raft_snapshot,
        .syntax = "[shard:integer]",
    },
    {
        .name = "grow",
        .summary = "Lets the cluster split its shards, and place their replicas.",
        .complexity = "O(N) in the background, where N is the size of the data",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .function = raft_grow_command,
        .syntax = "[replicas:integer]",
    },
    {
        .name = "split",
        .summary = "Gives the upper slots of a shard to a new one. Experimental.",
        .complexity = "O(N) in the background, where N is the number of keys of the shard",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -3,
        .flags = CHANGE | CMD_PROTECTED,
        .runs = RUN_LOCAL,
        .function = raft_split_command,
        .syntax = "shard:integer [slot:integer]",
    },
    {
        .name = "transfer",
        .summary = "Transfers the leadership of one shard, or of all, to another node.",
        .complexity = "O(N) where N is the number of shards",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -3,
        .flags = CHANGE,
        .runs = RUN_LOCAL,
        .function = raft_transfer_command,
        .syntax = "[shard:integer] node:integer",
    },
    {0},
};

const struct command raft_commands[] = {
    {
        .name = "raft",
        .summary = "A container for commands that manage the cluster.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_CLUSTER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = raft_subcommands,
    },
    {0},
};
