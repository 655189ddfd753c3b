#include "server/commands/readonly_commands.h"

#include "commands/call.h"
#include "server/state.h"

/* READONLY and READWRITE: sets whether a node that does not lead a shard may answer reads of this
 * client. exec/request/replica.c executes these reads. READONLY works in every cluster. On a single
 * node without cluster-enabled, it returns the error of Redis. */
static void set_readonly(struct call *c, bool is_readonly)
{
    const struct server *server = c->session->server;
    if (!server->config->cluster_enabled && exec_is_single_node(server->exec)) {
        call_error(c, "ERR This instance has cluster support disabled");
        return;
    }
    c->session->is_readonly = is_readonly;
    reply_ok(&c->reply);
}

static void cluster_readonly(struct call *c)
{
    set_readonly(c, true);
}

static void cluster_readwrite(struct call *c)
{
    set_readonly(c, false);
}

/* Slots do not migrate, so ASKING has no effect. Client libraries send it anyway. */
static void cluster_asking(struct call *c)
{
    reply_ok(&c->reply);
}

const struct command readonly_commands[] = {
    {
        .name = "readonly",
        .summary = "Allows this connection to read from a replica.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 1,
        .flags = CMD_FAST | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL | RUN_UNORDERED,
        .function = cluster_readonly,
        .acl_extra = "@connection",
    },
    {
        .name = "readwrite",
        .summary = "Ends READONLY.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 1,
        .flags = CMD_FAST | CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL | RUN_UNORDERED,
        .function = cluster_readwrite,
        .acl_extra = "@connection",
    },
    {
        .name = "asking",
        .summary = "Has no effect: slots do not migrate.",
        .complexity = "O(1)",
        .since = "3.0.0",
        .group = GROUP_CLUSTER,
        .arity = 1,
        .flags = CMD_FAST,
        .runs = RUN_LOCAL | RUN_IN_CLUSTER | RUN_UNORDERED,
        .function = cluster_asking,
        .acl_extra = "@connection",
    },
    {0},
};
