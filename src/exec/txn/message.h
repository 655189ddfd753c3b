/* The messages between the coordinator of a transaction and its participants. README.md explains
 * the protocol, and base/net/PEER.md the encoding. Each message has the id of the attempt, and the
 * shard of the participant.
 *
 *   coordinator                  participant
 *     STEP     ----------------->  locks, and executes commands
 *              <-----------------  RESULT
 *     PREPARE  ----------------->  commits a P row, or confirms its reads and ends
 *              <-----------------  VOTE
 *     OUTCOME  ----------------->  proposes or drops its rows, and unlocks
 *              <-----------------  FINISHED, when this entry is committed
 *              <-----------------  QUERY, if a prepared participant lacks the outcome
 *              <-----------------  WAKE, if an awaited key has data
 *              <-----------------  SERVED, when the requests that its commit has woken are served
 *     BUSY     ----------------->  refuses the requests that wait for the locks of a slow script */
#pragma once

#include "base/codec/txn_rows.h"

enum { TXN_MESSAGE_MAX = 1000 << 20 }; /* maximum bytes of the locks and the payload together */
#define TXN_TIME_MAX_US (UINT64_C(1) << 62) /* calculations with a later time could overflow */

enum txn_kind {
    TXN_STEP =
        1, /* flags, age, shard_count, term, results_size_max, time_us, locks, payload: commands */
    /* status, flags, term, index: the results show no later entry; time_us, expiry_ms; payload:
     * results, or as the status says */
    TXN_RESULT = 2,
    TXN_PREPARE = 3, /* term */
    /* status, index: of the P row, or 0 if the participant has only read; payload: error. */
    TXN_VOTE = 4,
    /* flags, payload: the value of the F row. An abort also ends a participant that is not
     * prepared, a step that waits for locks, and the waiters of the attempt. */
    TXN_OUTCOME = 5,
    TXN_FINISHED = 6, /* The shard has no P row of this committed transaction, and never will. */
    TXN_QUERY = 7,
    TXN_WAKE = 8,
    TXN_BUSY = 9,    /* term, flags; repeated while the script runs, and not answered */
    TXN_SERVED = 10, /* follows the commit of a participant whose last RESULT had TXN_WAKES */
    TXN_KINDS = 11,
};

enum txn_status {
    TXN_OK = 0,
    /* An older transaction has a lock (wait-die). The participant has ended. The payload is the
     * lock that was refused (txn_lock_next), or empty for the lock of the whole shard. */
    TXN_CONFLICT = 1,
    /* This node does not lead the shard, or not in the term of the participant, or the participant
     * has ended. */
    TXN_LOST = 2,
    /* The participant has ended, and the transaction must fail. The payload is the error, without
     * '-'. */
    TXN_REFUSED = 3,
    TXN_STATUSES = 4,
};

enum txn_flag {
    /* STEP: the transaction has no lock in any shard, so the step may wait for older ones. */
    TXN_MAY_WAIT = 1 << 0,
    /* STEP: locks the whole shard; only in the first step of a participant. */
    TXN_WHOLE_SHARD = 1 << 1,
    /* STEP: the results must have their changes as commands, even if the change stream of this
     * shard is off. RESULT: they have them. */
    TXN_DESCRIBED = 1 << 2,
    /* RESULT: the participant has changes, by this step or by an earlier one. */
    TXN_HAS_CHANGES = 1 << 3,
    TXN_COMMIT = 1 << 4,   /* OUTCOME: commit; else abort */
    TXN_NO_TOUCH = 1 << 5, /* STEP: CLIENT NO-TOUCH is on */
    /* STEP: the transaction has a command that adds data, or writes. So a participant without room,
     * or with a full disk, refuses it before it changes anything. */
    TXN_ADDS_DATA = 1 << 6,
    TXN_WRITES = 1 << 7,
    /* OUTCOME: only ends the waiters of the attempt. It is no outcome for a prepared
     * participant. */
    TXN_ENDS_WAIT = 1 << 8,
    TXN_IN_FUNCTION = 1 << 9, /* BUSY: the script is a function of FCALL */
    TXN_IMPORTED = 1 << 10,   /* STEP: an upstream has sent the commands, which ignore expiry */
    /* STEP: the origin node of the request waits until it has applied the index of the RESULT. So
     * the participant announces the commit at once. */
    TXN_ANNOUNCES = 1 << 11,
    /* RESULT: the changes of the participant so far may give data to a blocked request. */
    TXN_WAKES = 1 << 12,
    /* STEP: the coordinator can repeat the request from the queue of the large requests
     * (exec/task/large_requests.h). */
    TXN_MAY_FAIL_IF_LARGE = 1 << 13,
    TXN_PRESUMED = 1 << 14, /* OUTCOME: an abort only because the first shard has no D row */
};

/* Orders transactions for wait-die. It is the same for all attempts of a request. */
struct txn_age {
    uint64_t time_us; /* wall time of the arrival at the coordinator */
    uint64_t tie;     /* differs for all transactions with this time */
};

static inline bool txn_is_older(struct txn_age a, struct txn_age b)
{
    return a.time_us != b.time_us ? a.time_us < b.time_us : a.tie < b.tie;
}

/* The bytes are borrowed. */
struct txn_message {
    enum txn_kind kind;
    struct txn_id id;
    uint32_t shard; /* of the participant */
    enum txn_status status;
    uint16_t flags; /* enum txn_flag */
    /* The term of the leader that has the participant. 0 in the first STEP, which creates the
     * participant. A later STEP or a PREPARE never creates one. */
    uint64_t term;
    union {
        uint64_t index;
        uint64_t results_size_max; /* STEP: the bytes that its results may have; 0: no limit */
    };
    struct txn_age age;
    uint32_t shard_count; /* STEP: that the coordinator knows; a new one ends the attempt */
    /* STEP: the time of the transaction, for TTLs. RESULT: the time of the shard when the step took
     * its locks; 0: it needed no new one. */
    uint64_t time_us;
    /* The earliest future expiry that the step has read or set; 0: none. */
    uint64_t expiry_ms;
    /* VOTE, OUTCOME and FINISHED: the committed entry of the sender on which the receiver may rely
     * (exec/participant/dependencies.h). */
    struct lineage_run run;
    struct bytes locks; /* txn_lock_next; the participant adds the keys of the commands itself */
    struct bytes payload;
};

void txn_message_encode(struct buf *out, const struct txn_message *message);
/* Decodes exactly one message, which points into `bytes`. Checks the locks, but not the payload. */
MUST_USE bool txn_message_decode(struct bytes bytes, struct txn_message *out);

/* ---- the payload of STEP: commands, which the participant executes in their order ---- */

enum txn_command_flag {
    TXN_COMMAND_RESP3 = 1 << 0,
    TXN_COMMAND_IN_SCRIPT = 1 << 1,
    /* The name is one of the internal commands of exec/multikey/, which no client can send. */
    TXN_COMMAND_INTERNAL = 1 << 2,
    /* The command is not inside MULTI or a script. If it would block, it leaves a waiter in the
     * queues of its keys, and its result has TXN_RESULT_BLOCKED. */
    TXN_COMMAND_MAY_BLOCK = 1 << 3,
    TXN_COMMAND_QUIET = 1 << 4,       /* causes no events, counts no hits, and touches no keys */
    TXN_COMMAND_STORED = 1 << 5,      /* The reply has the protocol REPLY_STORED, for ONCE. */
    TXN_COMMAND_ONLY_CHECKS = 1 << 6, /* call.only_checks */
};

struct txn_command {
    uint16_t database;
    uint8_t flags;          /* enum txn_command_flag */
    int argc;               /* at least 1 */
    struct bytes arguments; /* for txn_command_read_arguments */
};

void txn_command_append(struct buf *out, uint16_t database, uint8_t flags, const struct bytes *argv,
                        int argc);
/* Removes the first command from *rest. Returns false at the end, and for invalid bytes; in this
 * case rest->size is not 0. */
MUST_USE bool txn_command_next(struct bytes *rest, struct txn_command *command);
/* Fills in command->argc arguments, which point into the message. */
void txn_command_read_arguments(const struct txn_command *command, struct bytes *argv);

/* ---- the payload of RESULT: one result for each command ---- */

enum txn_result_flag {
    TXN_RESULT_FAILED = 1 << 0,     /* the reply is an error */
    TXN_RESULT_FAILS_TASK = 1 << 1, /* call.fails_task; no further result follows */
    TXN_RESULT_BLOCKED = 1 << 2,
};

struct txn_result {
    uint8_t flags; /* enum txn_result_flag */
    uint32_t hits, misses;
    uint32_t checked_keys; /* as in struct call */
    uint64_t changed_keys; /* call.changes */
    uint64_t cost;         /* of its changes, as in call.budget.used, and of their P row */
    uint32_t busy_us;      /* the duration of the command, without its waits */
    struct bytes reply;
    struct bytes events;  /* txn_event_next */
    struct bytes changes; /* commands for the C row of the decision (base/codec/changes.h) */
};

void txn_result_append(struct buf *out, const struct txn_result *result);
MUST_USE bool txn_result_next(struct bytes *rest, struct txn_result *result); /* as above */

/* A keyspace event whose class is configured. The coordinator publishes it after the decision. */
struct txn_event {
    uint16_t database;
    struct bytes name, key;
};

void txn_event_append(struct buf *out, const struct txn_event *event);
MUST_USE bool txn_event_next(struct bytes *rest, struct txn_event *event); /* as above */
