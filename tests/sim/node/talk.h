/* A connection of a simulated client that sends some commands and then reads their replies. */
#pragma once

#include "base/util/buf.h"
#include "base/util/prng.h"

struct cluster;

struct talk {
    struct session *client; /* NULL: not connected */
    int origin;             /* position of the node */
    struct buf unsent, received;
    size_t taken; /* size of the reply that talk_next_reply has returned last */
};

/* Connects to a random node, and in half of the cases to the leader of this shard. Returns false if
 * the node is not running. */
bool talk_connect(struct talk *talk, struct cluster *cluster, struct prng *prng, uint32_t shard);
bool talk_connect_to(struct talk *talk, struct cluster *cluster, int origin); /* to this node */
void talk_hang_up(struct talk *talk); /* no effect without a connection */

/* Passes `unsent` to the node if it accepts input now. */
void talk_send(struct talk *talk);
/* Returns the next reply or push message, which is valid until the next call. False: none. */
bool talk_next_reply(struct talk *talk, struct bytes *reply);

/* Reads the number in an integer, a bulk string, or an array with one of these. Nil is 0. Returns
 * false for errors, and for an EXEC that WATCH has prevented. */
bool talk_parse_number(struct bytes reply, uint64_t *number);
