#include "server/resp/batch.h"

#include "base/util/mem.h"
#include "server/request/requests.h"
#include "server/resp/connection.h"

struct batch {
    struct batch_options options;
    struct connection *connection;
    bool awaits_login;
    bool has_result;
    enum batch_result result;
    struct buf replies;
};

bool batch_check_commands(struct bytes commands, struct buf *error)
{
    struct resp_parser parser = {0};
    enum resp_err err = RESP_EMPTY;
    size_t at = 0;
    while (at < commands.size && (err == RESP_OK || err == RESP_EMPTY)) {
        err = resp_parse(&parser, bytes_of(commands.data + at, commands.size - at),
                         &RESP_LIMITS_DEFAULT, true);
        at += err == RESP_OK || err == RESP_EMPTY ? parser.consumed : 0;
    }
    if (at < commands.size)
        buf_printf(error, "the command at byte %zu is %s%s", at,
                   err == RESP_BAD ? "invalid: " : "incomplete",
                   err == RESP_BAD ? parser.error : "");
    resp_parser_free(&parser);
    return at == commands.size;
}

static void send_commands(struct batch *batch)
{
    struct connection *connection = batch->connection;
    ASSERT(connection->session->request_state == REQUEST_NONE);
    buf_append(&connection->input.bytes, batch->options.commands);
    stats_count(connection->session->sessions->stats, STAT_BYTES_IN, batch->options.commands.size);
    connection->is_unrecorded = batch->options.is_unrecorded;
    connection->is_input_ended = true;
    if (!connection_close_if_query_too_big(connection))
        session_make_runnable(connection->session);
}

/* The commands are sent only after the reply. If the login fails, the user "default" would
 * otherwise execute them. */
static void send_login(struct batch *batch)
{
    struct reply request = {.out = &batch->connection->input.bytes, .protocol = 2};
    reply_array(&request, 3);
    reply_bulk_string(&request, "AUTH");
    reply_bulk(&request, batch->options.user);
    reply_bulk(&request, batch->options.password);
    batch->connection->is_unrecorded = batch->awaits_login = true;
}

struct batch *batch_begin(struct connections *connections, const struct batch_options *options)
{
    struct batch *batch = mem_zero(sizeof(*batch));
    batch->options = *options;
    batch->connection = connection_new_for_batch(connections, batch);
    session_set_protocol(batch->connection->session, 3);
    if (options->has_login)
        send_login(batch);
    else
        send_commands(batch);
    return batch;
}

void batch_hang_up(struct batch *batch)
{
    batch->connection->has_hung_up = true;
    connection_update_events(batch->connection);
}

const struct conn *batch_socket(const struct batch *batch)
{
    return batch->options.socket;
}

static void abort_batch(struct batch *batch, enum batch_result result)
{
    batch->has_result = true;
    batch->result = result;
    session_close_soon(batch->connection->session);
}

static bool exceeds_limit(const struct batch *batch, size_t more)
{
    uint64_t hard = session_output_limit(batch->connection->session)->hard;
    size_t size = batch->replies.size + more;
    return size > batch->options.replies_max || (hard > 0 && size > hard);
}

static void handle_login_reply(struct batch *batch)
{
    if (!bytes_equal(buf_bytes(&batch->replies), BYTES_LITERAL("+OK\r\n"))) {
        abort_batch(batch, BATCH_LOGIN_FAILED);
        return;
    }
    batch->awaits_login = false;
    buf_clear(&batch->replies);
    send_commands(batch);
}

void batch_collect_replies(struct batch *batch)
{
    struct session *session = batch->connection->session;
    for (struct bytes bytes; (bytes = output_sendable_bytes(&session->output)).size > 0;) {
        if (exceeds_limit(batch, bytes.size)) {
            abort_batch(batch, BATCH_TOO_LARGE);
            return;
        }
        buf_append(&batch->replies, bytes);
        stats_count(session->sessions->stats, STAT_BYTES_OUT, bytes.size);
        output_remove_sent(&session->output, bytes.size);
    }
    if (batch->awaits_login && batch->replies.size > 0)
        handle_login_reply(batch);
}

/* After QUIT or a protocol error, the last reply explains why the other ones are missing. */
static bool is_answered(const struct batch *batch)
{
    const struct connection *connection = batch->connection;
    const struct session *session = connection->session;
    bool has_quit =
        session->last_command != NULL && command_has_trait(session->last_command, TRAIT_QUITS);
    return session->is_closing && !batch->awaits_login && session->request_state == REQUEST_NONE &&
           !pipeline_of(session)->forwarded.has_withheld_reply &&
           !pipeline_has_pending_replies(session) && session_unsent_size(session) == 0 &&
           (input_size(&connection->input) == 0 || connection->has_bad_input || has_quit);
}

void batch_decide_result(struct batch *batch)
{
    const struct session *session = batch->connection->session;
    if (batch->has_result)
        return;
    if (output_stays_truncated(&session->output) ||
        exceeds_limit(batch, session_unsent_size(session)))
        batch->result = BATCH_TOO_LARGE;
    else
        batch->result = is_answered(batch) ? BATCH_ANSWERED : BATCH_CLOSED;
}

void batch_finish(struct batch *batch)
{
    batch->options.done(batch->options.context, batch->result, &batch->replies);
    buf_free(&batch->replies);
    mem_free(batch);
}
