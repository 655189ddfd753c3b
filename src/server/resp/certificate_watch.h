/* Loads the certificates again when their files change, and reports when they expire. */
#pragma once

#include "base/config/config.h"
#include "base/net/tls.h"
#include "base/util/log.h"
#include "base/util/turn_time.h"

struct acceptor;
struct metrics;

/* A *stamp* is a hash of the identity, size and times of all files. All zero is a valid state. */
struct certificate_watch {
    uint64_t loaded_stamp, seen_stamp;
    uint64_t refused_stamp;       /* 0: no files are refused */
    uint64_t check_us;            /* of the next check, in microseconds since boot */
    struct tls_validity validity; /* of the loaded certificate; all zero: there is none */
};

/* Returns the state that is right once the present files are loaded. Call it before they are read,
 * so that no change is missed. Blocks on file I/O, unless nothing uses TLS. */
struct certificate_watch certificate_watch_begin(const struct config *config);

/* The component that uses the certificates. All pointers are borrowed. */
struct certificate_user {
    const struct config *config;
    struct log *log;
    /* Loads the files, and then replaces the watch by the result of certificate_watch_begin. */
    bool (*load)(void *context, struct buf *error);
    void *context;
};

/* Call this in each turn. It examines the files once per second. */
void certificate_watch_continue(struct certificate_watch *watch,
                                const struct certificate_user *user, struct turn_time now);

void certificate_watch_add_metrics(struct acceptor *acceptor, struct metrics *metrics);
