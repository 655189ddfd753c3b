#include "ops/admin/replication_commands.h"

#include "ops/cluster/role.h"
#include "ops/admin/failover.h"
#include "commands/core/command_rows.h"

static const struct argument target[] = {
    ARGUMENT("host", ARG_STRING),
    ARGUMENT("port", ARG_INTEGER),
    ARGUMENT_WORD("force", "FORCE", ARG_OPTIONAL),
    ARGUMENTS_END,
};

static const struct argument failover_arguments[] = {
    {.name = "target", .type = ARG_BLOCK, .token = "TO", .flags = ARG_OPTIONAL, .parts = target},
    ARGUMENT_WORD("abort", "ABORT", ARG_OPTIONAL),
    ARGUMENT_AFTER("TIMEOUT", "milliseconds", ARG_INTEGER, ARG_OPTIONAL),
    ARGUMENTS_END,
};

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
        .arguments = failover_arguments,
    },
    {0},
};
