/* Frames divide the byte stream between two nodes. src/raft/peers defines the kinds; the grammar
 * and a worked example are in src/base/net/PEER.md.
 *
 *   frame := sum:le64 size:le32 version:u8 kind:u8 0:le16 payload{size}
 *   sum   := XXH3 of everything after it, seeded with the frame's number on its connection
 *
 * Frames are numbered from 0 in each direction. So the checksum also detects a frame that was lost,
 * repeated or moved within a connection. These functions only encode and decode frames. They do not
 * send or receive them. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    FRAME_VERSION = 1,
    FRAME_HEADER_SIZE = 16,
    FRAME_KINDS_MAX = 32, /* kinds are 0 .. FRAME_KINDS_MAX - 1 */
};

enum frame_err {
    FRAME_OK = 0,
    FRAME_MORE,        /* the frame is incomplete, and valid so far */
    FRAME_BAD_VERSION, /* the frame has another version, or the bytes are not a frame */
    FRAME_BAD_KIND,
    FRAME_TOO_BIG, /* larger than the limit of its kind; detected before memory is allocated */
    FRAME_BAD_SUM,
};

struct frame {
    uint8_t kind;
    size_t size; /* size of the whole frame */
    struct bytes payload;
};

/* The largest payload of each kind; 0: the kind does not exist. */
struct frame_limits {
    uint32_t payload_max[FRAME_KINDS_MAX];
};

/* Reserves a header at the end of out and returns its position `at`. The caller appends the
 * payload, and then calls frame_end, which writes the header. */
MUST_USE size_t frame_begin(struct buf *out);
void frame_end(struct buf *out, size_t at, uint8_t kind, uint64_t number); /* O(payload) */

/* Reads the first frame of `in`, which contains bytes from another node. The payload of *out points
 * into `in`. O(payload) once the frame is complete. */
MUST_USE enum frame_err frame_read(struct bytes in, uint64_t number,
                                   const struct frame_limits *limits, struct frame *out);
