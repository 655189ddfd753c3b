/* The state of sim_forward: an abstract log for each shard, the leaders' executors, and the
 * clients. sim_forward.c explains the simulation. */
#pragma once

#include "base/util/list.h"
#include "base/util/prng.h"
#include "router/forward/forward_server.h"
#include "router/forward/origin.h"

enum {
    NODES = 3,
    SHARDS = 2,
    CLIENTS = 3, /* per node */
    WINDOW = 6,  /* maximum number of unanswered requests of a client */
    TERMS_MAX = 64,
    ENTRIES_MAX = 16384,
    REQUESTS_MAX = 8192,
    STEPS = 4000,
    QUIET_STEPS = 20000,
    BIG_REPLY = 70000, /* larger than TRANSPORT_PART and FORWARD_SERVER_UNCONFIRMED_MAX */
    NO_TIMEOUT_US = 1000 * 1000 * 1000, /* longer than a run */
    ABSENT = -1,
};

/* The big ones have a reply that is too large for a log entry. OP_SEND changes another server, like
 * MIGRATE. OP_AWAIT waits until the shared counter increases, like XREAD with the id `$`, and
 * returns the next value, or 0 after a timeout. */
enum op {
    OP_GET,
    OP_GET_BIG,
    OP_INCR,
    OP_INCR_BIG,
    OP_SETNX,
    OP_DEL,
    OP_WATCH,
    OP_EXEC,
    OP_SEND,
    OP_AWAIT,
    OPS
};

/* A request of a client. Its place in world.requests is its global number. */
struct request {
    enum op op;
    uint32_t origin, client, shard;
    uint64_t number, incarnation; /* at the origin */
    int64_t argument;             /* for EXEC: the value that WATCH has returned */
    bool is_poison;               /* a notice has told the origin not to repeat the request */
    bool is_parallel;             /* as in struct forward_request */
    uint32_t starts;              /* how often a leader has begun to execute the request */
    uint32_t effects;             /* committed entries with the effect */
    uint32_t sent;                /* OP_SEND: how often it has changed the other server */
    bool is_answered, must_have_effect, must_have_none;
    /* OP_AWAIT: the value after which the request waits, as the origin has first received it;
     * ABSENT: the origin does not have it. */
    int64_t awaited_after;
};

/* The value of each client's key, and a counter that all clients change by WATCH and EXEC. */
struct values {
    int64_t own[REQUESTS_MAX / 4];
    int64_t shared;
};

struct entry {
    uint64_t term;
    struct buf rows;
    uint32_t key; /* client; UINT32_MAX: the shared counter */
    int64_t value;
    uint32_t request;
    bool is_deletion; /* The entry only deletes receipts, and has no key and no request. */
};

struct lead {
    uint32_t node;
    bool is_confirmed; /* its first entry is committed, so it serves requests */
    bool is_alive;     /* the node has not crashed since then */
    uint32_t base;     /* number of committed entries below the tail */
    struct entry *tail[256];
    uint32_t tail_count;
    struct values *values;
};

struct shard {
    struct entry *log[ENTRIES_MAX];
    uint32_t count;      /* committed entries */
    uint32_t term, noop; /* the newest term, and the newest term whose first entry is committed */
    struct lead leads[TERMS_MAX];
    int64_t shared; /* the committed value of the shared counter */
};

/* A client of another node at the executor. */
struct proxy {
    bool has_watch;
    int64_t watched;
    uint32_t term;    /* in which the running request was started */
    uint32_t running; /* global number of the running request + 1; 0: none */
    uint64_t number;
    /* OP_AWAIT: the request waits for a higher value than this; ABSENT: it does not wait yet. */
    int64_t awaited_after;
    uint32_t await_gate; /* This many entries must be committed before the origin gets the value. */
    bool must_report;    /* The origin does not have the value. */
    struct buf earlier;  /* copied, as the executor of the server uses it in place */
    bool is_dropped;
    uint32_t shard;
    struct forward_server_client *served;
    struct list link, results;
};

struct result {
    struct list link;
    uint64_t number;
    uint32_t term, gate; /* the result may be sent when this many entries are committed */
    struct forward_server_result result;
    struct buf reply;
};

struct client {
    uint64_t id;
    uint32_t key, open;
    uint32_t queue[WINDOW]; /* unanswered requests */
    int64_t model[SHARDS];
    uint64_t watch;
    uint32_t watch_shard;
    int64_t watched;
    bool has_watch, awaits_watch;
    bool is_blocked; /* The last request is an OP_AWAIT, and the client waits for its answer. */
};

struct node {
    struct transport *transport;
    struct origin *origin;
    struct forward_server *forward_server;
    uint64_t incarnation;
    uint32_t applied[SHARDS];
    struct receipts *receipts[SHARDS]; /* of the applied entries */
    uint32_t known_term[SHARDS];       /* the newest term that the node knows */
    uint32_t origin_term[SHARDS];      /* the newest term that the origin of this process knows */
    struct list proxies;
    struct client clients[CLIENTS];
    uint64_t seen[NODES]; /* serial number of the link, as this node sees it; 0: none */
};

struct packet {
    struct list link;
    uint64_t serial;
    struct buf bytes;
};

struct world {
    struct prng prng;
    bool is_traced, is_quiet;
    uint64_t now_us, last_incarnation, last_client;
    struct shard shards[SHARDS];
    struct node nodes[NODES];
    uint64_t serial[NODES][NODES]; /* the present link of each pair; 0: none */
    uint64_t last_serial;
    struct list packets[NODES][NODES]; /* from, to */
    struct request requests[REQUESTS_MAX];
    uint32_t request_count;
    /* Rates of the faults, per million steps. */
    uint32_t elect, cut, crash, install, hold, lag;
    /* The node that the leaders regard as removed, although it may return; 0: none. */
    uint64_t removed;
    bool removes_nodes;
    uint64_t timeout_us; /* the directive forward-timeout */
};

/* Reports a violated rule and aborts. */
_Noreturn void relay_fail(const struct world *world, const char *what, uint32_t request);
/* Returns true at this rate, but never in the phase without faults. */
bool relay_chance(struct world *world, uint32_t per_million);
uint32_t relay_below(struct world *world, uint32_t bound); /* a random number */

/* log.c */
/* The newest leader commits the oldest entry of its tail. Before that, its first entry commits what
 * it has inherited. */
void relay_commit(struct world *world, struct shard *shard);
/* A random node becomes the leader. It inherits the first entries of some earlier tail. */
void relay_elect(struct world *world, struct shard *shard);
/* Returns the newest term in which the node believes that it leads; 0: none. */
uint32_t relay_lead_term(const struct world *world, uint32_t node, uint32_t shard);
void relay_set_value(struct values *values, const struct entry *entry); /* applies an entry */
void relay_free_entry(struct entry *entry);

/* executor.c */
/* Executes the requests that the node has received as a leader, and sends the results. */
void relay_run_executor(struct world *world, uint32_t n);
void relay_free_proxy(struct world *world, uint32_t n, struct proxy *proxy);

/* clients.c */
/* A client begins again with another key, because the result of a write is unknown. */
void relay_restart_client(struct world *world, struct node *node, struct client *client);
void relay_send_request(struct world *world, uint32_t n, struct client *client);
void relay_take_answers(struct world *world, uint32_t n); /* and checks them */
/* Records after which value a blocked request waits. To be called before the origin of the request
 * receives this message. */
void relay_note_block(struct world *world, uint32_t n, const struct forward_message *message);
