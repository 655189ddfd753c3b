#include "server/request/requests.h"

#include "data/keyspace/watch.h"
#include "server/push/events.h"
#include "server/request/command_stats.h"
#include "server/request/permissions.h"
#include "server/request/run.h"

/* If there was no other work for this time, the clients are expected to only write. */
enum { ONLY_WRITES_US = 100 * 1000 };

/* ---- the callbacks of exec ---- */

static void handle_event(void *context, int database, const char *event, struct bytes key)
{
    const struct requests *requests = context;
    events_publish(requests->pubsub, database, event, key);
}

static void handle_message(void *context, const struct exec_message *message)
{
    const struct requests *requests = context;
    (void)pubsub_publish(requests->pubsub, (enum topic_kind)message->kind, message->channel,
                         message->text);
}

static void handle_change(void *context, uint32_t shard, uint64_t index, const struct bytes *key)
{
    const struct requests *requests = context;
    tracking_handle_changed_key(requests->tracking, shard, index, key);
}

static void handle_inner_command(void *context, const struct exec_inner *inner)
{
    const struct requests *requests = context;
    if (requests->tracking->clients > 0 && !inner->is_refused)
        tracking_record_inner_command(requests->tracking, inner);
    command_stats_record_inner(inner);
}

/* No message may overtake the value that it invalidates. */
static void handle_read(void *context, struct session *session, const struct queued *command)
{
    const struct requests *requests = context;
    if (session->tracking == NULL)
        return;
    tracking_record_command(requests->tracking, session, command->command, command->argv,
                            command->argc, NULL);
    if (session->tracking->is_broadcast)
        output_delay_pushes(&session->output);
}

static bool has_cache(const struct session *session)
{
    return session->tracking != NULL;
}

static void handle_script(void *context, const struct exec_inner *inner)
{
    (void)context;
    command_stats_show_script(inner);
}

static void handle_conflict(void *context, struct bytes key)
{
    struct requests *requests = context;
    conflicts_record(&requests->conflicts, key, requests->sessions->now.boot_us);
}

static void handle_block(void *context, struct session *session, const struct exec_gate *gate)
{
    (void)context;
    session->front_end->functions->handle_block(session, gate);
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
    struct exec_callbacks callbacks = {.denial = permissions_check_script_command,
                                       .check_again = permissions_check_waiting_request,
                                       .refuse_queued = permissions_refuse_queued_command,
                                       .permits_key = users_may_use_key,
                                       .permissions_digest = permissions_digest,
                                       .event = handle_event,
                                       .message = handle_message,
                                       .changed = handle_change,
                                       .stopwatch = &requests->stopwatch,
                                       .inner = handle_inner_command,
                                       .script = handle_script,
                                       .read = handle_read,
                                       .has_cache = has_cache,
                                       .blocked = handle_block,
                                       .conflict = handle_conflict,
                                       .context = requests};
    exec_set_callbacks(requests->sessions->exec, &callbacks);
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
    while ((request = exec_next_finished_request(requests->sessions->exec)) != NULL)
        session_complete_request(request->session);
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
    LIST_FOR_EACH(node, after, &requests->sessions->gated)
    {
        check_gates(CONTAINER_OF(node, struct session, gate_link));
    }
}

bool requests_only_write(const struct requests *requests)
{
    return requests->sessions->now.boot_us - requests->other_work_us >= ONLY_WRITES_US;
}
