/* The directory: what this node knows about all shards and nodes, also about shards that it does
 * not have. Each node sends every other node a *report*, with an announcement for each shard that
 * it leads (raft/group/remote.h). base/net/PEER.md has the encoding.
 *
 * A complete report is sent on each new link, after each change of a leadership, and every second.
 * In between, the shards that have applied entries are announced every DIRECTORY_CHANGES_US, or at
 * once if their members have changed. While the directory is off, a node sends its slot table after
 * a split. Whether it is on or off, a leader sends its summary (exec/remote.h) to members that lag,
 * if there are several shards. */
#pragma once

#include "base/codec/split_rows.h"
#include "raft/rpc/rpc.h"

enum { DIRECTORY_CHANGES_US = 100 * 1000, DIRECTORY_ZONE_MAX = 255 };

struct placement_options;

struct node_report {
    bool holds_shards, is_sick;
    uint64_t capacity, room; /* as in struct planner_node */
    char zone[DIRECTORY_ZONE_MAX + 1];
};

struct shard_directory;

struct shard_directory *shard_directory_new(const struct placement_options *options); /* borrows */
void shard_directory_free(struct shard_directory *directory);

/* The directory is on after this call, or after the first report of another node. */
void shard_directory_turn_on(struct shard_directory *directory);
bool shard_directory_is_on(const struct shard_directory *directory);
/* Increases when a shard has announced other members, or another leader has announced it. */
uint64_t shard_directory_members_version(const struct shard_directory *directory);
/* Sends the reports that are due. Call it in each turn, after archive_observe. */
void shard_directory_send(struct shard_directory *directory);

/* The node may be this one. Returns false if it has sent no report to this process. */
MUST_USE bool shard_directory_find_node(const struct shard_directory *directory, uint64_t node,
                                        struct node_report *out);
/* What is left to do of the last split of a shard, at its leader. */
enum split_work { SPLIT_WORK_NONE, SPLIT_WORK_CLONES, SPLIT_WORK_SWEEP };
enum split_work shard_directory_split_work(const struct shard_directory *directory, uint32_t shard);
/* Returns the largest table that another node has sent. It may have no shards. */
const struct slot_table *shard_directory_table(const struct shard_directory *directory);
