/* Records executed commands in the statistics and in the slow log. The slow log must not contain
 * passwords, so passwords and user names are replaced by "(redacted)" before an entry is stored. */
#include "server/request/command_stats.h"

#include <stdio.h>

#include "base/resp/resp_reader.h"
#include "base/util/mem.h"
#include "commands/core/call.h"
#include "router/forward/report.h"
#include "server/access/audit.h"
#include "server/push/monitor.h"
#include "server/request/key_stats.h"
#include "server/request/requests.h"

/* With these numbers of characters, a command fits into a line of the log. */
enum { FORMATTED_ARGUMENT_MAX = 200, FORMATTED_COMMAND_MAX = 600 };

/* ---- entries of SLOWLOG, and commands in the log ---- */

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
            if (config_is_secret(argv[i]))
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

void command_stats_format(const struct queued *command, char *text, size_t size)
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

static bool reaches(struct log_limit limit, uint64_t amount)
{
    return limit.amount_min >= 0 && amount >= (uint64_t)limit.amount_min;
}

static void add_to_log(const struct session *session, struct log_limit limit,
                       const struct command *command, const struct bytes *argv, int argc,
                       uint64_t amount)
{
    if (argc == 0 || (command->flags & CMD_SKIP_SLOWLOG) != 0)
        return;
    struct bytes shown[SLOWLOG_ARGS_MAX];
    int shown_count = argc < SLOWLOG_ARGS_MAX ? argc : SLOWLOG_ARGS_MAX;
    memcpy(shown, argv, (size_t)shown_count * sizeof(*shown));
    redact_secrets(command, shown, shown_count);
    char peer[NET_ADDRESS_TEXT_SIZE];
    session_format_peer_address(session, peer);
    struct slowlog_event event = {
        .wall_us = session->sessions->now.wall_us,
        .amount = amount,
        .argv = shown,
        .argc = argc,
        .peer = peer,
        .client_name = session->labels[LABEL_NAME],
    };
    slowlog_add(limit.log, &event, (size_t)limit.max_len);
}

/* Adds the command to the log if `amount`, which is a duration or a size, reaches the limit. */
static inline void log_if_above(const struct session *session, struct log_limit limit,
                                const struct command *command, const struct bytes *argv, int argc,
                                uint64_t amount)
{
    if (reaches(limit, amount))
        add_to_log(session, limit, command, argv, argc, amount);
}

static void show_to_monitors(const struct exec_inner *inner)
{
    struct requests *requests = requests_of(inner->session);
    if (!monitors_exist(requests->monitors))
        return;
    struct exec_inner shown = *inner;
    size_t size = (size_t)inner->argc * sizeof(*inner->argv);
    struct bytes *argv = mem_alloc(size);
    memcpy(argv, inner->argv, size);
    redact_secrets(inner->command, argv, inner->argc);
    shown.argv = argv;
    monitor_show_command(requests->monitors, &shown);
    mem_free(argv);
}

static bool is_shown_to_monitors(const struct requests *requests, const struct command *command)
{
    return monitors_exist(requests->monitors) &&
           (command->flags & (CMD_SKIP_MONITOR | CMD_ADMIN)) == 0;
}

/* ---- requests of other nodes' clients ---- */

/* Returns NULL if the client is connected to this node. */
static struct report_writer *find_report(const struct session *session)
{
    return session->request->origin == NULL ? NULL : session->request->origin->report;
}

/* Adds the command to the report for the origin node of the request. Returns false if this node is
 * the origin node. flags: enum report_command_flag. */
static bool add_to_report(const struct exec_inner *inner, unsigned flags)
{
    struct report_writer *report = find_report(inner->session);
    if (report == NULL)
        return false;
    struct report_command command = {
        .flags = (uint8_t)(flags | (inner->in_script ? REPORT_IN_SCRIPT : REPORT_IS_OWN) |
                           (inner->is_refused ? REPORT_WAS_REFUSED : 0) |
                           (inner->has_failed ? REPORT_HAS_FAILED : 0)),
        .database = (uint32_t)inner->database,
        .busy_us = inner->busy_us,
        .error = inner->error,
        .argv = inner->argv,
        .argc = inner->command == NULL ? 0 : inner->argc,
        .is_audited = inner->command != NULL && audit_records(inner->session, inner->command),
    };
    bool is_read = inner->command != NULL && (inner->command->flags & CMD_READONLY) != 0;
    report_add_command(report, &command, inner->command, is_read);
    return true;
}

bool command_stats_report_denial(const struct exec_inner *inner)
{
    return add_to_report(inner, REPORT_WAS_DENIED);
}

/* ---- statistics of each command ---- */

/* Counts executions of a command that have taken busy_us together. */
static void count_calls(struct requests *requests, struct command_stats *entry, uint64_t count,
                        uint64_t busy_us)
{
    stats_count_calls(requests->sessions->stats, entry, count, busy_us);
    if (requests->stopwatch.measure_us != NULL && requests->sessions->config->latency_tracking)
        stats_add_latency(entry, count == 1 ? busy_us : busy_us / count, count);
}

static struct log_limit slow_limit(struct requests *requests)
{
    const struct config *config = requests->sessions->config;
    return (struct log_limit){&requests->logs->slow, config->slowlog_log_slower_than_us,
                              config->slowlog_max_len};
}

static struct log_limit request_limit(struct requests *requests)
{
    const struct config *config = requests->sessions->config;
    return (struct log_limit){&requests->logs->large_requests, config->large_request_bytes,
                              config->large_request_max_len};
}

static struct log_limit reply_limit(struct requests *requests)
{
    const struct config *config = requests->sessions->config;
    return (struct log_limit){&requests->logs->large_replies, config->large_reply_bytes,
                              config->large_reply_max_len};
}

uint32_t command_stats_slow_us(const struct requests *requests)
{
    const struct config *config = requests->sessions->config;
    int64_t slow_us = config->slowlog_log_slower_than_us;
    int64_t latency_ms = config->latency_monitor_threshold_ms;
    if (slow_us < 0 || slow_us > UINT32_MAX)
        slow_us = UINT32_MAX;
    return (uint32_t)(latency_ms > 0 && latency_ms <= slow_us / 1000 ? latency_ms * 1000 : slow_us);
}

bool command_stats_needs_arguments(struct requests *requests, const struct request_record *record)
{
    if (requests->hot_keys.is_recording && hot_keys_need_arguments(&requests->hot_keys))
        return true;
    return monitors_exist(requests->monitors) || reaches(slow_limit(requests), record->busy_us) ||
           reaches(request_limit(requests), record->request_size) ||
           reaches(reply_limit(requests), record->reply_size);
}

static void record_execution(const struct session *session, struct command_stats *entry,
                             const struct bytes *argv, int argc, uint64_t busy_us)
{
    struct requests *requests = requests_of(session);
    const struct config *config = requests->sessions->config;
    count_calls(requests, entry, 1, busy_us);
    if (requests->stopwatch.measure_us == NULL)
        return;
    bool is_fast = (entry->command->flags & CMD_FAST) != 0;
    if (config->latency_monitor_threshold_ms > 0)
        command_logs_add_delay(requests->logs, config,
                               is_fast ? LATENCY_FAST_COMMAND : LATENCY_COMMAND, busy_us,
                               requests->sessions->now.wall_us);
    log_if_above(session, slow_limit(requests), entry->command, argv, argc, busy_us);
}

/* ---- requests ---- */

void command_stats_record(struct session *session, const struct request_record *record)
{
    struct requests *requests = requests_of(session);
    const struct command *command = record->stats->command;
    if (!record->is_shown && record->argc > 0 && is_shown_to_monitors(requests, command))
        show_to_monitors(&(struct exec_inner){.session = session,
                                              .command = command,
                                              .argv = record->argv,
                                              .argc = record->argc,
                                              .database = record->database});
    if (requests->hot_keys.is_recording)
        key_stats_record_request(session, record);
    record_execution(session, record->stats, record->argv, record->argc, record->busy_us);
    log_if_above(session, request_limit(requests), command, record->argv, record->argc,
                 record->request_size);
    log_if_above(session, reply_limit(requests), command, record->argv, record->argc,
                 record->reply_size);
}

void command_stats_record_request(struct session *session)
{
    struct pipeline *pipeline = pipeline_of(session);
    const struct request *request = session->request;
    struct report_writer *report = find_report(session);
    if (report != NULL) {
        report_set_outcome(report, request->result.busy_us,
                           request->result.is_error_counted ? REPORT_IS_ERROR_COUNTED : 0);
        return;
    }
    if (pipeline->stats == NULL)
        return; /* The leader has refused the request. */
    struct request_record record = {
        .stats = pipeline->stats,
        .argv = request->argv,
        .argc = request->argc,
        .database = session->database,
        .busy_us = request->result.busy_us,
        .request_size = pipeline->parsed->size,
        .reply_size = session->is_closed ? 0 : output_get_unfinished_reply(&session->output).size,
        .is_shown = pipeline->is_shown,
    };
    command_stats_record(session, &record);
}

void command_stats_show_request(struct session *session, const struct command *command)
{
    struct pipeline *pipeline = pipeline_of(session);
    if (find_report(session) != NULL || pipeline->is_shown)
        return;
    show_to_monitors(&(struct exec_inner){.session = session,
                                          .command = command,
                                          .argv = session->request->argv,
                                          .argc = session->request->argc,
                                          .database = session->database});
    pipeline->is_shown = true;
}

void command_stats_record_refusal(struct session *session)
{
    struct pipeline *pipeline = pipeline_of(session);
    struct report_writer *report = find_report(session);
    if (report != NULL)
        report_set_outcome(report, 0, REPORT_IS_REFUSED);
    else if (pipeline->stats != NULL)
        pipeline->stats->rejected += 1;
    pipeline->stats = NULL;
}

void command_stats_count_failure(struct session *session, struct command_stats *entry,
                                 struct bytes reply, bool is_error_counted)
{
    /* The error of a proxy or an internal client is counted where a client receives it. */
    if (session->front_end->has_remote_clients)
        return;
    if (!is_error_counted)
        stats_count_error(session->sessions->stats, resp_error_text(reply));
    if (entry == NULL)
        return;
    entry->failed += 1;
    audit_record_failure(session, entry->command, resp_error_text(reply));
}

/* ---- commands inside transactions and scripts ---- */

static size_t size_of_arguments(const struct bytes *argv, int argc)
{
    size_t size = 0;
    for (int i = 0; i < argc; i++)
        size += argv[i].size;
    return size;
}

/* Counts the errors of `count` equal commands. Returns their statistics if they were executed. */
static struct command_stats *count_outcomes(const struct exec_inner *inner, uint64_t count)
{
    struct stats *stats = inner->session->sessions->stats;
    if (inner->error.size > 0)
        stats_count_errors(stats, inner->error, count);
    if (inner->command == NULL)
        return NULL;
    struct command_stats *entry =
        stats_find_or_add_command(stats, inner->command, inner->container);
    if (inner->is_refused) {
        if (inner->has_failed)
            entry->rejected += count;
        else /* The reply of this script contains an error. */
            entry->failed += count;
        return NULL;
    }
    entry->failed += inner->has_failed ? count : 0;
    return entry;
}

static void audit_inner(const struct exec_inner *inner)
{
    if (inner->command != NULL && audit_may_record(inner->command))
        audit_record_inner(inner);
}

void command_stats_record_sum(const struct exec_inner *inner, uint64_t count)
{
    audit_inner(inner);
    struct command_stats *entry = count_outcomes(inner, count);
    if (entry != NULL)
        count_calls(requests_of(inner->session), entry, count, inner->busy_us);
}

void command_stats_record_inner(const struct exec_inner *inner)
{
    struct requests *requests = requests_of(inner->session);
    audit_inner(inner);
    struct command_stats *entry = add_to_report(inner, 0) ? NULL : count_outcomes(inner, 1);
    if (entry == NULL)
        return;
    if (is_shown_to_monitors(requests, inner->command))
        show_to_monitors(inner);
    record_execution(inner->session, entry, inner->argv, inner->argc, inner->busy_us);
    if (inner->in_script)
        return;
    log_if_above(inner->session, request_limit(requests), inner->command, inner->argv, inner->argc,
                 size_of_arguments(inner->argv, inner->argc));
    if (requests->hot_keys.is_recording)
        key_stats_record_queued(inner);
}

void command_stats_show_script(const struct exec_inner *inner)
{
    if (!add_to_report(inner, REPORT_BEGINS))
        show_to_monitors(inner);
}
