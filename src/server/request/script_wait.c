#include "server/request/script_wait.h"

#include "base/mem.h"
#include "exec/records/script_changes.h"
#include "keyspace/records.h"
#include "server/request/run.h"
#include "server/request/script_kill.h"
#include "server/state.h"

enum {
    STORE_MAX_US = 5 * 1000 * 1000, /* after this time, SCRIPT LOAD, FLUSH and KILL fail */
    /* Other nodes, and scripts that EVAL is storing, delay a reply by at most this time. */
    CONFIRM_MAX_US = 1000 * 1000,
};

struct script_wait {
    struct session *session;
    /* If both are NULL, the client waits for the scripts in its arguments. */
    struct script_change *change;
    struct script_kill *kill;
    /* When this node has applied the change: the log index that all nodes must apply. */
    uint64_t applied_index;
    uint64_t deadline_us; /* in microseconds since boot */
    script_reply_fn *finish;
    const char *error; /* why the command has failed; NULL: it has not */
};

/* Returns whether the client need not wait for the scripts in its arguments any more. */
static bool are_script_states_known(const struct server *server, const struct request *request)
{
    for (int i = 2; i < request->argc; i++) {
        if (exec_has_script(server->exec, request->argv[i]) &&
            !exec_is_script_stored(server->exec, request->argv[i]))
            return false;
    }
    return true;
}

/* Returns whether all other nodes have applied the change, except for those that are late. */
static bool is_confirmed_by_nodes(struct server *server, struct script_wait *wait)
{
    struct exchange *exchange = &server->pubsub.exchange;
    if (wait->applied_index == 0) {
        wait->applied_index = records_applied_index(exec_records(server->exec));
        wait->deadline_us = server->now.boot_us + CONFIRM_MAX_US;
    }
    if (server->now.boot_us >= wait->deadline_us)
        exchange_mark_late_nodes(exchange, wait->applied_index);
    return exchange_timely_nodes_have_applied(exchange, wait->applied_index);
}

static bool has_kill_ended(const struct server *server, struct script_wait *wait,
                           const char **error)
{
    uint64_t now_us = server->now.boot_us;
    if (script_kill_has_succeeded(wait->kill) && wait->deadline_us > now_us + CONFIRM_MAX_US)
        wait->deadline_us = now_us + CONFIRM_MAX_US;
    *error = script_kill_error(server, wait->kill);
    return now_us >= wait->deadline_us || script_kill_is_answered(server, wait->kill);
}

/* Returns whether the wait has ended. *error: the reason why the command has failed, else NULL. */
static bool has_ended(struct server *server, struct script_wait *wait, const char **error)
{
    bool is_late = server->now.boot_us >= wait->deadline_us;
    *error = NULL;
    if (wait->kill != NULL)
        return has_kill_ended(server, wait, error);
    if (wait->change == NULL)
        return is_late || are_script_states_known(server, &wait->session->request);
    switch (exec_check_script_change(wait->change, error)) {
    case SCRIPT_CHANGE_APPLIED:
        return is_confirmed_by_nodes(server, wait);
    case SCRIPT_CHANGE_FAILED:
        return true;
    case SCRIPT_CHANGE_PENDING:
        return is_late;
    }
    UNREACHABLE();
}

static bool free_wait(struct session *session, void *state)
{
    struct script_wait *wait = state;
    (void)session;
    if (wait->change != NULL)
        exec_free_script_change(wait->change);
    if (wait->kill != NULL)
        script_kill_free(wait->kill);
    mem_free(wait);
    return true;
}

static bool is_over(struct session *session, void *state)
{
    struct script_wait *wait = state;
    bool is_ended = has_ended(session->server, wait, &wait->error);
    session_set_deadline(session, wait->deadline_us);
    return is_ended;
}

static void resume(struct session *session, void *state)
{
    struct script_wait *wait = state;
    struct reply reply = session_begin_reply(session);
    if (wait->error != NULL)
        reply_error(&reply, "%s", wait->error);
    else
        wait->finish(session->server, session->request.argv, session->request.argc, &reply);
    (void)free_wait(session, wait);
    session_finish_delayed_reply(session);
}

static const struct wait_kind script_kind = {
    .is_over = is_over, .resume = resume, .cancel = free_wait};

static struct script_wait *begin_wait(struct call *c, struct script_change *change, uint64_t max_us,
                                      script_reply_fn *finish)
{
    struct session *session = c->session;
    struct server *server = session->server;
    ASSERT(!c->in_transaction && session->request_state == REQUEST_READY);
    struct script_wait *wait = mem_zero(sizeof(*wait));
    wait->session = session;
    wait->change = change;
    wait->deadline_us = server->now.boot_us + max_us;
    wait->finish = finish;
    session_wait(session, &script_kind, wait, wait->deadline_us);
    return wait;
}

void script_wait_for_change(struct call *c, struct script_change *change, script_reply_fn *finish)
{
    ASSERT(change != NULL);
    const struct server *server = ((const struct session *)c->session)->server;
    uint64_t max_us = (uint64_t)server->config->forward_timeout_ms * 1000;
    if (exec_is_single_node(server->exec) || max_us > STORE_MAX_US)
        max_us = STORE_MAX_US;
    (void)begin_wait(c, change, max_us, finish);
}

void script_wait_for_scripts(struct call *c, script_reply_fn *finish)
{
    (void)begin_wait(c, NULL, CONFIRM_MAX_US, finish);
}

void script_wait_reply_ok(struct server *server, const struct bytes *argv, int argc,
                          struct reply *reply)
{
    (void)server;
    (void)argv;
    (void)argc;
    reply_ok(reply);
}

void script_wait_for_kill(struct call *c, struct script_kill *kill)
{
    begin_wait(c, NULL, STORE_MAX_US, script_wait_reply_ok)->kill = kill;
}
