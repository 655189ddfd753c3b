/* One client: a connection with its session, its current request and its output. In the simulator
 * and in tests, a client has no socket. This header is private to server/.
 *
 * A client has at most one request at a time:
 *
 *   REQUEST_NONE     --parse-->                       REQUEST_READY
 *   REQUEST_READY    --run, reply is complete-->      REQUEST_NONE
 *   REQUEST_READY    --run, request must wait-->      REQUEST_WAITING
 *   REQUEST_READY    --CLIENT PAUSE-->                REQUEST_READY, on the paused list
 *   REQUEST_WAITING  --exec_next_finished_request-->  REQUEST_NONE
 *
 * REQUEST_WAITING also applies to SHUTDOWN, which the node executes, to WAIT and WAITAOF, which
 * wait_commands.c completes, and to SCRIPT, which script_wait.c completes.
 *
 * The arguments of a request point into its input. So the input must not move while there is a
 * request, and the socket is not read. */
#pragma once

#include "base/hash_index.h"
#include "base/list.h"
#include "net/conn.h"
#include "pubsub/topics.h"
#include "server/request/gather.h"
#include "server/resp/input.h"
#include "server/resp/io_threads.h"
#include "server/session/order.h"
#include "server/session/output.h"
#include "server/session/transaction.h"

struct server;
struct command_stats;
struct wait;
struct client_tracking;
struct confirmation;
struct script_wait;
struct account;
struct proxy;
struct home;

enum request_state {
    REQUEST_NONE,
    REQUEST_READY,   /* parsed, not executed yet */
    REQUEST_WAITING, /* being executed by exec, or waiting (SHUTDOWN, SAVE, WAIT, WAITAOF) */
};

enum reply_mode {
    REPLY_ON,
    REPLY_OFF,
    REPLY_SKIP_NEXT, /* the request after the current one gets no reply */
    REPLY_SKIP,      /* the current request gets no reply */
};

enum { CLIENT_NAME_CACHE_SIZE = 16 };

/* The last command name as the client wrote it, with the result of its look-up. Pipelines often
 * repeat the same command. */
struct command_cache {
    uint8_t name[CLIENT_NAME_CACHE_SIZE];
    uint8_t name_size; /* 0: none */
    const struct command *command;
    struct command_stats *stats;
};

struct session {
    struct server *server;
    uint64_t id;
    struct list all_link;     /* on server->clients, by id */
    struct hash_node by_id;   /* in server->clients_by_id, until the client is disconnected */
    struct list run_link;     /* on server->runnable or server->paused */
    struct list write_link;   /* on server->writable */
    struct list gate_link;    /* on server->gated */
    struct list age_link;     /* on server->active or server->idle, by last activity */
    struct list closing_link; /* on server->closing */
    struct list soft_link;    /* on server->over_soft */
    uint64_t created_us;      /* in microseconds since boot; 0 until the first turn */
    uint64_t last_active_us;  /* in microseconds since boot */
    uint64_t over_soft_us; /* when the output exceeded the soft limit, in microseconds since boot */
    /* For WAIT: bit N is set if the client has written to a shard whose id modulo 64 is N. */
    uint64_t written_shards;

    /* The connection. */
    struct conn conn;
    /* With io-threads, the connection belongs to an I/O thread, and `conn` is only a copy for its
     * addresses. NULL: the loop uses `conn`. */
    struct io_link *link;
    bool awaits_written; /* the I/O thread will report when all output is written */
    bool has_socket;
    bool is_owned; /* The caller of server_client_new frees the client. */
    /* The loop reports when the socket has input. With io-threads: the I/O thread has the input. */
    bool is_reading;
    bool is_write_blocked; /* the socket is full, and the loop reports when it is writable */
    bool is_input_ended;   /* the peer has closed its sending direction */
    bool is_closing;       /* Executes no more requests, and is closed when all output is sent. */
    bool is_stalled; /* Has too much unsent output. Executes no request until half of it is sent. */
    /* The client is on server->closing, and is disconnected at the end of the current phase. */
    bool is_closing_soon;
    /* The connection is broken, but the requests that were received are still executed, and their
     * replies are discarded. */
    bool is_abandoned;
    bool is_closed; /* disconnected, but not freed yet */
    bool is_paused; /* its request is delayed by CLIENT PAUSE, on server->paused */

    /* Input. */
    struct input input;
    uint8_t request_state;
    uint8_t reply_mode;
    struct request request;
    struct command_stats *request_stats;
    bool is_request_shown;           /* MONITOR has shown the request before its end */
    bool is_reply_push;              /* The reply is sent even after CLIENT REPLY OFF. */
    struct wait *wait;               /* the active WAIT or WAITAOF command; NULL: none */
    struct script_wait *script_wait; /* the active SCRIPT command; NULL: none */
    /* A SUBSCRIBE, UNSUBSCRIBE or similar request that waits for other nodes; NULL: none. */
    struct confirmation *confirmation;
    /* Log entry with the record changes that the other nodes must confirm. */
    struct exec_gate confirmed_gate;
    struct order order;
    struct proxy *proxy; /* NULL, except if the client represents one of another node */
    /* When the request was parsed, in microseconds since boot. */
    uint64_t arrived_us;

    /* Requests that another node executes (forwarding.h). */
    struct home *home;       /* NULL: the requests of this client are not forwarded */
    char *forward_address;   /* the client's address as text; NULL: nothing was forwarded yet */
    uint32_t forwarded;      /* unanswered requests for which the client does not wait */
    uint32_t forward_window; /* maximum of `forwarded`; 0: not set yet */
    uint64_t awaited_number; /* the forwarded request for which the client waits; 0: none */
    uint32_t forward_shard;  /* the shard of that request */
    /* A command for the whole database is sent to one shard after the other, up to this id. 0: the
     * client waits for no such command. */
    uint32_t gather_end;
    struct gather gather; /* the replies of these shards */
    bool is_held;         /* The parsed request must wait, on server->forwarding.held. */
    bool has_bad_input;   /* The input is no valid request. The replies before it are missing. */
    /* exec_lost_leaderships at the time of the last reply with a gate. */
    uint64_t lost_leaderships;
    uint64_t watch;       /* The client watches keys at another node under this number; 0: none. */
    uint32_t watch_shard; /* the shard of these keys */
    struct command_cache cache;

    /* The session. */
    uint8_t protocol; /* 2 or 3 */
    bool is_authenticated;
    bool is_login_unconfirmed; /* The session began while the users were stale (stale_users.h). */
    struct account *account;   /* the ACL user; never NULL while the client is connected */
    bool is_no_evict;
    bool is_readonly;       /* READONLY: accepts stale reads from replicas */
    bool follows_redirects; /* CLIENT CAPA redirect: understands the error REDIRECT */
    int database;
    char *name; /* NULL: none */
    char *lib_name;
    char *lib_version;
    const struct command *last_command; /* NULL: none yet */
    const struct command *last_container;
    /* The queue of commands since MULTI; NULL: no transaction is open. */
    struct transaction *transaction;
    struct watch_set watches;
    struct client_tracking *tracking; /* CLIENT TRACKING; NULL: off */
    /* Total size of the invalidation messages and MONITOR lines since the output was last empty. */
    uint64_t unread_messages;
    struct list monitor_link; /* server->monitors */
    /* The subscriptions; NULL until the first SUBSCRIBE, because the struct is large. */
    struct subscriber *subscriber;

    struct output output;
};

struct session *session_new(struct server *server);

/* Disconnects the client at the end of the current phase of the turn, when no caller on the stack
 * uses it. No request is executed and no output is sent any more. May be called repeatedly. */
void session_close_soon(struct session *session);

/* Closes the socket, cancels the request, and removes the watches and subscriptions. If exec cannot
 * cancel the request, the client becomes an orphan: it stays on server->orphans until exec has
 * completed the request. */
void session_disconnect(struct session *session);

/* Disconnects the client if needed, and frees it. An orphan (session_disconnect) is freed later,
 * when its request is complete. */
void session_free(struct session *session);

/* To be called when exec has completed the request of an orphan. Frees the client, except if
 * server_client_new has created it and server_client_free was not called yet. */
void session_handle_completed_orphan(struct session *session);

/* Returns NULL if there is no such client, or if it is about to be closed. */
struct session *session_find(const struct server *server, uint64_t id);

/* Sends a message that is not a reply: an invalidation, or a line of MONITOR. A client that does
 * not read is closed at the pubsub limit of client-output-buffer-limit. gate: as in output_push. */
void session_push_message(struct session *session, struct bytes message,
                          const struct exec_gate *gate);

/* Frees a disconnected client. Its request must not be in exec any more. */
void session_free_disconnected(struct session *session);

/* Executes no more requests, and closes the connection after all output is sent. */
void session_close_after_output(struct session *session);

/* Returns whether the client waits: in a command such as BLPOP or WAIT, or for CLIENT UNPAUSE. */
bool session_is_blocked(const struct session *session);

/* Returns whether the client's next request may be executed now. */
bool session_may_execute_request(const struct session *session);

/* Puts the client on server->runnable, so that its requests are executed in this or the next turn.
 * No effect while the client waits for a reply. */
void session_make_runnable(struct session *session);

/* Must be called after each change of the client's output. Closes the client if the output exceeds
 * a limit. If much output is unsent, no requests are executed until half of it is sent. Also puts
 * the client on server->gated and server->writable, or removes it from them. */
void session_handle_output_change(struct session *session);

/* Watches the socket for those events that the client can handle now. */
void client_update_socket_events(struct session *session);

/* Reads from the socket if the client accepts input now. */
void client_read(struct session *session);

/* To be called when input was read. `size`: the number of new bytes; err: the result of the last
 * conn_read. */
void client_handle_input(struct session *session, size_t size, enum conn_err err);

/* To be called when the connection is broken or reset. The peer may have closed it after a pipeline
 * whose replies it does not need. So the client is closed only when the requests that were received
 * have taken effect, or when one of them blocks. */
void client_handle_broken_connection(struct session *session);

/* Handles what the I/O thread of the client reports (enum io_event). */
void client_handle_report(struct session *session, uint32_t events);

/* Returns the size of the output that is not sent yet. */
static inline size_t session_unsent_size(const struct session *session)
{
    size_t passed = session->link == NULL ? 0 : io_link_unwritten_size(session->link);
    return output_unsent_size(&session->output) + passed;
}

/* Returns the memory of the output, also of the part that an I/O thread has not written yet. */
static inline size_t session_output_memory(const struct session *session)
{
    size_t passed = session->link == NULL ? 0 : io_link_output_memory(session->link);
    return output_memory(&session->output) + passed;
}

/* Returns whether the buffered input exceeds client-query-buffer-limit, and closes the client if it
 * does. */
bool client_close_if_query_too_big(struct session *session);

/* Writes the output that may be sent to the socket, up to a limit per turn. */
void client_write(struct session *session);

/* Parses and executes the client's requests. Stops when there is no complete request, when a
 * request must wait, or after SERVER_REQUESTS_PER_TURN requests. */
void client_execute_requests(struct session *session);

/* RESET: restores the session of a new connection, except for the id. */
void session_reset(struct session *session);

/* Discards the queue of MULTI and the watches. */
void session_discard_transaction(struct session *session);

/* Frees buffers that an idle client does not need. */
void client_free_idle_buffers(struct session *session);

/* Returns the output limits of the client's class: normal, or pubsub if it has subscriptions. */
const struct config_output_limit *session_output_limit(const struct session *session);

/* session_memory returns the memory that the client takes, in bytes. session_query_size returns
 * only the size of the input that is not executed yet, including the commands queued by MULTI. */
size_t session_memory(const struct session *session);
size_t session_query_size(const struct session *session);

/* Replaces the string by a copy of the text, or by NULL if the text is empty. */
void session_set_text(char **field, struct bytes text);
