/* Client libraries compare the texts of these errors, so they are the same as in Redis. */
#include "server/request/refusal.h"

#include <ctype.h>

#include "commands/core/call_run.h"
#include "commands/core/foreign_names.h"
#include "data/keyspace/object.h"
#include "exec/background/evict.h"
#include "exec/request/admit.h"
#include "exec/request/once.h"
#include "server/access/denials.h"
#include "server/request/once.h"
#include "server/request/requests.h"

enum { SHOWN_MAX = 128 }; /* maximum number of bytes of the request that an error repeats */

static bool may_use_debug(const struct session *session)
{
    switch ((enum config_debug_command)session->sessions->config->enable_debug_command) {
    case CONFIG_DEBUG_NO:
        return false;
    case CONFIG_DEBUG_YES:
        return true;
    case CONFIG_DEBUG_LOCAL:
        return session->peer.is_on_this_machine;
    }
    UNREACHABLE();
}

static bool lacks_login(const struct session *session, const struct command *command)
{
    return !session->login.is_authenticated && (command->flags & CMD_NO_AUTH) == 0 &&
           login_is_required(session);
}

static bool is_denied(struct refusal *refusal, const struct session *session,
                      struct acl_request request)
{
    refusal->denied = request;
    refusal->denial = users_check_permission(session, &request, &refusal->position);
    return refusal->denial != ACL_PERMITTED;
}

/* A repeated ONCE EXEC gets the stored replies of all queued commands, so the user must be
 * permitted to run all of them. */
static bool is_queued_command_denied(struct refusal *refusal, const struct session *session)
{
    if ((refusal->command->runs & RUN_QUEUE) == 0 || !session_can_run_transaction(session))
        return false;
    const struct queued *queue = transaction_finish_queue(session->transaction);
    for (int i = 0; i < session->transaction->count && refusal->denial == ACL_PERMITTED; i++)
        refusal->denial =
            users_check_queued_command(session, &queue[i], &refusal->denied, &refusal->position);
    return refusal->denial != ACL_PERMITTED;
}

/* A catalog write of a client needs the permission for the subcommand that has submitted it. The
 * write names this subcommand after its argument (base/net/PEER.md). */
static bool is_catalog_write_denied(struct refusal *refusal, const struct session *session)
{
    const struct request *request = session->request;
    if (request->argc == 2 || command_is_upstream_batch(refusal->command))
        return false;
    struct acl_request named = {.argv = request->argv + 2, .argc = request->argc - 2};
    named.command = command_table_resolve(command_table_before_renames(session->sessions->table),
                                          named.argv, named.argc, &named.container);
    if (named.command != NULL &&
        (named.container != NULL || (named.command->flags & CMD_ADMIN) != 0) &&
        (named.command->runs & RUN_LOCAL) != 0)
        return is_denied(refusal, session, named);
    refusal->denied = (struct acl_request){refusal->command, NULL, request->argv, request->argc};
    refusal->denial = ACL_DENIED_COMMAND; /* No node sends such a write (L11). */
    return true;
}

static bool is_denied_by_acl(struct refusal *refusal, const struct session *session)
{
    if (session->login.user->is_unrestricted)
        return false;
    if ((refusal->command->runs & RUN_INTERNAL) != 0)
        return is_catalog_write_denied(refusal, session);
    const struct request *request = session->request;
    struct acl_request own = {refusal->command, refusal->container, request->argv, request->argc};
    if (request->token == NULL && (own.command->runs & RUN_WRAPS) != 0 &&
        once_is_for_service(session->sessions->table, own.argv, own.argc))
        return false;
    if (request->token == NULL || command_is_service_write(own.command))
        return is_denied(refusal, session, own);
    const struct bytes *argv = request->argv - ONCE_ARGUMENTS;
    struct acl_request once = {command_table_find(session->sessions->table, argv[0]), NULL, argv,
                               request->argc + ONCE_ARGUMENTS};
    return is_denied(refusal, session, once) || is_denied(refusal, session, own) ||
           is_queued_command_denied(refusal, session);
}

static enum refusal_reason find_once_refusal(const struct command *command,
                                             const struct session *session)
{
    if (session->request->token->size == 0)
        return REFUSAL_EMPTY_TOKEN;
    if (session->request->token->size > ONCE_TOKEN_MAX)
        return REFUSAL_LONG_TOKEN;
    if (!once_accepts_command(command))
        return REFUSAL_ONCE;
    if (session->transaction == NULL)
        return REFUSAL_NONE;
    if ((command->runs & RUN_QUEUE) == 0)
        return REFUSAL_NO_MULTI;
    return once_find_refused_command(session->transaction) == NULL ? REFUSAL_NONE
                                                                   : REFUSAL_ONCE_QUEUE;
}

/* Returns whether Redis refuses the command to replicas. To Redis, a client with MONITOR is a
 * replica. Redis permits a script with the flag no-writes, except with commands such as EVAL_RO. */
static bool uses_keyspace(struct exec *exec, const struct command *command,
                          const struct bytes *argv)
{
    if ((command->runs & RUN_SCRIPT) != 0 && (command->flags & CMD_READONLY) == 0)
        return !route_script_is_readonly(exec, command, argv);
    return (command->flags & (CMD_WRITE | CMD_READONLY | CMD_MAY_REPLICATE)) != 0;
}

/* EXEC checks its commands again, because a function may have been replaced since it was queued. */
static bool is_refused_to_monitor(const struct session *session, const struct command *command)
{
    struct exec *exec = session->sessions->exec;
    struct transaction *transaction = session->transaction;
    if (transaction == NULL || (command->runs & RUN_QUEUE) == 0)
        return uses_keyspace(exec, command, session->request->argv);
    if (!session_can_run_transaction(session))
        return false;
    const struct queued *queue = transaction_finish_queue(transaction);
    for (int i = 0; i < transaction->count; i++) {
        if (uses_keyspace(exec, queue[i].command, queue[i].argv))
            return true;
    }
    return false;
}

/* Returns whether a write is refused when it is queued. */
static bool lacks_replicas(const struct session *session, const struct command *command)
{
    const struct config *config = session->sessions->config;
    if (config->min_replicas_to_write == 0 || config->min_replicas_max_lag_s == 0 ||
        (command->flags & CMD_WRITE) == 0 || (command->runs & RUN_UNQUEUED) != 0)
        return false;
    int count = leader_count_good_replicas(session->sessions->exec);
    return count >= 0 && count < config->min_replicas_to_write;
}

/* Returns whether the command gets BUSY because a script blocks the only shard. Outside of MULTI,
 * for commands that use the shard, exec decides this. Unlike in Redis, commands for operators still
 * work, and so do those that change the connection: if SELECT were refused, the rest of its
 * pipeline could write to the wrong database. */
static bool is_blocked_by_script(const struct refusal *refusal, const struct session *session)
{
    const struct command *command = refusal->command;
    if (session->transaction == NULL && (command->runs & RUN_LOCAL) == 0)
        return false;
    /* Of ONCE, only the inner command is refused: if that is EXEC, the transaction must end. */
    if ((command->flags & CMD_ALLOW_BUSY) != 0 || (command->runs & RUN_WRAPS) != 0 ||
        admit_busy_error(session->sessions->exec) == NULL)
        return false;
    return session->transaction != NULL || command->group == GROUP_SCRIPTING ||
           command_publishes(command) || command_has_trait(command, TRAIT_PROBES);
}

/* Returns whether the command may run while an import is incomplete. Besides the commands that
 * Redis permits, operators need those that manage the cluster. exec checks FLUSHALL. */
static bool is_permitted_while_loading(const struct command *command)
{
    return (command->flags & CMD_LOADING) != 0 || (command->runs & RUN_INTERNAL) != 0 ||
           ((command->runs & RUN_LOCAL) != 0 && (command->flags & CMD_STALE) != 0) ||
           command_flushes(command);
}

static bool is_permitted_with_doubtful_data(const struct command *command)
{
    return is_permitted_while_loading(command) && !command_flushes(command) &&
           (command->runs & RUN_QUEUE) == 0;
}

static inline enum refusal_reason find_doubt(const struct session *session,
                                             const struct command *command)
{
    const struct requests *requests = requests_of(session);
    if ((requests->rival_node == 0 && requests->has_partial_transactions == 0) ||
        is_permitted_with_doubtful_data(command))
        return REFUSAL_NONE;
    return requests->rival_node != 0 ? REFUSAL_RIVAL : REFUSAL_PARTIAL;
}

static bool is_refused_while_subscribed(const struct session *session,
                                        const struct command *command)
{
    return session_is_subscribed(session) && session->protocol == 2 &&
           !command_has_trait(command, TRAIT_WHILE_SUBSCRIBED);
}

/* Clients need sentinel-port most when the data or the users of this node are not available. */
static enum refusal_reason find_side_port_refusal(const struct session *session,
                                                  const struct command *command)
{
    if (lacks_login(session, command))
        return REFUSAL_AUTH;
    return is_refused_while_subscribed(session, command) ? REFUSAL_SUBSCRIBED : REFUSAL_NONE;
}

static enum refusal_reason find_refusal_reason(struct refusal *refusal,
                                               const struct session *session)
{
    const struct command *command = refusal->command;
    if (__builtin_expect(command == NULL, 0))
        return refusal->container != NULL ? REFUSAL_UNKNOWN_SUBCOMMAND : REFUSAL_UNKNOWN_COMMAND;
    if (!command_arity_fits(command, session->request->argc) || command->function == NULL)
        return REFUSAL_ARITY;
    if (__builtin_expect(session->peer.side_port != NULL, 0))
        return find_side_port_refusal(session, command);
    if ((command->flags & CMD_PROTECTED) != 0 && !may_use_debug(session))
        return REFUSAL_DEBUG;
    const struct logins *logins = requests_of(session)->logins;
    if (logins->stale_users.are_stale && stale_users_prevent_request(logins, session, command))
        return REFUSAL_STALE_USERS;
    if (lacks_login(session, command))
        return REFUSAL_AUTH;
    if ((command->runs & RUN_IN_CLUSTER) != 0 && !session->sessions->config->cluster_enabled)
        return REFUSAL_NO_CLUSTER;
    if (command_is_service(command) && session->sessions->config->memory_only)
        return REFUSAL_VOLATILE;
    if (session->transaction != NULL && (command->flags & CMD_NO_MULTI) != 0)
        return REFUSAL_NO_MULTI;
    if (is_denied_by_acl(refusal, session))
        return REFUSAL_ACL;
    if (find_doubt(session, command) != REFUSAL_NONE)
        return find_doubt(session, command);
    if (requests_of(session)->loading_error != NULL && !is_permitted_while_loading(command))
        return REFUSAL_LOADING;
    if (session->transaction != NULL && (command->flags & CMD_DENYOOM) != 0 &&
        evict_is_full(session->sessions->exec))
        return REFUSAL_MEMORY;
    if (session->transaction != NULL && lacks_replicas(session, command))
        return REFUSAL_REPLICAS;
    if (pipeline_of(session)->parsed->has_large_argument &&
        call_has_long_key(command, session->request->argv, session->request->argc))
        return REFUSAL_LONG_KEY;
    if (is_refused_while_subscribed(session, command))
        return REFUSAL_SUBSCRIBED;
    if (is_blocked_by_script(refusal, session))
        return REFUSAL_BUSY;
    if (!list_is_empty(&session->monitor_link) && is_refused_to_monitor(session, command))
        return REFUSAL_MONITOR;
    return session->request->token == NULL ? REFUSAL_NONE : find_once_refusal(command, session);
}

bool refusal_is_needed(struct refusal *refusal, const struct session *session)
{
    refusal->reason = find_refusal_reason(refusal, session);
    return refusal->reason != REFUSAL_NONE;
}

bool refusal_permits_queueing(const struct session *session, const struct bytes *argv, int argc,
                              const struct parsed_request *parsed)
{
    const struct command *command = parsed->command;
    return command != NULL && command_arity_fits(command, argc) && command->function != NULL &&
           (command->runs & RUN_UNQUEUED) == 0 && (command->flags & CMD_NO_MULTI) == 0 &&
           ((command->flags & CMD_PROTECTED) == 0 || may_use_debug(session)) &&
           ((command->runs & RUN_IN_CLUSTER) == 0 || session->sessions->config->cluster_enabled) &&
           !(parsed->has_large_argument && call_has_long_key(command, argv, argc));
}

bool refusal_permits_user(const struct session *session, const struct following_request *next)
{
    struct refusal ignored = {0};
    struct acl_request request = {next->parsed->command, next->parsed->container, next->argv,
                                  next->argc};
    return session->login.user->is_unrestricted || !is_denied(&ignored, session, request);
}

/* Appends at most `max` bytes of the text, up to the first NUL byte. */
static void append_truncated(struct buf *out, struct bytes text, size_t max)
{
    size_t size = text.size < max ? text.size : max;
    const uint8_t *end = size == 0 ? NULL : memchr(text.data, 0, size);
    buf_append(out, bytes_of(text.data, end == NULL ? size : (size_t)(end - text.data)));
}

static void append_unknown_command(struct buf *out, const struct session *session)
{
    buf_append_string(out, "unknown command '");
    append_truncated(out, session->request->argv[0], SHOWN_MAX);
    buf_append_string(out, "', with args beginning with: ");
    size_t begin = out->size;
    for (int i = 1; i < session->request->argc && out->size - begin < SHOWN_MAX; i++) {
        size_t room = SHOWN_MAX - (out->size - begin);
        buf_append_u8(out, '\'');
        append_truncated(out, session->request->argv[i], room);
        buf_append_string(out, "' ");
    }
    /* Clients detect a missing module by the text of Redis, so the reason only follows it. */
    const char *missing = command_missing_feature(session->request->argv[0]);
    if (missing != NULL)
        buf_printf(out, "(%s)", missing);
}

static void append_unknown_subcommand(struct buf *out, const struct refusal *refusal,
                                      const struct session *session)
{
    ASSERT(refusal->container != NULL && session->request->argc > 1);
    buf_append_string(out, "unknown subcommand '");
    append_truncated(out, session->request->argv[1], SHOWN_MAX);
    buf_append_string(out, "'. Try ");
    struct bytes name = session->request->argv[0]; /* the container may have been renamed */
    for (size_t i = 0; i < name.size; i++)
        buf_append_u8(out, (uint8_t)toupper(name.data[i]));
    buf_append_string(out, " HELP.");
}

static void append_arity_error(struct buf *out, const struct refusal *refusal)
{
    buf_append_string(out, "wrong number of arguments for '");
    command_append_name(refusal->command, refusal->container, out);
    buf_append_string(out, "' command");
}

static void append_once_error(struct buf *out, const struct refusal *refusal,
                              const struct session *session)
{
    if (refusal->reason == REFUSAL_EMPTY_TOKEN) {
        buf_append_string(out, "the token of ONCE is empty");
    } else if (refusal->reason == REFUSAL_LONG_TOKEN) {
        buf_printf(out, "the token of ONCE is longer than %d bytes", ONCE_TOKEN_MAX);
    } else if (refusal->reason == REFUSAL_ONCE_QUEUE) {
        buf_printf(out, "ONCE cannot execute a transaction with '%s'",
                   once_find_refused_command(session->transaction)->name);
    } else {
        buf_append_string(out, "ONCE cannot execute '");
        command_append_name(refusal->command, refusal->container, out);
        buf_append_string(out, "': it is not a command for keys, such as INCR or EVAL");
    }
}

static const char NO_DEBUG[] =
    "DEBUG command not allowed. If the enable-debug-command option is set "
    "to \"local\", you can run it from a local connection, otherwise you "
    "need to set this option in the configuration file, and then restart "
    "the server.";

static void append_error_with_code(struct buf *out, const char *error, const char **code)
{
    *code = "";
    buf_append_string(out, error);
}

static void append_denial(struct buf *out, const struct refusal *refusal,
                          const struct session *session, const char **code)
{
    if (refusal->denial < ACL_DENIED_SORT_BY)
        *code = "NOPERM ";
    users_append_denial_text(buf_bytes(&session->login.user->name), &refusal->denied,
                             refusal->denial, refusal->position, false, out);
}

static void append_doubt(struct buf *out, const struct requests *requests)
{
    if (requests->rival_node != 0)
        buf_printf(out, "Node %llu " RIVAL_TEXT, (unsigned long long)requests->rival_node);
    else
        buf_append_string(out, "A shard has lost its part of a transaction, because nodes have "
                               "started from older copies. Restore a backup, or continue with "
                               "these data by CONFIG SET accept-partial-transactions yes");
}

static void append_subscribed_error(struct buf *out, const struct refusal *refusal)
{
    buf_append_string(out, "Can't execute '");
    command_append_name(refusal->command, refusal->container, out);
    buf_append_string(out, "': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET "
                           "are allowed in this context");
}

/* Appends the text of the error without its code, and sets *code. */
static void append_error_text(struct buf *out, const struct refusal *refusal,
                              const struct session *session, const char **code)
{
    *code = "ERR ";
    switch (refusal->reason) {
    case REFUSAL_NONE:
        UNREACHABLE();
    case REFUSAL_UNKNOWN_COMMAND:
        append_unknown_command(out, session);
        break;
    case REFUSAL_UNKNOWN_SUBCOMMAND:
        append_unknown_subcommand(out, refusal, session);
        break;
    case REFUSAL_ARITY:
        append_arity_error(out, refusal);
        break;
    case REFUSAL_DEBUG:
        buf_append_string(out, NO_DEBUG);
        break;
    case REFUSAL_STALE_USERS:
        append_error_with_code(
            out, stale_users_find_error(requests_of(session)->logins, refusal->command), code);
        break;
    case REFUSAL_AUTH:
        append_error_with_code(out, "NOAUTH Authentication required.", code);
        break;
    case REFUSAL_ONCE:
    case REFUSAL_ONCE_QUEUE:
    case REFUSAL_EMPTY_TOKEN:
    case REFUSAL_LONG_TOKEN:
        append_once_error(out, refusal, session);
        break;
    case REFUSAL_NO_MULTI:
        buf_append_string(out, "Command not allowed inside a transaction");
        break;
    case REFUSAL_VOLATILE:
        buf_append_string(out, COMMAND_NEEDS_DURABILITY);
        break;
    case REFUSAL_NO_CLUSTER:
        buf_append_string(out, "This instance has cluster support disabled");
        break;
    case REFUSAL_LONG_KEY:
        buf_printf(out, "key is longer than %d bytes", OBJECT_KEY_MAX);
        break;
    case REFUSAL_ACL:
        append_denial(out, refusal, session, code);
        break;
    case REFUSAL_RIVAL:
    case REFUSAL_PARTIAL:
        *code = "CLUSTERDOWN ";
        append_doubt(out, requests_of(session));
        break;
    case REFUSAL_LOADING:
        append_error_with_code(out, requests_of(session)->loading_error, code);
        break;
    case REFUSAL_MEMORY:
        append_error_with_code(out, EXEC_NO_ROOM, code);
        break;
    case REFUSAL_REPLICAS:
        append_error_with_code(out, EXEC_NO_REPLICAS, code);
        break;
    case REFUSAL_BUSY:
        append_error_with_code(out, admit_busy_error(session->sessions->exec), code);
        break;
    case REFUSAL_SUBSCRIBED:
        append_subscribed_error(out, refusal);
        break;
    case REFUSAL_MONITOR:
        buf_append_string(out, "Replica can't interact with the keyspace");
        break;
    }
}

static void log_denial(const struct refusal *refusal, struct session *session)
{
    if (refusal->reason == REFUSAL_ACL)
        denials_log(session, &refusal->denied, refusal->denial, refusal->position,
                    session->transaction != NULL ? "multi" : "toplevel");
}

bool refusal_append_lost_permission(struct session *session, struct buf *out)
{
    ASSERT(session->request->command != NULL);
    struct refusal refusal = {.command = session->request->command,
                              .container = session->last_container};
    if (lacks_login(session, refusal.command))
        refusal.reason = REFUSAL_AUTH;
    else if (is_denied_by_acl(&refusal, session))
        refusal.reason = REFUSAL_ACL;
    else
        refusal.reason = find_doubt(session, refusal.command);
    if (refusal.reason == REFUSAL_NONE)
        return false;
    const char *code;
    struct buf text = {0};
    append_error_text(&text, &refusal, session, &code);
    buf_append_string(out, code);
    buf_append(out, buf_bytes(&text));
    buf_free(&text);
    log_denial(&refusal, session);
    return true;
}

void refusal_reply(const struct refusal *refusal, struct session *session, struct reply *reply)
{
    const char *code;
    struct buf text = {0};
    append_error_text(&text, refusal, session, &code);
    log_denial(refusal, session);
    if (refusal->command != NULL && (refusal->command->runs & RUN_QUEUE) != 0) {
        const char *shown_code =
            (refusal->reason == REFUSAL_AUTH || refusal->reason == REFUSAL_ACL) ? code : "";
        reply_error(reply, "EXECABORT Transaction discarded because of: %s%.*s", shown_code,
                    (int)text.size, (const char *)text.data);
    } else {
        reply_error(reply, "%s%.*s", code, (int)text.size, (const char *)text.data);
        if (session->transaction != NULL)
            transaction_abort(session->transaction);
    }
    buf_free(&text);
}
