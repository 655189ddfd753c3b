/* The struct of the component. Only the files of ops/sentinel/ include this header. */
#pragma once

#include "ops/sentinel/sentinel.h"
#include "ops/sentinel/topology.h"
#include "server/push/pubsub.h"

enum {
    SENTINEL_SHARED_COUNT = 9, /* commands that the data port has, too */
    SENTINEL_CLIENT_COUNT = 4, /* subcommands of CLIENT */
};

struct sentinel {
    struct cluster_state cluster;
    struct requests *requests;
    struct monitor monitor;
    struct topology topology;
    struct member named_master; /* see cluster_state */
    struct pubsub pubsub;       /* the channels of sentinel-port; no other node has access */
    struct side_port port;

    /* The commands of sentinel-port. Both arrays end with an empty row. */
    struct command_table *table;
    struct command shared_rows[SENTINEL_SHARED_COUNT + 1];
    struct command client_rows[SENTINEL_CLIENT_COUNT + 1];

    bool has_served; /* This node could serve since its clients were last closed. */
    /* In microseconds since boot. */
    uint64_t refreshed_us;
    uint64_t unable_us;   /* since when this node cannot serve; 0: it can */
    uint64_t stopping_us; /* 0: this node does not stop */
};

/* Brings the topology up to date, and publishes its changes. */
void sentinel_refresh(struct sentinel *sentinel);

/* commands.c: creates sentinel->table. */
void sentinel_create_commands(struct sentinel *sentinel);

/* replies.c: each function writes the reply of a command from the topology. */
typedef void sentinel_reply_fn(const struct sentinel *sentinel, const struct session *session,
                               struct reply *reply);
sentinel_reply_fn sentinel_reply_address, sentinel_reply_master, sentinel_reply_masters,
    sentinel_reply_replicas, sentinel_reply_sentinels, sentinel_reply_quorum, sentinel_reply_id,
    sentinel_reply_info;
