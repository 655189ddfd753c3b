/* The front end for ports with other protocols (server/session/front_end.h). The port decodes a
 * request into the arguments of a command, and encodes the reply. A *gateway session* is the
 * session of one of its connections. It is a client like any other: CLIENT LIST shows it,
 * maxclients counts it, and its requests are checked, paused and forwarded.
 *
 *   open --> submit --> log_in --> decode --> the command --> reply --> submit ...
 *                                    at any time: the session ends --> closed */
#pragma once

#include "server/session/front_end.h"

struct gateway_session;
struct conn;
struct requests;

/* Called only in the phases of server/server.h, and by server_free. */
struct gateway_session_functions {
    /* Called before each attempt to execute the request, so a request that was delayed uses no
     * revoked credential. Logs the session in (server/access/login.h), and returns NULL. Otherwise
     * returns the error that becomes the reply. With STALE_USERS_ERROR, the request first waits. */
    const char *(*log_in)(void *owner, struct session *session);
    /* Called once for a request, after its first successful login, so a client without access
     * causes no decoding. Sets the arguments, which are borrowed until `reply` or `closed`, and
     * returns NULL. Otherwise returns the error that becomes the reply. May call
     * gateway_session_close, gateway_session_limit_reply and gateway_session_suspend. */
    const char *(*decode)(void *owner, const struct bytes **argv, int *argc);
    /* `reply` is in RESP3, and is valid during the call. It is empty if it has exceeded the size of
     * gateway_session_limit_reply. */
    void (*reply)(void *owner, struct bytes reply);
    /* The gateway session is freed. If its request has no reply, it may or may not have taken
     * effect. */
    void (*closed)(void *owner);
};

struct gateway_sessions {
    struct front_end front_end;
    struct requests *requests;
};

/* Borrows `socket`, which provides the addresses, until gateway_session_close or `closed`. */
struct gateway_session *gateway_session_open(struct gateway_sessions *gateway_sessions,
                                             const struct gateway_session_functions *functions,
                                             void *owner, const struct conn *socket, bool has_tls);

/* command: the name that stands for the request until it is decoded; borrowed until `reply` or
 * `closed`. size: the bytes that the client has sent. REQUIRES: the previous request has its reply.
 */
void gateway_session_submit(struct gateway_session *gateway_session, const struct bytes *command,
                            size_t size);

/* Only for a request that changes nothing: a larger reply is discarded where it is made, also at
 * another node. size_max: in bytes, above 0. */
void gateway_session_limit_reply(struct gateway_session *gateway_session, size_t size_max);

/* The decoded request is not executed before gateway_session_resume, which is legal at any time. */
void gateway_session_suspend(struct gateway_session *gateway_session);
void gateway_session_resume(struct gateway_session *gateway_session);

/* Ends the session soon, and cancels its request if that is possible. A blocked request takes
 * nothing any more, unless another node executes it just now. */
void gateway_session_close(struct gateway_session *gateway_session);

/* ---- for server/server.c ---- */

void gateway_sessions_init(struct gateway_sessions *gateway_sessions, struct requests *requests);
/* Exec must execute nothing afterwards. */
void gateway_sessions_fini(struct gateway_sessions *gateway_sessions);
void gateway_sessions_execute(struct gateway_sessions *gateway_sessions);
void gateway_sessions_reply(struct gateway_sessions *gateway_sessions);
void gateway_sessions_close_marked(struct gateway_sessions *gateway_sessions);
bool gateway_sessions_have_work(const struct gateway_sessions *gateway_sessions);
