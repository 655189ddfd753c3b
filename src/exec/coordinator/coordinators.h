/* The coordinators of this node: they run the requests over several shards (L13). README.md
 * explains them. This header has what belongs to the whole node, and attempts.h what belongs to one
 * request. */
#pragma once

#include "base/util/histogram.h"
#include "exec/participant/participants.h"

struct coordinators;

/* Calls txn_wire_set_coordinators, and borrows the wire. */
struct coordinators *coordinators_new(struct exec *exec, struct txn_wire *wire);
void coordinators_free(struct coordinators *coordinators); /* REQUIRES: no task is left */

/* Returns the functions for participants_new. */
struct participants_coordinators coordinators_for_participants(struct coordinators *coordinators);

/* Ends the attempts whose leaders have changed, and continues those whose delay is over. To be
 * called in each turn, before messages are delivered. O(1) without transactions. */
void coordinators_begin_turn(struct coordinators *coordinators);

/* Like chains_end_due, for the transactions. coordinators_begin_turn does this with the present
 * time. */
void coordinators_end_chains(struct coordinators *coordinators, uint64_t until_us);

/* To be called after tasks were aborted. Ends their attempts. */
void coordinators_end_aborted_attempts(struct coordinators *coordinators);

/* To be called after a split. Ends all attempts, and wakes the blocked transactions, because they
 * have chosen their shards by the old map. */
void coordinators_repeat_attempts(struct coordinators *coordinators);

/* Returns whether a transaction waits for a time, so that the loop may sleep only briefly. */
bool coordinators_have_delays(const struct coordinators *coordinators);

/* Returns whether an attempt has sent PREPARE, and is not decided yet. */
bool coordinators_are_voting(const struct coordinators *coordinators);

/* A script that has needed several shards begins as a transaction in its next calls. `name` is the
 * first argument of EVAL, EVALSHA or FCALL. A wrong result only costs time. */
bool coordinators_know_script(const struct coordinators *coordinators, struct bytes name);
void coordinators_note_script(struct coordinators *coordinators, struct bytes name,
                              bool needs_several_shards);

struct txn_counters {
    uint64_t committed; /* transactions with a decision entry */
    uint64_t read_only; /* transactions that have needed no entry */
    uint64_t aborted;   /* attempts that have ended without effect, for any reason */
    uint64_t conflicts; /* those of them that an older transaction has ended (wait-die) */
    /* Microseconds from the first attempt until the decision is proposed or the reads are
     * confirmed. */
    struct histogram durations;
};

const struct txn_counters *coordinators_counters(const struct coordinators *coordinators);
void coordinators_reset_counters(struct coordinators *coordinators);
