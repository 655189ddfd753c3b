#include "server/request/script_kill.h"

#include "base/util/mem.h"
#include "base/codec/fields.h"
#include "exec/commands/eval.h"
#include "router/forward/home.h"
#include "server/request/finish.h"
#include "server/session/session.h"

enum {
    WAIT_MAX_US = 5 * 1000 * 1000,    /* for the answers of the other nodes */
    WAIT_AFTER_KILL_US = 1000 * 1000, /* the same, after a node has ended a script */
};

/* One command that waits for the answers of other nodes. */
struct script_kill {
    struct list link; /* script_kills.waiting */
    struct rpc *rpc;
    uint64_t number;
    bool is_function;
    enum exec_kill result;         /* the largest result so far */
    uint64_t nodes[RPC_NODES_MAX]; /* the nodes that have not answered yet */
    size_t node_count;
};

/* A leader may fail after it has ended a script, and before the home has received the error. So
 * each home also makes sure that it does not send its scripts to the next leader. */
static enum exec_kill kill_on_this_node(struct script_kills *kills, bool is_function)
{
    if (kills->home != NULL)
        home_stop_repeating_scripts(kills->home);
    return eval_kill(kills->exec, is_function);
}

static void send_to_nodes(struct script_kill *kill)
{
    struct buf message = {0};
    put_u64(&message, kill->number);
    put_u8(&message, kill->is_function);
    for (size_t i = 0; i < rpc_node_count(kill->rpc); i++) {
        uint64_t node = rpc_node_at(kill->rpc, i);
        /* If the link is full, the node counts as one that does not answer. */
        (void)rpc_send(kill->rpc, node, RPC_KILL, buf_bytes(&message));
        kill->nodes[kill->node_count++] = node;
    }
    buf_free(&message);
}

/* Returns whether all nodes that are still linked have answered. */
static bool is_answered(const struct script_kill *kill)
{
    for (size_t i = 0; i < kill->node_count; i++) {
        if (rpc_is_linked(kill->rpc, kill->nodes[i]))
            return false;
    }
    return true;
}

/* Returns the error for the client, according to the answers so far; NULL: the reply is OK. */
static const char *find_error(const struct script_kill *kill)
{
    switch (kill->result) {
    case EXEC_KILL_DONE:
        return NULL;
    case EXEC_KILL_NONE:
        return is_answered(kill)
                   ? "NOTBUSY No scripts in execution right now."
                   : "TRYAGAIN A node has not answered; the other nodes execute no script";
    case EXEC_KILL_REFUSED:
        return "UNKILLABLE Sorry the script already executed write commands against the dataset. "
               "You can either wait the script termination or kill the server in a hard way using "
               "the SHUTDOWN NOSAVE command.";
    case EXEC_KILL_OTHER:
        return kill->is_function ? EXEC_BUSY_SCRIPT : EXEC_BUSY_FUNCTION;
    }
    UNREACHABLE();
}

static bool free_kill(struct session *session, void *state)
{
    struct script_kill *kill = state;
    (void)session;
    list_remove(&kill->link);
    mem_free(kill);
    return true;
}

static bool is_over(struct session *session, void *state)
{
    const struct script_kill *kill = state;
    uint64_t deadline_us = session->sessions->now.boot_us + WAIT_AFTER_KILL_US;
    if (kill->result == EXEC_KILL_DONE && deadline_us < session->wait.deadline_us)
        session_set_deadline(session, deadline_us);
    return is_answered(kill);
}

static void resume(struct session *session, void *state)
{
    struct reply reply = session_begin_reply(session);
    const char *error = find_error(state);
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
    struct script_kill *kill = mem_zero(sizeof(*kill));
    kill->rpc = kills->rpc;
    kill->number = ++kills->last_number;
    kill->is_function = is_function;
    kill->result = kill_on_this_node(kills, is_function);
    list_init(&kill->link);
    send_to_nodes(kill);
    if (kill->node_count > 0 && !c->in_transaction) {
        list_push_back(&kills->waiting, &kill->link);
        session_wait(c->session, &kill_wait, kill, c->session->sessions->now.boot_us + WAIT_MAX_US);
        return;
    }
    kill->node_count = 0;
    const char *error = find_error(kill);
    if (error != NULL)
        call_error(c, "%s", error);
    else
        reply_ok(&c->reply);
    (void)free_kill(c->session, kill);
}

static enum rpc_outcome receive_kill(void *context, const struct rpc_message *request,
                                     struct buf *answer)
{
    struct fields fields = fields_of(request->payload);
    put_u64(answer, read_u64(&fields));
    uint8_t is_function = read_u8(&fields);
    bool is_valid = !fields.is_short && fields.rest.size == 0 && is_function <= 1;
    put_u8(answer, (uint8_t)(is_valid ? kill_on_this_node(context, is_function) : EXEC_KILL_NONE));
    return is_valid ? RPC_ANSWERED : RPC_MALFORMED;
}

static void add_answer(struct script_kill *kill, uint64_t node, enum exec_kill result)
{
    kill->result = result > kill->result ? result : kill->result;
    for (size_t i = 0; i < kill->node_count; i++) {
        if (kill->nodes[i] == node)
            kill->nodes[i] = kill->nodes[--kill->node_count];
    }
}

static void receive_answer(void *ctx, const struct rpc_message *answer)
{
    struct script_kills *kills = ctx;
    struct fields fields = fields_of(answer->payload);
    uint64_t number = read_u64(&fields);
    uint8_t result = read_u8(&fields);
    if (fields.is_short || fields.rest.size > 0 || result > EXEC_KILL_DONE)
        return;
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &kills->waiting) {
        struct script_kill *kill = CONTAINER_OF(at, struct script_kill, link);
        if (kill->number == number)
            add_answer(kill, answer->node, (enum exec_kill)result);
    }
}

void script_kills_init(struct script_kills *kills, struct exec *exec, struct rpc *rpc)
{
    static const struct rpc_handler handler = {
        .name = "Scripts", .on_request = receive_kill, .on_answer = receive_answer};
    *kills = (struct script_kills){.exec = exec, .rpc = rpc};
    list_init(&kills->waiting);
    rpc_register(rpc, RPC_KILL, &handler, kills);
}

void script_kills_set_home(struct script_kills *kills, struct home *home)
{
    kills->home = home;
}
