/* The row of ONCE. server/request/once.h has its rules. */
#include "server/commands/register.h"

#include "commands/core/call.h"

/* Never called: the server executes the command inside of ONCE instead. */
static void once(struct call *c)
{
    (void)c;
    UNREACHABLE();
}

const struct command once_commands[] = {
    {
        .name = "once",
        .summary = "Executes a command once for each token. Repeated requests get the same reply.",
        .complexity = "Depends on the command.",
        .since = "7.2.0",
        .group = GROUP_TRANSACTIONS,
        .arity = -3,
        .flags = CMD_WRITE | CMD_NOSCRIPT,
        .runs = RUN_LOCAL | RUN_WRAPS | RUN_UNQUEUED,
        .function = once,
        .key_specs = {{.begin = KEY_BEGIN_UNKNOWN,
                       .find = KEY_FIND_UNKNOWN,
                       .flags = KEY_RW | KEY_INCOMPLETE,
                       .notes = "The keys are those of the inner command."}},
        .syntax = "token command [arg [arg ...]]",
    },
    {.name = NULL},
};
