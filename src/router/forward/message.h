/* The messages between the origin of forwarded requests and the leader that executes them. origin.h
 * explains the protocol, and base/net/PEER.md the encoding. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"
#include "router/forward/report.h"

/* Each kind has only some of the fields of struct forward_message. */
enum forward_kind {
    /* From the origin. */
    FORWARD_ENTER = 1,    /* shard, epoch, term, incarnation */
    FORWARD_REQUEST = 2,  /* shard, epoch, client, number, confirmed, payload */
    FORWARD_FORGET = 3,   /* client */
    FORWARD_UNBLOCK = 4,  /* shard, epoch, client, number, flags */
    FORWARD_CONFIRM = 5,  /* shard, epoch, client, confirmed */
    FORWARD_READS = 11,   /* shard, payload: a sample (read_sample.h) */
    FORWARD_UNWATCH = 16, /* shard, epoch, client */
    FORWARD_OPEN =
        14, /* shard, epoch, number, payload: struct open_requests (base/codec/receipts.h) */
    /* From the leader. */
    FORWARD_WELCOME = 6,   /* shard, epoch, number: the shards that the origin must know */
    FORWARD_ANSWER = 7,    /* shard, epoch, number, flags, database, term, index, report, payload */
    FORWARD_PROBE = 8,     /* shard, epoch, client, number */
    FORWARD_BLOCKED = 10,  /* shard, epoch, number, payload */
    FORWARD_RECEIPTS = 15, /* shard, epoch, payload */
    /* A part of a large message; see transport.h. */
    FORWARD_PART = 9, /* number, flags, payload */
    /* From both sides: the causal time of the sender; see transport.h. */
    FORWARD_TIME = 12, /* number */
    FORWARD_TXN = 13,  /* payload; only in the batches of exec/txn/wire.h */
    FORWARD_KINDS = 17,
};

struct forward_message {
    enum forward_kind kind;
    uint32_t shard;
    uint64_t epoch;
    uint64_t term;
    uint64_t incarnation; /* random number of the origin's process */
    uint64_t client;      /* id of the client at its origin */
    uint64_t number;      /* number of the request */
    /* The origin has the results of all requests of the client with smaller numbers than this. */
    uint64_t confirmed;
    uint64_t index;
    uint32_t database;
    uint8_t flags; /* depends on the kind */
    struct forward_report report;
    struct bytes payload;
};

enum {
    FORWARD_ANSWER_FAILED = 1, /* ANSWER: the reply is an error */
    FORWARD_UNBLOCK_ERROR = 1, /* UNBLOCK: the request gets an error, not the reply of a timeout */
    FORWARD_PART_LAST = 1,     /* PART: the message is complete */
    FORWARD_MESSAGE_MAX = 1 << 30, /* maximum bytes of a payload */
    /* Maximum bytes of an encoded message without its payload and the commands of its report. */
    FORWARD_HEAD_MAX = 96 + REPORT_HEAD_MAX,
};

void forward_message_encode(struct buf *out, const struct forward_message *message);

/* Removes the first message from *rest. The payload points into these bytes. Returns false if they
 * do not begin with a valid message. REQUIRES: rest->size > 0. */
MUST_USE bool forward_message_decode(struct bytes *rest, struct forward_message *out);
