/* Sessions between the components of two nodes. The client of a session sends one request at a
 * time. The server keeps a state for the session, such as a reader, and may take any time for an
 * answer. An answer may have any size: it travels in parts, so that it does not delay other
 * requests on the link. A session ends when its client frees it, or when the link is lost.
 *
 *   request := session:le64 (0 payload | 1 | 2)      a request; the next part; the end
 *   answer  := session:le64 (0 part | 1 part | 2)    the last part; another part; no such session
 *
 * All functions run on the loop and do not block. */
#pragma once

#include "raft/rpc/rpc.h"

enum {
    RPC_SESSION_PART_SIZE = 256 << 10,
    RPC_SESSIONS_MAX = 1 << 16, /* that a node serves for one kind; further ones fail */
};

struct rpc_service {
    const char *name; /* of the component, for the server log */
    /* Continues the request, whose bytes may be malformed (L11). Returns true if `answer` is
     * complete. Otherwise rpc_sessions_serve calls it again with the same arguments. *state is NULL
     * at the first request of a session. */
    bool (*serve)(void *ctx, void **state, struct bytes request, struct buf *answer);
    void (*close)(void *ctx, void *state); /* only for a state that is not NULL */
};

/* The sessions of one kind, as a client and as a server. */
struct rpc_sessions;

/* Borrows all arguments until rpc_sessions_free. `rpc` may be NULL. */
struct rpc_sessions *rpc_sessions_new(struct rpc *rpc, enum rpc_kind kind,
                                      const struct rpc_service *service, void *ctx);
/* REQUIRES: the sessions of the client are freed. */
void rpc_sessions_free(struct rpc_sessions *sessions);

/* Continues the requests of other nodes. Call it in each turn. */
void rpc_sessions_serve(struct rpc_sessions *sessions);
/* Returns a number that changes whenever a session of this node has its answer, or has failed. */
uint64_t rpc_sessions_progress(const struct rpc_sessions *sessions);

/* ---- the client ---- */

enum rpc_session_state {
    RPC_SESSION_IDLE,
    RPC_SESSION_WAITING,
    RPC_SESSION_ANSWERED,
    RPC_SESSION_FAILED, /* final: there is no link, or the server has no such session */
};

struct rpc_session;

struct rpc_session *rpc_session_new(struct rpc_sessions *sessions, uint64_t node);
void rpc_session_free(struct rpc_session *session); /* in any state; NULL is legal */
enum rpc_session_state rpc_session_state(const struct rpc_session *session);
/* Copies the request. No effect after a failure. REQUIRES: no answer is awaited or not taken. */
void rpc_session_send(struct rpc_session *session, struct bytes request);
/* Gives the answer to the caller. REQUIRES: RPC_SESSION_ANSWERED. */
MUST_USE struct buf rpc_session_take_answer(struct rpc_session *session);
