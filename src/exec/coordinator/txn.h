/* The state of the coordinators, which only the files of this folder use. */
#pragma once

#include "base/util/hash_index.h"
#include "exec/coordinator/attempts.h"
#include "exec/coordinator/coordinators.h"
#include "exec/coordinator/steps.h"
#include "exec/task/task.h"
#include "exec/txn/wire.h"

/* The leader of a shard, as this node sees it. */
struct leader_view {
    uint64_t node; /* for txn_wire_send; 0: none is known */
    uint64_t term;
};

/* The participant of an attempt in one shard, as its coordinator sees it. */
struct participant_view {
    uint32_t shard;
    struct leader_view leader; /* set by the first STEP */
    uint64_t term;             /* of the participant; 0 until its first RESULT */
    uint64_t prepared_index;   /* of its P row; 0: none */
    struct lineage_run prepared_run;
    bool is_whole;
    bool needs_step; /* The next round sends a STEP, with `locks` and `commands`. */
    bool is_started; /* A STEP was sent. */
    bool is_awaited; /* A RESULT or a VOTE is missing. */
    bool has_changes;
    bool is_described; /* Its last RESULT had TXN_DESCRIBED. */
    bool wakes;        /* Its last RESULT had TXN_WAKES. */
    bool has_voted;
    struct buf locks, commands;
    struct bytes results; /* of the last round, as far as they are not read yet */
};

/*   TXN_IDLE --txn_begin_attempt--> TXN_EXECUTING --txn_collect_votes--> TXN_VOTING
 *      ^                                 |                                   |
 *      +--------- txn_end_attempt -------+--------- txn_end_attempt, txn_decide */
enum txn_stage { TXN_IDLE, TXN_EXECUTING, TXN_VOTING };

/* Why an attempt has ended without a decision. */
enum txn_end {
    TXN_END_NONE,
    TXN_END_CONFLICT,  /* The next attempt first waits for a lock in `troubled_shard`. */
    TXN_END_NO_LEADER, /* The participant in `troubled_shard` is lost, or could not be created. */
    TXN_END_REPEAT,    /* The next attempt needs other flags, and begins at once. */
    TXN_END_FINAL,     /* There is no next attempt. */
};

/* The attempt that has left waiters in the queues of its keys. */
struct txn_waiters {
    struct hash_node by_id; /* coordinators->blocked */
    struct txn_id id;
    struct buf places; /* struct waiter_place; empty: there is no such attempt */
    bool is_woken;
};

/* A committed attempt whose participants have woken blocked requests (exec/participant/chains.h).
 * It may outlive its transaction. */
struct txn_chain {
    struct list link; /* coordinators->chains */
    struct hash_node by_id;
    struct txn *txn; /* NULL: it has ended */
    struct txn_id id;
    uint32_t awaited_count; /* of SERVED messages */
    uint64_t end_us;
    struct list requests; /* its own, if that is held */
    /* The wait of the request, if it was blocked. The chain that has woken it continues until the
     * end of this wait is sent. */
    struct txn_id wait_id;
    struct buf places;
};

struct waiter_place {
    uint32_t shard;
    struct leader_view leader;
};

/* The time of an attempt (clock.c). */
struct txn_clock {
    uint64_t time_us;   /* of all its commands, in all shards */
    uint64_t locked_us; /* the latest time at which a shard has granted one of its locks */
    uint64_t expiry_ms; /* the earliest expiry after time_us that it has read or set; 0: none */
    bool has_results;   /* A round has executed commands. */
    bool is_late;       /* That round got its locks long after time_us. */
};

/* The place of a transaction among those that share an attempt (group.c). */
struct txn_group {
    /* Of the transaction that has the attempt: the others, by `link`, in their order. */
    struct list waiting, executed;
    uint32_t count;           /* of all that have joined */
    struct hash_node by_lock; /* coordinators->open_groups, if is_open */
    bool is_open;             /* The attempt waits for a lock, and others may join. */

    struct list link;
    uint32_t shard_count; /* of the attempt, when this transaction passed it on */
    bool may_join;
    bool is_following; /* The present attempt was begun by another transaction. */
};

/* Memory that is freed all at once. */
struct txn_memory {
    struct txn_chunk *newest;
    size_t used; /* bytes of the newest chunk */
};

/* A request over several shards, from its first attempt until it is complete. */
struct txn {
    struct list link;       /* coordinators->all, or coordinators->unused */
    struct list delay_link; /* coordinators->delayed */
    struct hash_node by_id; /* coordinators->running, unless the stage is TXN_IDLE */
    struct coordinators *coordinators;
    struct request *request;
    struct exec_shard *first;
    struct txn_age age;
    uint64_t began_us;            /* since boot, like the next two */
    uint64_t leaderless_since_us; /* 0: the last attempt has found all leaders */
    uint64_t delay_end_us;
    uint64_t next_busy_us; /* since boot; no BUSY message is sent before this time */
    uint16_t step_flags;   /* of each STEP */
    enum txn_scope scope;
    bool had_old_function; /* An earlier attempt has ended because a library had changed. */
    bool had_old_time; /* An earlier attempt of this task has ended because its time was too old. */
    bool is_serial;    /* Each round of commands has one step, which may use the whole limit of
                          results. */
    bool has_lasting_effects; /* see txn_note_lasting_effect */
    struct buf contended;   /* (shard:le32 lock)*: the locks at which earlier attempts have died */
    uint64_t conflict_hash; /* of the last one of these, and of the first shard */
    struct txn_waiters waiters;
    struct txn_group group;
    struct txn_chain *chain; /* NULL: none */

    /* The present attempt. */
    struct txn_id id;
    struct txn_age attempt_age; /* of the transaction that has begun it */
    uint64_t sent_size;         /* bytes of the commands of its steps */
    uint64_t results_size_max;  /* see txn_limit_results */
    uint64_t results_size; /* bytes that the present command has received, and keeps in `memory` */
    uint64_t cost; /* of the changes in all shards, because one node may have to apply them all */
    uint64_t library_version; /* when the first function was looked up, if has_function */
    bool has_function;
    enum txn_stage stage;
    enum txn_end end;
    uint32_t troubled_shard;
    struct txn_clock clock;
    bool is_suspended;  /* The fiber waits for txn_wake. */
    bool is_queued;     /* The only step of the attempt may wait for a lock, and holds none. */
    bool has_shares;    /* The steps of the last round have divided the limit of results. */
    bool has_committed; /* It has ended with a decision. */
    bool lacks_changes; /* A participant has changes, but has not described them. */
    const struct call *undeclared; /* see txn_declare_lazily */
    uint32_t awaited_count;
    uint32_t count, capacity; /* of `participants`; the unused ones keep their buffers */
    struct participant_view *participants;
    struct buf changes;
    struct txn_memory memory;
    /* For the first position_count shards, the position in `participants`. Never cleared: a value
     * is valid if the participant at this position has this shard. */
    uint16_t *positions;
    uint32_t position_count;
};

enum { TXN_KNOWN_SCRIPTS = 1024 };

/* The error of a task whose attempt has ended. txn_restart removes or replaces it. */
#define TXN_ENDED "ERR the transaction was ended"

struct coordinators {
    struct exec *exec;
    struct txn_wire *wire;
    struct list all, unused, delayed; /* struct txn; `delayed` is ordered by delay_end_us */
    struct list chains;               /* struct txn_chain, the oldest first */
    uint32_t unused_count;
    uint32_t voting_count;
    struct hash_index running, blocked, open_groups, chains_by_id;
    uint64_t last_number;
    struct buf positions, dependencies; /* memory for a decision */
    struct txn_counters counters;
    /* Hashes of the scripts that have needed several shards. A collision replaces the older one. */
    uint64_t scripts[TXN_KNOWN_SCRIPTS];
    uint32_t script_count;
    bool has_new_leaders; /* `leaders` has changed since the transactions were compared with it. */
    struct leader_view *leaders; /* by shard */
};

static inline struct task *txn_task(const struct txn *txn)
{
    return txn->request->wait.task;
}

/* ---- participant_views.c ---- */

struct leader_view coordinators_find_leader(struct coordinators *coordinators, uint32_t shard);

bool txn_may_wait_as_large(const struct txn *txn);

/* txn_fail for the error of a step. But if the step has lacked memory, the next attempt runs as a
 * large request (exec/task/large_requests.h). If such a step may only have exceeded its share of
 * the limit of results, a further attempt sends its steps one after the other. */
void txn_fail_step(struct txn *txn, struct bytes error);

/* NULL: none. */
struct participant_view *txn_find_participant(const struct txn *txn, uint32_t shard);
/* Returns the participant, which is created if necessary, and sets its needs_step. The result is
 * valid until the next call. */
struct participant_view *txn_use_participant(struct txn *txn, uint32_t shard);

/* Fills in the id, the age, the shard and the term, and sends the message. If `is_awaited` is true,
 * the participant must answer. Ends the attempt if the message cannot be sent. */
void txn_send(struct txn *txn, struct participant_view *to, struct txn_message message,
              bool is_awaited);

/* Suspends the fiber until all awaited participants have answered. Returns false if the attempt has
 * ended. */
MUST_USE bool txn_await_answers(struct txn *txn);

/* txn_suspend suspends the fiber until txn_wake is called, which has no effect at other times. */
void txn_suspend(struct txn *txn);
void txn_wake(struct txn *txn);

/* Aborts all participants, and makes the task fail, so that it executes nothing more. `shard` is
 * the cause, if there is one. No effect in the stage TXN_IDLE. */
void txn_end_attempt(struct txn *txn, enum txn_end end, uint32_t shard);
/* Sets the stage TXN_IDLE, and sends nothing. */
void txn_leave_attempt(struct txn *txn);
void txn_abort_participants(struct txn *txn);
/* Lets txn_find_participant find the participant at this position. */
void txn_index_participant(struct txn *txn, uint32_t position);

void txn_free_memory(struct txn *txn);
/* has_entry: the transaction has a decision, and has not only read. */
void txn_count_success(struct txn *txn, bool has_entry);

/* ---- group.c ---- */

/* Between these calls, other transactions with the same conflict may join the attempt. */
void txn_open_group(struct txn *txn);
void txn_close_group(struct txn *txn);

/* To be called after the last command. Returns the transaction that has taken over the attempt,
 * or NULL if this one must end it. */
struct txn *txn_pass_on_attempt(struct txn *txn);

/* To be called before the attempt is aborted. All other transactions of the group start again, and
 * those that have not executed anything may join another group if `may_join` is true. */
void txn_dissolve_group(struct txn *txn, bool may_join);
/* Ensures that no other transaction of the group waits for this one. May end the attempt. */
void txn_leave_slow_group(struct txn *txn);
/* The same as txn_dissolve_group when the process ends: it does not use their requests. */
void txn_forget_group(struct txn *txn);

/* ---- clock.c ---- */

/* Gives the attempt the present time. REQUIRES: it has executed no command. */
void txn_set_time(struct txn *txn);
void txn_note_times(struct txn *txn, const struct txn_message *result);
/* To be called after each round with commands. Ends the attempt if its time is too old. */
void txn_check_time(struct txn *txn);

/* ---- waiters.c ---- */

/* Sends TXN_ENDS_WAIT to the participants of the attempt that has left waiters, if there is one. */
void txn_end_waiters(struct txn *txn);
/* Makes the request run again if it is blocked, or as soon as it is. */
void txn_wake_waiters(struct txn *txn);

/* To be called after the decision, and before the transaction is freed. */
void txn_begin_chain(struct txn *txn);
void txn_leave_chain(struct txn *txn);
void coordinators_note_served(struct coordinators *coordinators, struct txn_id id);
void coordinators_free_chains(struct coordinators *coordinators); /* does not use held requests */
