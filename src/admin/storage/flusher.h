/* Saves all changes for SAVE, BGSAVE, BGREWRITEAOF and RAFT SNAPSHOT. Quoin writes no RDB files. A
 * save flushes the applied rows to LevelDB and raises the marks, so that compaction shortens the
 * log. The node starts these flushes in its turns (saver_needs_flush). */
#pragma once

#include "admin/cluster/cluster_state.h"

struct saver {
    const struct cluster_state *cluster;
    uint64_t *marks_wanted;  /* for each shard, the index that its mark must reach; 0: none */
    uint64_t ended_count;    /* number of the last save that has ended */
    const char *ended_error; /* its error reply; NULL: it has succeeded */
    bool is_requested;       /* saver_request waits for the end of the active save */
    bool saves_again;        /* another save follows the active one */
};

void saver_init(struct saver *saver, const struct cluster_state *cluster); /* borrows cluster */
void saver_fini(struct saver *saver);

/* Begin to save the changes that are applied now. They do not block. */
void saver_save_shard(struct saver *saver, uint32_t shard);
void saver_save_all(struct saver *saver);

/* Like saver_save_all, but if a save is active, another one follows it. Otherwise new changes would
 * delay the clients that wait for the active one. The changes are saved, or the save has failed,
 * when ended_count reaches the result. */
uint64_t saver_request(struct saver *saver);

/* Ends a save that is complete or has failed, and begins the next one. Call it once in each turn,
 * after saver_needs_flush. Returns true if a save has begun, whose flush the next turn starts. */
bool saver_update(struct saver *saver);

/* Returns whether a save waits for a flush of the shard. Call it in each turn for each shard: it
 * also notices that the save of the shard is complete. */
bool saver_needs_flush(struct saver *saver, uint32_t shard);

bool saver_is_active(const struct saver *saver);

/* Returns the text of an error reply that explains why changes cannot be saved now, or NULL. */
const char *saver_error(const struct saver *saver);

/* Returns the wall-clock time in seconds up to which all changes are in LevelDB. */
uint64_t saver_saved_until_s(const struct saver *saver);
