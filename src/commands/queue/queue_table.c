/* The definition of SQS, which has one subcommand for each action (COMMANDS.md). */
#include "commands/command_rows.h"
#include "commands/help.h"

/* Each action runs on a fiber, because it may need keys that its arguments do not name: the
 * catalog, or a dead-letter queue. */
#define ACTION(name_, arity_, flags_, runs_, function_, complexity_, summary_)                     \
    .name = (name_), .summary = (summary_), .complexity = (complexity_), .since = "7.2.0",         \
    .group = GROUP_SQS, .arity = (arity_), .flags = (flags_),                                      \
    .runs = RUN_SQS | RUN_SUSPENDS | (runs_), .function = (function_)

/* The first argument of the action is the name of a queue. */
#define QUEUE(key_flags) .key_specs = {KEY_AT(2, KEY_NOT_KEY | (key_flags))}

static void queue_help(struct call *c)
{
    static const char *const lines[] = {
        "<action> [<queue>] [<member> <value> ...]",
        "    Execute an action of Amazon SQS, such as CREATEQUEUE or SENDMESSAGE.",
        "    COMMAND DOCS SQS lists the actions.",
        NULL,
    };
    help_reply(c, "SQS", lines);
}

static const struct command actions[] = {
    {
        .name = "help",
        .summary = "Explains the subcommands.",
        .complexity = "O(1)",
        .since = "7.2.0",
        .group = GROUP_SQS,
        .arity = 2,
        .flags = CMD_LOADING | CMD_STALE,
        .function = queue_help,
    },
    {.name = NULL},
};

const struct command queue_commands[] = {
    {
        .name = "sqs",
        .summary = "A container for the actions on queues.",
        .complexity = "Depends on subcommand.",
        .since = "7.2.0",
        .group = GROUP_SQS,
        .arity = -2,
        .subcommands = actions,
    },
    {.name = NULL},
};
