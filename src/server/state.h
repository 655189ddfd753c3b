/* The state of the server. Only the files of server/ include this header. There is one list of
 * clients for each kind of work, such as `writable`, so each phase of a turn visits only the
 * clients that have such work. */
#pragma once

#include "codec/resp_parser.h"
#include "net/listener.h"
#include "net/tls.h"
#include "server/request/pause.h"
#include "server/resp/connection.h"
#include "server/session/session.h"
#include "server/request/forwarding.h"
#include "server/server.h"
#include "server/resp/handshakes.h"
#include "server/proxy/proxy.h"
#include "server/push/pubsub.h"
#include "server/request/script_kill.h"
#include "server/stats/slowlog.h"
#include "server/access/stale_users.h"
#include "server/stats/stats.h"
#include "server/push/tracking.h"
#include "server/session/users.h"

enum server_source_kind {
    SOURCE_LISTENER = 1,
    SOURCE_CLIENT = 2,
    SOURCE_TLS_LISTENER = 3,
    SOURCE_HANDSHAKE = 4, /* a client whose TLS handshake is not complete */
    SOURCE_IO_THREADS = 5,
};

enum {
    SWEEP_EVERY_US = 100 * 1000,
    IDLE_AFTER_US = 2 * 1000 * 1000, /* an idle client's buffers are freed after this time */
    SWEEP_CLIENTS_MAX = 500,         /* maximum clients per list that are handled every 100 ms */
};

struct server {
    struct config *config;
    const struct command_table *table;
    struct exec *exec;
    struct log *log;
    struct loop *loop;
    struct stopwatch stopwatch; /* measures the duration of commands */

    struct turn_time now;
    /* The last time when waiting for the disk would have delayed other work: a request whose reply
     * waits for no gate, or a turn with many requests. In microseconds since boot. */
    uint64_t other_work_us;
    uint32_t gated_in_turn; /* number of requests of this turn whose replies wait at a gate */

    struct listeners listeners;     /* for plain connections and the Unix socket */
    struct listeners tls_listeners; /* for connections with TLS */
    bool is_listening;
    uint64_t
        stopping_us; /* the first server_close_connections, in microseconds since boot; 0: none */
    struct tls *tls; /* certificates and settings of tls-port; NULL: tls-port was always 0 */
    struct handshakes handshakes;
    struct connections connections;

    struct buf_pool pool;
    struct list clients; /* ordered by id */
    struct hash_index clients_by_id;
    size_t client_count;
    uint64_t next_client_id;
    struct list gated; /* clients with replies that wait at a gate */
    struct waits waits;
    struct script_kills script_kills;
    bool needs_turn; /* the loop must not sleep */

    struct pause pause;
    struct settings *settings;
    struct stats stats;
    struct slowlog slowlog;
    struct slowlog large_requests, large_replies; /* for COMMANDLOG */
    struct latency_monitor latency;
    struct metrics *metrics;
    struct server_owner owner;
    server_config_fn *config_fn;
    void *config_ctx;
    server_tls_port_fn *tls_port_fn;
    void *tls_port_ctx;
    server_certificates_fn *certificates_fn; /* NULL: there are no links to other nodes */
    void *certificates_ctx;
    struct users users;
    struct stale_users stale_users;
    struct proxies proxies;
    struct forwarding forwarding;
    struct pubsub pubsub;
    struct tracking tracking;
    struct list monitors; /* clients that have sent MONITOR */
};

/* Adds what the I/O threads have read and written to the statistics. */
void server_collect_io_counters(struct server *server);

/* Every 100 ms, frees the buffers of idle clients
 * and closes clients that have timed out (sweep.c). */
void server_run_maintenance(struct server *server);

/* Counts a completed request for server_may_wait_for_log. is_gated: its reply waits at a gate. */
void server_note_completed_request(struct server *server, bool is_gated);

/* Applies the settings that server/ copies from the configuration: the size limit of arguments, and
 * requirepass. Called at the start and after each CONFIG SET. */
void server_apply_config(struct server *server);
/* The same, and reports the change to the owner of the server. */
void server_apply_changed_config(struct server *server);

void server_stop_listening(struct server *server); /* closes the listening sockets, if any */

/* Returns whether this reply of a leader only confirms that a blocked request has ended because
 * this node stops. The client is then closed without a reply, like one that is blocked on this
 * node. */
bool server_stop_withholds_reply(const struct session *session, struct bytes reply);

/* Closes the listening sockets and opens those of the current configuration. On failure returns
 * false with the reason in *error, and no socket is open. */
MUST_USE bool server_reopen_listeners(struct server *server, const char **error);
