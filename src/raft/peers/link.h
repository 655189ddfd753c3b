/* A link is one connection between two nodes. This module reads and writes its frames.
 * raft/peers/handshake.c identifies the other node, raft/peers/receive.c interprets the frames.
 *
 *   dialled:  CONNECTING -> SECURING -> GREETING -> PROVING -> UP
 *   accepted:               SECURING -> GREETING -> PROVING -> UP
 *                           (with TLS)  ends with   ends with
 *                                       HELLO and   PROOF and
 *                                       CHALLENGE   VERDICT
 *
 * link_fail ends the link in any state: afterwards no bytes are read or written. peers_tick frees
 * the link later, because other events of the same poll may still refer to it.
 *
 * The loop shares control links with the keepalive thread (raft/peers/keepalive.h). The mutex
 * guards `conn`, `out` and the fields that describe `out`. Only the loop writes `state` and
 * `reason`, and it holds the mutex while it does. Only the loop uses the other fields. */
#pragma once

#include <pthread.h>

#include "base/codec/frame.h"
#include "base/net/conn.h"
#include "base/net/tls.h"
#include "base/util/buf.h"
#include "raft/peers/entry_parts.h"
#include "raft/peers/peers.h"

enum frame_kind {
    FRAME_HELLO = 1,
    FRAME_CHALLENGE = 2,
    FRAME_PROOF = 3,
    FRAME_VERDICT = 4,
    FRAME_REFUSE = 5,
    FRAME_HEARTBEATS = 6,
    FRAME_HEARTBEAT_ANSWERS = 7,
    FRAME_MESSAGE = 8,
    FRAME_KEEPALIVE = 9,
    FRAME_KEEPALIVE_ANSWER = 10,
    FRAME_APPEND = 11,
    FRAME_REQUEST = 12,
    FRAME_ANSWER = 13,
    FRAME_STREAM_OPEN = 14,
    FRAME_STREAM_CHUNK = 15,
    FRAME_STREAM_END = 16,
    FRAME_STREAM_STOP = 17,
    FRAME_STREAM_CREDIT = 18,
    FRAME_APPEND_LARGE = 19,
    FRAME_ENTRY_PART = 20,
    FRAME_NOTICE = 21,
    FRAME_NOOP = 24,
};

enum link_state {
    LINK_CONNECTING,
    LINK_SECURING,
    LINK_GREETING,
    LINK_PROVING,
    LINK_UP,
};

enum link_reason {
    LINK_OK = 0,
    LINK_ENDED,       /* the other node closed the connection */
    LINK_BROKEN,      /* the kernel reported an error */
    LINK_UNREACHABLE, /* Connecting failed. `detail` has the reason. */
    LINK_TIMED_OUT,   /* the handshake took too long */
    LINK_SILENT,      /* nothing was received on any channel for too long */
    LINK_DEAD,        /* nothing was received for too long, although other channels work */
    LINK_SUPERSEDED,  /* a newer link replaced it */
    LINK_DROPPED,     /* The member was removed or changed, or this node stops. */
    LINK_BAD_FRAME,   /* The checksum, size, kind or version of a frame was wrong. */
    LINK_BAD_CONTENT, /* The payload of a frame violated the format in src/base/net/PEER.md. */
    /* The peer exceeded a limit that a correct peer never exceeds. `detail` has the limit. */
    LINK_LIMIT_EXCEEDED,
    LINK_TLS,             /* TLS reported an error. `detail` has the reason. */
    LINK_REFUSED,         /* this node refused the handshake; see verdict */
    LINK_REFUSED_BY_PEER, /* the other node refused the handshake; see verdict */
};

enum { LINK_DETAIL_SIZE = 112 };

/* The newest entries of a group that were queued. */
struct queued_entries {
    uint64_t end;      /* number of bytes of the link up to their end */
    bool is_large;     /* one of them was sent in parts */
    uint64_t until_us; /* the other node may need until then to read and check a large entry */
};

struct link {
    struct conn conn;
    struct loop *loop; /* NULL: the link has no socket */
    /* The mutex of the keepalive thread for control links; NULL for others. */
    pthread_mutex_t *mutex;
    enum link_state state;
    enum link_reason reason;
    char detail[LINK_DETAIL_SIZE];
    char remote_address[NET_ADDRESS_TEXT_SIZE]; /* accepted links only */
    uint8_t verdict;        /* enum hello_verdict, for LINK_REFUSED and LINK_REFUSED_BY_PEER */
    bool uses_other_secret; /* the dialler has proved peers_options.other_secret */
    bool is_dialler;
    bool is_application; /* The dialler asks for a place in the cluster. */
    enum peers_channel channel;
    uint64_t node;                 /* 0: unknown until the HELLO */
    uint64_t incarnation, dial;    /* the dialler's process and dial number, from the HELLO */
    uint64_t serial;               /* number of the link on this node; set when it is up */
    uint64_t cluster_id, store_id; /* the ids of the other node, from its greeting */
    struct version_range versions; /* of the other node, from its greeting */
    uint64_t deadline_us;          /* when the handshake times out; 0: not set yet */
    uint64_t up_us;
    struct buf greetings; /* HELLO and CHALLENGE as they were sent, for the proofs */

    struct buf in;
    size_t in_processed; /* bytes of `in` that were processed */
    uint64_t in_number;  /* number of the next frame */
    /* The read error or end of the connection. The link fails only after the frames before it were
     * processed, because the last one may be a REFUSE with the reason. */
    enum link_reason read_end;
    bool has_contact; /* bytes were received since the last tick */
    bool has_more;    /* the last read stopped at its limit, so more bytes may be available */
    uint64_t received_bytes;
    /* Ticks since the last received byte in which other channels have worked
     * (raft/peers/watch.c). */
    uint32_t silent_ticks;

    struct buf out;
    size_t out_sent;     /* bytes of `out` that were sent */
    uint64_t out_number; /* number of the next frame */
    size_t frame_at;     /* position in `out` of the frame that link_begin_frame has started */
    uint64_t sent_bytes;
    uint64_t delivered_bytes; /* the other machine had received so many at the last check */
    uint64_t
        counted_bytes; /* the part of them that peers_count_delivered_entry_bytes has counted */
    struct entry_parts_out parts_out;
    struct entry_parts_in parts_in;
    struct queued_entries *queued_entries; /* of each group; NULL: there were none */
    uint64_t moved_bytes; /* bytes that were sent and received until the last link_shrink_buffers */
};

/* Creates a link that owns fd (-1: no socket) and registers it with the loop. If the registration
 * fails, closes fd and returns NULL with errno. */
MUST_USE struct link *link_new(struct loop *loop, int fd, int kind, enum link_state state);
void link_free(struct link *link); /* NULL is legal */

static inline bool link_is_up(const struct link *link)
{
    return link != NULL && link->state == LINK_UP && link->reason == LINK_OK;
}

/* Ends the link. Only the first reason is kept. detail is truncated; NULL: none. */
void link_fail(struct link *link, enum link_reason reason, const char *detail);
void link_append_reason(const struct link *link, struct buf *out);

/* Lock and unlock `out` and `conn`. The lock is recursive. The functions have no effect on links
 * that the keepalive thread does not use. */
void link_lock(struct link *link);
void link_unlock(struct link *link);

/* Reads available bytes, about `bound` at most. */
void link_read(struct link *link, size_t bound);
/* Writes queued bytes until the socket is full. The loop writes the others when the socket becomes
 * writable. */
void link_write(struct link *link);
/* Writes queued bytes without changing the link's state or events: for the keepalive thread, which
 * holds the lock. */
enum conn_err link_write_some(struct link *link);
/* Appends received bytes without a socket (simulators). */
void link_add_input(struct link *link, struct bytes bytes);
/* Registers the socket for the events that the state of the link needs. */
void link_update_events(struct link *link);

/* Frees large buffers if no bytes were sent or received since the last call. */
void link_shrink_buffers(struct link *link);

size_t link_unsent_bytes(struct link *link); /* bytes that are not sent yet */
/* Returns whether the other machine has received the first `end` bytes of the link. */
bool link_has_delivered(struct link *link, uint64_t end);

/* link_begin_frame starts a frame and locks the link. The caller appends the payload to the
 * returned buffer; link_end_frame completes the frame and unlocks. */
struct buf *link_begin_frame(struct link *link);
void link_end_frame(struct link *link, enum frame_kind kind);

/* Sets *out to the next complete frame. Its payload is valid until the next link_read. Returns
 * false if there is no complete frame, or if the link has failed. */
MUST_USE bool link_next_frame(struct link *link, struct frame *out);
