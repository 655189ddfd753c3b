/* The messages of the handshake between two nodes: encoding, checks, and the proof that a node has
 * the cluster's secret. Pure functions. raft/peers/handshake.c has the sequence of messages,
 * src/base/net/PEER.md the grammar. */
#pragma once

#include "base/codec/hmac.h"
#include "base/util/buf.h"
#include "raft/peers/peers.h"

enum {
    /* The format of all that nodes send to each other (UPGRADES.md). A greeting begins with the
       same fields in each protocol, so that a refusal can name the node and both numbers. */
    HELLO_PROTOCOL = 30,
    HELLO_NONCE_SIZE = 32,
    HELLO_SIZE = 112,
    HELLO_VIEW_SIZE_MAX = 16 + MEMBERS_SIZE_MAX,
    HELLO_ADDRESS_SIZE_MAX = 5 + MEMBERS_HOST_MAX,
};

/* A greeting: the payload of HELLO (from the dialler) and of CHALLENGE (from the acceptor). The
 * fields from_* describe its sender, the fields to_* its receiver. */
struct hello {
    uint16_t protocol;
    uint8_t channel;  /* enum peers_channel */
    bool has_leader;  /* The cluster of the sender can serve clients. */
    bool is_applying; /* see peers_set_applying */
    struct version_range versions;
    uint64_t cluster_id;
    uint64_t from_node, from_store;
    uint64_t to_node, to_store; /* 0: unknown */
    uint64_t incarnation;       /* random number of the sender's process */
    uint64_t dial;              /* number of this dial on the dialler; the challenge repeats it */
    uint8_t nonce[HELLO_NONCE_SIZE];
    uint64_t epoch; /* see peers_options */
};

void hello_append(struct buf *out, const struct hello *hello);
MUST_USE bool hello_decode(struct bytes in, struct hello *out);
/* Returns whether the bytes begin like a greeting of another protocol, whose other fields may have
 * another layout. */
bool hello_has_other_protocol(struct bytes in);

/* The result of a handshake. The numbers are part of the format (REFUSE, VERDICT). */
enum hello_verdict {
    HELLO_WELCOME = 0,
    HELLO_INVALID = 1, /* not a valid handshake message */
    HELLO_PROTOCOL_DIFFERS = 2,
    HELLO_CLUSTER_DIFFERS = 3,
    HELLO_WRONG_NODE = 4,    /* to_node is not the receiver */
    HELLO_WRONG_STORE = 5,   /* to_store is not the receiver's: a data directory was replaced */
    HELLO_NOT_A_MEMBER = 6,  /* from_node is not a member */
    HELLO_STORE_DIFFERS = 7, /* from_store is not the member's: its data directory was replaced */
    HELLO_DIAL_REQUEST = 8,  /* no link: the receiver of this dial request now dials */
    HELLO_STALE = 9,         /* a newer link of this channel exists */
    HELLO_SECRET_DIFFERS = 10,
    /* The dialler must dial again. Before the proof, the acceptor did not know the membership or
     * the current store id of the dialler. */
    HELLO_RETRY = 11,
    HELLO_RUNS_TWICE = 12,   /* another process with the same store id has a link, and responds */
    HELLO_MODE_DIFFERS = 13, /* only one of the nodes has a volatile log */
    HELLO_EPOCH_DIFFERS = 14,
    HELLO_INTRODUCED = 15, /* no link: the acceptor was dialled as a seed */
    HELLO_SAME_NODE = 16,
    HELLO_NUMBER_IN_USE = 17,  /* another node at the address of a seed has the dialler's number */
    HELLO_AWAITS_CLUSTER = 18, /* neither node has a cluster, but one of them has met one */
    HELLO_VERDICTS,
};

const char *hello_verdict_text(enum hello_verdict verdict);

/* The identity of this node. */
struct hello_self {
    uint64_t cluster_id; /* 0: this node belongs to no cluster yet */
    uint64_t node;
    uint64_t store_id;
    bool refuses_formation; /* see peers_options */
    struct version_range versions;
    uint64_t epoch;
};

/* Checks a greeting before the proof is received: versions, cluster and to_node. */
MUST_USE enum hello_verdict hello_check(const struct hello *hello, const struct hello_self *self);

/* Appends why hello_check has returned HELLO_PROTOCOL_DIFFERS, with the numbers of both nodes. */
void hello_explain_versions(struct buf *out, const struct hello *hello,
                            const struct hello_self *self);

/* Checks a greeting after the proof was verified. Repeats the checks of hello_check, and also
 * checks the membership, both store ids and the epoch. `member` is the member record of the other
 * node; NULL if it is not a member. */
MUST_USE enum hello_verdict hello_check_member(const struct hello *hello,
                                               const struct hello_self *self,
                                               const struct peers_member *member);

/* Returns whether view `a` comes from a newer log than view `b`. Voters compare the logs of
 * candidates in the same way (thesis 3.6.1). */
static inline bool view_is_newer(const struct peers_view *a, const struct peers_view *b)
{
    return a->last_term != b->last_term ? a->last_term > b->last_term
                                        : a->last_index > b->last_index;
}

/* These functions encode and decode the host and the two ports of a member. hello_take_address
 * removes the address from the beginning of *in, and sets the other fields of *out to 0. */
void hello_append_address(struct buf *out, const struct member *address);
MUST_USE bool hello_take_address(struct bytes *in, struct member *out);

void hello_append_view(struct buf *out, const struct peers_view *view);
/* Decodes a view. out->members then points to *members. */
MUST_USE bool hello_decode_view(struct bytes in, struct peers_view *out, struct members *members);

/* The data that a proof covers. The proof of a node is the HMAC-SHA256 of these fields, with the
 * secret as the key. It covers both greetings with their nonces, so it cannot be replayed on
 * another connection. It also covers is_dialler, so an acceptor cannot return the dialler's own
 * proof. */
struct hello_proof {
    bool is_dialler;               /* true: the dialler made the proof; false: the acceptor */
    struct bytes hello, challenge; /* both greetings as they were sent */
    struct bytes session;          /* a value exported from the TLS session; empty without TLS */
    struct bytes content;          /* the payload of the frame, up to the proof */
};
void hello_make_proof(struct bytes secret, const struct hello_proof *proof, uint8_t out[HMAC_SIZE]);
