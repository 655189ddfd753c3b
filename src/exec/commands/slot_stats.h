/* CLUSTER SLOT-STATS. */
#pragma once

struct call;

/* Implements CLUSTER SLOT-STATS, for the slots of the shards that this node leads. In the command
 * table, it must have the same flags as SCAN. */
void slot_stats_reply(struct call *c);
