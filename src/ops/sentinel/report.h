/* The message between the nodes that have a sentinel-port. base/net/PEER.md has its format. */
#pragma once

#include "base/codec/members.h"

/* Where clients reach a node. */
struct sentinel_address {
    char host[MEMBERS_HOST_MAX + 1];
    uint16_t data_port, sentinel_port;
};

/* The state of one node, which it sends to the others after each change. */
struct sentinel_report {
    uint64_t epoch; /* number of the newest choice; 0: there was none */
    uint64_t named; /* the node of this choice */
    bool can_serve;
    bool confirms_named; /* The sender has contact to the named node, which can serve. */
    struct sentinel_address address;
};

void sentinel_report_append(struct buf *out, const struct sentinel_report *report);

/* Returns false if the bytes are invalid. */
MUST_USE bool sentinel_report_decode(struct bytes bytes, struct sentinel_report *out);
