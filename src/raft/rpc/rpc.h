/* Requests between the components of two nodes: the table of their kinds, and the list of linked
 * nodes. A component registers a handler for its kind, and needs no code elsewhere. raft/peers/
 * carries the requests on the forward channel; tests provide a wire of their own.
 *
 * The requests to a node arrive in order, whatever their kinds. Each one gets exactly one answer,
 * unless the link is lost. The sender then cannot know whether the request was handled.
 *
 * A node without links has no table. So `rpc` may be NULL in the functions for components: no node
 * is linked then. All functions run on the loop and do not block. */
#pragma once

#include "base/util/buf.h"
#include "base/util/log.h"

enum { RPC_NODES_MAX = 96 }; /* maximum number of linked nodes */

/* The numbers are part of the format. base/net/PEER.md describes each request and its answer. */
enum rpc_kind {
    RPC_FORM = 1,        /* raft/membership/formation.h */
    RPC_SYNC_MODE = 2,   /* raft/membership/reports.c */
    RPC_PUBSUB = 3,      /* server/pubsub/fanout.h */
    RPC_TLS_PORT = 4,    /* raft/membership/reports.c */
    RPC_CATALOG = 5,     /* exec/catalog/confirmation.h */
    RPC_FORWARD = 6,     /* router/forward/links.h */
    RPC_READ_INDEX = 7,  /* node/read_index.c */
    RPC_VERSION = 8,     /* raft/membership/upgrade.h */
    RPC_KILL = 12,       /* server/request/script_kill.h */
    RPC_WATERMARK = 13,  /* ops/cut/watermarks.h */
    RPC_OBSERVE = 14,    /* ops/observe/observe.c */
    RPC_SENTINEL = 15,   /* ops/sentinel/monitor.h */
    RPC_KEY_USES = 16,   /* exec/warm/leader_uses.h */
    RPC_TXN = 17,        /* exec/txn/wire.h */
    RPC_CONTACT = 20,    /* raft/health/broken_link.c */
    RPC_SPACE = 21,      /* raft/health/voter_space.c */
    RPC_DIRECTORY = 22,  /* ops/placement/directory.h */
    RPC_MOVE = 23,       /* ops/placement/placement.c */
    RPC_VIEW = 24,       /* ops/cut/served_views.h */
    RPC_LOG = 25,        /* ops/archive/served_readers.c */
    RPC_SLOT_TABLE = 26, /* ops/placement/directory.h */
    RPC_SUMMARIES = 27,  /* ops/placement/directory.h */
};

/* Identifies a request. Its answer has the same id. */
struct rpc_id {
    uint64_t link;   /* serial number of the link */
    uint64_t number; /* number of the request on that link */
    uint32_t size;   /* size of the request in bytes */
};

/* A received request or answer. The payload is valid until the handler returns. */
struct rpc_message {
    uint64_t node; /* the sender */
    struct rpc_id id;
    uint8_t kind; /* enum rpc_kind; another node may send any number */
    struct bytes payload;
};

enum rpc_outcome {
    RPC_ANSWERED,  /* the table sends `answer`, which may be empty */
    RPC_MALFORMED, /* the table counts and logs it, and sends `answer` as well (L11) */
    RPC_DEFERRED,  /* the component has copied the message, and calls rpc_answer later */
};

struct rpc_handler {
    const char *name; /* of the component, for the server log */
    /* Handles a request, and appends the answer to the empty buffer. */
    enum rpc_outcome (*on_request)(void *ctx, const struct rpc_message *request,
                                   struct buf *answer);
    /* Handles an answer; NULL: answers are ignored. A node that has no handler for the kind, for
     * example because it has not joined the cluster yet, sends an empty answer. */
    void (*on_answer)(void *ctx, const struct rpc_message *answer);
    /* Called after a link was established or lost; may be NULL. For each node, the two cases
     * alternate. */
    void (*on_link)(void *ctx, uint64_t node, bool is_up);
};

struct rpc;

/* ---- for components ---- */

/* Registers the handler of a kind, once, and calls its on_link for the nodes that are linked
 * already. Borrows handler and ctx as long as messages are received. */
void rpc_register(struct rpc *rpc, enum rpc_kind kind, const struct rpc_handler *handler,
                  void *ctx);

/* Queues a request for another node, and copies its payload. Returns false if the node is not
 * linked, or if too many requests are unanswered (PEERS_REQUESTS_MAX). */
bool rpc_send(struct rpc *rpc, uint64_t node, enum rpc_kind kind, struct bytes payload);

/* Answers a deferred request, exactly once. The answer is dropped if the link of the request was
 * lost. */
void rpc_answer(struct rpc *rpc, const struct rpc_message *request, struct bytes payload);

/* Counts and logs a message that a component has found malformed after its handler has returned
 * (L11). RPC_MALFORMED has the same effect. */
void rpc_note_malformed(struct rpc *rpc, enum rpc_kind kind, uint64_t node);
uint64_t rpc_count_malformed(const struct rpc *rpc);

/* The other nodes that are linked now, in no particular order. */
size_t rpc_node_count(const struct rpc *rpc);
uint64_t rpc_node_at(const struct rpc *rpc, size_t position);
bool rpc_is_linked(const struct rpc *rpc, uint64_t node);

/* ---- for the owner of the links ---- */

/* Carries the messages. The functions have the contracts of rpc_send and rpc_answer. */
struct rpc_wire {
    bool (*send)(void *ctx, uint64_t node, uint8_t kind, struct bytes payload);
    void (*answer)(void *ctx, const struct rpc_message *request, struct bytes payload);
    void *ctx;
};

struct rpc *rpc_new(struct rpc_wire wire, struct log *log); /* borrows the log */
void rpc_free(struct rpc *rpc);                             /* NULL is legal */

/* Reports a new or a lost link. A new link replaces an older one to the same node. REQUIRES: at
 * most RPC_NODES_MAX nodes are linked. */
void rpc_receive_link(struct rpc *rpc, uint64_t node, bool is_up);
/* Pass a message to the handler of its kind. boot_us limits the rate of warnings. */
enum rpc_outcome rpc_receive_request(struct rpc *rpc, const struct rpc_message *request,
                                     uint64_t boot_us);
void rpc_receive_answer(struct rpc *rpc, const struct rpc_message *answer);
