/* Runs of a simulated cluster (node/cluster.h) that meets data from the past or from outside. Each
 * has its own option of sim_node, so that it does not change the course of other seeds. The file of
 * each scenario begins with its checks. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

void copies_run(uint64_t seed, bool is_traced);  /* older copies of data directories */
void outages_run(uint64_t seed, bool is_traced); /* power cuts of all nodes without syncs */
void backups_run(uint64_t seed, bool is_traced); /* the archive, backups and restores */
void import_run(uint64_t seed, bool is_traced);  /* REPLICAOF */
void cache_run(uint64_t seed, bool is_traced);   /* memory-only, with restarts of a majority */
