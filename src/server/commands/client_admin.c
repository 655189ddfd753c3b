/* The subcommands of CLIENT that concern other connections: LIST, KILL, PAUSE, UNPAUSE, UNBLOCK and
 * EXPLAIN. */
#include "commands/core/call.h"
#include "server/access/client_line.h"
#include "server/commands/client_commands.h"
#include "server/commands/client_filter.h"
#include "server/request/pause.h"
#include "server/request/requests.h"

static void append_client(const struct call *c, const struct session *session, struct buf *out)
{
    client_append_line(session, session == c->session ? c->database : session->database, out);
    buf_append_u8(out, '\n');
}

static bool append_clients_by_id(struct call *c, struct buf *out)
{
    for (int i = 3; i < c->argc; i++) {
        int64_t id;
        if (!call_parse_int_range(c, i, INT64_MIN, INT64_MAX, &id, "ERR Invalid client ID"))
            return false;
        const struct session *session = session_find(c->session->sessions, (uint64_t)id);
        if (session != NULL)
            append_client(c, session, out);
    }
    return true;
}

/* Returns whether CLIENT LIST has this filter and no other one. Such a command has the replies of
 * Redis 7.2: ID accepts any number, and lists the clients in the order of the arguments. */
static bool has_only_filter(const struct call *c, const char *name)
{
    bool is_only = c->argc > 3 && call_is_word(c, 2, name);
    for (int i = 4; i < c->argc && is_only; i++)
        is_only = !client_filter_is_name(c->argv[i]);
    return is_only;
}

static bool append_matching_clients(struct call *c, struct buf *out)
{
    struct client_filter *filter = client_filter_parse(c, false);
    if (filter == NULL)
        return false;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &c->session->sessions->all) {
        const struct session *session = CONTAINER_OF(node, struct session, all_link);
        if (client_filter_matches(filter, session))
            append_client(c, session, out);
    }
    client_filter_free(filter);
    return true;
}

void client_admin_list(struct call *c)
{
    struct buf out = {0};
    if (has_only_filter(c, "type") && c->argc > 4)
        call_error_syntax(c);
    else if (has_only_filter(c, "id") ? append_clients_by_id(c, &out)
                                      : append_matching_clients(c, &out))
        reply_verbatim(&c->reply, "txt", buf_bytes(&out));
    buf_free(&out);
}

/* CLIENT KILL address, or CLIENT KILL filter value …. By default, the first form can also close the
 * caller's own connection, but the second form cannot. */
void client_admin_kill(struct call *c)
{
    struct client_filter *filter =
        c->argc == 3 ? client_filter_of_address(c) : client_filter_parse(c, true);
    if (filter == NULL)
        return;
    int64_t killed = 0;
    bool kills_caller = false;
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &c->session->sessions->all) {
        struct session *session = CONTAINER_OF(node, struct session, all_link);
        if (!client_filter_matches(filter, session))
            continue;
        killed++;
        if (session == c->session)
            kills_caller = true;
        else
            session_close_soon(session);
    }
    client_filter_free(filter);
    if (c->argc > 3)
        reply_int(&c->reply, killed);
    else if (killed > 0)
        reply_ok(&c->reply);
    else
        call_error(c, "ERR No such client");
    if (kills_caller)
        session_close_after_output(c->session); /* It first receives its reply. */
}

void client_admin_pause(struct call *c)
{
    struct requests *requests = requests_of(c->session);
    bool is_all = true;
    int64_t timeout_ms;
    if (c->argc > 4) {
        call_error_syntax(c);
        return;
    }
    if (c->argc == 4) {
        is_all = call_is_word(c, 3, "all");
        if (!is_all && !call_is_word(c, 3, "write")) {
            call_error(c, "ERR CLIENT PAUSE mode must be WRITE or ALL");
            return;
        }
    }
    if (!call_parse_timeout_ms(c, 2, &timeout_ms))
        return;
    uint64_t wait_us = timeout_ms > INT64_MAX / 2000 ? INT64_MAX / 2 : (uint64_t)timeout_ms * 1000;
    pause_execute_begin(&requests->pause, c, requests->sessions->now.boot_us, wait_us, is_all);
}

void client_admin_unpause(struct call *c)
{
    pause_execute_end(&requests_of(c->session)->pause, c);
}

static bool unblock_client(struct session *session, const char *error)
{
    /* A blocking command whose element was lost with the leadership waits at the next leader. */
    if (output_awaits_repeated_replies(&session->output))
        return forwarding_unblock_repeated(session, error != NULL);
    return session_unblock(session, error);
}

void client_admin_unblock(struct call *c)
{
    int64_t id;
    if (c->argc > 4) {
        call_error_syntax(c);
        return;
    }
    if (c->argc == 4 && !call_is_word(c, 3, "timeout") && !call_is_word(c, 3, "error")) {
        call_error(c, "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR");
        return;
    }
    if (!call_parse_int(c, 2, &id))
        return;
    bool is_error = c->argc == 4 && call_is_word(c, 3, "error");
    const char *error = is_error ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : NULL;
    struct session *session = session_find(c->session->sessions, (uint64_t)id);
    reply_int(&c->reply, session != NULL && unblock_client(session, error));
}

static void explain_request(const struct session *session, struct buf *out)
{
    const struct forwarded *forwarded = &pipeline_of(session)->forwarded;
    const struct wait_kind *wait = session->wait.kind;
    uint64_t waited_us = wait == NULL ? 0 : session->sessions->now.boot_us - session->arrived_us;
    buf_printf(out, "request: waits-for=%s age-ms=%llu forwarded=%u runnable=%d\n",
               wait == NULL ? "nothing" : wait->name, (unsigned long long)(waited_us / 1000),
               forwarded->count + (forwarded->awaited_number != 0),
               !list_is_empty(&session->run_link));
}

void client_admin_explain(struct call *c)
{
    int64_t id;
    if (!call_parse_int(c, 2, &id))
        return;
    const struct session *session = session_find(c->session->sessions, (uint64_t)id);
    if (session == NULL) {
        reply_null(&c->reply);
        return;
    }
    struct buf text = {0};
    explain_request(session, &text);
    output_explain(&session->output, session->sessions->exec, &text);
    reply_verbatim(&c->reply, "txt", buf_bytes(&text));
    buf_free(&text);
}
