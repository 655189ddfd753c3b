/* Published messages for the replicas of Redis. The stream of such a replica is a function of the
 * log (ops/export/feed.h), so it can only have the messages that are in the log. While the cluster
 * has a replica, each node therefore passes the messages of its clients to the leader of shard 0,
 * which proposes those of one turn as an entry with only a C row.
 *
 * No reply waits for this entry. Like any subscriber, a replica gets a message at most once: the
 * message is dropped if shard 0 has no leader, if writes are refused, or at the limit below. */
#pragma once

#include "base/codec/change_writer.h"

struct exec;

/* Bytes of messages that wait for their entry. A single message may be as large as entry-max. */
enum { LOGGED_MESSAGES_SIZE_MAX = 16 << 20 };

/* All zero: no messages are logged. */
struct logged_messages {
    uint64_t until_us; /* Unix time */
    struct change_writer waiting;
};

/* To be called on every node with the same Unix time, until which messages are logged. */
void logged_messages_set_end(struct exec *exec, uint64_t until_us);
bool logged_messages_are_wanted(const struct exec *exec);

/* Returns the id of the node that leads shard 0; 0: it is unknown. */
uint64_t logged_messages_find_leader(const struct exec *exec);

/* Copies the message. Does nothing unless this node leads shard 0. */
void logged_messages_add(struct exec *exec, bool is_shard_channel, struct bytes channel,
                         struct bytes text);

/* Proposes the waiting messages if shard 0 can take an entry. To be called in each turn. */
void logged_messages_propose(struct exec *exec);
