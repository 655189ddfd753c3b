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

#include "base/util/hash_index.h"
#include "base/util/list.h"
#include "base/util/log.h"
#include "base/util/turn_time.h"
#include "server/pubsub/topics.h"
#include "server/session/front_end.h"
#include "server/session/output.h"
#include "server/session/transaction.h"
#include "server/session/users.h"
#include "server/session/wait.h"
#include "server/stats/stats.h"

struct client_tracking;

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

/* A port for the Redis protocol that gives no access to the data, such as sentinel-port. Its
 * requests are not forwarded, paused, counted or shown by MONITOR, and ACL users do not apply. The
 * component that serves the port owns this struct. */
struct side_port {
    const char *mode;                  /* for HELLO */
    char *const *password;             /* points to its directive; "": none is needed */
    const struct command_table *table; /* has only commands with RUN_LOCAL */
    struct pubsub *pubsub;             /* its channels */
};

/* How the client is connected. */
struct session_peer {
    bool is_on_this_machine; /* also if there is no socket */
    bool has_unix_socket;
    bool has_tls;
    const struct side_port *side_port; /* NULL: the client uses the data */
};

/* The error of commands whose output does not end, unless session_can_stream. */
#define SESSION_NO_STREAMS                                                                         \
    "ERR this command sends messages without an end, so it cannot be used over HTTP"

struct login {
    struct user *user; /* the ACL user; never NULL while the client is connected */
    bool is_authenticated;
    bool is_unconfirmed; /* It began while the users were stale (server/access/stale_users.h). */
};

enum session_option {
    SESSION_NO_EVICT = 1 << 0,          /* CLIENT NO-EVICT ON */
    SESSION_READONLY = 1 << 1,          /* READONLY: accepts stale reads from replicas */
    SESSION_FOLLOWS_REDIRECTS = 1 << 2, /* CLIENT CAPA redirect: understands the error REDIRECT */
    SESSION_REPLICA = 1 << 3,     /* SYNC or PSYNC: receives the replication stream of Redis */
    SESSION_IS_RECEIVER = 1 << 4, /* CLIENT TRACKING ON REDIRECT has named this client */
};

/* The texts of CLIENT SETNAME and CLIENT SETINFO. */
enum session_label { LABEL_NAME, LABEL_LIB_NAME, LABEL_LIB_VERSION, LABEL_COUNT };

/* All sessions of a node, and what each of them needs. */
struct sessions {
    struct config *config;
    const struct command_table *table;
    struct exec *exec;
    struct log *log;
    struct stats *stats;
    struct audit *audit; /* server/access/audit.h; the owner sets it */
    struct turn_time now;
    struct users users;
    struct buf_pool pool;
    struct waits waits;
    /* The sessions whose clients are connected to this node. */
    struct list all; /* ordered by id */
    struct hash_index by_id;
    size_t count;
    uint64_t last_id;
    struct list gated;           /* sessions with replies that wait at a gate */
    struct list unauthenticated; /* the oldest first (server/access/unauthenticated.h) */
    struct list of_side_ports;   /* the oldest first */
    /* For pauses.h, in microseconds since boot; 0: never. */
    uint64_t last_turn_us, paused_until_us;
    bool is_checking_clients; /* It is not known yet which clients have left during a pause. */
};

struct session {
    struct sessions *sessions;
    struct front_end *front_end;
    void *owner; /* the state that the front end has for this session */
    uint64_t id;
    struct session_peer peer;
    uint64_t created_us;              /* in microseconds since boot; 0 until the first turn */
    struct list all_link;             /* on sessions->all or front_end->orphans */
    struct hash_node by_id;           /* in sessions->by_id, until the client is disconnected */
    struct list gate_link;            /* on sessions->gated */
    struct list run_link;             /* on front_end->runnable */
    struct list write_link;           /* on front_end->writable */
    struct list closing_link;         /* on front_end->closing */
    struct list unauthenticated_link; /* on sessions->unauthenticated */
    struct list side_port_link;       /* on sessions->of_side_ports */
    bool is_closing;        /* Executes no more requests, and is closed when all output is sent. */
    bool is_closing_soon;   /* Is disconnected at the end of the current phase. */
    bool is_closed;         /* disconnected, but not freed yet */
    bool is_evicted;        /* Its requests must free their memory, even if none is executed. */
    bool has_left_in_pause; /* No request is sent to another node any more (pauses.h). */

    /* The current request. */
    uint8_t request_state;
    bool is_reply_push;                 /* The reply is sent even after CLIENT REPLY OFF. */
    struct request *request;            /* Only server/request/ changes it. Never NULL. */
    uint64_t arrived_us;                /* in microseconds since boot */
    const struct command *last_command; /* NULL: none yet, or an unknown one */
    const struct command *last_container;
    struct wait wait;

    /* What the client has set. */
    struct login login;
    uint8_t protocol;   /* 2 or 3 */
    uint8_t reply_mode; /* enum reply_mode */
    uint8_t options;    /* enum session_option */
    int database;
    char *labels[LABEL_COUNT];       /* NULL: not set */
    struct transaction *transaction; /* the commands since MULTI; NULL: no transaction is open */
    struct watch_set watches;
    struct list remote_watches; /* the keys that other nodes watch (server/request/watches.h) */
    /* For WAIT: bit N is set if the client has written to a shard whose id modulo 64 is N. */
    uint64_t written_shards;

    /* What the client receives. */
    struct output output;
    struct client_tracking *tracking; /* CLIENT TRACKING (server/push/tracking.h); NULL: off */
    size_t prefix_memory;             /* of its prefixes for BCAST, even if others share them */
    struct subscriber *subscriber;    /* NULL until the first SUBSCRIBE, because it is large */
    struct list monitor_link;         /* on monitors->all (server/push/monitor.h) */
    /* Total size of the invalidation messages and MONITOR lines since the output was last empty. */
    uint64_t unread_messages;
};

/* Borrows all arguments. The command table must be complete. */
void sessions_init(struct sessions *sessions, struct config *config,
                   const struct command_table *table, struct exec *exec, struct log *log,
                   struct stats *stats);
void sessions_fini(struct sessions *sessions); /* REQUIRES: all sessions are freed */

/* Sets the time of the turn. */
void sessions_set_time(struct sessions *sessions, struct turn_time now);

/* Counts and logs a connection that gets no session, or loses it before its first request. */
void sessions_report_refused_connection(struct sessions *sessions, const char *why);

/* For server/request/lifetime.h, which front ends use. session_init expects zeroed memory.
 * session_detach removes a session from all lists and cancels its request. If it returns false, the
 * session is an orphan until session_complete_orphan. */
void session_init(struct session *session, struct sessions *sessions, struct request *request,
                  struct front_end *front_end, void *owner, struct session_peer peer);
MUST_USE bool session_detach(struct session *session);
void session_complete_orphan(struct session *session);
void session_fini(struct session *session);

/* ---- requests ---- */

static inline void session_begin_request(struct session *session)
{
    ASSERT(session->request_state == REQUEST_NONE);
    session->request_state = REQUEST_READY;
    session->arrived_us = session->sessions->now.boot_us;
}

static inline void session_note_command(struct session *session, const struct command *command,
                                        const struct command *container)
{
    session->last_command = command;
    session->last_container = container;
}

/* Returns whether the client has turned the reply of the current request off (CLIENT REPLY). */
static inline bool session_mutes_reply(const struct session *session)
{
    bool is_off = session->reply_mode == REPLY_OFF || session->reply_mode == REPLY_SKIP;
    return is_off && !session->is_reply_push;
}

/* Makes sure that the reply of the current request is not muted, as that of SUBSCRIBE. */
void session_make_reply_push(struct session *session);

/* Ends the request. Its open reply is sent when the gates are open, unless it is muted. */
void session_end_request(struct session *session, const struct exec_gate *gates, int gate_count);

/* Records for WAIT that another node has written to this shard for the client. */
void session_note_write(struct session *session, uint32_t shard);

/* Returns whether requests for shards that other nodes lead are sent there, and are executed again
 * if their log entry is lost. Otherwise the client is redirected. */
static inline bool session_is_forwarded(const struct session *session)
{
    return session->output.keeps_requests;
}
void session_set_forwarded(struct session *session, bool is_forwarded);

/* ---- settings ---- */

static inline bool session_has_option(const struct session *session, enum session_option option)
{
    return (session->options & option) != 0;
}

void session_set_option(struct session *session, enum session_option option, bool is_on);
void session_set_protocol(struct session *session, uint8_t protocol);
void session_set_login(struct session *session, struct login login);

/* Returns "" if the label is not set. */
static inline const char *session_label(const struct session *session, enum session_label label)
{
    return session->labels[label] == NULL ? "" : session->labels[label];
}

/* No effect if another node has the connection, because that node needs every reply. */
void session_set_reply_mode(struct session *session, enum reply_mode mode);

/* Copies the text. An empty text removes the label. */
void session_set_label(struct session *session, enum session_label label, struct bytes text);

/* RESET: restores the protocol, the database, the reply mode, the options and the name. */
void session_reset_settings(struct session *session);

/* Returns the struct with the client's subscriptions, and creates it at the first call.
 * session_free_subscriber frees it; all subscriptions must have ended before. */
struct subscriber *session_find_or_add_subscriber(struct session *session);
void session_free_subscriber(struct session *session);
uint32_t session_subscription_count(const struct session *session, enum topic_kind kind);

/* With RESP2, a client with subscriptions may send only few commands. */
static inline bool session_is_subscribed(const struct session *session)
{
    return session->subscriber != NULL && session->subscriber->by_name.count > 0;
}

/* Returns whether MULTI has opened a transaction, and no command of it was refused. */
static inline bool session_can_run_transaction(const struct session *session)
{
    return session->transaction != NULL && !session->transaction->is_aborted;
}

/* Makes the next EXEC fail, as if a watched key had changed. */
void session_spoil_watches(struct session *session);

/* ---- state and output ---- */

/* Sets created_us. The time of a turn is read after its connections were accepted. */
void session_note_first_turn(struct session *session);

/* Disconnects the client at the end of the current phase of the turn, when no caller on the stack
 * uses it. No request is executed and no output is sent any more. May be called repeatedly. */
void session_close_soon(struct session *session);

/* Executes no more requests, and closes the connection after all output is sent. No effect if
 * another node has the connection. */
void session_close_after_output(struct session *session);

/* Returns NULL if there is no such client, or if it is about to be closed. */
struct session *session_find(const struct sessions *sessions, uint64_t id);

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

/* Returns whether the client can receive output without an end, as after SUBSCRIBE. */
bool session_can_stream(const struct session *session);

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

/* Returns the output limits of the client's class: normal, replica, or pubsub. */
const struct config_output_limit *session_output_limit(const struct session *session);

/* Returns the memory that the client takes, in bytes: its buffers, and all that it has set. O(1).
 */
size_t session_memory(const struct session *session);

/* session_format_peer_address writes the client's address to `text`, such as "127.0.0.1:50123".
 * session_format_local_address writes the address of this server to which the client is connected.
 * Without a socket, both write "?:0". */
void session_format_peer_address(const struct session *session,
                                 char text[static NET_ADDRESS_TEXT_SIZE]);
void session_format_local_address(const struct session *session,
                                  char text[static NET_ADDRESS_TEXT_SIZE]);

/* Logs why the server closes this client's connection. */
void session_log_close_reason(const struct session *session, enum log_level level, const char *why);
