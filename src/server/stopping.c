/* The connections of a node that stops. Its last flush may take seconds, and clients should use
 * this time to connect to another node. So each connection is closed as soon as the requests that
 * have begun are answered. Only the client that has sent SHUTDOWN stays connected: as with Redis,
 * the end of its connection shows that the process has ended. */
#include "forward/home.h"
#include "server/state.h"

/* A leader has this long to report whether a forwarded request is still blocked. */
enum { UNBLOCK_WAIT_US = 1000000 };

static bool waits_in_command(const struct client *client, const char *name)
{
    return client->request_state == REQUEST_WAITING &&
           strcmp(client->request.command->name, name) == 0;
}

/* Returns whether the waiting request may never be answered. SAVE would wait for the last flush. */
static bool waits_without_end(const struct client *client)
{
    const struct server *server = client->server;
    if (client->awaited_number != 0 && server->now.boot_us - server->stopping_us < UNBLOCK_WAIT_US)
        return false;
    return client_is_blocked(client) || client->request.is_culprit ||
           waits_in_command(client, "save");
}

/* Returns whether a request that has begun has no reply yet that may be sent. */
static bool awaits_reply(const struct client *client)
{
    return (client->request_state == REQUEST_WAITING && !waits_without_end(client)) ||
           client->forwarded > 0 || output_is_gated(&client->output);
}

static void begin_closing(struct client *client)
{
    client->is_paused = client->is_held = false;
    client_close_after_output(client);
}

/* A forwarded BLPOP may have taken an element whose reply is on its way. So the leader decides
 * whether the request is still blocked (server_stop_withholds_reply). */
static void unblock_at_leader(struct client *client)
{
    if ((client->awaited_number != 0 && client_is_blocked(client)) ||
        output_awaits_repeated_replies(&client->output))
        home_unblock(client->home, client->id, true);
}

/* Closes the client after the replies that may be sent now. A request that still waits is cancelled
 * at once, so that it takes no element whose reply nobody would receive. */
static void finish_closing(struct client *client)
{
    bool has_open_requests = client->request_state == REQUEST_WAITING || awaits_reply(client);
    if (has_open_requests && output_sendable_bytes(&client->output).size > 0 && client->has_socket)
        client_write(client);
    if (has_open_requests)
        client_close_soon(client);
    else
        client_handle_output_change(client);
}

bool server_close_connections(struct server *server, bool may_wait)
{
    bool is_done = true;
    if (server->stopping_us == 0)
        server->stopping_us = server->now.boot_us;
    server_stop_listening(server);
    handshakes_close_all(server);
    struct list *at, *after;
    LIST_FOR_EACH(at, after, &server->clients)
    {
        struct client *client = CONTAINER_OF(at, struct client, all_link);
        if (client->is_closing_soon || waits_in_command(client, "shutdown"))
            continue;
        if (!client->is_closing)
            begin_closing(client);
        unblock_at_leader(client);
        if (may_wait && awaits_reply(client))
            is_done = false;
        else if (!client->is_closing_soon)
            finish_closing(client);
    }
    server_write(server);
    return is_done;
}

bool server_stop_withholds_reply(const struct client *client, struct bytes reply)
{
    struct bytes code = BYTES_LITERAL("-UNBLOCKED ");
    return client->server->stopping_us != 0 && reply.size > code.size &&
           memcmp(reply.data, code.data, code.size) == 0;
}
