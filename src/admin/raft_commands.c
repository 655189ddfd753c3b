/* RAFT, the commands with which operators manage the members: the command table and the help. The
 * node executes the subcommands. */
#include "commands/command_rows.h"
#include "commands/help.h"
#include "admin/cluster_commands.h"
#include "server/state.h"

void server_register_admin_function(struct server *server, admin_fn *fn, void *ctx)
{
    ASSERT(server->admin_fn == NULL);
    server->admin_fn = fn;
    server->admin_ctx = ctx;
}

void admin_execute(struct call *c, enum admin_request what)
{
    const struct server *server = c->session->server;
    if (server->admin_fn == NULL)
        call_error(c, "ERR this command is not available in this process");
    else
        server->admin_fn(server->admin_ctx, c, what);
}

static void raft_add(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_ADD);
}

static void raft_info(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_INFO);
}

static void raft_members(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_MEMBERS);
}

static void raft_promote(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_PROMOTE);
}

static void raft_remove(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_REMOVE);
}

static void raft_snapshot(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_SNAPSHOT);
}

static void raft_transfer_command(struct call *c)
{
    admin_execute(c, ADMIN_RAFT_TRANSFER);
}

static void raft_help(struct call *c)
{
    static const char *const lines[] = {
        "ADD <node> <host>:<port>[@<cluster port>]",
        "    Add a node that was started with this cluster in its configuration. It becomes a",
        "    learner, and a voter when it has caught up. Send this to the leader of shard 0. The",
        "    default cluster port is port + 10000.",
        "INFO [<shard>]",
        "    Return the fields of INFO raft, for one shard or for all.",
        "MEMBERS",
        "    Return a map for each member of the cluster and each node that is joining.",
        "PROMOTE <node>",
        "    Make a learner a voter. This happens automatically; the error gives the reason if it",
        "    is not possible yet.",
        "REMOVE <node>",
        "    Remove another node from all shards. Send this to the leader of shard 0.",
        "SNAPSHOT [<shard>]",
        "    Flush the applied entries to LevelDB now, and truncate the log.",
        "TRANSFER [<shard>] <node>",
        "    Transfer the leadership of one shard, or of all shards that this node leads, to "
        "another",
        "    voter. With several shards, the nodes balance the leaders again after some time.",
        NULL,
    };
    help_reply(c, "RAFT", lines);
}

static const struct argument node_arguments[] = {ARGUMENT("node", ARG_INTEGER), ARGUMENTS_END};

static const struct argument add_arguments[] = {
    ARGUMENT("node", ARG_INTEGER),
    ARGUMENT("address", ARG_STRING),
    ARGUMENTS_END,
};

static const struct argument shard_arguments[] = {
    {.name = "shard", .type = ARG_INTEGER, .flags = ARG_OPTIONAL},
    ARGUMENTS_END,
};

static const struct argument transfer_arguments[] = {
    {.name = "shard", .type = ARG_INTEGER, .flags = ARG_OPTIONAL},
    ARGUMENT("node", ARG_INTEGER),
    ARGUMENTS_END,
};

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
        .function = raft_add,
        .arguments = add_arguments,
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
        .function = raft_info,
        .arguments = shard_arguments,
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
        .function = raft_members,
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
        .function = raft_promote,
        .arguments = node_arguments,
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
        .function = raft_remove,
        .arguments = node_arguments,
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
        .function = raft_snapshot,
        .arguments = shard_arguments,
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
        .arguments = transfer_arguments,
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
