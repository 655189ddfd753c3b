/* Pulses: during a long turn of the loop, a helper thread sends the peers a frame with the groups
 * that this node leads. Without pulses, a long command would cause an election.
 *
 * This thread shares the control links with the loop, under one mutex. It holds the mutex only for
 * non-blocking writes. All other helper threads share only a job queue with the loop.
 *
 * A process that is stopped (SIGSTOP) or whose machine fails sends no pulse. If the loop hangs, the
 * pulses end after busy_max_us, and the other nodes elect new leaders. */
#pragma once

#include <stdatomic.h>

#include "raft/peers/link.h"

struct pulse {
    /* Recursive; guards `links`, `payload`, `on_tick` and some fields of the links (link.h). */
    pthread_mutex_t mutex;
    struct link *links[PEERS_MAX];
    size_t link_count;
    /* Payload of a PULSE frame: the groups that this node led after the last turn. */
    struct buf payload;
    peers_tick_fn *on_tick; /* NULL: none */
    void *on_tick_ctx;

    _Atomic uint64_t turn_us; /* start of the current turn, in microseconds since boot */
    _Atomic uint64_t sent;
    uint64_t tick_us;
    uint64_t busy_max_us; /* 0: no pulses */

    bool has_thread;
    pthread_t thread;
    pthread_mutex_t stop_mutex;
    pthread_cond_t stop_cond;
    bool is_stopping;
};

void pulse_init(struct pulse *pulse, uint64_t tick_us, uint64_t busy_max_us, uint64_t boot_us);
/* Returns false and sets errno if the thread cannot be created. */
MUST_USE bool pulse_start(struct pulse *pulse);
void pulse_fini(struct pulse *pulse); /* joins the thread; all links must have been removed */

/* Shares a control link with the thread until pulse_remove_link. */
void pulse_add_link(struct pulse *pulse, struct link *link);
void pulse_remove_link(struct pulse *pulse, struct link *link);

void pulse_set_payload(struct pulse *pulse, struct bytes payload);
void pulse_set_tick_function(struct pulse *pulse, peers_tick_fn *function, void *ctx);

/* Writes a frame to the control link of the node at once, if there is one. For both threads. */
void pulse_send_frame(struct pulse *pulse, uint64_t node, enum frame_kind kind,
                      struct bytes payload);

/* Called once per tick. Calls on_tick, and sends a pulse to each peer if the current turn is older
 * than one and a half ticks and younger than busy_max_us. */
void pulse_tick(struct pulse *pulse, uint64_t boot_us);
