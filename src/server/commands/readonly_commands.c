/* READONLY, READWRITE and ASKING, with which clients of Redis Cluster configure their
 * connection. */
#include "exec/state/leader.h"
#include "server/commands/register.h"

#include "commands/core/call.h"
#include "server/session/session.h"

/* READONLY and READWRITE: sets whether a node that does not lead a shard may answer reads of this
 * client. exec/request/replica.c executes these reads. READONLY works in every cluster. On a single
 * node without cluster-enabled, it returns the error of Redis. As in Redis, a script cannot change
 * the connection: it may be undone, start again, or run for a client of another node. */
static void set_readonly(struct call *c, bool is_readonly)
{
    const struct sessions *sessions = c->session->sessions;
    if (!sessions->config->cluster_enabled && leader_is_single_node(sessions->exec)) {
        call_error(c, "ERR This instance has cluster support disabled");
        return;
    }
    if (!c->in_script)
        session_set_option(c->session, SESSION_READONLY, is_readonly);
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
