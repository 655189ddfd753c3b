#include "admin/storage/save_commands.h"

#include "admin/storage/flusher.h"
#include "base/mem.h"
#include "commands/call.h"
#include "commands/command_rows.h"
#include "server/request/finish.h"
#include "server/session/session.h"

struct save_wait {
    const struct saver *saver;
    uint64_t number; /* result of saver_request */
};

static bool is_save_over(struct session *session, void *state)
{
    const struct save_wait *wait = state;
    (void)session;
    return wait->saver->ended_count >= wait->number;
}

static bool free_wait(struct session *session, void *state)
{
    (void)session;
    mem_free(state);
    return true;
}

/* At most one save ends in a turn, so ended_error belongs to the save of this client. */
static void reply_to_save(struct session *session, void *state)
{
    const struct save_wait *wait = state;
    struct reply reply = session_begin_reply(session);
    if (wait->saver->ended_error != NULL)
        reply_error(&reply, "%s", wait->saver->ended_error);
    else
        reply_ok(&reply);
    mem_free(state);
    session_finish_delayed_reply(session);
}

/* A node that stops would end this wait only with its last flush. */
static const struct wait_kind save_kind = {.name = "save",
                                           .is_over = is_save_over,
                                           .resume = reply_to_save,
                                           .cancel = free_wait,
                                           .at_stop = WAIT_STOP_CLOSES};

/* Other clients are served while this client waits. In Redis, SAVE blocks the whole server. */
static void save(struct call *c)
{
    struct saver *saver = call_context(c);
    struct save_wait *wait = mem_alloc(sizeof(*wait));
    *wait = (struct save_wait){saver, saver_request(saver)};
    session_wait(c->session, &save_kind, wait, WAIT_NO_DEADLINE);
}

static void save_in_background(struct call *c)
{
    if (c->argc > 2 || (c->argc == 2 && !call_is_word(c, 1, "schedule"))) {
        call_error_syntax(c);
        return;
    }
    (void)saver_request(call_context(c));
    reply_simple(&c->reply, "Background saving started");
}

static void rewrite_log(struct call *c)
{
    (void)saver_request(call_context(c));
    reply_simple(&c->reply, "Background append only file rewriting started");
}

static void last_save(struct call *c)
{
    reply_int(&c->reply, (int64_t)saver_saved_until_s(call_context(c)));
}

static const struct argument bgsave_arguments[] = {
    {.name = "schedule",
     .type = ARG_PURE_TOKEN,
     .token = "SCHEDULE",
     .flags = ARG_OPTIONAL,
     .since = "3.2.2"},
    ARGUMENTS_END,
};

static const struct command_history bgsave_history[] = {
    {"3.2.2", "Added the `SCHEDULE` option."},
    {0},
};

static const char *const lastsave_tips[] = {"nondeterministic_output", NULL};

const struct command save_commands[] = {
    {
        .name = "save",
        .summary = "Writes all changes to LevelDB and waits for it.",
        .complexity = "O(N) where N is the total number of keys in all databases",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING | CMD_NO_MULTI,
        .runs = RUN_LOCAL,
        .traits = TRAIT_USES_APPLIED,
        .function = save,
    },
    {
        .name = "bgsave",
        .summary = "Writes all changes to LevelDB in the background.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = -1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING,
        .runs = RUN_LOCAL,
        .traits = TRAIT_USES_APPLIED,
        .function = save_in_background,
        .arguments = bgsave_arguments,
        .history = bgsave_history,
    },
    {
        .name = "bgrewriteaof",
        .summary = "Shortens the log in the background.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_ADMIN | CMD_NOSCRIPT | CMD_NO_ASYNC_LOADING,
        .runs = RUN_LOCAL,
        .traits = TRAIT_USES_APPLIED,
        .function = rewrite_log,
    },
    {
        .name = "lastsave",
        .summary = "Returns the time up to which all changes are in LevelDB.",
        .complexity = "O(1)",
        .since = "1.0.0",
        .group = GROUP_SERVER,
        .arity = 1,
        .flags = CMD_LOADING | CMD_STALE | CMD_FAST,
        .runs = RUN_LOCAL,
        .function = last_save,
        .tips = lastsave_tips,
        .acl_extra = "@admin @dangerous",
    },
    {0},
};
