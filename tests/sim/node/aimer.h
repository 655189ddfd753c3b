/* Aims faults at the steps of transactions over several shards. It draws a step, waits until a
 * leader takes this step, and then lets that leader or the leader of another shard fail.
 *
 * A crash or an election ends most transactions, and leaves little time for others. So a gentle
 * aimer only delays the step or transfers the leadership, and the transaction continues. */
#pragma once

#include "base/util/prng.h"

struct cluster;

enum { AIMER_SHARDS_MAX = 3 };

enum aimer_aim {
    AIMER_LOCK,             /* A leader grants a lock. */
    AIMER_IDLE_PARTICIPANT, /* A participant waits for its next step or for PREPARE. */
    AIMER_ROW,              /* A leader proposes or applies an entry that puts or deletes a row. */
};

struct aimer {
    bool is_drawn, is_gentle;
    uint64_t next_at_us; /* no fault before this time */
    enum aimer_aim aim;
    uint8_t row_kind; /* This field and the next two describe AIMER_ROW. */
    bool is_delete, is_applied;
    uint64_t seen[AIMER_SHARDS_MAX]; /* the log index or the number of locks in the last step */
};

void aimer_init(struct aimer *aimer, struct prng *prng, bool is_gentle);
void aimer_step(struct aimer *aimer, struct cluster *cluster);
