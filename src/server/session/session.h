/* The state of one client, apart from its connection: its user, database and transaction, its
 * request and its output. A front end owns the session (front_end.h).
 *
 * A session has at most one request at a time:
 *
 *   REQUEST_NONE     --session_execute-->        REQUEST_READY
 *   REQUEST_READY    --the reply is complete-->  REQUEST_NONE
 *   REQUEST_READY    --session_delay-->          REQUEST_READY, with a wait
 *   REQUEST_READY    --session_wait-->           REQUEST_WAITING
 *   REQUEST_WAITING  --the wait ends-->          REQUEST_READY
 *
 * A session that must be closed is first only marked (session_close_soon), because callers on the
 * stack may still use it. Its front end disconnects it at the end of the phase of the turn. */
#pragma once

#include "base/hash_index.h"
#include "base/list.h"
#include "pubsub/topics.h"
#include "server/request/gather.h"
#include "server/request/lookup.h"
#include "server/session/front_end.h"
#include "server/request/order.h"
#include "server/session/output.h"
#include "server/session/transaction.h"
#include "server/session/wait.h"

struct server;
struct command_stats;
struct client_tracking;
struct account;
struct home;

enum request_state {
    REQUEST_NONE,
    REQUEST_READY,   /* is being executed, or is delayed */
    REQUEST_WAITING, /* has begun, and waits */
};

enum reply_mode {
    REPLY_ON,
    REPLY_OFF,
    REPLY_SKIP_NEXT, /* the request after the current one gets no reply */
    REPLY_SKIP,      /* the current request gets no reply */
};

/* How the client is connected. */
struct session_peer {
    bool is_on_this_machine; /* also if there is no socket */
    bool has_unix_socket;
    bool has_tls;
};

struct session {
    struct server *server;
    struct front_end *front_end;
    void *owner; /* the state that the front end has for this session */
    uint64_t id;
    struct session_peer peer;
    struct list all_link;     /* on server->clients, by id, or on front_end->orphans */
    struct hash_node by_id;   /* in server->clients_by_id, until the client is disconnected */
    struct list run_link;     /* on front_end->runnable */
    struct list write_link;   /* on front_end->writable */
    struct list closing_link; /* on front_end->closing */
    struct list gate_link;    /* on server->gated */
    uint64_t created_us;      /* in microseconds since boot; 0 until the first turn */
    /* For WAIT: bit N is set if the client has written to a shard whose id modulo 64 is N. */
    uint64_t written_shards;

    bool is_closing;      /* Executes no more requests, and is closed when all output is sent. */
    bool is_closing_soon; /* Is disconnected at the end of the current phase. */
    bool is_closed;       /* disconnected, but not freed yet */

    uint8_t request_state;
    uint8_t reply_mode;
    struct request request;
    struct command_stats *request_stats;
    bool is_request_shown;         /* MONITOR has shown the request before its end */
    bool is_reply_push;            /* The reply is sent even after CLIENT REPLY OFF. */
    struct parsed_request *parsed; /* borrowed from the front end */
    struct wait wait;
    struct order order;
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

/* For server/request/lifetime.h, which front ends use. session_detach removes a session from all
 * lists and cancels its request. If it returns false, the session is an orphan until
 * session_complete_orphan. */
struct session *session_new(struct server *server, struct front_end *front_end, void *owner,
                            struct session_peer peer);
MUST_USE bool session_detach(struct session *session);
void session_complete_orphan(struct session *session);
void session_free(struct session *session);

/* Sets created_us. The time of a turn is read after its connections were accepted. */
void session_note_first_turn(struct session *session);

/* Disconnects the client at the end of the current phase of the turn, when no caller on the stack
 * uses it. No request is executed and no output is sent any more. May be called repeatedly. */
void session_close_soon(struct session *session);

/* Executes no more requests, and closes the connection after all output is sent. No effect if
 * another node has the connection. */
void session_close_after_output(struct session *session);

/* Returns NULL if there is no such client, or if it is about to be closed. */
struct session *session_find(const struct server *server, uint64_t id);

/* Returns whether the client's next request may be executed now. */
static inline bool session_may_execute_request(const struct session *session)
{
    return !session->is_closing_soon && !session->is_closing &&
           session->request_state != REQUEST_WAITING;
}

/* Lets the front end execute the requests of the session in this or the next turn. Ends a delay. No
 * effect while a request that has begun waits. */
void session_make_runnable(struct session *session);

/* Opens the reply of the request (output_begin_reply). */
struct reply session_begin_reply(struct session *session);

/* Sends a message that is not a reply: an invalidation, or a line of MONITOR. A client that does
 * not read is closed at the pubsub limit of client-output-buffer-limit. gate: as in output_push. */
void session_push_message(struct session *session, struct bytes message,
                          const struct exec_gate *gate);

/* Must be called after each change of the output. The front end then applies its limits, and sends
 * what may be sent. */
void session_handle_output_change(struct session *session);

/* Returns the size of the output that is not sent yet. */
size_t session_unsent_size(const struct session *session);

/* Returns what the front end reports about the connection. */
struct connection_figures session_describe_connection(const struct session *session);

/* Returns the memory of the output, also of the part that the front end has not written yet. */
size_t session_output_memory(const struct session *session);

/* MULTI: opens a transaction. An open one is discarded. */
void session_begin_transaction(struct session *session);

/* Discards the queue of MULTI and the watches. */
void session_discard_transaction(struct session *session);

/* Returns the output limits of the client's class: normal, or pubsub if it has subscriptions. */
const struct config_output_limit *session_output_limit(const struct session *session);

/* Returns the memory that the client takes, in bytes. */
size_t session_memory(const struct session *session);

/* Replaces the string by a copy of the text, or by NULL if the text is empty. */
void session_set_text(char **field, struct bytes text);
