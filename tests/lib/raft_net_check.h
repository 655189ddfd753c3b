/* The checks of raft_net, which abort the process on a violation. Their state is in struct
 * raft_net. */
#pragma once

#include "raft_net.h"

void raft_net_check_begin(struct raft_net *net);
void raft_net_check(struct raft_net *net, uint32_t n); /* call after each event on node n */
/* Call for each entry that a log receives. */
void raft_net_check_entry(struct raft_net *net, uint32_t n, raft_index index);
void raft_net_check_commit(struct raft_net *net, uint32_t n, const struct raft_ready *ready);
void raft_net_check_message(struct raft_net *net, uint32_t n, const struct raft_message *message);
void raft_net_check_read(struct raft_net *net, uint32_t n, raft_index must_see);
/* If any one node failed now and the others restarted, they could elect a leader, provided that
 * they are a quorum of each of their configurations. REQUIRES: no node has lost acknowledged
 * entries. */
void raft_net_check_elections(struct raft_net *net);
