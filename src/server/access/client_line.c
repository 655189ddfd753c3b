/* CLIENT LIST has the fields and units of Redis, because monitoring tools parse them. */

#include "server/access/client_line.h"
#include "server/push/tracking.h"

/* Appends the field "flags" of CLIENT LIST, with the letters of Redis:
 *
 *   N  no flag is set                       d  a watched key has changed
 *   O  has sent MONITOR                     c  is closed after its output
 *   P  has subscriptions                    U  is connected to a Unix socket
 *   x  is in a transaction                  r  has sent READONLY
 *   b  waits, as in BLPOP                   e  has sent CLIENT NO-EVICT ON
 *   t  has CLIENT TRACKING                  T  has sent CLIENT NO-TOUCH ON
 *   R  the redirect of tracking is broken
 *   B  tracks with BCAST */
void client_append_flags(const struct session *session, struct buf *out)
{
    const struct client_tracking *tracking = session->tracking;
    const struct {
        char letter;
        bool is_set;
    } flags[] = {
        {'O', !list_is_empty(&session->monitor_link)},
        {'S', session_has_option(session, SESSION_REPLICA)},
        {'P', session_is_subscribed(session)},
        {'x', session->transaction != NULL},
        {'b', session_is_blocked(session)},
        {'t', tracking != NULL},
        {'R', tracking != NULL && tracking->is_redirect_broken},
        {'B', tracking != NULL && tracking->is_broadcast},
        {'d', session->watches.is_dirty},
        {'c', session->is_closing},
        {'U', session->peer.has_unix_socket},
        {'r', session_has_option(session, SESSION_READONLY)},
        {'e', session_has_option(session, SESSION_NO_EVICT)},
        {'T', session->request->keeps_access},
    };
    size_t before = out->size;
    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (flags[i].is_set)
            buf_append_u8(out, (uint8_t)flags[i].letter);
    }
    if (out->size == before)
        buf_append_u8(out, 'N');
}

uint64_t client_seconds_since(const struct session *session, uint64_t then_us)
{
    uint64_t now_us = session->sessions->now.boot_us;
    return then_us == 0 || then_us > now_us ? 0 : (now_us - then_us) / 1000000;
}

static void append_identity(const struct session *session, const struct connection_figures *figures,
                            struct buf *out)
{
    char peer[NET_ADDRESS_TEXT_SIZE], local[NET_ADDRESS_TEXT_SIZE];
    session_format_peer_address(session, peer);
    session_format_local_address(session, local);
    buf_printf(out, "id=%llu addr=%s laddr=%s fd=%d name=%s age=%llu idle=%llu flags=",
               (unsigned long long)session->id, peer, local, figures->fd,
               session_label(session, LABEL_NAME),
               (unsigned long long)client_seconds_since(session, session->created_us),
               (unsigned long long)client_seconds_since(session, figures->last_active_us));
    client_append_flags(session, out);
}

static void append_buffers(const struct session *session, const struct connection_figures *figures,
                           struct buf *out)
{
    size_t query_free = figures->input_capacity - figures->input_used;
    size_t queued = session->transaction == NULL ? 0 : transaction_memory(session->transaction);
    size_t unsent = session_unsent_size(session);
    /* A client of Redis has one output buffer of a fixed size and a list of further buffers. Here,
     * the first OUTPUT_STEP bytes of the buffer are reported as the fixed one. */
    size_t room = session->output.buf.capacity;
    size_t fixed = room < OUTPUT_STEP ? room : OUTPUT_STEP;
    bool is_long = unsent > fixed;
    buf_printf(out,
               " sub=%u psub=%u ssub=%u multi=%d qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu"
               " rbs=%zu rbp=%zu obl=%zu oll=%d omem=%zu tot-mem=%zu",
               session_subscription_count(session, TOPIC_CHANNEL),
               session_subscription_count(session, TOPIC_PATTERN),
               session_subscription_count(session, TOPIC_SHARD_CHANNEL),
               session->transaction == NULL ? -1 : session->transaction->count, figures->input_size,
               query_free, figures->argument_size, queued, fixed, is_long ? fixed : unsent,
               is_long ? fixed : unsent, is_long,
               is_long ? session_output_memory(session) - fixed : 0, session_memory(session));
}

void client_append_line(const struct session *session, int database, struct buf *out)
{
    struct connection_figures figures = session_describe_connection(session);
    append_identity(session, &figures, out);
    buf_printf(out, " db=%d", database);
    append_buffers(session, &figures, out);
    buf_printf(out, " events=%s%s cmd=", figures.is_reading ? "r" : "",
               figures.is_write_blocked ? "w" : "");
    if (session->last_command == NULL)
        buf_append_string(out, "NULL");
    else
        command_append_name(session->last_command, session->last_container, out);
    buf_append_string(out, " user=");
    buf_append(out, buf_bytes(&session->login.user->name));
    buf_printf(out, " redir=%lld resp=%u lib-name=%s lib-ver=%s",
               session->tracking == NULL ? -1LL : (long long)session->tracking->redirect,
               session->protocol, session_label(session, LABEL_LIB_NAME),
               session_label(session, LABEL_LIB_VERSION));
}
