/* CLIENT LIST has the fields and units of Redis, because monitoring tools parse them. */
#include "server/session/client_texts.h"

#include "server/proxy/proxy.h"
#include "server/request/refusal.h"
#include "server/state.h"

void client_format_peer_address(const struct client *client,
                                char text[static NET_ADDRESS_TEXT_SIZE])
{
    memcpy(text, "?:0", sizeof("?:0"));
    if (client->proxy != NULL)
        proxy_format_address(client, text);
    if (client->has_socket)
        conn_format_peer_address(&client->conn, text);
}

void client_format_local_address(const struct client *client,
                                 char text[static NET_ADDRESS_TEXT_SIZE])
{
    memcpy(text, "?:0", sizeof("?:0"));
    if (client->has_socket)
        conn_format_local_address(&client->conn, text);
}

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
void client_append_flags(const struct client *client, struct buf *out)
{
    const struct client_tracking *tracking = client->tracking;
    const struct {
        char letter;
        bool is_set;
    } flags[] = {
        {'O', !list_is_empty(&client->monitor_link)},
        {'P', pubsub_is_subscribed(client)},
        {'x', client->transaction != NULL},
        {'b', client_is_blocked(client)},
        {'t', tracking != NULL},
        {'R', tracking != NULL && tracking->is_redirect_broken},
        {'B', tracking != NULL && tracking->is_broadcast},
        {'d', client->watches.is_dirty},
        {'c', client->is_closing},
        {'U', client->has_socket && client->conn.is_unix},
        {'r', client->is_readonly},
        {'e', client->is_no_evict},
        {'T', client->request.keeps_access},
    };
    size_t before = out->size;
    for (size_t i = 0; i < COUNT_OF(flags); i++) {
        if (flags[i].is_set)
            buf_append_u8(out, (uint8_t)flags[i].letter);
    }
    if (out->size == before)
        buf_append_u8(out, 'N');
}

uint64_t client_seconds_since(const struct client *client, uint64_t then_us)
{
    uint64_t now_us = client->server->now.boot_us;
    return then_us == 0 || then_us > now_us ? 0 : (now_us - then_us) / 1000000;
}

static const char *text_or_empty(const char *text)
{
    return text == NULL ? "" : text;
}

static void append_identity(const struct client *client, struct buf *out)
{
    char peer[NET_ADDRESS_TEXT_SIZE], local[NET_ADDRESS_TEXT_SIZE];
    client_format_peer_address(client, peer);
    client_format_local_address(client, local);
    buf_printf(out, "id=%llu addr=%s laddr=%s fd=%d name=%s age=%llu idle=%llu flags=",
               (unsigned long long)client->id, peer, local, client->conn.source.fd,
               text_or_empty(client->name),
               (unsigned long long)client_seconds_since(client, client->created_us),
               (unsigned long long)client_seconds_since(client, client->last_active_us));
    client_append_flags(client, out);
}

static void append_buffers(const struct client *client, struct buf *out)
{
    size_t query_free = client->input.bytes.capacity - client->input.bytes.size;
    size_t queued = client->transaction == NULL ? 0 : transaction_memory(client->transaction);
    size_t unsent = client_unsent_size(client);
    /* A client of Redis has one output buffer of a fixed size and a list of further buffers. Here,
     * the first OUTPUT_STEP bytes of the buffer are reported as the fixed one. */
    size_t room = client->output.buf.capacity;
    size_t fixed = room < OUTPUT_STEP ? room : OUTPUT_STEP;
    bool is_long = unsent > fixed;
    buf_printf(
        out,
        " db=%d sub=%u psub=%u ssub=%u multi=%d qbuf=%zu qbuf-free=%zu argv-mem=%zu multi-mem=%zu"
        " rbs=%zu rbp=%zu obl=%zu oll=%d omem=%zu tot-mem=%zu",
        client->database, pubsub_subscription_count(client, TOPIC_CHANNEL),
        pubsub_subscription_count(client, TOPIC_PATTERN),
        pubsub_subscription_count(client, TOPIC_SHARD_CHANNEL),
        client->transaction == NULL ? -1 : client->transaction->count, input_size(&client->input),
        query_free, client->input.arg_capacity * sizeof(struct bytes), queued, fixed,
        is_long ? fixed : unsent, is_long ? fixed : unsent, is_long,
        is_long ? client_output_memory(client) - fixed : 0, client_memory(client));
}

void client_log_close_reason(const struct client *client, enum log_level level, const char *why)
{
    char peer[NET_ADDRESS_TEXT_SIZE];
    client_format_peer_address(client, peer);
    log_write(client->server->log, level, "Closed client %llu at %s: %s",
              (unsigned long long)client->id, peer, why);
}

void client_append_line(const struct client *client, struct buf *out)
{
    append_identity(client, out);
    append_buffers(client, out);
    buf_printf(out, " events=%s%s cmd=", client->is_reading ? "r" : "",
               client->is_write_blocked ? "w" : "");
    if (client->last_command == NULL)
        buf_append_string(out, "NULL");
    else
        refusal_append_command_name(client->last_command, client->last_container, out);
    buf_append_string(out, " user=");
    buf_append(out, buf_bytes(&client->account->name));
    buf_printf(out, " redir=%lld resp=%u lib-name=%s lib-ver=%s",
               client->tracking == NULL ? -1LL : (long long)client->tracking->redirect,
               client->protocol, text_or_empty(client->lib_name),
               text_or_empty(client->lib_version));
}
