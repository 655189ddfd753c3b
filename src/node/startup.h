/* Reports the start of the node in the server log and in metrics: what each shard had to recover,
 * and when the node became ready. A node is ready when every shard has had a leader. Before that,
 * clients can connect, but their commands wait. */
#pragma once

#include "base/config/config.h"
#include "base/metrics/metrics.h"
#include "base/util/log.h"
#include "raft/group/replicas.h"
#include "raft/group/shard.h"

struct exec;
struct slot_rules;

struct startup_options { /* all pointers are borrowed */
    const struct config *config;
    struct log *log;
    const struct replicas *replicas;     /* they may be opened later */
    const struct slot_rules *slot_rules; /* of the cluster */
    uint64_t node_id;
    uint64_t start_us; /* when the process started, in microseconds since the machine started */
};

struct startup;

struct startup *startup_new(const struct startup_options *options);
void startup_free(struct startup *startup); /* NULL is legal */

/* Records how long a shard took to open, including the replay of LevelDB's own log. */
void startup_record_open(struct startup *startup, uint32_t shard, uint64_t duration_us);

void startup_add_metrics(struct startup *startup, struct metrics *metrics);

bool startup_is_ready(const struct startup *startup);

/* Call this at the end of each turn. */
void startup_check_ready(struct startup *startup, const struct exec *exec, uint64_t now_us);
