/* The members of a Raft group, as encoded in MEMBERS entries, flushed indexes and the M row. Each
 * member has an id and a role for Raft, an address and a store id. Every node therefore learns from
 * the log alone which addresses to connect to and which store ids to accept.
 *
 *   members := version:u8=1 count:u8 member{count}
 *   member  := node:le64 role:u8 store_id:le64 port:le16 peer_port:le16 size:u8 host{size}
 *   role    := 0 learner | 1 voter
 *
 * Example, one voter of id 1 at a host "a", port 6379, peer port 16379, store id 2:
 *   01 01  01 00 00 00 00 00 00 00  01  02 00 00 00 00 00 00 00  eb 18  fb 3f  01 61
 *
 * An empty encoding means one voter with id 1. */
#pragma once

#include "base/util/assert.h"
#include "base/util/buf.h"

enum {
    MEMBERS_MAX = 64,
    MEMBERS_HOST_MAX = 255, /* bytes of a name or a numeric address, without terminator */
    MEMBERS_SIZE_MAX =
        2 + MEMBERS_MAX * (22 + MEMBERS_HOST_MAX), /* the largest size that members_append writes */
};

struct member {
    uint64_t node; /* not 0 */
    bool is_voter;
    /* The store id of the node's data directory. 0: unknown, because the node was never in a
     * cluster. */
    uint64_t store_id;
    uint16_t port; /* for clients; 0: unknown */
    uint16_t peer_port;
    char host[MEMBERS_HOST_MAX + 1]; /* "": unknown */
};

struct members {
    uint32_t count;
    struct member at[MEMBERS_MAX];
};

void members_append(struct buf *out, const struct members *members);

/* Returns false if the bytes are invalid: for example too many members, a node that is listed
 * twice, or bytes after the last member. Does not write the unused elements of `at`. */
MUST_USE bool members_decode(struct bytes bytes, struct members *out);

/* Returns whether any member is a voter. A group without voters cannot have a leader. */
bool members_have_voter(const struct members *members);

/* Returns whether the hosts and both ports are equal. */
bool member_has_same_address(const struct member *a, const struct member *b);
/* Returns `member` with the host and both ports of `address`. */
struct member member_with_address(const struct member *member, const struct member *address);

/* Returns the member with this node id, or NULL. */
const struct member *members_find(const struct members *members, uint64_t node);
