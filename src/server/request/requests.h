/* The components that all requests pass through, and the pipeline of one session. */
#pragma once

#include "base/util/stopwatch.h"
#include "exec/state/outbox.h"
#include "server/access/login.h"
#include "server/push/monitor.h"
#include "server/push/pubsub.h"
#include "server/push/tracking.h"
#include "server/request/forwarding.h"
#include "server/request/lookup.h"
#include "server/request/order.h"
#include "server/request/pause.h"
#include "server/request/script_kill.h"
#include "server/session/repeatable.h"
#include "server/session/session.h"
#include "server/stats/command_logs.h"
#include "server/stats/conflicts.h"
#include "server/stats/hot_keys.h"

/* Returns the port on which clients with TLS connect to the leader of a shard; 0: unknown. */
typedef uint16_t tls_port_fn(void *context, uint32_t shard);

/* All pointers are borrowed. */
struct requests_options {
    struct sessions *sessions;
    struct logins *logins;
    struct pubsub *pubsub;
    struct tracking *tracking;
    struct monitors *monitors;
    struct command_logs *logs;
    const struct slot_rules *slot_rules; /* may be NULL */
    struct rpc *rpc;                     /* NULL: there are no other nodes */
    uint64_t (*measure_us)(void);        /* NULL: all durations are 0 */
    tls_port_fn *find_tls_port;          /* may be NULL */
    void *context;                       /* of find_tls_port */
    uint64_t seed;
};

/* Follows the number of a node. */
#define RIVAL_TEXT                                                                                 \
    "belongs to a second cluster with the same data, after a restore or a recovery. Stop the "     \
    "nodes of the cluster that you do not want, and start them with empty directories"

struct requests {
    struct sessions *sessions;
    struct logins *logins;
    struct pubsub *pubsub;
    struct tracking *tracking;
    struct monitors *monitors;
    struct command_logs *logs;
    tls_port_fn *find_tls_port;
    void *context;
    struct outbox *outbox;      /* of exec */
    struct stopwatch stopwatch; /* measures the duration of commands */
    struct conflicts conflicts;
    struct hot_keys hot_keys;
    struct pause pause;
    struct forwarding forwarding;
    struct script_kills script_kills;
    /* The static error for the commands that need complete data; NULL: the data are complete. */
    const char *loading_error;
    uint64_t rival_node;               /* see server_set_rival */
    uint64_t has_partial_transactions; /* 0 or 1, as a metric */
    struct buf denial_text;            /* the last error that permissions.h has passed to exec */
    /* The last time when waiting for the disk would have delayed other work: a request whose reply
     * waits for no gate, or a turn with many requests. In microseconds since boot. */
    uint64_t other_work_us;
    uint32_t gated_in_turn; /* weighted count of the replies of this turn that wait at a gate */
};

/* A session with its requests that are under way: the current one, those at other nodes, and those
 * whose replies wait at gates. Every session is part of a pipeline. */
struct pipeline {
    struct session session;
    struct requests *requests;
    struct request request;        /* session.request points here */
    struct parsed_request *parsed; /* borrowed from the front end */
    struct command_stats *stats;   /* of the request; NULL: it is not counted as executed */
    bool is_audited;               /* A request that is held begins several times. */
    bool is_shown;                 /* MONITOR has shown the request before its end */
    size_t save_reply_at;          /* see catalog_wait_note_save; 0: none */
    struct command_cache cache;
    struct order order;
    struct repeatable repeatable;
    struct forwarded forwarded;
    struct pipeline_batch batch;
};

static inline struct pipeline *pipeline_of(const struct session *session)
{
    return CONTAINER_OF(session->request, struct pipeline, request);
}

static inline struct requests *requests_of(const struct session *session)
{
    return pipeline_of(session)->requests;
}

/* Return the commands and the channels that the client can use. */
static inline const struct command_table *table_of(const struct session *session)
{
    const struct side_port *port = session->peer.side_port;
    return port != NULL ? port->table : session->sessions->table;
}

static inline struct pubsub *pubsub_of(const struct session *session)
{
    const struct side_port *port = session->peer.side_port;
    return port != NULL ? port->pubsub : requests_of(session)->pubsub;
}

/* Returns whether requests for which the session does not wait are unanswered at other nodes. */
static inline bool pipeline_has_forwarded_requests(const struct session *session)
{
    return pipeline_of(session)->forwarded.count > 0;
}

/* Returns whether the requests of the session may have to be sent to the leaders of several
 * shards. */
static inline bool pipeline_crosses_shards(const struct session *session)
{
    return session_is_forwarded(session) && requests_of(session)->forwarding.has_many_shards;
}

/* See peek_request of struct front_end_functions. */
static inline bool session_peek_request(const struct session *session, uint32_t distance,
                                        struct following_request *out)
{
    const struct front_end_functions *front_end = session->front_end->functions;
    return front_end->peek_request != NULL && front_end->peek_request(session, distance, out);
}

/* Returns whether a request before the current one has no reply yet that may be sent. */
static inline bool pipeline_has_pending_replies(const struct session *session)
{
    return pipeline_has_forwarded_requests(session) || output_is_gated(&session->output);
}

/* Returns whether the current request waits for the answer of another node. */
static inline bool pipeline_awaits_leader(const struct session *session)
{
    return pipeline_of(session)->forwarded.awaited_number != 0;
}

/* Returns whether the session watches keys at another node. */
static inline bool pipeline_watches_at_leader(const struct session *session)
{
    const struct forwarded *forwarded = &pipeline_of(session)->forwarded;
    return forwarded->watch != 0 || forwarded->watches.has_other_nodes;
}

/* Discards the queue of MULTI, and the watches on this node and on another one. */
static inline void pipeline_end_transaction(struct session *session)
{
    session_discard_transaction(session);
    forwarding_end_watches(session);
}

/* Registers the callbacks of exec. */
void requests_init(struct requests *requests, const struct requests_options *options);
void requests_fini(struct requests *requests);

/* To be called in each turn, after catalog entries were applied and before any request is
 * executed. */
void requests_begin_turn(struct requests *requests);

/* Completes the requests that exec has finished since the last call. */
void requests_complete_finished(struct requests *requests);

/* Finds the replies whose gates have opened or are lost. O(sessions with such replies). */
void requests_check_gates(struct requests *requests);

/* Returns whether all requests of the last 100 ms were writes, with few of them in each turn. */
bool requests_only_write(const struct requests *requests);
