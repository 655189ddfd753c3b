/* The front end for ports with other protocols (server/session/front_end.h). The port decodes a
 * request into the arguments of a command, and encodes the reply. A *caller* is the session of one
 * of its connections. It is a client like any other: CLIENT LIST shows it, maxclients counts it,
 * and its requests are checked, paused and forwarded.
 *
 *   caller_open --> caller_submit --> log_in --> the command --> reply --> caller_submit ...
 *                                                    at any time: the session ends --> closed */
#pragma once

#include "server/session/front_end.h"

struct caller;
struct conn;
struct requests;

/* Called only in the phases of server/server.h, and by server_free. */
struct caller_functions {
    /* Called before each attempt to execute the request, so a request that was delayed uses no
     * revoked credential. Logs the session in (server/access/login.h), and returns NULL. Otherwise
     * returns the error that becomes the reply. With STALE_USERS_ERROR, the request first waits. */
    const char *(*log_in)(void *owner, struct session *session);
    /* `reply` is in RESP3, and is valid during the call. */
    void (*reply)(void *owner, struct bytes reply);
    /* The caller is freed. If its request has no reply, it may or may not have taken effect. */
    void (*closed)(void *owner);
};

struct callers {
    struct front_end front_end;
    struct requests *requests;
};

/* Borrows `socket`, which provides the addresses, until caller_close or `closed`. */
struct caller *caller_open(struct callers *callers, const struct caller_functions *functions,
                           void *owner, const struct conn *socket, bool has_tls);

/* Borrows the arguments until `reply` or `closed`. size: the bytes that the client has sent.
 * REQUIRES: the previous request has its reply. */
void caller_submit(struct caller *caller, const struct bytes *argv, int argc, size_t size);

/* Ends the session soon, and cancels its request if that is possible. A blocked request takes
 * nothing any more, unless another node executes it just now. */
void caller_close(struct caller *caller);

/* ---- for server/server.c ---- */

void callers_init(struct callers *callers, struct requests *requests);
void callers_fini(struct callers *callers); /* exec must execute nothing afterwards */
void callers_execute(struct callers *callers);
void callers_reply(struct callers *callers);
void callers_close_marked(struct callers *callers);
bool callers_have_work(const struct callers *callers);
