/* SAVE, BGSAVE, LASTSAVE and BGREWRITEAOF; see saving.h. */
#include "admin/save_commands.h"

#include "commands/call.h"
#include "commands/command_rows.h"
#include "server/request/run.h"
#include "server/state.h"

void server_register_saving_functions(struct server *server, struct saving saving)
{
    ASSERT(server->saving.begin == NULL);
    ASSERT(saving.begin != NULL && saving.is_active != NULL && saving.saved_until_s != NULL);
    server->saving = saving;
}

/* Begins to save all changes so far. If a save is active, another one follows it. Otherwise new
 * changes would delay the clients that wait for the active one. */
static void begin_saving(struct server *server)
{
    const struct saving *saving = &server->saving;
    const char *error;
    if (saving->begin == NULL)
        return;
    server->saves_again = saving->is_active(saving->ctx, &error);
    if (!server->saves_again)
        saving->begin(saving->ctx);
}

static void reply_to_saver(struct session *session, void *state)
{
    const char *error = session->server->save_error;
    struct reply reply = session_begin_reply(session);
    (void)state;
    if (error != NULL)
        reply_error(&reply, "%s", error);
    else
        reply_ok(&reply);
    session_finish_delayed_reply(session);
}

/* The wait for the active save. A node that stops would end it only with its last flush. */
static const struct wait_kind active_save = {.resume = reply_to_saver, .at_stop = WAIT_STOP_CLOSES};

static void wait_for_active_save(struct session *session, void *state)
{
    (void)state;
    session->server->has_savers = true;
    session_wait(session, &active_save, NULL, WAIT_NO_DEADLINE);
}

/* The wait for the start of the save that follows the active one. */
static const struct wait_kind next_save = {.resume = wait_for_active_save,
                                           .at_stop = WAIT_STOP_CLOSES};

void saving_check_waiting_clients(struct server *server)
{
    const struct saving *saving = &server->saving;
    const char *error = NULL;
    if ((!server->has_savers && !server->saves_again) ||
        (saving->begin != NULL && saving->is_active(saving->ctx, &error) && error == NULL))
        return;
    server->save_error = error;
    server->has_savers = false;
    waits_end_all(&server->waits, &active_save);
    if (!server->saves_again)
        return;
    server->saves_again = false;
    waits_end_all(&server->waits, &next_save);
    saving->begin(saving->ctx);
    server->needs_turn = true;
}

/* Other clients are served while this client waits. In Redis, SAVE blocks the whole server. */
static void save(struct call *c)
{
    begin_saving(c->session->server);
    if (c->session->server->saves_again)
        session_wait(c->session, &next_save, NULL, WAIT_NO_DEADLINE);
    else
        wait_for_active_save(c->session, NULL);
}

static void save_in_background(struct call *c)
{
    if (c->argc > 2 || (c->argc == 2 && !call_is_word(c, 1, "schedule"))) {
        call_error_syntax(c);
        return;
    }
    begin_saving(c->session->server);
    reply_simple(&c->reply, "Background saving started");
}

static void rewrite_log(struct call *c)
{
    begin_saving(c->session->server);
    reply_simple(&c->reply, "Background append only file rewriting started");
}

static void last_save(struct call *c)
{
    const struct saving *saving = &c->session->server->saving;
    reply_int(&c->reply, saving->saved_until_s == NULL
                             ? c->now_ms / 1000
                             : (int64_t)saving->saved_until_s(saving->ctx));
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
