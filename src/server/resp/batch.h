/* A batch is a pipeline of commands that arrives as a whole, in an HTTP request, and whose replies
 * are returned as a whole. It gets a connection without a socket, which ends with the batch. So
 * logins, permissions, limits, forwarding and the stop of the node work as for any other client.
 *
 *   batch_begin --> AUTH, if it has a login --> the commands --> the session ends --> done */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

struct conn;
struct connection;
struct connections;

enum batch_result {
    BATCH_ANSWERED,     /* `replies` has the replies, in RESP3 */
    BATCH_LOGIN_FAILED, /* `replies` has the error of AUTH; no command was executed */
    /* In these two cases, any number of the commands may have been executed. */
    BATCH_TOO_LARGE, /* the replies exceed replies_max or client-output-buffer-limit */
    BATCH_CLOSED,    /* the server has closed the session, or the client has hung up */
};

/* The caller fills it in. Everything is borrowed until `done`. */
struct batch_options {
    const struct conn *socket; /* only for the addresses and the kind of the client */
    bool has_login;
    struct bytes user, password;
    struct bytes commands; /* complete requests */
    /* Statistics, SLOWLOG and MONITOR leave the commands out, as they always do with the login.
     * Only for commands that the server has chosen itself. */
    bool is_unrecorded;
    size_t replies_max; /* in bytes */
    /* Called once, in a phase of server/server.h or by server_free. */
    void (*done)(void *context, enum batch_result result, struct buf *replies);
    void *context;
};

struct batch;

/* Returns false with the reason in `error` unless `commands` consists of complete requests. */
MUST_USE bool batch_check_commands(struct bytes commands, struct buf *error);

/* The batch is valid until `done` is called, which may take the content of `replies`. The caller
 * has checked protected mode, as the acceptor does. */
struct batch *batch_begin(struct connections *connections, const struct batch_options *options);

/* Reports that the client has hung up. The commands are still executed, until one of them
 * blocks. */
void batch_hang_up(struct batch *batch);

/* ---- for connection.c ---- */

const struct conn *batch_socket(const struct batch *batch);
void batch_collect_replies(struct batch *batch); /* takes the output that may be sent */
/* Is called before the session is disconnected; batch_finish afterwards. */
void batch_decide_result(struct batch *batch);
void batch_finish(struct batch *batch);
