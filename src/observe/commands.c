#include "observe/commands.h"

#include "commands/help.h"

static void observe_help(struct call *c)
{
    static const char *const lines[] = {
        NULL,
    };
    help_reply(c, "OBSERVE", lines);
}

static const struct command observe_subcommands[] = {
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .runs = RUN_LOCAL,
        .function = observe_help,
    },
    {0},
};

const struct command observe_commands[] = {
    {
        .name = "observe",
        .summary = "A container for commands that show the state and the past of the cluster.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_SERVER,
        .arity = -2,
        .runs = RUN_LOCAL,
        .subcommands = observe_subcommands,
    },
    {0},
};
