#include "server/request/script_kill.h"

#include "base/util/mem.h"
#include "exec/commands/eval.h"
#include "router/forward/origin.h"
#include "server/request/finish.h"
#include "server/session/session.h"

enum {
    WAIT_MAX_US = 5 * 1000 * 1000,    /* for the answers of the other nodes */
    WAIT_AFTER_KILL_US = 1000 * 1000, /* the same, after a node has ended a script */
};

/* One command that waits for the answers of other nodes. */
struct script_kill {
    struct query *query;
    bool is_function;
    enum exec_kill result; /* the largest result so far */
};

/* A leader may fail after it has ended a script, and before the origin node has received the error.
 * So each origin node also makes sure that it does not send its scripts to the next leader. */
static enum exec_kill kill_on_this_node(struct script_kills *kills, bool is_function)
{
    if (kills->origin != NULL)
        origin_stop_repeating_scripts(kills->origin);
    return eval_kill(kills->exec, is_function);
}

/* Updates the result. Returns whether all nodes that have kept their links have answered. */
static bool read_answers(struct script_kill *kill)
{
    bool is_answered = true;
    for (size_t i = 0; i < query_node_count(kill->query); i++) {
        struct bytes answer;
        enum query_state state = query_answer(kill->query, query_node_at(kill->query, i), &answer);
        if (answer.size != 1 || answer.data[0] > EXEC_KILL_DONE)
            is_answered &= state == QUERY_NO_LINK;
        else if (answer.data[0] > kill->result)
            kill->result = (enum exec_kill)answer.data[0];
    }
    return is_answered;
}

/* Returns the error for the client, according to the answers so far; NULL: the reply is OK. */
static const char *find_error(const struct script_kill *kill, bool is_answered)
{
    switch (kill->result) {
    case EXEC_KILL_DONE:
        return NULL;
    case EXEC_KILL_NONE:
        return is_answered ? "NOTBUSY No scripts in execution right now."
                           : "TRYAGAIN A node has not answered; the other nodes execute no script";
    case EXEC_KILL_OTHER:
        return kill->is_function ? EXEC_BUSY_SCRIPT : EXEC_BUSY_FUNCTION;
    }
    UNREACHABLE();
}

static bool free_kill(struct session *session, void *state)
{
    struct script_kill *kill = state;
    (void)session;
    query_free(kill->query);
    mem_free(kill);
    return true;
}

static bool is_over(struct session *session, void *state)
{
    struct script_kill *kill = state;
    uint64_t deadline_us = session->sessions->now.boot_us + WAIT_AFTER_KILL_US;
    (void)read_answers(kill);
    if (kill->result == EXEC_KILL_DONE && deadline_us < session->wait.deadline_us)
        session_set_deadline(session, deadline_us);
    return query_is_complete(kill->query);
}

static void resume(struct session *session, void *state)
{
    struct reply reply = session_begin_reply(session);
    const char *error = find_error(state, read_answers(state));
    if (error != NULL)
        reply_error(&reply, "%s", error);
    else
        reply_ok(&reply);
    (void)free_kill(session, state);
    session_finish_delayed_reply(session);
}

static const struct wait_kind kill_wait = {
    .name = "script-kill", .is_over = is_over, .resume = resume, .cancel = free_kill};

void script_kill_execute(struct script_kills *kills, struct call *c, bool is_function)
{
    struct rpc *rpc = kills->queries.rpc;
    struct script_kill *kill = mem_alloc(sizeof(*kill));
    *kill = (struct script_kill){.query = query_new(&kills->queries),
                                 .is_function = is_function,
                                 .result = kill_on_this_node(kills, is_function)};
    uint8_t question = is_function;
    for (size_t i = 0; i < rpc_node_count(rpc); i++)
        query_send(kill->query, rpc_node_at(rpc, i), bytes_of(&question, sizeof(question)));
    if (!query_is_complete(kill->query) && !c->in_transaction) {
        session_wait(c->session, &kill_wait, kill, c->session->sessions->now.boot_us + WAIT_MAX_US);
        return;
    }
    const char *error = find_error(kill, c->in_transaction || read_answers(kill));
    if (error != NULL)
        call_error(c, "%s", error);
    else
        reply_ok(&c->reply);
    (void)free_kill(c->session, kill);
}

static bool serve_question(void *context, struct bytes question, struct buf *out)
{
    if (question.size != 1 || question.data[0] > 1)
        return false;
    buf_append_u8(out, (uint8_t)kill_on_this_node(context, question.data[0]));
    return true;
}

void script_kills_init(struct script_kills *kills, struct exec *exec, struct rpc *rpc)
{
    struct query_kind kind = {.kind = RPC_KILL, .name = "Scripts", .serve = serve_question};
    *kills = (struct script_kills){.exec = exec};
    queries_init(&kills->queries, rpc, kind, kills);
}

void script_kills_set_origin(struct script_kills *kills, struct origin *origin)
{
    kills->origin = origin;
}
