/* Simulates several Raft cores, their disks and the messages between them in memory. It does what
 * raft.h requires of the caller. Unit tests choose each event, and sim_raft draws the events at
 * random.
 *
 * After each event on a node, its raft_ready is handled and these rules are checked:
 *   - A term has one leader. Entries with equal index and term are equal, and so are the entries
 *     before them.
 *   - All nodes commit the same entry at an index, and the leaders of later terms have it.
 *   - A leader commits only entries that are on the disks of a quorum of its newest configuration.
 *   - A vote or an acknowledgement is sent only after the state that it promises is on disk.
 *   - While a leader serves under a valid lease, no other node has committed more entries.
 *   - A read that a heartbeat round confirms sees everything that was committed when it arrived.
 *   - A node that has lost its vote or its log sends no messages.
 *   - raft_check() holds for every Raft core.
 * After raft_net_allow_losses, the rules about terms, commits, leases and reads no longer hold.
 * These do (raft/core/DIVERGENCE.md):
 *   - The log of each node is one history: each entry follows the one after which it was proposed.
 *   - A node counts as verified only if the leader of its term has its committed entries.
 *   - With power cuts only: what was committed since the last cut stays committed until the next.
 * A violation is written to standard error, and the process aborts. */
#pragma once

#include "base/util/prng.h"
#include "raft/core/raft.h"

enum {
    RAFT_NET_NODES_MAX = 9,
    RAFT_NET_LOG_MAX = 1023, /* highest index */
    RAFT_NET_PROPOSE_MAX = 800,
    RAFT_NET_MESSAGES_MAX = 256, /* messages in flight; if there are more, the oldest is lost */
    RAFT_NET_ENTRIES_MAX = 16,   /* entries in one append message */
    RAFT_NET_CONFIGS_MAX = 128,
    RAFT_NET_BATCHES_MAX = 64,
    RAFT_NET_READS_MAX = 8,
    RAFT_NET_TERMS_MAX = 2048,
    RAFT_NET_VALUES_MAX = 1 << 15, /* proposals and no-ops of one run */
    RAFT_NET_WRITERS_MAX = 6, /* how many entries of different terms are recorded for each index */
};

struct raft_net_entry {
    uint32_t term;
    uint32_t value; /* a unique number for each proposal */
    /* Members entry: the position of its configuration in `configs`; 0: another entry. */
    uint32_t config;
};

/* A position in the log, and the configuration at that position. */
struct raft_net_base {
    raft_index index;
    raft_term term;
    uint32_t config;
    raft_index config_index;
    uint32_t value; /* of the entry at `index` */
};

/* What one raft_ready has listed to be stored, and the disk has not stored yet. */
struct raft_net_batch {
    bool hard_state_changed;
    bool log_was_reset;
    struct raft_hard_state hard;
    struct raft_net_base base; /* the new log start, if log_was_reset is set */
    raft_index first, last;
    struct raft_net_entry *entries; /* owned; NULL if there are none */
    struct raft_mark mark;
    uint64_t due_us; /* used by sim_raft */
};

struct raft_net_read {
    uint64_t round;
    raft_term term;
    raft_index must_see;
};

struct raft_net_node {
    struct raft *raft; /* NULL: down */
    raft_node id;
    bool promises_lost;
    bool rows_lost;
    bool memory_lost;  /* for the next start, which takes the whole log as the journal */
    int32_t drift_ppm; /* how much faster this node's clock runs than the simulated time */
    uint64_t clock_base_us, clock_since_us;
    uint64_t wake_us; /* used by sim_raft */

    struct raft_net_entry log[RAFT_NET_LOG_MAX + 1];
    struct raft_net_base base;
    raft_index last;
    raft_index commit_seen;
    raft_term role_term;
    struct raft_net_read reads[RAFT_NET_READS_MAX];
    uint32_t read_count;

    struct raft_hard_state disk_hard;
    struct raft_net_entry disk[RAFT_NET_LOG_MAX + 1];
    struct raft_net_base disk_base;
    raft_index disk_last;
    struct raft_net_base rows; /* the rows are flushed up to here; all zero if they are lost */

    struct raft_net_batch batches[RAFT_NET_BATCHES_MAX];
    uint32_t batch_count;
};

struct raft_net_message {
    struct raft_message message;
    struct raft_net_entry entries[RAFT_NET_ENTRIES_MAX];
    bool is_rows; /* the rows that follow an INSTALL message, as one message */
    struct raft_net_base rows;
    uint64_t due_us; /* used by sim_raft */
    bool was_open;   /* used by sim_raft: the link was open when the message was sent */
};

/* A copy of all that a node has on its disk. */
struct raft_net_copy {
    struct raft_hard_state hard;
    struct raft_net_entry entries[RAFT_NET_LOG_MAX + 1];
    struct raft_net_base base, rows;
    raft_index last;
};

/* How nodes may lose what they have acknowledged. */
enum raft_net_losses {
    RAFT_NET_NO_LOSSES,
    RAFT_NET_POWER_CUTS, /* appendfsync everysec: entries are lost, but no term and no vote */
    RAFT_NET_OLD_COPIES, /* terms are used twice, so appends have stamps: the values */
};

struct raft_net_options {
    uint32_t node_count;       /* 1..RAFT_NET_NODES_MAX */
    uint32_t voter_count;      /* the first voter_count nodes are the voters of the new group */
    struct raft_config config; /* raft_net_begin sets id and seed for each node */
    uint64_t seed;
    bool stores_at_once;  /* each batch is durable as soon as it is collected */
    bool applies_at_once; /* otherwise the test calls raft_net_apply */
    bool is_traced;
    /* The chance, per million, that an append with entries finds a full link until the next tick */
    uint32_t hold;
};

struct raft_net {
    struct raft_net_options options;
    struct prng prng;
    /* Separate, so that using it does not change the other random choices of a seed. */
    struct prng holds;
    uint64_t now_us;
    struct raft_net_node nodes[RAFT_NET_NODES_MAX];
    uint32_t node_count;
    struct raft_net_message messages[RAFT_NET_MESSAGES_MAX];
    uint32_t message_count;
    uint32_t starts;
    uint32_t next_value;
    struct raft_members configs[RAFT_NET_CONFIGS_MAX];
    uint32_t config_count;
    uint64_t messages_sent;
    uint64_t reads_answered;
    uint64_t lease_checks;

    /* The state of the checkers. */
    raft_node leader_of_term[RAFT_NET_TERMS_MAX];
    struct raft_net_writer {
        uint32_t term, value, previous_term;
    } writers[RAFT_NET_LOG_MAX + 1][RAFT_NET_WRITERS_MAX];
    uint8_t writer_count[RAFT_NET_LOG_MAX + 1];
    raft_index writers_last;
    struct raft_net_entry committed[RAFT_NET_LOG_MAX + 1];
    /* The term of the node that committed the entry first. */
    raft_term committed_in[RAFT_NET_LOG_MAX + 1];
    raft_index committed_last;
    enum raft_net_losses losses;
    uint32_t parents[RAFT_NET_VALUES_MAX]; /* by value: the value of the entry before it */
    uint32_t kept_value; /* the newest entry that all later commits must follow; 0: none */
    uint32_t cut_value;  /* the newest entry before the last loss */
};

/* Good timeouts for tests: election 100..200 ms, heartbeat 30 ms, drift 1 %. */
struct raft_config raft_net_config(void);

struct raft_net *raft_net_new(void);
void raft_net_free(struct raft_net *net); /* NULL is legal */

/* Discards the current simulation and starts these nodes as one group. */
void raft_net_begin(struct raft_net *net, const struct raft_net_options *options);

/* ---- nodes, by position; node n has the id n + 1 until raft_net_replace ---- */
struct raft *raft_net_raft(struct raft_net *net, uint32_t n); /* REQUIRES: the node is running */
uint64_t raft_net_clock(const struct raft_net *net, uint32_t n);
int32_t raft_net_leader(const struct raft_net *net); /* the leader of the highest term; -1: none */
raft_index raft_net_committed(const struct raft_net *net);
/* Returns RAFT_NET_NODES_MAX if the id was replaced. */
uint32_t raft_net_position(const struct raft_net *net, raft_node id);

/* Returns the value of an entry from the log start to the end of the log. */
static inline uint32_t raft_net_value_at(const struct raft_net_node *node, raft_index index)
{
    return index == node->base.index ? node->base.value : node->log[index].value;
}

void raft_net_tick(struct raft_net *net, uint32_t n);
void raft_net_collect(struct raft_net *net, uint32_t n);
/* Stores the oldest batch; false: there is none. */
bool raft_net_store(struct raft_net *net, uint32_t n);
void raft_net_apply(struct raft_net *net, uint32_t n);
/* Flushes all rows that are applied and stored. */
void raft_net_flush(struct raft_net *net, uint32_t n);
/* Keeps the last `keep` flushed entries. */
void raft_net_compact(struct raft_net *net, uint32_t n, raft_index keep);

/* Crashes a node. Of the batches that are not stored yet, the `kept` oldest ones survive
 * (UINT32_MAX: all). */
void raft_net_crash(struct raft_net *net, uint32_t n, uint32_t kept);
void raft_net_start(struct raft_net *net, uint32_t n);
void raft_net_lose_rows(struct raft_net *net, uint32_t n); /* REQUIRES: the node is not running */
/* The node loses its log and its vote. REQUIRES: the node is not running. */
void raft_net_lose_log(struct raft_net *net, uint32_t n);
/* The node loses up to `count` entries from the end of its log, although it has acknowledged them.
 * It keeps flushed entries and members entries. REQUIRES: the node is not running. */
void raft_net_lose_entries(struct raft_net *net, uint32_t n, raft_index count);
/* From now on, any nodes may lose acknowledged entries. Call it again at each loss. */
void raft_net_allow_losses(struct raft_net *net, enum raft_net_losses losses);
/* Copies the disk of a node, and puts it back. REQUIRES for the latter: the node is not running. */
void raft_net_copy_disk(const struct raft_net *net, uint32_t n, struct raft_net_copy *copy);
void raft_net_restore_disk(struct raft_net *net, uint32_t n, const struct raft_net_copy *copy);
/* Restarts the node without data and with a new id. */
void raft_net_replace(struct raft_net *net, uint32_t n);

/* Returns 0 if the node refuses the proposal or the log is full. */
raft_index raft_net_propose(struct raft_net *net, uint32_t n);
enum raft_err raft_net_change(struct raft_net *net, uint32_t n, enum raft_change_kind kind,
                              raft_node node);
enum raft_err raft_net_transfer(struct raft_net *net, uint32_t n, raft_node to);
enum raft_read_verdict raft_net_read(struct raft_net *net, uint32_t n, bool may_use_lease);

/* ---- messages in flight, oldest first ---- */
void raft_net_deliver(struct raft_net *net, uint32_t at);
void raft_net_drop(struct raft_net *net, uint32_t at);
void raft_net_duplicate(struct raft_net *net, uint32_t at);
/* Returns the position of the oldest message with this kind, sender and receiver (0: any), or -1 if
 * there is none. */
int32_t raft_net_find(const struct raft_net *net, int kind, raft_node from, raft_node to);

/* ---- scripts ---- */
/* Delivers all messages, including those sent in the meantime, until none is in flight. */
void raft_net_deliver_all(struct raft_net *net);
/* Like raft_net_deliver_all, but drops all messages from or to the nodes in `cut` (one bit for each
 * position). */
void raft_net_deliver_all_without(struct raft_net *net, uint32_t cut);
/* Advances the time without ticking the nodes. */
void raft_net_advance_time(struct raft_net *net, uint64_t us);
/* Makes node n the leader. Waits until all leases have ended, ticks n until it campaigns, and
 * delivers the messages. */
void raft_net_elect(struct raft_net *net, uint32_t n, uint32_t cut);
/* Advances the time in steps of a heartbeat interval. In each step all nodes except those in `cut`
 * are ticked and their messages are delivered. */
void raft_net_run(struct raft_net *net, uint64_t us, uint32_t cut);
