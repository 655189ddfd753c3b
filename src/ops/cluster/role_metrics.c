/* INFO replication, which tools such as HAProxy read. The names contain the word "slave", as in
 * Redis. */
#include <math.h>

#include "base/codec/upstream.h"
#include "exec/catalog/upstream_entries.h"
#include "exec/state/leader.h"
#include "ops/cluster/cluster_metrics.h"
#include "ops/cluster/role.h"

/* ---- the role ---- */

struct role_values {
    const char *role, *id;
    uint32_t replica_count;
    double good_replicas;
    uint64_t offset;
};

#define AT(member) METRIC_AT(struct role_values, member)
static const struct metric role_rows[] = {
    {"role", METRIC_TEXT, UNIT_NONE, AT(role),
     "Whether clients that write should use this node (master) or not (slave)."},
    {"connected_slaves", METRIC_GAUGE, UNIT_COUNT, AT(replica_count),
     "Other members to which this master has a link, and its replicas of Redis."},
    {"min_slaves_good_slaves", METRIC_GAUGE, UNIT_COUNT,
     METRIC_ROUNDED_AT(struct role_values, good_replicas, 0),
     "Replicas that count for min-replicas-to-write."},
    {"master_replid", METRIC_TEXT, UNIT_NONE, AT(id),
     "The name of the first shard; the same on all nodes."},
    {"master_repl_offset", METRIC_GAUGE, UNIT_NONE, AT(offset),
     "Log entries of this node, summed over all shards."},
    {0},
};
#undef AT

/* Returns NAN without min-replicas-to-write. A node that leads no shard counts the nodes from which
 * it receives messages. */
static double count_good_replicas(const struct cluster_state *cluster,
                                  const struct replication *replication)
{
    uint64_t lag_max_s = (uint64_t)cluster->config->min_replicas_max_lag_s;
    if (cluster->config->min_replicas_to_write == 0 || lag_max_s == 0)
        return NAN;
    int responding = 0, good = leader_count_good_replicas(cluster->exec);
    for (uint32_t i = 0; i < replication->member_count; i++)
        responding += replication->replicas[i].last_message_s <= lag_max_s;
    return good >= 0 ? good : responding;
}

static void collect_role(void *cluster, struct metric_output *out)
{
    struct replication replication;
    role_describe(cluster, &replication);
    metrics_put(out, &(struct role_values){
                         .role = replication.is_replica ? "slave" : "master",
                         .id = replication.id,
                         .replica_count = replication.replica_count,
                         .good_replicas = count_good_replicas(cluster, &replication),
                         .offset = replication.offset,
                     });
}

/* ---- the master of a replica ---- */

struct master_values {
    const char *host, *link;
    uint32_t port;
    int64_t last_message_s;
    double down_s;
    bool is_installing, is_announced;
    uint64_t offset, read_offset;
    uint32_t priority;
};

#define AT(member) METRIC_AT(struct master_values, member)
static const struct metric master_rows[] = {
    {"master_host", METRIC_TEXT, UNIT_NONE, AT(host),
     "The host of the leader of the first shard, or that of REPLICAOF or of sentinel-port."},
    {"master_port", METRIC_GAUGE, UNIT_NONE, AT(port), "The port of this master."},
    {"master_link_status", METRIC_TEXT, UNIT_NONE, AT(link),
     "Whether this replica receives entries: up or down."},
    {"master_last_io_seconds_ago", METRIC_GAUGE, UNIT_SECONDS, AT(last_message_s),
     "Time since the last message of the master; -1 without a link."},
    {"master_sync_in_progress", METRIC_GAUGE, UNIT_FLAG, AT(is_installing),
     "Whether this replica waits for a snapshot."},
    {"slave_read_repl_offset", METRIC_GAUGE, UNIT_NONE, AT(read_offset),
     "After REPLICAOF, the offset that was received. Otherwise the same as slave_repl_offset."},
    {"slave_repl_offset", METRIC_GAUGE, UNIT_NONE, AT(offset),
     "The applied offset of the master of REPLICAOF, or the applied log entries of all shards."},
    {"master_link_down_since_seconds", METRIC_GAUGE, UNIT_SECONDS,
     METRIC_ROUNDED_AT(struct master_values, down_s, 0),
     "Time since the last message of the master, while the link is down."},
    {"slave_priority", METRIC_GAUGE, UNIT_NONE, AT(priority),
     "After REPLICAOF 0, so that Sentinel does not promote this node. Otherwise 100."},
    {"slave_read_only", METRIC_FIXED, UNIT_FLAG, METRIC_IS("1"),
     "A replica never executes writes itself."},
    {"replica_announced", METRIC_GAUGE, UNIT_FLAG, AT(is_announced),
     "Whether clients of the master should use this replica; not after REPLICAOF."},
    {0},
};
#undef AT

static void collect_master(void *cluster, struct metric_output *out)
{
    struct replication replication;
    role_describe(cluster, &replication);
    const struct replication_peer *master = &replication.master;
    if (!replication.is_replica)
        return;
    metrics_put(out, &(struct master_values){
                         .host = master->host,
                         .port = master->port,
                         .link = master->is_linked ? "up" : "down",
                         .last_message_s = master->is_linked ? (int64_t)master->last_message_s : -1,
                         .down_s = master->is_linked ? NAN : (double)master->last_message_s,
                         .is_installing = replication.is_installing,
                         .is_announced = !replication.has_upstream,
                         .priority = replication.has_upstream ? 0 : 100,
                         .read_offset = replication.has_upstream ? replication.read_offset
                                                                 : replication.offset,
                         .offset = replication.offset,
                     });
}

/* ---- imports ---- */

struct import_values {
    const char *problem;
};

static const struct metric import_rows[] = {
    {"import_last_error", METRIC_TEXT, UNIT_NONE, METRIC_AT(struct import_values, problem),
     "Why the commands of the master of REPLICAOF or of an AOF are not being applied."},
    {0},
};

static void collect_import(void *context, struct metric_output *out)
{
    const struct cluster_state *cluster = context;
    struct upstream_position position;
    following_get_position(cluster->exec, 0, &position);
    const char *refusal =
        health_write_error(cluster->health); /* No shard can store this problem. */
    if (refusal != NULL &&
        (position.mode == UPSTREAM_FOLLOWING || position.mode == UPSTREAM_LOADING))
        metrics_put(out, &(struct import_values){refusal});
    else if (position.problem[0] != 0)
        metrics_put(out, &(struct import_values){position.problem});
}

/* ---- the replicas of a master ---- */

struct replica_values {
    const char *host, *state;
    uint32_t port;
    uint64_t offset, lag_s;
};

#define AT(member) METRIC_AT(struct replica_values, member)
static const struct metric replica_rows[] = {
    {"ip", METRIC_TEXT, UNIT_NONE, AT(host), "The host of the replica."},
    {"port", METRIC_GAUGE, UNIT_NONE, AT(port), "The port of the replica."},
    {"state", METRIC_TEXT, UNIT_NONE, AT(state),
     "The state of the replica: online, wait_bgsave, send_bulk, behind or sick."},
    {"offset", METRIC_GAUGE, UNIT_NONE, AT(offset),
     "Log entries that the replica has stored, summed over all shards."},
    {"lag", METRIC_GAUGE, UNIT_SECONDS, AT(lag_s),
     "For how long the replica has lacked entries, or has sent nothing."},
    {0},
};
#undef AT

static void collect_replicas(void *cluster, struct metric_output *out)
{
    struct replication replication;
    role_describe(cluster, &replication);
    for (uint32_t i = 0; i < replication.replica_count; i++) {
        const struct replication_peer *peer = &replication.replicas[i];
        struct replica_values values = {
            .host = peer->host,
            .port = peer->port,
            .state = peer->state == NULL ? "online" : peer->state,
            .offset = peer->offset,
            .lag_s = peer->lag_s > peer->last_message_s ? peer->lag_s : peer->last_message_s,
        };
        metrics_put_object(out, metric_number(i).text, NULL, &values);
    }
}

void role_add_metrics(struct cluster_state *cluster, struct metrics *metrics)
{
    static const struct metric_table tables[] = {
        {.section = SECTION_REPLICATION, .rows = role_rows, .collect = collect_role},
        {.section = SECTION_REPLICATION, .rows = master_rows, .collect = collect_master},
        {.section = SECTION_REPLICATION, .rows = import_rows, .collect = collect_import},
        {.section = SECTION_REPLICATION,
         .rows = replica_rows,
         .collect = collect_replicas,
         .object = "replica",
         .labels = {{.name = "replica", .prefix = "slave"}}},
    };
    metrics_add_all(metrics, tables, COUNT_OF(tables), cluster);
}
