/* The TLS handshakes of clients. A connection to tls-port becomes a client when its handshake is
 * complete. Until then it has no struct client, and CLIENT LIST does not show it.
 *
 * Anyone who can connect can begin a handshake, so there are limits (L12). At most HANDSHAKES_MAX
 * handshakes are unfinished. At this limit, new connections wait in the queue of the listening
 * socket. A handshake that takes too long is closed. The limit of time is short while connections
 * are waiting. A client is *silent* until its whole greeting has arrived. That costs it nothing, so
 * it has much less time, and gives way to any other client at maxclients. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/net/loop.h"
#include "base/util/list.h"

struct acceptor;
struct side_port;

enum {
    HANDSHAKES_MAX = 1024,
    /* Long enough for hundreds of clients that connect at once from one slow machine. */
    HANDSHAKE_US = 60 * 1000 * 1000,
    HANDSHAKE_SHORT_US = 10 * 1000 * 1000, /* the limit of time while HANDSHAKES_MAX is reached */
    HANDSHAKE_SILENT_SHARE = 10,           /* A silent client has this part of these times. */
    HANDSHAKE_GREETING_MAX = 20 << 10,     /* bytes; usual ones have less than 2 KB */
    /* A step of a handshake can take many milliseconds of processor time, because of its signature.
     * After this time, the other handshakes continue in the next turns. */
    HANDSHAKE_US_PER_TURN = 1000,
    /* While handshakes are ready but have to wait for the processor, only one connection is
     * accepted per turn. Otherwise after a restart, when all clients connect at once, so many
     * handshakes would begin that most of them would time out. */
    HANDSHAKE_ACCEPTS_PER_TURN = 16,
};

struct handshakes {
    struct list all;    /* struct handshake; the oldest first */
    struct list silent; /* in the same order */
    size_t count;
    /* Handshakes whose socket had an event, in the order of the events: those that have not begun,
     * and those that have received a message before. */
    struct list ready_to_begin;
    struct list ready_to_continue;
    uint64_t logged_us; /* when a failure was last logged, in microseconds since boot; 0: never */
};

/* Returns how many connections to tls-port may be accepted now. */
int handshakes_accept_limit(const struct acceptor *acceptor);

/* Begins the handshake of a connection. Takes ownership of fd. REQUIRES: the limit is not 0. */
void handshakes_begin(struct acceptor *acceptor, int fd, const struct side_port *side_port);

/* To be called after connections were accepted. If the limit is 0, the loop stops watching the
 * listening sockets of tls-port until a handshake has ended. Otherwise it would report the waiting
 * connections without a pause. */
void handshakes_update_listeners(struct acceptor *acceptor);

/* Records an event of the socket of a handshake. */
void handshakes_handle_event(struct acceptor *acceptor, struct net_source *source);

/* Continues handshakes whose sockets had events. If a handshake is complete, the connection becomes
 * a client. To be called after all events of a turn. */
void handshakes_continue(struct acceptor *acceptor);

/* Closes the handshakes that have taken too long. To be called once per turn, when
 * acceptor->sessions->now has its new value. */
void handshakes_close_overdue(struct acceptor *acceptor);
void handshakes_close_all(struct acceptor *acceptor);

/* Returns whether a handshake has begun before this time, in microseconds since boot. */
bool handshakes_are_older(struct acceptor *acceptor, uint64_t time_us);

/* Closes the oldest silent handshake, or else the oldest one if it has taken a second. Otherwise
 * returns false. */
MUST_USE bool handshakes_close_slowest(struct acceptor *acceptor);
