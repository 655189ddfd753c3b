#include "ops/observe/node_command.h"

#include <inttypes.h>

#include "base/codec/fields.h"
#include "base/resp/resp_reader.h"
#include "commands/core/call_run.h"
#include "ops/admin/raft_members.h"
#include "ops/observe/internal.h"
#include "ops/observe/query_wait.h"
#include "server/access/denials.h"
#include "server/request/lifetime.h"
#include "server/request/requests.h"

/* ---- checking and running the inner command, on either node ---- */

static void reply_denial(struct session *session, const struct acl_request *inner,
                         enum acl_denial denial, int position, struct reply *reply)
{
    struct buf text = {0};
    users_append_denial_text(buf_bytes(&session->login.user->name), inner, denial, position, false,
                             &text);
    reply_error(reply, "NOPERM %.*s", (int)text.size, (const char *)text.data);
    buf_free(&text);
    if (!session->front_end->has_remote_clients)
        denials_log(session, inner, denial, position, "toplevel");
}

static bool is_permitted(struct session *session, const struct acl_request *inner, bool leaves_node,
                         struct reply *reply)
{
    int position;
    enum acl_denial denial = users_check_permission(session, inner, &position);
    if (stale_users_prevent_report(requests_of(session)->logins, session, inner, leaves_node))
        reply_error(reply, STALE_USERS_ERROR);
    else if (!session->login.is_authenticated &&
             !users_is_login_optional(&session->sessions->users))
        reply_error(reply, "NOAUTH Authentication required.");
    else if (denial != ACL_PERMITTED)
        reply_denial(session, inner, denial, position, reply);
    else
        return true;
    return false;
}

/* Sets the command of *inner, and returns true if the session may run it. Otherwise replies an
 * error. */
static bool admit(struct session *session, struct acl_request *inner, bool leaves_node,
                  struct reply *reply)
{
    inner->command = command_table_resolve(session->sessions->table, inner->argv, inner->argc,
                                           &inner->container);
    if (inner->command == NULL || !command_has_trait(inner->command, TRAIT_REPORTS)) {
        reply_error(reply, "ERR OBSERVE NODE runs only commands that show the state of a node, "
                           "such as INFO, SLOWLOG GET and CLIENT LIST");
        return false;
    }
    if (command_arity_fits(inner->command, inner->argc))
        return is_permitted(session, inner, leaves_node, reply);
    struct buf name = {0};
    command_append_name(inner->command, inner->container, &name);
    reply_error(reply, "ERR wrong number of arguments for '%.*s' command", (int)name.size,
                (const char *)name.data);
    buf_free(&name);
    return false;
}

static void run(struct session *session, const struct acl_request *inner, struct reply *reply)
{
    ASSERT((inner->command->runs & RUN_LOCAL) != 0);
    struct buf out = {0};
    struct reply_bound bound = {.size_max = NODE_REPLY_SIZE_MAX};
    struct call call;
    call_init(&call, &(struct call_setup){
                         .argv = inner->argv,
                         .argc = inner->argc,
                         .command = inner->command,
                         .table = session->sessions->table,
                         .reply = {.out = &out, .protocol = session->protocol, .bound = &bound},
                         .database = session->database,
                         .now_us = session->sessions->now.wall_us,
                         .session = session,
                     });
    inner->command->function(&call);
    ASSERT(session->wait.kind == NULL);
    if (bound.is_exceeded)
        reply_error(reply,
                    "ERR the reply is larger than 4 MiB; ask for less, or connect to the node");
    else
        reply_append(reply, buf_bytes(&out));
    buf_free(&out);
}

/* ---- the node of the client ---- */

static void append_question(const struct session *session, const struct acl_request *inner,
                            struct buf *out)
{
    put_u8(out, QUESTION_COMMAND);
    put_u8(out, session->protocol);
    put_u8(out, session->login.is_authenticated);
    put_u32(out, (uint32_t)session->database);
    put_sized(out, buf_bytes(&session->login.user->name));
    for (int i = 0; i < inner->argc; i++)
        put_sized(out, inner->argv[i]);
}

static const char *explain_failure(enum query_state state)
{
    switch (state) {
    case QUERY_NOT_SENT:
    case QUERY_NO_LINK:
        return "this node has no link to it";
    case QUERY_BUSY:
        return "it is starting, or there are too many queries";
    case QUERY_WAITING:
        return "it has not answered within a second";
    case QUERY_ANSWERED:
        return "its answer is malformed";
    }
    UNREACHABLE();
}

static void finish_command(void *context, const struct query *query, struct reply *reply)
{
    (void)context;
    struct bytes answer;
    uint64_t node = query_node_at(query, 0);
    enum query_state state = query_answer(query, node, &answer);
    struct bytes rest = answer;
    if (state == QUERY_ANSWERED && answer.size <= NODE_REPLY_SIZE_MAX &&
        resp_read_reply(&rest).size == answer.size)
        reply_append(reply, answer);
    else
        reply_error(reply, "UNREACHABLE Node %" PRIu64 " cannot be queried: %s", node,
                    explain_failure(state));
}

static void send_command(struct call *c, uint64_t node, const struct acl_request *inner)
{
    struct observe *observe = call_context(c);
    struct buf question = {0};
    append_question(c->session, inner, &question);
    struct query *query = query_new(&observe->queries);
    query_send(query, node, buf_bytes(&question));
    buf_free(&question);
    query_wait(query, c, finish_command);
}

static bool is_member(const struct cluster_state *cluster, uint64_t node)
{
    struct member_state members[MEMBER_STATES_MAX];
    size_t count = raft_describe_members(cluster, members);
    for (size_t i = 0; i < count; i++) {
        if (members[i].member.node == node)
            return true;
    }
    return false;
}

static bool is_too_large(const struct acl_request *inner)
{
    size_t size = 0;
    for (int i = 0; i < inner->argc && size <= NODE_COMMAND_SIZE_MAX; i++)
        size += sizeof(uint32_t) + inner->argv[i].size;
    return size > NODE_COMMAND_SIZE_MAX;
}

void observe_node_command(struct call *c)
{
    const struct observe *observe = call_context(c);
    struct acl_request inner = {.argv = c->argv + COMMAND_REPORT_AT,
                                .argc = c->argc - COMMAND_REPORT_AT};
    int64_t node;
    if (!call_parse_int_range(c, 2, 1, INT64_MAX, &node, "ERR the node must be a positive number"))
        return;
    bool is_other = (uint64_t)node != observe->cluster.identity->node_id;
    if (is_other && !is_member(&observe->cluster, (uint64_t)node))
        call_error(c, "ERR node %" PRId64 " is not a member of the cluster", node);
    else if (is_too_large(&inner))
        call_error(c, "ERR the command for OBSERVE NODE is larger than 64 KiB");
    else if (!admit(c->session, &inner, is_other, &c->reply))
        call_note_error(c);
    else if (is_other)
        send_command(c, (uint64_t)node, &inner);
    else
        run(c->session, &inner, &c->reply);
}

/* ---- the other node ---- */

struct question {
    uint8_t protocol, is_authenticated;
    uint32_t database;
    struct bytes user;
    struct buf args; /* struct bytes */
};

static bool parse_question(struct bytes bytes, struct question *question)
{
    struct fields fields = fields_of(bytes);
    (void)read_u8(&fields); /* QUESTION_COMMAND */
    question->protocol = read_u8(&fields);
    question->is_authenticated = read_u8(&fields);
    question->database = read_u32(&fields);
    question->user = read_sized(&fields);
    if (fields.rest.size > NODE_COMMAND_SIZE_MAX)
        return false;
    do {
        struct bytes argument = read_sized(&fields);
        buf_append(&question->args, bytes_of(&argument, sizeof(argument)));
    } while (fields.rest.size > 0);
    return !fields.is_short && (question->protocol == 2 || question->protocol == 3) &&
           question->is_authenticated <= 1;
}

/* The session exists only during the call. It has no output, so its front end has no functions. */
static void run_as_user(struct requests *requests, const struct question *question,
                        struct user *user, struct reply *reply)
{
    static const struct front_end_functions no_functions = {0};
    struct front_end front_end;
    front_end_init(&front_end, &no_functions, true);
    struct session *session = session_open(requests, &front_end, NULL, (struct session_peer){0});
    session_set_protocol(session, question->protocol);
    session->database = (int)question->database;
    session_set_login(session, (struct login){user, question->is_authenticated != 0, false});
    struct acl_request inner = {.argv = (const void *)question->args.data,
                                .argc = (int)(question->args.size / sizeof(struct bytes))};
    if (admit(session, &inner, false, reply))
        run(session, &inner, reply);
    bool is_disconnected = session_disconnect(session);
    ASSERT(is_disconnected);
    session_close(session);
}

static void answer_question(struct requests *requests, const struct question *question,
                            struct buf *out)
{
    struct reply reply = {.out = out, .protocol = question->protocol};
    struct user *user = users_find(&requests->sessions->users, question->user);
    if (user == NULL)
        reply_error(&reply, "NOPERM The user does not exist on that node");
    else if (question->database >= (uint64_t)requests->sessions->config->databases)
        reply_error(&reply, "ERR the selected database does not exist on that node");
    else
        run_as_user(requests, question, user, &reply);
}

bool node_command_serve(struct requests *requests, struct bytes bytes, struct buf *out)
{
    struct question question = {0};
    bool is_valid = parse_question(bytes, &question);
    if (is_valid)
        answer_question(requests, &question, out);
    buf_free(&question.args);
    return is_valid;
}
