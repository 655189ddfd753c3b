/* The subcommands of CLUSTER that describe shards, members and links. Their context is the struct
 * cluster_state. */
#pragma once

#include "commands/core/call.h"

void cluster_reply_failure_reports(struct call *c);
void cluster_reply_info(struct call *c);
void cluster_reply_links(struct call *c);
void cluster_reply_myid(struct call *c);
void cluster_reply_myshardid(struct call *c);
void cluster_reply_nodes(struct call *c);
void cluster_reply_replicas(struct call *c);
void cluster_reply_shards(struct call *c);
void cluster_reply_slots(struct call *c);
