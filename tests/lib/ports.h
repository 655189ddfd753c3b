/* TCP ports for the tests in C, chosen and claimed as by free_port in quoin.py.
 *
 * A port from bind(0) is no longer ours when its socket is closed: the kernel may give it to any
 * outgoing connection. So these ports are below the ephemeral range, and an abstract socket with
 * the number keeps other test programs from choosing it while its server is down. */
#pragma once

#include "base/util/assert.h"

#include <netinet/in.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { PORTS_FIRST = 12000, PORTS_COUNT = 10000 };

/* Returns the socket that holds the claim, or -1 if the port is claimed or in use. */
static inline int claim_port(uint16_t port)
{
    struct sockaddr_un name = {.sun_family = AF_UNIX};
    int length = snprintf(name.sun_path + 1, sizeof(name.sun_path) - 1, "quoin-test-port-%u", port);
    socklen_t name_size = (socklen_t)(offsetof(struct sockaddr_un, sun_path) + 1 + (size_t)length);
    /* Some tests listen on other addresses than 127.0.0.1. The probe does not listen. */
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    int claim = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int probe = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ASSERT(claim >= 0 && probe >= 0);
    bool is_free = bind(claim, (struct sockaddr *)&name, name_size) == 0 &&
                   bind(probe, (struct sockaddr *)&address, sizeof(address)) == 0;
    (void)close(probe);
    if (!is_free)
        (void)close(claim);
    return is_free ? claim : -1;
}

/* The port stays claimed until the caller closes *claim. */
static inline uint16_t claim_free_port(int *claim)
{
    for (;;) {
        uint32_t drawn;
        ssize_t size = getrandom(&drawn, sizeof(drawn), 0);
        ASSERT(size == sizeof(drawn));
        uint16_t port = (uint16_t)(PORTS_FIRST + drawn % PORTS_COUNT);
        *claim = claim_port(port);
        if (*claim >= 0)
            return port;
    }
}

/* The port stays claimed until the program ends, which costs one descriptor. */
static inline uint16_t free_port(void)
{
    int claim;
    return claim_free_port(&claim);
}
