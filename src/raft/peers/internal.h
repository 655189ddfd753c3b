/* Structs and functions that the files of raft/peers/ share. Other folders include
 * raft/peers/peers.h. A file calls only the files below it:
 *
 * peers.c      opening, closing, status
 * wire.c       links without sockets
 * tick.c       accepting, dialling, timeouts
 * handshake.c  turns a connection into a link
 * seeds.c      how a new node and a cluster find each other
 * views.c      members that only the newer logs of other nodes name
 * members.c    the list of peers
 * claims.c     store ids and addresses that other nodes state; which address is dialled
 * channel.c    the start and the end of a link
 * receive.c    received frames become inputs
 * call.c       requests and streams
 * send.c       Raft messages, heartbeats, flush
 * watch.c      finds connections that are dead
 * keepalive.c  the helper thread that sends keepalives
 * link.c       one connection */
#pragma once

#include <sys/socket.h>

#include "base/net/listener.h"
#include "base/os/worker.h"
#include "base/util/list.h"
#include "base/util/prng.h"
#include "raft/peers/hello.h"
#include "raft/peers/keepalive.h"
#include "raft/peers/link.h"
#include "raft/peers/message.h"

enum {
    /* Maximum number of accepted connections whose handshake is not finished. At the limit, a new
     * one replaces an old one, so that connections that send nothing cannot block the port. */
    PENDING_MAX = 64,
    ACCEPTS_PER_TURN = 32,
    HANDSHAKE_US = 3000000, /* timeout of a handshake */
    /* Delay after the first failed dial; it doubles with each further failure. */
    DIAL_MIN_US = 20000,
    DIAL_MAX_US = 1000000, /* maximum delay after failed dials */
    /* If two nodes have no link for this long, the node with the larger id sends a dial request to
     * the other one. */
    DIAL_REQUEST_US = 400000,
    STEADY_US = 1000000,        /* a link that lasted this long resets the delay of dials */
    RESOLVED_US = 10000000,     /* how long a resolved address is used */
    LOG_INTERVAL_US = 10000000, /* an error that repeats is logged once per interval */
    /* Maximum number of bytes that are read from a connection per turn during the handshake. */
    READ_HANDSHAKE_MAX = 4096,
    READ_CONTROL_MAX = 1 << 20, /* bytes that are read from a control link per turn */
    READ_DATA_MAX = 1 << 20,
    /* Maximum number of views that are stored in a tick. Later handshakes send dropped views
     * again. */
    VIEWS_MAX = 16,
    REPORTED_MAX = 16, /* maximum number of peers that only views of other nodes name */
};

/* A host name that the resolver thread looks up. The peer may be deleted in the meantime. */
struct resolution {
    struct job job;
    struct list all;
    uint64_t node;
    char host[PEERS_HOST_SIZE];
    uint16_t port;
    bool is_found;
    struct sockaddr_storage address;
};

/* What watch.c has observed of one channel since the peer had no link at all. */
struct channel_watch {
    uint32_t missing_ticks; /* ticks without a link in which other channels have worked */
    uint64_t failed_us[2];  /* when the last link and the one before it failed; 0: never */
    uint64_t dead_us;       /* since when the channel counts as dead; 0: it works */
};

struct peer_watch {
    uint64_t input_us; /* when bytes were last received on any link */
    /* When bytes were last received that the peer's loop has sent. Keepalives do not count. */
    uint64_t turn_us;
    uint64_t noop_period; /* the time of the last no-op frames, divided by their interval */
    struct channel_watch channels[PEERS_CHANNELS];
};

/* The state of one of the four channels to a peer. */
struct channel {
    struct link *link; /* the link of this channel, in any state; NULL: none */
    bool up_due;       /* peers_next_input has yet to return PEERS_IN_LINK_UP */
    bool is_announced; /* peers_next_input has returned PEERS_IN_LINK_UP for this link */
    bool down_due;     /* peers_next_input has yet to return PEERS_IN_LINK_DOWN for a freed link */
    uint64_t dial_at_us;
    /* Number of failed dials since the last success; each one doubles the delay of the next
     * dial. */
    uint32_t failures;
    /* Process and dial number of the newest link; a handshake with an older dial is refused. */
    uint64_t incarnation, dialled;
};

struct stream_out {
    uint64_t id; /* number of the stream; 0: this element is unused */
    uint64_t credit;
};

struct stream_in {
    uint64_t id; /* number of the stream; 0: this element is unused */
    uint32_t group;
    uint64_t allowed;  /* bytes for which the sender has credit */
    uint64_t consumed; /* bytes consumed for which no new credit was sent yet */
};

/* A link of a deleted peer, whose end peers_next_input has yet to report. */
struct lost_link {
    uint64_t node;
    enum peers_channel channel;
};

/* A membership view that another node has sent in a handshake. It is applied at the end of the
 * tick. */
struct received_view {
    uint64_t sender, cluster_id;
    bool has_leader;
    struct peers_view view;
    struct members members;
};

/* The requests of one forward link, in both directions. */
struct peer_requests {
    uint64_t out_count, in_count;      /* number of unanswered requests */
    uint64_t out_size, in_size;        /* bytes of the unanswered requests */
    uint64_t last_sent, last_received; /* numbers of the last requests */
    /* Requests that were received while this node was busy, and are delivered later. */
    struct buf postponed;
    size_t postponed_delivered; /* bytes of `postponed` that were already delivered */
    /* The link is not written while its output ends at held_end (peer_holds_answers). */
    uint64_t held_end;  /* a position in all bytes of the link, like link.sent_bytes */
    uint64_t held_size; /* bytes of the requests whose answers are held */
};

/* The streams of one bulk link, in both directions. */
struct peer_streams {
    struct stream_out out[PEERS_STREAMS_MAX];
    struct stream_in in[PEERS_STREAMS_MAX];
    uint64_t last_opened, last_received; /* numbers of the last streams */
};

/* The state of claims.c. A claim with store id 0 does not exist. */
struct peer_claims {
    struct peers_claim own, rejoining;
    uint32_t dial_choice;    /* which of the known addresses is dialled, modulo their number */
    uint64_t rival_until_us; /* see peers_find_rival */
    uint64_t cluster_id, greeted_us; /* of the last handshake with a valid proof; 0: none */
    uint64_t seed_node; /* only of a seed: the number of the node that has answered; 0: none */
};

/* The result of the last dial of a seed. */
struct seed_dial {
    struct peers_seed result;
    uint64_t expiry_us; /* of PEERS_SEED_EMPTY */
    uint64_t answered;  /* the number of the last dial for which seeds_record_answer was called */
};

/* See peers_find_recent_member. */
struct recent_member {
    uint64_t node, expiry_us;
};

/* The identity of the peer in the last peers_wire_handshake. */
struct peer_wire {
    uint64_t store_id, incarnation;
    struct version_range versions;
};

struct peer {
    struct peers_member member; /* the record in use: `reported` if there is one, else `listed` */
    bool is_listed;
    struct peers_member listed;   /* set by peers_set_member */
    struct peers_member reported; /* the member record in a newer view of another node */
    /* The position of the view that `reported` is from; last_index 0: none. */
    struct peers_view reported_at;
    uint64_t reported_cluster_id; /* of that view */
    struct peer_claims claims;
    struct seed_dial seed_dial;
    struct channel channels[PEERS_CHANNELS];
    struct peer_watch watch;
    struct peer_wire wire;

    struct sockaddr_storage address;
    bool is_named;        /* the host is a name that the resolver thread looks up */
    uint64_t resolved_us; /* when the host name was resolved; 0: never */
    bool is_resolving;

    /* For the control channel: messages that the next flush sends in one frame. */
    struct buf heartbeats, answers;
    uint32_t heartbeat_count, answer_count;
    /* The next flush sends the frame even if it contains no message. */
    bool heartbeat_due, answer_due;
    /* The time of the peer in its last heartbeat frame, and the local time when the frame
     * arrived. */
    uint64_t echo_us, echo_at_us;
    /* For the control channel: the rest of a received frame that contains several messages. */
    enum frame_kind batch_kind;
    struct fields batch;
    uint32_t batch_left;

    size_t tick_entry_bytes; /* bytes of entries queued since the last tick */
    /* entries were refused; peers_next_input returns PEERS_IN_APPEND_ROOM later */
    bool has_refused_entries;
    /* Entries were refused because the link is sending a large entry. They may be sent after it. */
    bool has_refused_during_large;

    struct peer_requests requests;
    uint32_t requests_delivered; /* requests delivered since the last tick */
    struct peer_streams streams;

    struct peers_clock clock;
    uint64_t contact_us, rtt_us;
    uint64_t links, dropped, refused, sent_bytes, received_bytes;
    uint64_t logged_us; /* when an error of this peer was logged last; 0: never */
    char error[PEERS_ERROR_SIZE];
};

/* Limits the log messages about refused connections. There is one struct for each reason. */
struct refusal_log {
    uint64_t logged_us;  /* time of the last log message; 0: never */
    uint64_t suppressed; /* refusals after the last log message */
};

struct peers {
    struct peers_options options; /* options.secret must not be used: `secret` below is a copy */
    struct buf secret;
    struct tls *tls;
    struct log *log;
    struct loop *loop;
    struct prng prng;
    struct hello_self self;
    uint64_t newest_epoch; /* of the members with another epoch */
    bool has_leader;       /* see peers_set_has_leader */
    struct turn_time now;
    struct peers_view view; /* the membership view of this node's own log */
    struct received_view *views[VIEWS_MAX];
    size_t view_count;
    uint64_t met_cluster_id; /* see peers_awaited_cluster */

    struct listeners listeners;
    bool is_listening;
    /* Accepted connections in the handshake, oldest first. Aborted ones stay until the next tick.
     */
    struct link *pending[PENDING_MAX + ACCEPTS_PER_TURN];
    size_t pending_count;
    struct worker *resolver; /* created when the first host name is needed */
    struct list resolutions; /* name lookups that were submitted to the resolver */

    struct peer *peers[PEERS_MAX]; /* ordered by node id */
    size_t peer_count;
    size_t seed_count; /* The last peers are the seeds. */
    bool is_applying;
    struct recent_member recent_members[2]; /* without and with a log */
    bool renews_links_together;
    struct peers_claim new_nodes[MEMBERS_MAX];
    /* The caller empties this list in every turn. So it never has more links than the peers had
     * then. */
    struct lost_link lost_links[PEERS_MAX * PEERS_CHANNELS];
    size_t lost_link_count;
    /* Position of peers_next_input, which visits all peers of one channel before the next
     * channel. */
    size_t next_at;
    struct message_scratch scratch;
    /* The large entry in the last result of peers_next_input; entry NULL: none. */
    struct entry_view large;
    uint64_t links_made; /* number of links so far; new links and dials get their numbers from it */
    uint64_t heartbeat_at_us;       /* time of the next heartbeat frames */
    uint64_t delivered_entry_bytes; /* see peers_count_delivered_entry_bytes */

    /* For each group, the term in which this node leads it; 0: it does not lead the group. */
    raft_term leader_terms[PEERS_GROUPS_MAX];
    bool leadership_changed;
    struct keepalive keepalive;
    struct rpc *rpc;
    bool has_new_requests; /* a request was queued after the last peers_flush */

    struct peers_counters counters;
    struct refusal_log refusal_logs[LINK_REFUSED_BY_PEER + 1 + HELLO_VERDICTS];
};

/* Returns NULL if the node is not a peer. */
static inline struct peer *peers_find(const struct peers *peers, uint64_t node)
{
    for (size_t i = 0; i < peers->peer_count; i++) {
        if (peers->peers[i]->member.node == node)
            return peers->peers[i];
    }
    return NULL;
}

/* ---- functions of members.c ---- */

void peers_free_all(struct peers *peers); /* closes all links, and frees all peers */
/* returns NULL if PEERS_MAX is reached */
struct peer *peers_add(struct peers *peers, uint64_t node);
void peers_delete(struct peers *peers, struct peer *peer); /* closes its links and frees it */
/* Sets peer->member after a change of `listed` or `reported`. Closes links to a node with another
 * store id. */
void peers_update_member(struct peers *peers, struct peer *peer);
/* The part of peers_update_member that closes no link. */
void peers_update_address(const struct peers *peers, struct peer *peer);
void peers_close_links_without_cluster(struct peers *peers);
/* Closes the connections of all channels, and dials again without a delay. If only one were closed,
 * watch.c of the peer would take it for dead. */
void peers_renew_links(struct peers *peers, struct peer *peer);
/* Returns whether this node dials the peer. Of two nodes, the one with the smaller id dials. */
static inline bool peers_is_dialler(const struct peers *peers, const struct peer *peer)
{
    return peers->self.node < peer->member.node;
}

/* ---- functions of claims.c ---- */

/* Records the greeting and the announced address of a node whose proof was valid. */
void claims_record(struct peers *peers, const struct hello *greeting, const struct member *address,
                   bool is_dialler);
/* REQUIRES: the sender of the greeting has proved that it has the secret. */
void claims_record_rival(struct peers *peers, const struct hello *greeting);
/* Replaces the address in peer->member by the one that is dialled next. */
void claims_choose_address(const struct peers *peers, struct peer *peer);
/* Continues with the next known address of the peer, because a dial has failed. */
void claims_note_failed_dial(struct peers *peers, struct peer *peer);

/* ---- functions of seeds.c ---- */

static inline bool peer_is_seed(const struct peer *peer)
{
    return peer->member.node >= PEERS_FIRST_SEED;
}
bool seeds_are_needed(const struct peers *peers);
/* If this node has no cluster, renews the links to the peer when their handshake is too old. */
void seeds_expire_links(struct peers *peers, struct peer *peer);
/* Records the end of a dial, if the peer is a seed. link NULL: no connection was begun. */
void seeds_record_dial(const struct peers *peers, struct peer *peer, const struct link *link);
/* REQUIRES for all three: the other node has proved that it has the secret. */
void seeds_record_member(struct peers *peers, const struct hello *greeting,
                         const struct peers_view *view);
void seeds_record_answer(struct peers *peers, struct peer *seed, const struct hello *challenge,
                         struct peers_view view);
void seeds_record_new_node(struct peers *peers, const struct hello *greeting,
                           const struct member *address);

/* ---- functions of views.c ---- */

/* If a received view is newer than the local one, stores it until the end of the tick. Returns true
 * if the view is newer and the sender is one of its members. */
bool peers_store_view(struct peers *peers, const struct hello *sender,
                      const struct peers_view *view);
void peers_drop_views(struct peers *peers);  /* removes what all received views have added */
void peers_apply_views(struct peers *peers); /* adds the members that the received views name */

/* ---- functions of channel.c ---- */

bool peers_is_log_message_due(const struct peers *peers, uint64_t *logged_us);
bool link_is_routine_refusal(const struct link *link);
bool link_is_refusal_of_waiting_node(const struct link *link);
void peers_schedule_dial(struct peers *peers, const struct peer *peer, struct channel *channel);
/* Dials all channels of the peer without waiting for the delay. */
void peers_dial_now(struct peers *peers, struct peer *peer);
/* Makes a link whose handshake is complete the link of its channel, and closes the previous one. */
void peers_activate_link(struct peers *peers, struct peer *peer, struct link *link);
/* Frees the channel's link, which has failed, and schedules the next dial. */
void peers_close_link(struct peers *peers, struct peer *peer, enum peers_channel channel);

/* ---- functions of watch.c ---- */

/* Records that the link has received bytes, or has just been established. */
void watch_note_input(const struct peers *peers, struct peer *peer, struct link *link);
/* Records that a link of the channel, which was up, has been closed. */
void watch_note_closed_link(const struct peers *peers, struct peer *peer, enum peers_channel at,
                            bool has_failed);
/* Ends the links that are silent, and sends no-op frames. To be called once per tick. */
void watch_peer(struct peers *peers, struct peer *peer);

/* ---- functions of handshake.c ---- */

/* Continues the handshake with the bytes that were received. */
void handshake_continue(struct peers *peers, struct link *link);
/* Like hello_check, but welcomes a node of a related cluster, so that it can prove the secret. */
enum hello_verdict handshake_check_before_proof(const struct peers *peers,
                                                const struct hello *hello);
/* Returns the acceptor's verdict about a dialler whose proof was valid. */
enum hello_verdict handshake_check_dialler(struct peers *peers, const struct hello *hello,
                                           const struct peers_view *view);
/* hello_check_member, which also records a newer epoch. */
enum hello_verdict handshake_check_member(struct peers *peers, const struct hello *hello);
/* Stores the view that the dialler received from the acceptor together with this verdict. */
void handshake_store_view(struct peers *peers, const struct hello *challenge,
                          enum hello_verdict verdict, const struct peers_view *view);

/* ---- functions of send.c ---- */

/* Returns the link of the channel if it is up, or NULL. */
static inline struct link *peer_active_link(const struct peer *peer, enum peers_channel channel)
{
    struct link *link = peer->channels[channel].link;
    return link_is_up(link) ? link : NULL;
}
/* Returns whether a frame of this size fits the queue. An empty queue accepts any frame. */
bool link_has_room(struct link *link, size_t frame_size, size_t queue_max);
/* Returns whether entries were refused before and would be accepted now. */
bool peer_has_append_room(struct peer *peer);
/* Frees the large entry that peers_next_input has returned. */
void peers_release_large_entry(struct peers *peers);
/* Returns whether the next peers_flush sends a part of a large entry. */
bool peer_has_part_to_send(struct peer *peer);

/* ---- functions of call.c ---- */

enum input_result {
    INPUT_READY,   /* the frame is an input for the caller of peers_next_input */
    INPUT_NONE,    /* the frame was processed here, or ignored */
    INPUT_INVALID, /* a protocol violation */
};
/* Receives a request or an answer. While the node is busy, a request is postponed, and
 * peer_next_postponed_request returns it later. */
enum input_result peer_receive_call(struct peer *peer, struct link *link, const struct frame *frame,
                                    struct peers_input *out);
bool peer_next_postponed_request(struct peer *peer, struct link *link, struct peers_input *out);
bool peer_can_deliver_postponed_request(const struct peer *peer);
/* Returns whether the link has only answers to send that wait for its next frame, or for the next
 * heartbeat. */
bool peer_holds_answers(const struct peer *peer, struct link *link);
enum input_result peer_receive_stream(struct peer *peer, struct link *link,
                                      const struct frame *frame, struct peers_input *out);
struct rpc_wire peers_rpc_wire(struct peers *peers);
/* Resets requests or streams after the channel's link was lost. */
void peer_reset_calls(struct peer *peer, enum peers_channel channel);
