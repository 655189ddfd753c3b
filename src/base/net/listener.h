/* Listening sockets: TCP on a list of addresses, and a unix socket. They only accept connections;
 * the owner handles them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/net/loop.h"
#include "base/util/assert.h"

enum { LISTENERS_MAX = 16, LISTENER_ERROR_SIZE = 256 };

enum listener_err {
    LISTENER_OK = 0,
    LISTENER_NONE, /* no connection is waiting */
    /* The process has no free descriptor; the connection was accepted and closed. */
    LISTENER_NO_FDS,
    LISTENER_FAILED, /* another error of the kernel (memory); try again later */
};

struct listener {
    struct net_source source; /* readable when a connection is waiting */
    bool is_unix;
};

/* All listeners of a server. */
struct listeners {
    struct listener all[LISTENERS_MAX];
    size_t count;
    /* A descriptor in reserve; -1: none. When descriptors have run out, it is closed, so that a
     * waiting connection can be accepted and closed. */
    int spare_fd;
    char *unix_path;
    char error[LISTENER_ERROR_SIZE]; /* the reason, after listeners_open has returned false */
};

struct listen_options {
    /* Numeric addresses, or "*" for all IPv4 addresses and "::*" for all IPv6 addresses. An address
     * after a '-' is skipped without an error if this machine does not have it. */
    const char *const *addresses;
    size_t address_count;
    uint16_t port; /* 0: no TCP */
    int backlog;
    /* NULL or "": no unix socket. A socket that a dead process has left is replaced. */
    const char *unix_path;
    uint32_t unix_mode; /* permission bits; 0: according to umask */
    int kind;           /* net_source.kind of all listeners */
};

/* Makes an empty set, for which listeners_close is harmless. */
void listeners_init_empty(struct listeners *listeners);

/* Opens all listeners. If one of them cannot be opened, opens none, writes its address and the
 * reason to `error`, and returns false. Port 0 without a unix path opens no listeners. IPv6 sockets
 * accept only IPv6, so both families can be listed. */
MUST_USE bool listeners_open(struct listeners *listeners, const struct listen_options *options);

/* Closes all listeners and removes the unix socket's path. REQUIRES: the loop no longer watches
 * them. */
void listeners_close(struct listeners *listeners);

/* Accepts the next waiting connection and sets *fd (close-on-exec). When descriptors have run out,
 * the connection is accepted and closed at once: otherwise it would remain waiting, and the
 * level-triggered loop would report it for ever. */
MUST_USE enum listener_err listeners_accept(struct listeners *listeners, struct listener *listener,
                                            int *fd);
