#include "ops/admin/info_command.h"

#include "base/metrics/info.h"
#include "commands/core/call.h"
#include "server/session/users.h"

static bool may_see(const void *session, struct bytes name)
{
    return users_may_read_key(session, name);
}

static void info_command(struct call *c)
{
    struct buf text = {0};
    metrics_append_info(call_context(c), &(struct metric_audience){may_see, c->session},
                        c->argv + 1, c->argc - 1, &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}

static const struct command_history info_history[] = {
    {"7.0.0", "Added support for taking multiple section arguments."},
    {0},
};

static const char *const info_tips[] = {"nondeterministic_output", "request_policy:all_shards",
                                        "response_policy:special", NULL};

const struct command info_commands[] = {
    {
        .name = "info",
        .summary = "Returns information and statistics about the server.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_LOADING | CMD_STALE | CMD_SENTINEL,
        .runs = RUN_LOCAL,
        .traits = TRAIT_REPORTS | TRAIT_USES_APPLIED | TRAIT_SECTIONS,
        .function = info_command,
        .syntax = "[section [section ...]]",
        .history = info_history,
        .tips = info_tips,
        .acl_extra = "@dangerous",
    },
    {0},
};
