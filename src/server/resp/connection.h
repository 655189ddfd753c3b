/* The front end for clients of the Redis protocol (server/session/front_end.h). A connection has
 * the socket and the input of one session. For a batch (batch.h), in the simulator and in tests, it
 * has no socket.
 *
 * The arguments of a request point into the input. So the input must not move while the session has
 * a request, and the socket is not read. */
#pragma once

#include "base/net/conn.h"
#include "server/resp/client_eviction.h"
#include "server/resp/input.h"
#include "server/resp/io_threads.h"
#include "server/session/session.h"

struct batch;
struct requests;

enum { CONNECTION_REQUESTS_PER_TURN = 1024 };

/* net_source.kind of the sockets for clients. */
enum connection_source_kind {
    SOURCE_LISTENER = 1,
    SOURCE_CLIENT = 2,
    SOURCE_TLS_LISTENER = 3,
    SOURCE_HANDSHAKE = 4, /* a client whose TLS handshake is not complete */
    SOURCE_IO_THREADS = 5,
    SOURCE_SENTINEL_LISTENER = 6,
};

struct connection {
    struct connections *connections;
    struct session *session;
    struct list age_link;    /* on connections->active or connections->idle */
    struct list soft_link;   /* on connections->over_soft */
    struct list size_link;   /* on a list of connections->eviction */
    size_t counted_memory;   /* its part of connections->eviction.memory */
    uint64_t last_active_us; /* in microseconds since boot */
    uint64_t over_soft_us; /* when the output exceeded the soft limit, in microseconds since boot */
    uint64_t known_pause_us; /* the value of sessions->paused_until_us at the last check */
    /* Since when the next request is suspected to be from before a pause (old_input.c); 0: it is
     * not. In microseconds since boot. */
    uint64_t doubt_began_us;
    struct conn conn;
    /* With io-threads, the socket belongs to an I/O thread, and `conn` is only a copy for its
     * addresses. NULL: the loop uses `conn`. */
    struct io_link *link;
    size_t passed_input_memory; /* of the input when it was passed to the I/O thread, or 0 */
    bool awaits_written;        /* the I/O thread will report when all output is written */
    bool has_socket;
    bool has_kernel_limit; /* conn_limit_unsent_size, until the login */
    bool is_owned;         /* The caller of server_client_new frees the connection. */
    /* The loop reports when the socket has input. With io-threads: the I/O thread has the input. */
    bool is_reading;
    bool is_write_blocked; /* the socket is full, and the loop reports when it is writable */
    bool is_input_ended;   /* the peer has closed its sending direction */
    bool has_bad_input;    /* The input is no valid request. The replies before it are missing. */
    /* The input has ended or is bad, and is examined again when other nodes have answered. */
    bool awaits_answers;
    bool is_stalled; /* Has too much unsent output. Executes no request until half of it is sent. */
    bool awaits_hang_up; /* Executes no request until it is known whether the client has left. */
    /* The socket is broken, but the requests that were received are still executed, and their
     * replies are discarded. */
    bool is_abandoned;
    struct batch *batch; /* provides the input and takes the output; NULL: it is no batch */
    bool has_hung_up;    /* The client of the batch waits for no blocking command. */
    bool is_unrecorded;  /* see batch_options */
    struct input input;
};

/* All connections. There is one list for each kind of work, so no phase of a turn visits
 * connections that have none. */
struct connections {
    struct front_end front_end;
    struct sessions *sessions;
    struct requests *requests;
    struct loop *loop;     /* NULL: there are no sockets */
    struct io_threads *io; /* NULL: the loop reads and writes all connections */
    struct list active;    /* recently active connections, ordered by last activity */
    struct list idle;      /* idle connections without buffers, ordered by last activity */
    /* Connections above the soft output limit, in the order in which they exceeded it. */
    struct list over_soft;
    struct client_eviction eviction;
    uint64_t next_maintenance_us; /* in microseconds since boot */
    /* When a client with another protocol, such as HTTP, was last logged, in microseconds since
     * boot; 0: never. */
    uint64_t foreign_logged_us;
    bool await_hang_ups; /* A connection may have awaits_hang_up. */
};

void connections_init(struct connections *connections, struct requests *requests,
                      struct loop *loop);

/* Closes and frees all connections. exec must execute nothing afterwards. REQUIRES: no other front
 * end has clients on this node. */
void connections_fini(struct connections *connections);

/* Writes the output that may be sent to the sockets, up to a limit for each of them. */
void connections_write(struct connections *connections);

/* Disconnects the sessions of session_close_soon, and frees them unless they are owned or orphaned.
 * The callers must not use these sessions afterwards. */
void connections_close_marked(struct connections *connections);

/* Starts the threads of io-threads, unless they run. On failure returns false with the reason. */
MUST_USE bool connections_start_io_threads(struct connections *connections, const char **error);

/* Handles what the I/O threads have reported. */
void connections_handle_reports(struct connections *connections);

/* Adds what the I/O threads have read and written to the statistics. */
void connections_collect_io_counters(struct connections *connections);

/* Every 100 ms, frees the buffers of idle connections, and closes those that have timed out
 * (maintenance.c). connections_need_maintenance returns whether the loop must wake up for this. */
void connections_maintain(struct connections *connections);
bool connections_need_maintenance(const struct connections *connections);

/* As front_end_functions.find_presence. */
enum presence connection_find_presence(const struct connection *connection, uint64_t since_us);

/* Makes the connection execute no further request if its client has left during a pause of this
 * node. To be called if known_pause_us is outdated, or doubt_began_us is set. */
void connection_check_old_input(struct connection *connection);

/* Makes the connections with awaits_hang_up runnable, so that they are checked again. */
void connections_recheck_old_input(struct connections *connections);

/* Sets the present value of tcp-keepalive on all sockets. O(connections). */
void connections_apply_keepalive(struct connections *connections);

/* Creates a connection with its session. It takes *conn; NULL: there is no socket, and the caller
 * owns the connection. Returns NULL if the loop cannot watch the socket, which is then closed. */
struct connection *connection_new(struct connections *connections, struct conn *conn,
                                  const struct side_port *side_port);
struct connection *connection_new_for_batch(struct connections *connections, struct batch *batch);

/* Disconnects an owned connection, and frees it as soon as its request is complete. */
void connection_release(struct connection *connection);

static inline struct connection *connection_of(const struct session *session)
{
    return session->owner;
}

/* Returns whether the next request of the connection may be executed now. */
static inline bool connection_may_execute(const struct connection *connection)
{
    return !connection->is_stalled && !connection->awaits_hang_up &&
           session_may_execute_request(connection->session);
}

/* To be called after the memory of the connection has changed. */
static inline void connection_count_memory(struct connection *connection)
{
    if (connection->connections->eviction.memory_max > 0)
        client_eviction_count(connection);
}

/* Stops executing requests if too much output is unsent. */
void connection_stall_if_full(struct connection *connection);

/* Watches the socket for those events that the connection can handle now. */
void connection_update_events(struct connection *connection);

/* Handle an event of the socket, and a report of its I/O thread (enum io_event). */
void connection_handle_event(struct connection *connection, uint32_t what);
void connection_handle_report(struct connection *connection, uint32_t events);

/* Returns whether the buffered input exceeds client-query-buffer-limit, and closes the connection
 * if it does. */
bool connection_close_if_query_too_big(struct connection *connection);

/* Writes the output that may be sent to the socket, up to a limit per turn. */
void connection_write(struct connection *connection);

/* Frees buffers that an idle connection does not need. */
void connection_free_idle_buffers(struct connection *connection);
