/* Simulates the network between nodes. The bytes of each link arrive in order, delayed, or not at
 * all.
 *
 * A link behaves like a TCP connection. It loses bytes only when it breaks, and its two ends notice
 * this at different times. A cut delays all bytes in one direction, except those that have already
 * arrived at a paused node. If a cut lasts long, the nodes close the link themselves. After some
 * time a broken link is connected again, if both nodes still need it. Each end then gets a new
 * serial number. */
#pragma once

#include "base/codec/members.h"
#include "base/util/buf.h"
#include "base/util/prng.h"
#include "node/node.h"

enum { WIRES_CHANNELS = 4 };

struct peers;

struct wires_options {
    uint64_t delay_us_max;
    uint32_t cut, cut_one_way, isolate, flap, reset; /* chance of each fault, per million steps */
    uint32_t exile; /* chance of an isolation that is so long that waiting replies fail */
    uint64_t cut_us_max;
    uint64_t redial_us_max;
};

struct wires_segment {
    uint64_t at_us;
    size_t size;
};

/* One direction of a link. */
struct wires_pipe {
    struct buf bytes;
    struct wires_segment *segments;
    size_t count, capacity;
    uint64_t last_at_us;
    size_t arrived; /* number of bytes that have arrived at the other machine */
};

struct wires_end {
    bool is_up;
    uint64_t change_at_us; /* when this end notices that the link is up or down; 0: no change */
    struct wires_pipe out;
};

struct wires_link {
    bool is_made; /* the connection exists, even if an end has not noticed it yet */
    uint64_t redial_at_us;
    struct wires_end ends[2]; /* first the end of the node with the smaller number */
};

/* The way from one node to another. */
struct wires_route {
    uint64_t cut_until_us;
    uint64_t stalled_until_us[WIRES_CHANNELS];
    struct wires_link links[WIRES_CHANNELS]; /* only in the route from the smaller number */
};

struct wires {
    struct wires_options options;
    struct prng *prng;
    int count;
    struct peers *peers[MEMBERS_MAX]; /* NULL: the node is not running */
    bool is_paused[MEMBERS_MAX];
    bool has_events[MEMBERS_MAX];
    uint64_t now_us;
    uint64_t serial;
    bool is_quiet;              /* there are no new faults */
    struct wires_route *routes; /* count * count */
    int target;                 /* half of the faults affect this node, a leader; -1: none */
    uint64_t breaks, cuts;
};

/* Borrows prng. All nodes are stopped at first. */
void wires_init(struct wires *wires, int count, struct wires_options options, struct prng *prng);
void wires_fini(struct wires *wires);

struct wires_route *wires_route(const struct wires *wires, int from, int to);

/* Call when a node has started, with its links down, or has stopped (NULL). Bytes that were not
 * sent are lost. */
void wires_set(struct wires *wires, int node, struct peers *peers);

/* Advances the time. Draws faults, and breaks and connects links. */
void wires_step(struct wires *wires, uint64_t now_us);

/* Isolates a node from all others for some time, except from friend_node; -1: from all. */
void wires_isolate(struct wires *wires, int node, int friend_node, uint64_t us);

/* Delays everything that a node sends on one channel (enum peers_channel). */
void wires_stall(struct wires *wires, int node, int channel, uint64_t us);
void wires_stall_input(struct wires *wires, int node, int channel, uint64_t us); /* what it gets */
/* Breaks the connections of a node on one channel. */
void wires_reset(struct wires *wires, int node, int channel);

/* Returns whether bytes have arrived for the node, or one of its links has changed, since its last
 * wires_deliver. */
bool wires_have_events(const struct wires *wires, int node);
/* Call before a turn: passes the arrived bytes to the node. */
void wires_deliver(struct wires *wires, int node);
/* Call after a turn: takes the bytes that the node sends. */
void wires_collect(struct wires *wires, int node);

void wires_calm(struct wires *wires); /* ends all cuts; there are no further faults */
