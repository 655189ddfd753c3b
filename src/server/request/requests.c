#include "server/request/requests.h"

#include "data/keyspace/watch.h"
#include "exec/request/dispatch.h"
#include "server/request/command_stats.h"
#include "server/request/outbox.h"
#include "server/request/permissions.h"
#include "server/request/run.h"

/* If there was no other work for this time, the clients are expected to only write. */
enum { ONLY_WRITES_US = 100 * 1000 };

/* ---- what exec reports ---- */

/* No message may overtake the value that it invalidates. */
static void track_remote_read(struct tracking *tracking, const struct exec_inner *read)
{
    struct session *session = read->session;
    tracking_record_command(tracking, session, read->command, read->argv, read->argc, NULL);
    if (session->tracking->is_broadcast)
        output_delay_pushes(&session->output);
}

static void record_inner_command(enum exec_moment moment, const struct exec_inner *inner)
{
    struct tracking *tracking = requests_of(inner->session)->tracking;
    switch (moment) {
    case EXEC_AFTER_COMMAND:
        if (tracking->clients > 0 && !inner->is_refused)
            tracking_record_inner_command(tracking, inner);
        command_stats_record_inner(inner);
        break;
    case EXEC_BEFORE_SCRIPT:
        command_stats_show_script(inner);
        break;
    case EXEC_BEFORE_REMOTE_READ:
        if (inner->session->tracking != NULL)
            track_remote_read(tracking, inner);
        break;
    }
}

void requests_init(struct requests *requests, const struct requests_options *options)
{
    *requests = (struct requests){.sessions = options->sessions,
                                  .logins = options->logins,
                                  .pubsub = options->pubsub,
                                  .tracking = options->tracking,
                                  .monitors = options->monitors,
                                  .logs = options->logs,
                                  .find_tls_port = options->find_tls_port,
                                  .context = options->context,
                                  .stopwatch = {.measure_us = options->measure_us}};
    requests->conflicts =
        (struct conflicts){.slot_rules = options->slot_rules, .hash_seed = options->seed};
    hot_keys_init(&requests->hot_keys, options->slot_rules, options->seed);
    requests->forwarding.watched_keys = watch_table_new(options->seed);
    pause_init(&requests->pause, options->sessions->exec, &options->sessions->waits);
    script_kills_init(&requests->script_kills, options->sessions->exec, options->rpc);
    requests->outbox = exec_outbox(requests->sessions->exec);
    exec_connect_sessions(requests->sessions->exec,
                          (struct exec_sessions){.permissions = &permissions_for_exec,
                                                 .report = record_inner_command,
                                                 .stopwatch = &requests->stopwatch});
}

void requests_fini(struct requests *requests)
{
    conflicts_fini(&requests->conflicts);
    hot_keys_fini(&requests->hot_keys);
    watch_table_free(requests->forwarding.watched_keys);
    buf_free(&requests->denial_text);
}

/* ---- the phases of a turn ---- */

void requests_begin_turn(struct requests *requests)
{
    requests->gated_in_turn = 0;
    if (requests->hot_keys.is_recording)
        hot_keys_update(&requests->hot_keys, requests->sessions->now);
    (void)stopwatch_lap_us(&requests->stopwatch); /* the first command starts now */
    pause_update(&requests->pause, requests->sessions->now,
                 requests->logins->stale_users.are_stale);
}

void requests_complete_finished(struct requests *requests)
{
    struct request *request;
    while ((request = dispatch_next_finished(requests->sessions->exec)) != NULL) {
        requests_empty_outbox(requests);
        session_complete_request(request->session);
    }
    requests_empty_outbox(requests);
}

static void check_gates(struct session *session)
{
    struct output *output = &session->output;
    bool has_changed = output_check_gates(output, session->sessions->exec);
    enum output_failure failure = output_take_failure(output);
    if (failure != OUTPUT_NO_FAILURE)
        order_note_failed_write(session, failure == OUTPUT_MUTED_FAILURE);
    if (session->is_closing_soon)
        return;
    if (has_changed)
        session_handle_output_change(session);
    if (output->unsent_repeats > 0)
        forwarding_repeat_requests(session);
    if (!output_is_gated(output))
        forwarding_release(session);
}

void requests_check_gates(struct requests *requests)
{
    struct list *node, *after;
    LIST_FOR_EACH(node, after, &requests->sessions->gated) {
        check_gates(CONTAINER_OF(node, struct session, gate_link));
    }
}

bool requests_only_write(const struct requests *requests)
{
    return requests->sessions->now.boot_us - requests->other_work_us >= ONLY_WRITES_US;
}
