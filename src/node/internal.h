/* Declarations that only the files of node/ share. */
#pragma once

#include "admin/admin.h"
#include "node/startup.h"
#include "peers/peers.h"
#include "commands/command.h"
#include "exec/executor.h"
#include "health/health.h"
#include "membership/cluster_list.h"
#include "membership/identity.h"
#include "membership/membership.h"
#include "node/node.h"
#include "os/lock.h"
#include "os/worker.h"
#include "shard/shard.h"
#include "transfer/transfer.h"
#include "wal/wal.h"

enum {
    NODE_SOURCE_WAKE = SERVER_SOURCE_KINDS, /* the eventfd with which workers wake the event loop */
    NODE_SOURCE_STOP,                       /* the descriptor options.stop_fd */
    NODE_SOURCE_PEER_LISTENER,
    NODE_SOURCE_PEER_LINK,
};

enum { NODE_OPEN_FILES_SUM = 4096 }; /* tables that LevelDB keeps open, all shards together */
/* Returns how many value files a shard should have at most (descriptors.c). */
uint32_t node_value_files_max(const struct config *config);

/* What was last reported about a shard to exec/ and to the links, so that only changes are
 * reported. */
struct shard_published {
    uint64_t leader;
    uint64_t members_version;
    uint64_t lead_term;
    uint64_t pre_vote_term; /* 1 + the term of the last log line about pre-votes; 0: none */
    /* Other nodes wait until they have applied this index (node_welcome_homes); 0: none does. */
    uint64_t awaited_index;
    bool is_handed_over; /* the leadership was transferred because the node stops */
};

/* The state of watchdog.c. */
struct watchdog {
    /* Only the pulse thread uses these fields. */
    uint64_t turn_us, turn_ticks; /* the event loop has been in this turn for so many ticks */
    uint64_t step, step_ticks;    /* the same for its step (exec/run/culprits.h) */
    uint64_t hang_ticks;          /* a turn is too long after so many ticks */
    uint64_t logged_step;
    /* A thread that has crashed writes `crashed`, and then sets the flag for the pulse thread. */
    struct exec_origin crashed;
    atomic_bool must_send_crash;
};

enum node_stopping {
    NODE_NOT_STOPPING,
    NODE_SETTLING, /* the node waits until every proposed entry is applied */
    /* The node waits until every row is in LevelDB, so that the next start has nothing to
     * replay. */
    NODE_FLUSHING,
};

struct node {
    struct node_options options;
    struct config *config;
    struct log *log;
    struct disk *disk;
    struct kv_env *kv;
    struct kv_env *own_kv;  /* `kv`, if this node has created it and must free it */
    struct kv_env *leveldb; /* the databases below own_kv */
    struct lock *lock;
    struct identity identity; /* the content of quoin.id */
    char *wal_dir;
    uint64_t disk_size; /* bytes; 0: unknown */

    struct loop *loop;
    struct net_source wake;
    struct net_source stop;
    /* Each kind of work has its own threads, so that slow jobs of one kind do not delay the others:
     * writes and syncs of the log, flushes to LevelDB, reads from LevelDB, freeing of big objects,
     * and connections to other servers (MIGRATE). */
    struct worker *wal_worker;
    struct worker *store_worker;
    struct worker *readers;
    struct worker *freer;
    struct worker *migrate_workers;

    struct wal *wal;
    struct wal_recovery *recovery; /* the content of the log; NULL when all shards are open */
    struct shard **shards;
    uint32_t shard_count;
    struct exec *exec;
    struct command_table *table;
    struct server *server;
    struct admin *admin;
    struct metrics *metrics;

    struct peers *peers; /* NULL: no links to other nodes */
    /* Forwarded requests; NULL if there are no links. */
    struct transport *transport;
    struct home *home;       /* those of the clients of this node */
    struct serving *serving; /* those that this node executes for other nodes */
    struct forward_links *forward_links;
    struct watchdog watchdog;
    struct buf commit_questions; /* struct commit_question: questions of other nodes */
    struct membership *membership;
    struct transfer *transfer;
    /* Limits from the configuration. They are computed when it changes, and used in each turn. */
    struct transfer_limits transfer_limits;
    struct health *health;
    struct health_limits health_limits;
    uint64_t memory_max; /* result of node_object_memory_max when the configuration changed last */
    struct job purge;    /* returns unused pages to the kernel (memory.c) */
    bool is_purging;
    uint64_t memory_checked_us; /* last check of the resident memory, in microseconds since boot */
    uint64_t gaps_checked_us;   /* last check of the memory between objects */
    uint64_t gaps_left;         /* bytes between objects after the last pass of defragmentation */
    uint64_t defragmented_us;   /* begin of this pass */
    struct shard_published *published; /* one for each shard */
    /* Number of the shard whose Raft output is handled first (modulo shard_count). */
    uint32_t collect_first;

    struct turn_time now;
    /* Processor time of the event loop thread at the end of the last turn. */
    uint64_t cpu_us;
    /* Until this time, the event loop thread does not write to the log itself. Microseconds since
     * the machine started. */
    uint64_t log_slow_until_us;
    uint64_t log_sync_us; /* time of all syncs of the log, as of the last report */
    uint64_t start_us;    /* when the process started, in microseconds since the machine started */
    struct startup *startup;

    enum node_stopping stopping;
    uint64_t stopping_since_us;
    uint64_t flushing_since_us;
    bool has_settled;  /* the node stopped with every row in LevelDB */
    bool is_hurried;   /* the node stops without the final flush */
    char failure[512]; /* why the log cannot be written; "": it can */
};

/* join.c: waits until this node belongs to a cluster. After a restart the cluster is in quoin.id,
 * and there is nothing to wait for. Returns false with an empty error if a signal to stop has
 * arrived. */
MUST_USE bool node_join_cluster(struct node *node, struct buf *error);

/* open.c */
/* Passes the current configuration to all components. */
void node_apply_config(struct node *node);
/* Returns how many bytes of memory the objects may use. */
uint64_t node_object_memory_max(const struct node *node);
/* Return the values of flush-bytes and disk-reserve that apply to this machine. */
uint64_t node_flush_bytes(const struct node *node);
uint64_t node_disk_reserve(const struct node *node);

/* Sets the limit of all data and the rules for eviction (data_limits.c). */
void node_set_data_limits(const struct config *config, struct exec_limits *limits);

/* directory.c: the data directory */
/* Opens the data directory, and creates it if it does not exist. Blocks. */
MUST_USE bool node_open_dir(struct node *node, struct buf *error);
bool node_log_exists(struct node *node); /* an earlier start has created the write-ahead log */
/* Records in quoin.id that the log exists. Blocks. */
MUST_USE bool node_record_log_exists(struct node *node, struct buf *error);

/* memory.c */
/* Returns the size of the old log entries that all shards keep for slow followers. */
uint64_t node_log_tail(const struct node *node);
/* Returns how many unflushed bytes a shard may have before its writes wait. */
uint64_t node_backlog_max(const struct node *node);
/* Returns unused memory to the kernel if the process is much larger than maxmemory. Called once per
 * turn. */
void node_limit_resident_memory(struct node *node);
void node_add_budget_metrics(struct node *node);

/* watchdog.c: names the request during which this node crashes or hangs. */
void node_open_watchdog(struct node *node);  /* after exec and the links were opened */
void node_close_watchdog(struct node *node); /* before they are closed */
void node_handle_notice(struct node *node, const struct peers_input *input);

/* memory_only.c: gives the node a disk and a store that keep nothing. Called before any file is
 * opened. */
void node_use_memory_only(struct node *node);
void node_free_memory_only(struct node *node); /* frees them; nothing may use them any more */

/* open.c: returns the time of a clock that is used only to measure durations. Simulators have none,
 * because a real duration would make their runs differ; there the result is 0. */
uint64_t node_read_duration_clock_us(const struct node *node);

/* cluster.c: connects this node to the others */
MUST_USE bool node_open_peers(struct node *node, struct buf *error);
const struct members *node_members(const struct node *node); /* the members of shard 0 */
bool node_is_alone(const struct node *node); /* this node is the only member of shard 0 */
/* Writes the address, the number and the store id of this node to `out`. */
void node_describe_itself(const struct node *node, struct member *out);
/* Returns the port that clients with TLS use for this node; 0: none. */
uint16_t node_own_tls_port(const struct node *node);
/* Handles everything that other nodes have sent. */
void node_handle_peer_input(struct node *node);
/* Does what the Raft cores of all shards request: sends messages and writes entries to the log. */
void node_handle_raft_output(struct node *node);
void node_flush_links(struct node *node); /* passes all queued messages to the kernel */
/* Adapts all components to changes of leaders and members. */
void node_update_cluster(struct node *node);
/* Transfers the leadership of every shard once. Returns false if a shard has to wait for a script.
 */
bool node_transfer_all_leaderships(struct node *node);
bool node_is_transferring_leadership(const struct node *node);
/* Keeps now.wall_us near the median of a quorum's clocks (L10). Returns false while too few clocks
 * are known. A leader executes no commands during this time, which lasts about one heartbeat. */
MUST_USE bool node_limit_clock_skew(struct node *node);
/* Sends the requests that were queued after node_flush_links, which would otherwise wait for the
 * next turn. */
void node_flush_late_messages(struct node *node);

/* scripts.c: exchanges scripts that are to be stored */

/* forward.c: requests that one node forwards to another */
/* REQUIRES: exec and the server exist. */
void node_open_forwarding(struct node *node);
void node_close_forwarding(struct node *node); /* after exec and the server were freed */
/* Reports the time and the leaders. To be called in each turn before commands are executed. */
void node_update_forwarding(struct node *node);
/* Accepts nodes that have begun to forward requests to this one. To be called after the entries of
 * the turn were proposed. */
void node_welcome_homes(struct node *node);
void node_send_forwarded(
    struct node *node); /* passes all forwarded requests and results to the links */
/* Returns whether the next turn has forwarded requests or results to handle. */
bool node_has_forwarded_work(const struct node *node);

/* commit_rounds.c: tells replicas the commit index of their leader (exec/executor.h) */
/* Sends the questions of this node, and the answers to other nodes. To be called in each turn. */
void node_exchange_commit_indexes(struct node *node);
void node_register_read_index(struct node *node);

/* users.c: node_doubt_users makes the users of the server stale, before it accepts clients.
 * node_confirm_users reports in each turn when they were last up to date. */
void node_doubt_users(struct node *node);
void node_confirm_users(struct node *node);

/* turn.c */
void node_handle_done_jobs(struct node *node);
/* Returns how many unflushed bytes of a shard start a flush. */
uint64_t node_flush_bytes_of_shard(const struct node *node);

/* latency.c: reports delays to the latency monitor */
/* Reports how long the log's thread has synced. Call it after a job of the log is complete. */
void node_record_log_sync(struct node *node);
/* Reports the delays that exec has measured in this turn. */
void node_record_delays(struct node *node);
