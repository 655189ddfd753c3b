#include "server/request/results.h"

#include "base/resp/resp_reader.h"
#include "base/util/mutants.h"
#include "base/util/number.h"
#include "commands/core/call_run.h"
#include "commands/core/hello.h"
#include "exec/request/key_counts.h"
#include "exec/request/route.h"
#include "exec/state/counters.h"
#include "exec/state/leader.h"
#include "exec/state/settings.h"
#include "server/access/audit.h"
#include "server/request/command_stats.h"
#include "server/request/permissions.h"
#include "server/request/requests.h"

static bool runs_here(const struct request *request, const struct command *command)
{
    return request->token == NULL && (command->runs & RUN_LOCAL) != 0 &&
           !command_has_trait(command, TRAIT_SELECTS | TRAIT_SHOWS_CATALOG) &&
           !command_publishes(command) &&
           command->group != GROUP_SCRIPTING; /* EVALSHA may need the SCRIPT LOAD before it. */
}

bool results_command_runs_at_leader(const struct request *request, const struct queued *queued)
{
    return !runs_here(request, queued->command) || key_counts_are_shown(queued) ||
           hello_selected_protocol(queued->command, queued->argv, queued->argc) != 0;
}

/* ---- sending ---- */

bool results_must_be_awaited(const struct session *session, const struct command *command)
{
    if (session->tracking != NULL || session_has_option(session, SESSION_IS_RECEIVER))
        return true;
    if (!session_is_subscribed(session))
        return false;
    const struct config *config = session->sessions->config;
    return (command->runs & RUN_SCRIPT) != 0 || config_has_event_class(config, 'K') ||
           config_has_event_class(config, 'E');
}

/* Returns whether the current request needs tracking_repeat_broadcasts. With REDIRECT, messages and
 * replies have no order anyway. */
static bool may_be_overtaken_by_broadcasts(const struct session *session)
{
    const struct client_tracking *tracking = session->tracking;
    const uint32_t flags = CMD_READONLY | CMD_BLOCKING;
    return tracking != NULL && tracking->is_broadcast && tracking->redirect == 0 &&
           (session->request->command->flags & flags) == flags;
}

/* Returns whether the reply to the current request may show one part of a transaction, while
 * the client caches another part (L15). The request need not be a tracked read. */
static bool needs_positions(const struct session *session)
{
    return session->tracking != NULL && (session->request->command->runs & RUN_LOCAL) == 0;
}

/* The writes of all clients wait for their invalidations, because an application may write with one
 * connection and cache with another. */
static uint8_t find_tracking_flags(const struct session *session, bool only_reads)
{
    bool needs_reads = tracking_records_reads(session) || may_be_overtaken_by_broadcasts(session);
    uint8_t report_options = (uint8_t)((needs_reads ? REPORT_FLAG_READS : 0) |
                                       (needs_positions(session) ? REPORT_FLAG_POSITIONS : 0));
    bool is_noloop = session->tracking != NULL && session->tracking->is_noloop;
    if (NODE_MUTANT(forwarded_writes_invalidate_late))
        return report_options;
    return report_options | REPORT_FLAG_COMMIT |
           (is_noloop && !only_reads ? REPORT_FLAG_OWN_ENTRY : 0);
}

/* Returns whether the session waits for a transaction over several shards that cannot block. No
 * index in its report says which changes it has seen. So the keys that it declares are recorded
 * before it is sent, and each change that this node applies from then on is reported. */
static bool records_reads_early(const struct session *session)
{
    const struct exec *exec = session->sessions->exec;
    const struct request *request = session->request;
    uint32_t shard;
    return exec_has_transactions(exec) && (request->command->runs & RUN_LOCAL) == 0 &&
           (request->command->flags & CMD_BLOCKING) == 0 &&
           !route_find_shard(exec, request, &shard);
}

static void record_declared_reads(struct session *session)
{
    const struct request *request = session->request;
    struct queued own = {request->command, request->argv, request->argc};
    const struct queued *commands = request->queue != NULL ? request->queue : &own;
    for (int i = 0; i < (request->queue != NULL ? request->queue_count : 1); i++)
        tracking_record_command(requests_of(session)->tracking, session, commands[i].command,
                                commands[i].argv, commands[i].argc, NULL);
}

void results_prepare_request(struct session *session, struct forward_request *out)
{
    const struct pipeline *pipeline = pipeline_of(session);
    const struct requests *requests = requests_of(session);
    out->note = (struct forward_note){pipeline->stats, pipeline->parsed->size};
    if (out->runs_script) {
        out->report_options.slow_us = command_stats_slow_us(requests);
        out->report_options.flags = !monitors_exist(requests->monitors) ? 0 : REPORT_FLAG_ALL;
    }
    if (requests->tracking->clients > 0)
        out->report_options.flags |=
            find_tracking_flags(session, (out->flags & FORWARD_IS_READ) != 0);
    if (session->request_state != REQUEST_WAITING)
        return;
    if (session->tracking != NULL && records_reads_early(session))
        record_declared_reads(session);
    /* The messages of the request arrive before its answer, and so may the invalidation of a value
     * in its reply. */
    bool may_cause_pushes = results_must_be_awaited(session, session->request->command) ||
                            (session->request->queue != NULL && session_is_subscribed(session));
    if (may_cause_pushes && !out->may_block && !NODE_MUTANT(invalidations_overtake_replies))
        output_delay_pushes(&session->output);
}

/* ---- the commands of a report ---- */

/* Passes the commands of one report to command_stats.h, in the order of their execution. */
struct replay {
    struct session *session;
    const struct origin_answer *answer;
    struct bytes rest; /* the commands that were not passed yet */
    struct buf memory;
    bool has_early_reads; /* see records_reads_early */
    bool needs_positions; /* as before the commands of this node, which may turn tracking on */
    bool lacks_reads;     /* The report does not name all keys that were read. */
};

/* Records the keys that a command has read at the leader. */
static void track_reads(struct session *session, const struct origin_answer *answer,
                        const struct queued *command)
{
    if (session->tracking != NULL && !NODE_MUTANT(forwarded_reads_are_not_tracked))
        tracking_record_forwarded_read(session, command, answer->shard, answer->report.seen);
}

/* `own` is the command of the request that REPORT_IS_OWN means. Ignores a command that this node
 * cannot have sent, or that has too few arguments (L11). */
static void record_command(struct replay *replay, const struct report_command *reported,
                           const struct queued *own)
{
    struct session *session = replay->session;
    struct exec_inner inner = {.session = session,
                               .argv = reported->argv,
                               .argc = reported->argc,
                               .database = (int)reported->database,
                               .busy_us = reported->busy_us,
                               .in_script = (reported->flags & REPORT_IN_SCRIPT) != 0,
                               .is_refused = (reported->flags & REPORT_WAS_REFUSED) != 0,
                               .has_failed = (reported->flags & REPORT_HAS_FAILED) != 0,
                               .error = reported->error};
    if ((reported->flags & REPORT_IS_OWN) != 0 && own != NULL) {
        inner.argv = own->argv;
        inner.argc = own->argc;
    }
    if (inner.argc > 0)
        inner.command = command_table_resolve(session->sessions->table, inner.argv, inner.argc,
                                              &inner.container);
    if ((reported->flags & REPORT_IS_SUM) != 0) {
        if ((reported->flags & REPORT_WAS_DENIED) != 0)
            inner.command = NULL; /* Only its error counts. */
        replay->lacks_reads |= !inner.is_refused && inner.command != NULL &&
                               (inner.command->flags & CMD_READONLY) != 0;
        command_stats_record_sum(&inner, reported->count);
        return;
    }
    if (inner.command == NULL || !command_arity_fits(inner.command, inner.argc))
        return;
    struct queued command = {inner.command, inner.argv, inner.argc};
    if ((reported->flags & REPORT_WAS_DENIED) != 0) {
        permissions_record_denial(&inner);
    } else if ((reported->flags & REPORT_BEGINS) != 0) {
        command_stats_show_script(&inner);
    } else {
        command_stats_record_inner(&inner);
        if (inner.in_script || !replay->has_early_reads)
            track_reads(session, replay->answer, &command);
    }
}

/* Records the next commands up to the end of `own`; NULL: all that remain. */
static void record_commands(struct replay *replay, const struct queued *own)
{
    struct report_command reported;
    while (report_next_command(&replay->rest, &replay->memory, &reported)) {
        record_command(replay, &reported, own);
        if (own != NULL && (reported.flags & (REPORT_IS_OWN | REPORT_BEGINS)) == REPORT_IS_OWN)
            return;
    }
}

static struct replay begin_replay(struct session *session, const struct origin_answer *answer)
{
    const struct forward_report *report = &answer->report;
    if ((report->hits | report->misses) != 0)
        counters_add_lookups(session->sessions->exec, report->hits, report->misses);
    return (struct replay){.session = session,
                           .answer = answer,
                           .rest = report->commands,
                           .lacks_reads = (report->flags & REPORT_IS_INCOMPLETE) != 0};
}

static void end_replay(struct replay *replay, const struct queued *own)
{
    while (replay->rest.size > 0)
        record_commands(replay, own);
    buf_free(&replay->memory);
}

/* ---- requests for which the session has not waited ---- */

/* Reads the command from the request that the origin node has kept, without ONCE and its token.
 * Leaves record->argc 0 if the request was too large to be sent. */
static void find_arguments(const struct origin_answer *answer, struct buf *memory,
                           struct request_record *record)
{
    struct forward_received request;
    struct forward_command command;
    if (!forward_request_decode(answer->request, &request) ||
        !forward_read_command(&request.commands, memory, &command))
        return;
    bool has_token = command.argc > ONCE_ARGUMENTS && bytes_is_word(command.argv[0], "once");
    record->argv = command.argv + (has_token ? ONCE_ARGUMENTS : 0);
    record->argc = command.argc - (has_token ? ONCE_ARGUMENTS : 0);
}

/* Decodes the request only if the report refers to its arguments. The report of a script usually
 * has nothing but sums. */
static void record_pipelined_commands(struct replay *replay, struct buf *memory,
                                      struct request_record *record)
{
    struct report_command reported;
    while (report_next_command(&replay->rest, &replay->memory, &reported)) {
        if ((reported.flags & REPORT_IS_OWN) != 0 && record->argc == 0)
            find_arguments(replay->answer, memory, record);
        struct queued own = {record->stats->command, record->argv, record->argc};
        record_command(replay, &reported, record->argc > 0 ? &own : NULL);
    }
    buf_free(&replay->memory);
}

void results_record_pipelined(struct session *session, const struct origin_answer *answer,
                              struct bytes reply)
{
    const struct forward_report *report = &answer->report;
    struct replay replay = begin_replay(session, answer);
    struct request_record record = {.stats = answer->note.stats,
                                    .database = (int)answer->database,
                                    .busy_us = report->busy_us,
                                    .request_size = answer->note.size,
                                    .reply_size = reply.size};
    bool is_refused = (report->flags & REPORT_IS_REFUSED) != 0;
    struct buf arguments = {0};
    if (command_stats_needs_arguments(requests_of(session), &record))
        find_arguments(answer, &arguments, &record);
    if (report->commands.size > 0)
        record_pipelined_commands(&replay, &arguments, &record);
    if (is_refused)
        record.stats->rejected += 1;
    else
        command_stats_record(session, &record);
    if (resp_is_error(reply))
        command_stats_count_failure(session, is_refused ? NULL : record.stats, reply,
                                    (report->flags & REPORT_IS_ERROR_COUNTED) != 0);
    if (arguments.data != NULL)
        buf_free(&arguments);
}

/* ---- requests for which the session waits ---- */

/* Returns whether the reply may show an entry whose invalidations this node has not sent. A result
 * has no positions if it comes from a receipt, or repeats a stored reply. */
static bool may_be_ahead(const struct exec *exec, const struct origin_answer *answer)
{
    struct bytes rest = answer->report.positions;
    if (rest.size == 0)
        return answer->result == ORIGIN_ANSWERED && (answer->report.flags & REPORT_IS_REFUSED) == 0;
    for (struct txn_position at; txn_position_next(&rest, &at);) {
        if (at.shard >= exec_shard_count(exec) || at.index > events_reported_index(exec, at.shard))
            return true;
    }
    return false;
}

/* Returns whether the cache of the session's client may contain a value for which it gets no
 * invalidation in time: the report lacks reads, a broadcast has overtaken the value that it
 * invalidates, or an entry that the request has written or read is not applied here. */
static bool may_miss_invalidations(const struct replay *replay)
{
    struct session *session = replay->session;
    const struct origin_answer *answer = replay->answer;
    if (session->tracking->is_broadcast && output_take_overflow(&session->output))
        return true;
    if (replay->lacks_reads && tracking_records_reads(session))
        return true;
    const struct exec *exec = session->sessions->exec;
    if (replay->needs_positions && may_be_ahead(exec, answer))
        return true;
    return answer->index > events_reported_index(exec, answer->shard) &&
           !NODE_MUTANT(forwarded_writes_invalidate_late);
}

static void record_outcome(const struct replay *replay)
{
    struct session *session = replay->session;
    const struct forward_report *report = &replay->answer->report;
    session->request->result.busy_us += report->busy_us;
    if ((report->flags & REPORT_IS_ERROR_COUNTED) != 0)
        session->request->result.is_error_counted = true;
    if ((report->flags & REPORT_IS_REFUSED) != 0)
        command_stats_record_refusal(session);
    if (session->tracking != NULL && may_miss_invalidations(replay))
        tracking_invalidate_cache(session);
}

static struct replay begin_awaited_replay(struct session *session,
                                          const struct origin_answer *answer)
{
    struct replay replay = begin_replay(session, answer);
    replay.has_early_reads = session->tracking != NULL && records_reads_early(session);
    replay.needs_positions = needs_positions(session);
    return replay;
}

void results_record_awaited(struct session *session, const struct origin_answer *answer)
{
    const struct request *request = session->request;
    struct queued own = {request->command, request->argv, request->argc};
    struct replay replay = begin_awaited_replay(session, answer);
    end_replay(&replay, &own);
    if ((!answer->has_failed || answer->report.seen != 0) && !replay.has_early_reads)
        track_reads(session, answer, &own);
    if (!answer->has_failed && may_be_overtaken_by_broadcasts(session))
        tracking_repeat_broadcasts(session, &own, answer->shard, answer->report.seen);
    record_outcome(&replay);
}

/* Executes a command of a forwarded transaction on this node. is_recorded: the leader's report has
 * counted it already. `end_max` is the offset at which the reply of EXEC reaches its limit. */
static void run_queued_command(struct session *session, const struct queued *queued,
                               bool is_recorded, struct reply *reply, size_t end_max)
{
    struct requests *requests = requests_of(session);
    if (permissions_refuse_queued_command(session, queued, reply))
        return;
    const struct call_setup setup = {
        .argv = queued->argv,
        .argc = queued->argc,
        .command = queued->command,
        .table = requests->sessions->table,
        .reply = *reply,
        .database = session->database,
        .now_us = requests->sessions->now.wall_us,
        .session = session,
        .in_transaction = true,
    };
    struct call call;
    call_init(&call, &setup);
    const struct buf *out = reply->out;
    size_t begin = out->size;
    (void)stopwatch_lap_us(&requests->stopwatch);
    call_run_local(&call, begin < end_max ? end_max - begin : 0);
    reply->protocol = session->protocol; /* HELLO also applies to the next commands. */
    if (is_recorded)
        return;
    struct exec_inner inner = {.session = session,
                               .command = queued->command,
                               .argv = queued->argv,
                               .argc = queued->argc,
                               .database = session->database,
                               .busy_us = stopwatch_lap_us(&requests->stopwatch),
                               .has_failed = resp_is_error(buf_bytes_from(out, begin))};
    if (inner.has_failed)
        inner.error = buf_bytes_from(out, begin + 1);
    session->request->result.busy_us += inner.busy_us;
    command_stats_record_inner(&inner);
}

/* Repeats a SELECT that the leader has executed, for the commands of this node that follow it. */
static void follow_select(struct session *session, const struct queued *queued, struct bytes reply)
{
    int64_t database;
    if (command_has_trait(queued->command, TRAIT_SELECTS) && !resp_is_error(reply) &&
        number_parse_i64(queued->argv[1], &database) && database >= 0 &&
        database < session->sessions->config->databases)
        session->database = (int)database;
}

/* The commands of this node run only now, when the leader has committed the others. Their replies
 * are inserted between the elements from the leader. */
bool results_complete_transaction(struct session *session, const struct origin_answer *answer,
                                  struct reply *reply)
{
    const struct request *request = session->request;
    struct bytes from_leader = answer->reply;
    struct replay replay = begin_awaited_replay(session, answer);
    size_t count, end_max = reply->out->size + exec_reply_size_max(session->sessions->exec);
    audit_keep_user(session->sessions->audit, session);
    bool is_executed = resp_read_head(&from_leader, RESP_ARRAY, &count);
    if (is_executed)
        reply_array(reply, (size_t)request->queue_count);
    for (int i = 0; i < request->queue_count; i++) {
        const struct queued *queued = &request->queue[i];
        bool is_here = runs_here(request, queued->command);
        bool is_at_leader = results_command_runs_at_leader(request, queued);
        if (is_at_leader)
            record_commands(&replay, queued);
        if (!is_executed)
            continue;
        struct bytes element = is_at_leader ? resp_read_reply(&from_leader) : (struct bytes){0};
        size_t begin = reply->out->size;
        if (!is_here)
            buf_append(reply->out, element);
        if (is_here)
            run_queued_command(session, queued, is_at_leader, reply, end_max);
        else if (element.size == 0)
            reply_error(reply, "INDETERMINATE The reply of the leader is incomplete");
        else
            follow_select(session, queued, element);
        if (is_here && key_counts_are_shown(queued))
            key_counts_replace(reply, begin, element);
    }
    end_replay(&replay, NULL);
    audit_keep_user(session->sessions->audit, NULL);
    record_outcome(&replay);
    return is_executed;
}
