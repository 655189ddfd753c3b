/* Aims faults at the steps of transactions over several shards. It draws a step, waits until a
 * leader takes this step, and then lets that leader or the leader of another shard fail. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct cluster;

enum { AIMER_SHARDS_MAX = 3 };

struct aimer {
    bool is_drawn;
    uint64_t next_at_us; /* no fault before this time */
    /* The step: a leader proposes or applies an entry that puts or deletes a row of this kind. */
    uint8_t row_kind; /* 0: the leader gets a lock */
    bool is_delete, is_applied;
    uint64_t seen[AIMER_SHARDS_MAX]; /* the log index or the number of locks in the last step */
};

void aimer_init(struct aimer *aimer);
void aimer_step(struct aimer *aimer, struct cluster *cluster);
