/* Keepalives: during a long turn of the loop, a helper thread sends the peers a frame with the
 * groups that this node leads. Without keepalives, a long command would cause an election.
 *
 * This thread shares the control links with the loop, under one mutex. It holds the mutex only for
 * non-blocking writes. All other helper threads share only a job queue with the loop.
 *
 * A process that is stopped (SIGSTOP) or whose machine fails sends no keepalive. If the loop hangs,
 * the keepalives end after busy_max_us, and the other nodes elect new leaders. */
#pragma once

#include <stdatomic.h>

#include "raft/peers/link.h"

struct keepalive {
    /* Recursive; guards `links`, `payload`, `on_tick` and some fields of the links (link.h). */
    pthread_mutex_t mutex;
    struct link *links[PEERS_MAX];
    size_t link_count;
    /* Payload of a KEEPALIVE frame: the groups that this node led after the last turn. */
    struct buf payload;
    peers_tick_fn *on_tick; /* NULL: none */
    void *on_tick_ctx;

    _Atomic uint64_t turn_us; /* start of the current turn, in microseconds since boot */
    _Atomic uint64_t sent;
    uint64_t tick_us;
    uint64_t busy_max_us; /* 0: no keepalives */

    bool has_thread;
    pthread_t thread;
    pthread_mutex_t stop_mutex;
    pthread_cond_t stop_cond;
    bool is_stopping;
};

void keepalive_init(struct keepalive *keepalive, uint64_t tick_us, uint64_t busy_max_us,
                    uint64_t boot_us);
/* Returns false and sets errno if the thread cannot be created. */
MUST_USE bool keepalive_start(struct keepalive *keepalive);
/* Joins the thread; all links must have been removed. */
void keepalive_fini(struct keepalive *keepalive);

/* Shares a control link with the thread until keepalive_remove_link. */
void keepalive_add_link(struct keepalive *keepalive, struct link *link);
void keepalive_remove_link(struct keepalive *keepalive, struct link *link);

void keepalive_set_payload(struct keepalive *keepalive, struct bytes payload);
void keepalive_set_tick_function(struct keepalive *keepalive, peers_tick_fn *function, void *ctx);

/* Writes a frame to the control link of the node at once, if there is one. For both threads. */
void keepalive_send_frame(struct keepalive *keepalive, uint64_t node, enum frame_kind kind,
                          struct bytes payload);

/* Called once per tick. Calls on_tick, and sends a keepalive to each peer if the current turn is
 * older than one and a half ticks and younger than busy_max_us. */
void keepalive_tick(struct keepalive *keepalive, uint64_t boot_us);
