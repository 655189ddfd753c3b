/* The part of the program that serves clients: connections, pipelines, transactions, replies that
 * wait at gates, and the commands that need no shard (PING, CLIENT, CONFIG, ACL …). It owns the
 * clients and their buffers, and borrows everything else. Only the loop thread calls it.
 *
 * A turn calls, in this order:
 *
 *   server_receive                  accepts connections and reads requests
 *   server_execute                  parses requests and executes them, for each connection at most
 *                                   CONNECTION_REQUESTS_PER_TURN
 *   server_handle_applied_entries   ends waits, and finds the replies that may be sent because
 *                                   their log entries are applied
 *   server_write                    writes replies, and closes connections
 *
 * No phase visits all clients, so idle connections cost nothing. */
#pragma once

#include "base/config/config.h"
#include "base/net/loop.h"
#include "base/util/assert.h"
#include "base/util/buf.h"
#include "base/util/log.h"
#include "base/util/turn_time.h"
#include "commands/core/command.h"
#include "raft/rpc/rpc.h"
#include "server/resp/socketless.h"
#include "server/session/server_owner.h"
#include "server/stats/latency_monitor.h"

struct gateway_sessions;
struct internal_clients;
struct metrics;
struct catalog;
struct requests;
struct server;
struct session;
struct shard;
struct side_port;

enum {
    /* Event sources with a smaller `kind` belong to the server. server_receive ignores all
     * others. */
    SERVER_SOURCE_KINDS = 16,
};

struct server_options {
    struct config *config; /* CONFIG SET changes it */
    const struct command_table *table;
    struct exec *exec;
    const struct slot_rules *slot_rules; /* of the cluster; may be NULL */
    const struct shard *first_shard;     /* has the members; NULL: there are never other members */
    uint64_t node_id, store_id;
    uint64_t start_id; /* differs at each start */
    struct log *log;
    struct rpc *rpc;   /* NULL: there are no other nodes */
    struct loop *loop; /* NULL: without sockets (simulator, unit tests) */
    /* Returns the time in microseconds, to measure the duration of commands. Called once per
     * request, which takes 20 to 25 ns. NULL: all durations are 0. */
    uint64_t (*measure_us)(void);
    uint64_t seed;           /* for hash tables */
    struct metrics *metrics; /* CONFIG RESETSTAT resets them */
    struct server_owner owner;
};

/* server_new adds the commands of the server to the table, and does nothing else. server_open is
 * called when the table is complete. It borrows everything in options until server_free. */
struct server *server_new(struct command_table *table);
void server_open(struct server *server, const struct server_options *options);
bool server_is_open(const struct server *server);

/* Returns what another front end needs to open sessions (server/request/lifetime.h). */
struct requests *server_requests(struct server *server);
const struct sessions *server_sessions(const struct server *server);

/* Returns the front end for ports with other protocols (server/gateway/gateway_session.h). */
struct gateway_sessions *server_gateway_sessions(struct server *server);
/* Returns the front end for the writes of this node (server/internal/internal_client.h). */
struct internal_clients *server_internal_clients(struct server *server);

/* Closes all clients and frees the server. Must be called before exec is freed; exec must execute
 * nothing afterwards. NULL is legal. */
void server_free(struct server *server);

/* Reads the ACL users of the configuration and of the aclfile. If a line is invalid, returns false,
 * and *error has the line and the reason. Called once, before clients connect. An empty *acl_text
 * gets the text of the file. Otherwise it replaces the file, which a process reads only once. */
MUST_USE bool server_load_users(struct server *server, struct buf *acl_text, struct buf *error);

/* server_doubt_users applies the stored users, and makes them stale (server/access/stale_users.h).
 * It is called once, after server_load_users. `unapplied` has the catalog entries that entries of
 * the log change which are not applied yet; the function takes its list of changes.
 *
 * server_confirm_users reports that the applied catalog entries contain all changes that were
 * committed at time_us, in microseconds since boot; 0: unknown. has_leader: the first shard has a
 * leader. It is called before each server_execute. */
void server_doubt_users(struct server *server, struct catalog *unapplied);
void server_confirm_users(struct server *server, uint64_t time_us, bool has_leader);

/* Returns whether the users are stale, or will be in a few seconds unless they are confirmed. */
bool server_has_old_users(const struct server *server);

struct audit *server_audit(struct server *server);

/* Loads the certificates for tls-port. If a file is invalid, returns false, and *error has its name
 * and the reason. Called once, before server_listen. */
MUST_USE bool server_load_certificates(struct server *server, struct buf *error);

/* Opens the listening sockets of the configuration. On failure returns false, and no socket is
 * open; *error has the address and the reason, and is valid as long as the server. */
MUST_USE bool server_listen(struct server *server, const char **error);

/* The phases of a turn, in this order. server_receive frees clients whose connection has ended. So
 * the caller must not use the event sources of clients in `events` afterwards. */
void server_receive(struct server *server, struct net_events events);
void server_execute(struct server *server, struct turn_time now);
void server_handle_applied_entries(struct server *server);
void server_write(struct server *server);

/* For a node with an origin, after server_execute. Drops the requests of clients that have left
 * during a pause (server/session/pauses.h); turn_us is the duration of the turn so far. Returns
 * false if that is not complete. Then no request may leave this node, and a turn must follow soon.
 */
bool server_drop_old_requests(struct server *server, uint64_t turn_us);

/* Sets what the clients of sentinel-port get, before the first turn. Borrows the struct. */
void server_set_sentinel_port(struct server *server, const struct side_port *port);

/* To be called after each call of exec that may fill its outbox (exec/state/outbox.h). */
void server_empty_outbox(struct server *server);

/* Records the duration of a turn without its sleep, and its processor time, for INFO. */
void server_record_turn(struct server *server, uint64_t duration_us, uint64_t cpu_us);

/* Records a delay for the command LATENCY if it is at least as long as latency-monitor-threshold.
 */
void server_record_delay(struct server *server, enum latency_kind kind, uint64_t duration_us);

/* Returns how long the loop may sleep in microseconds; 0 if the server has work to do now. */
int64_t server_max_sleep_us(const struct server *server);

/* Creates a client without a socket for the simulator and tests. Its requests are executed like
 * those of connections. The caller owns the client, and frees it with server_client_free. */
struct session *server_client_new(struct server *server);

/* Begins to execute the commands of an HTTP request (server/resp/batch.h). */
struct batch_options;
struct batch *server_begin_batch(struct server *server, const struct batch_options *options);

/* Sets where the requests come from that other nodes forward to this node
 * (router/forward/forward_server.h). To be called once; without it, there are none. Borrows it
 * until server_free. */
struct forward_server;
void server_set_forward_server(struct server *server, struct forward_server *forward_server);
/* Sets the origin node (router/forward/origin.h), which forwards requests to the leaders of other
 * shards. To be called once, before clients connect. Without this call, and with `cluster-enabled
 * yes`, clients are redirected. The origin node is borrowed until server_free. */
struct origin;
void server_set_origin(struct server *server, struct origin *origin);
/* To be called after exec has gained a shard. */
void server_update_shards(struct server *server);

/* While node is not 0, the commands that use data are refused: this node of a related cluster can
 * serve clients, too (peers_find_rival). */
void server_set_rival(struct server *server, uint64_t node);
/* Refuses the same commands, because of exec_has_partial_transactions. */
void server_set_partial_transactions(struct server *server, bool refuses);

/* Adds the metrics of the clients and their commands. */
void server_add_metrics(struct server *server, struct metrics *metrics);

/* Returns the memory of all clients in bytes. O(clients). */
uint64_t server_clients_memory(const struct server *server);

/* To be called after each turn of a node that stops. Closes the listening sockets, begins no more
 * requests, and closes each connection when its requests are answered. Blocked clients are closed
 * at once. Returns false while replies are missing. With may_wait false, their connections are
 * closed, too. O(clients). */
bool server_close_connections(struct server *server, bool may_wait);

/* To be called before the process ends. Closes the listening sockets, and writes as much of the
 * output that may be sent as the sockets accept. */
void server_flush_output(struct server *server);

size_t server_client_count(const struct server *server);

/* Returns whether maxclients permits a further session, perhaps in place of one without a login. */
MUST_USE bool server_make_room_for_client(struct server *server);

/* Returns whether the event loop may wait for the disk after this turn, because no other work would
 * be delayed: only one client is connected, or the clients have only written for 100 ms, with few
 * requests in each turn. */
bool server_may_wait_for_log(const struct server *server);
