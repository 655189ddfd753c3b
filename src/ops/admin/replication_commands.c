#include "ops/admin/replication_commands.h"

#include "ops/admin/failover.h"
#include "ops/cluster/role.h"

const struct command replication_commands[] = {
    {
        .name = "role",
        .summary = "Returns the server's role in replication.",
        .complexity = "O(1)",
        .since = "2.8.12",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_NOSCRIPT | CMD_LOADING | CMD_STALE | CMD_FAST | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .function = role_command,
        .acl_extra = "@admin @dangerous",
    },
    {
        .name = "failover",
        .summary = "Transfers the leadership to another node.",
        .complexity = "O(1)",
        .since = "6.2.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = failover_command,
        .syntax = "[TO <host port:integer [FORCE]>] [ABORT] [TIMEOUT milliseconds]",
    },
    {0},
};
