#include "server/request/finish.h"

#include "base/resp/resp_reader.h"
#include "server/request/command_stats.h"
#include "server/request/requests.h"

/* The event loop can execute further requests while the log's thread syncs those of the turn. This
 * saves more time than the thread switches cost if a turn has more writes than this. */
/* With its HTTP, signature and JSON, the action of a service takes as long as several commands. */
enum { FEW_WRITES_MAX = 64, WRITES_OF_ACTION = 4 };

/* Counts the request for requests_only_write. is_gated: its reply waits at a gate. */
static void note_completed_request(struct session *session, bool is_gated)
{
    struct requests *requests = requests_of(session);
    const struct command *command = session->last_command;
    if (is_gated)
        requests->gated_in_turn +=
            command != NULL && command_is_service(command) ? WRITES_OF_ACTION : 1;
    if (!is_gated || requests->gated_in_turn > FEW_WRITES_MAX)
        requests->other_work_us = requests->sessions->now.boot_us;
}

void session_finish_request(struct session *session, const struct exec_gate *gates, int gate_count)
{
    struct pipeline *pipeline = pipeline_of(session);
    struct bytes reply = output_get_unfinished_reply(&session->output);
    bool has_failed = resp_is_error(reply);
    if (has_failed)
        command_stats_count_failure(session, pipeline->stats, reply,
                                    session->request->result.is_error_counted);
    if (has_failed &&
        (session->last_command == NULL || (session->last_command->flags & CMD_READONLY) == 0))
        order_note_error(session, reply, session_mutes_reply(session));
    if (gate_count > 0)
        order_note_gates(session, gates, gate_count);
    order_note_events(session, gate_count > 0);
    if (session->request->result.has_published)
        order_note_messages(session);
    session->front_end->functions->end_request(session, gates, gate_count);
    note_completed_request(session, gate_count > 0);
    session_end_request(session, gates, gate_count);
    if (session->tracking != NULL)
        tracking_end_request(session);
    if (session->request->block_state.size > 0)
        buf_free(&session->request->block_state);
    pipeline->stats = NULL;
    pipeline->is_shown = false;
    pipeline->is_audited = false;
    pipeline->save_reply_at = 0;
    request_clear_result(session->request);
}

void session_finish_forwarded_request(struct session *session)
{
    (void)session_begin_reply(session); /* The reply remains empty. */
    session_finish_request(session, NULL, 0);
}

void session_complete_confirmed_request(struct session *session, struct exec_gate gate)
{
    session_finish_request(session, &gate, 1);
    session_make_runnable(session);
    session_handle_output_change(session);
}

void session_finish_delayed_reply(struct session *session)
{
    command_stats_record_request(session);
    session_finish_request(session, NULL, 0);
    session_make_runnable(session);
    session_handle_output_change(session);
}

void session_fail_waiting_request(struct session *session, const char *error)
{
    struct reply reply = session_begin_reply(session);
    reply_error(&reply, "%s", error);
    session_finish_delayed_reply(session);
}
