/* Grows a cluster to many nodes and shards, and measures it for conf/guide/growing.md. The run has
 * no seed, and prints its figures as comments of TAP.
 *
 *   1. Four nodes, one in each zone, get keys and RAFT GROW. They split until they have all shards.
 *   2. The other nodes join, and receive their replicas.
 *   3. The messages of the idle nodes are counted.
 *   4. All nodes of a zone end at once, which shows their memory. The others replace them.
 *
 * After 2 and 4, each shard must have three running voters in three zones, and each key must have
 * its last value at several nodes. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* The nodes must fill four equal zones. Each node needs at least four shards. */
bool large_is_valid(uint64_t nodes, uint64_t shards);
void large_run(int nodes, uint32_t shards); /* exits if a check fails */
