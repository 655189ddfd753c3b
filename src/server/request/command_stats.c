/* Records executed commands in the statistics and in the slow log. The slow log must not contain
 * passwords, so passwords and user names are replaced by "(redacted)" before an entry is stored. */
#include "server/request/command_stats.h"

#include <stdio.h>

#include "base/mem.h"
#include "commands/call.h"
#include "server/session/client_texts.h"
#include "server/push/events.h"
#include "server/push/monitor.h"
#include "server/request/permissions.h"
#include "server/proxy/proxy.h"
#include "server/state.h"

/* With these numbers of characters, a command fits into a line of the log. */
enum { FORMATTED_ARGUMENT_MAX = 200, FORMATTED_COMMAND_MAX = 600 };

/* ---- entries of SLOWLOG, and commands in the log ---- */

static bool is_secret_setting(struct bytes name)
{
    static const char *const names[] = {"requirepass",
                                        "masterauth",
                                        "masteruser",
                                        "primaryauth",
                                        "primaryuser",
                                        "tls-key-file-pass",
                                        "tls-client-key-file-pass",
                                        "cluster-secret"};
    for (size_t i = 0; i < COUNT_OF(names); i++) {
        if (bytes_is_word(name, names[i]))
            return true;
    }
    return false;
}

static void redact_arguments(struct bytes *argv, int argc, int from, int count)
{
    for (int i = from; i < from + count && i < argc; i++)
        argv[i] = BYTES_LITERAL("(redacted)");
}

/* Redacts the passwords and user names in the options of MIGRATE and HELLO: `auth_words` arguments
 * after AUTH, and two after AUTH2. Stops at the option KEYS, because a key of MIGRATE may be named
 * "auth". `from` is an argument before the options, so that a password is also found if the client
 * has forgotten an argument. */
static void redact_options(struct bytes *argv, int argc, int from, int auth_words)
{
    for (int i = from; i < argc && !bytes_is_word(argv[i], "keys"); i++) {
        int words = 0;
        if (bytes_is_word(argv[i], "setname"))
            i++; /* skips the connection's name, which may be "auth" */
        else if (bytes_is_word(argv[i], "auth"))
            words = auth_words;
        else if (bytes_is_word(argv[i], "auth2"))
            words = 2;
        redact_arguments(argv, argc, i + 1, words);
        i += words;
    }
}

/* Replaces the passwords and user names of a command by "(redacted)". `argv` has only the first
 * arguments of the command, which the slow log stores. */
static void redact_secrets(const struct command *command, struct bytes *argv, int argc)
{
    int from = command->secrets_at;
    switch (command->secrets) {
    case SECRETS_NONE:
        break;
    case SECRETS_ARGUMENTS:
        redact_arguments(argv, argc, from, argc);
        break;
    case SECRETS_USER_OPTION:
        redact_options(argv, argc, from, 2);
        break;
    case SECRETS_SERVER_OPTION:
        redact_options(argv, argc, from, 1);
        break;
    case SECRETS_DIRECTIVES:
        for (int i = from; i + 1 < argc; i += 2) {
            if (is_secret_setting(argv[i]))
                redact_arguments(argv, argc, i + 1, 1);
        }
        break;
    }
}

/* Writes at most FORMATTED_ARGUMENT_MAX characters and the size of a longer argument. Returns the
 * number of written characters. */
static size_t format_argument(struct bytes argument, char *text, size_t size)
{
    size_t at = (size_t)snprintf(text, size, "\""), done = 0;
    for (; done < argument.size && at < FORMATTED_ARGUMENT_MAX; done++) {
        uint8_t byte = argument.data[done];
        bool is_plain = byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\';
        at += (size_t)snprintf(text + at, size - at, is_plain ? "%c" : "\\x%02x", byte);
    }
    if (done == argument.size)
        return at + (size_t)snprintf(text + at, size - at, "\" ");
    return at + (size_t)snprintf(text + at, size - at, "\"... (%zu bytes) ", argument.size);
}

void account_format_command(const struct queued *command, char *text, size_t size)
{
    ASSERT(size >= LOG_LINE_MAX && command->argc > 0);
    struct bytes shown[SLOWLOG_ARGS_MAX];
    int count = command->argc < SLOWLOG_ARGS_MAX ? command->argc : SLOWLOG_ARGS_MAX, done = 0;
    memcpy(shown, command->argv, (size_t)count * sizeof(*shown));
    if (command->command == NULL)
        count = 1;
    else
        redact_secrets(command->command, shown, count);
    size_t at = 0;
    for (; done < count && at < FORMATTED_COMMAND_MAX; done++)
        at += format_argument(shown[done], text + at, size - at);
    text[at - 1] = 0;
    if (done < command->argc)
        (void)snprintf(text + at - 1, size - at, " ... (%d arguments)", command->argc);
}

/* A limit of the slow log or of COMMANDLOG. */
struct log_limit {
    struct slowlog *log;
    int64_t amount_min; /* -1: the log is off */
    int64_t max_len;
};

/* Adds the command to the log if `amount`, which is a duration or a size, reaches the limit. */
static void log_if_above(const struct session *session, struct log_limit limit,
                         const struct command *command, const struct bytes *argv, int argc,
                         uint64_t amount)
{
    if (limit.amount_min < 0 || amount < (uint64_t)limit.amount_min ||
        (command->flags & CMD_SKIP_SLOWLOG) != 0)
        return;
    struct bytes shown[SLOWLOG_ARGS_MAX];
    int shown_count = argc < SLOWLOG_ARGS_MAX ? argc : SLOWLOG_ARGS_MAX;
    memcpy(shown, argv, (size_t)shown_count * sizeof(*shown));
    redact_secrets(command, shown, shown_count);
    char peer[NET_ADDRESS_TEXT_SIZE];
    session_format_peer_address(session, peer);
    struct slowlog_event event = {
        .wall_us = session->server->now.wall_us,
        .amount = amount,
        .argv = shown,
        .argc = argc,
        .peer = peer,
        .client_name = session->name,
    };
    slowlog_add(limit.log, &event, (size_t)limit.max_len);
}

static void show_to_monitors(void *context, const struct exec_inner *inner)
{
    struct server *server = context;
    if (list_is_empty(&server->monitors))
        return;
    struct exec_inner shown = *inner;
    size_t size = (size_t)inner->argc * sizeof(*inner->argv);
    struct bytes *argv = mem_alloc(size);
    memcpy(argv, inner->argv, size);
    redact_secrets(inner->command, argv, inner->argc);
    shown.argv = argv;
    monitor_show_command(server, &shown);
    mem_free(argv);
}

static bool is_shown_to_monitors(const struct server *server, const struct command *command)
{
    return !list_is_empty(&server->monitors) &&
           (command->flags & (CMD_SKIP_MONITOR | CMD_ADMIN)) == 0;
}

void account_show_request(struct session *session, const struct command *command)
{
    struct exec_inner inner = {.session = session,
                               .command = command,
                               .argv = session->request.argv,
                               .argc = session->request.argc,
                               .database = session->database};
    show_to_monitors(session->server, &inner);
    session->is_request_shown = true;
}

/* ---- statistics of each command ---- */

static void record_execution(const struct session *session, struct command_stats *entry,
                             const struct bytes *argv, int argc, uint64_t busy_us)
{
    struct server *server = session->server;
    server->stats.commands++;
    entry->calls++;
    if (server->stopwatch.measure_us == NULL)
        return;
    const struct config *config = server->config;
    entry->usec += busy_us;
    if (config->latency_tracking)
        stats_add_latency(entry, busy_us);
    bool is_fast = (entry->command->flags & CMD_FAST) != 0;
    server_record_delay(server, is_fast ? LATENCY_FAST_COMMAND : LATENCY_COMMAND, busy_us);
    struct log_limit limit = {&server->slowlog, config->slowlog_log_slower_than_us,
                              config->slowlog_max_len};
    log_if_above(session, limit, entry->command, argv, argc, busy_us);
}

static void record_request_size(const struct session *session, const struct command *command,
                                const struct bytes *argv, int argc, size_t size)
{
    struct server *server = session->server;
    struct log_limit limit = {&server->large_requests, server->config->large_request_bytes,
                              server->config->large_request_max_len};
    log_if_above(session, limit, command, argv, argc, size);
}

/* Records the sizes of the request and of its reply. The reply of EXEC counts as a whole. */
static void record_sizes(const struct session *session)
{
    struct server *server = session->server;
    const struct request *request = &session->request;
    const struct command *command = session->request_stats->command;
    record_request_size(session, command, request->argv, request->argc, session->parsed->size);
    if (session->is_closed)
        return;
    struct log_limit limit = {&server->large_replies, server->config->large_reply_bytes,
                              server->config->large_reply_max_len};
    log_if_above(session, limit, command, request->argv, request->argc,
                 output_get_unfinished_reply(&session->output).size);
}

void account_record_request(struct session *session)
{
    ASSERT(session->request_stats != NULL);
    const struct request *request = &session->request;
    session->server->stats.commands_us += request->result.busy_us;
    const struct command *command = session->request_stats->command;
    if (!session->is_request_shown && is_shown_to_monitors(session->server, command))
        account_show_request(session, command);
    record_execution(session, session->request_stats, request->argv, request->argc,
                     request->result.busy_us);
    record_sizes(session);
}

static size_t size_of_arguments(const struct bytes *argv, int argc)
{
    size_t size = 0;
    for (int i = 0; i < argc; i++)
        size += argv[i].size;
    return size;
}

static void record_inner_command(void *context, const struct exec_inner *inner)
{
    struct stats *stats = &((struct server *)context)->stats;
    if (inner->error.size > 0)
        stats_count_error(stats, inner->error);
    if (inner->command == NULL)
        return;
    struct command_stats *entry =
        stats_find_or_add_command(stats, inner->command, inner->container);
    if (inner->is_refused) {
        entry->rejected++;
        return;
    }
    if (((struct server *)context)->tracking.clients > 0)
        tracking_record_inner_command(inner);
    entry->failed += inner->has_failed;
    if (is_shown_to_monitors(inner->session->server, inner->command))
        show_to_monitors(context, inner);
    record_execution(inner->session, entry, inner->argv, inner->argc, inner->busy_us);
    if (!inner->in_script)
        record_request_size(inner->session, inner->command, inner->argv, inner->argc,
                            size_of_arguments(inner->argv, inner->argc));
}

static void report_blocked_request(void *context, struct session *session,
                                   const struct exec_gate *gate)
{
    (void)context;
    proxy_handle_block(session, gate);
}

void account_init(struct server *server)
{
    struct exec_callbacks callbacks = {.denial = permissions_check_script_command,
                                       .check_again = permissions_check_waiting_request,
                                       .refuse_queued = permissions_refuse_queued_command,
                                       .permissions_digest = permissions_digest,
                                       .event = events_publish,
                                       .message = pubsub_publish_committed,
                                       .changed = tracking_handle_changed_key,
                                       .stopwatch = &server->stopwatch,
                                       .inner = record_inner_command,
                                       .script = show_to_monitors,
                                       .blocked = report_blocked_request,
                                       .context = server};
    exec_set_callbacks(server->exec, &callbacks);
}
