/* The cluster at one moment, as one node and the members that have answered it describe it. */
#pragma once

#include "base/codec/upstream.h"
#include "ops/admin/raft_members.h"
#include "ops/observe/node_info.h"

enum survey_state {
    SURVEY_UP,      /* The member has described itself. */
    SURVEY_DOWN,    /* A channel has no link, or the member has sent nothing for two seconds. */
    SURVEY_SILENT,  /* The member has not answered in time. */
    SURVEY_UNKNOWN, /* The member was not queried, or had no capacity for the query. */
};

struct survey_node {
    struct member_state view; /* as the surveying node sees the member */
    enum survey_state state;
    struct node_info info; /* It and its shards are all zero unless the state is SURVEY_UP. */
};

struct survey {
    size_t count;
    struct survey_node nodes[MEMBER_STATES_MAX + 1];
    /* One of `nodes`, which is up. It has the role "outside" if it is not a member. */
    const struct survey_node *self;
    bool is_member;
    struct upstream_position import;             /* of the first shard */
    uint64_t import_pause_s, import_pause_max_s; /* for how long a shard has not advanced */
    uint64_t replicas_min;                       /* min-replicas-to-write, if it is in effect */
    uint64_t backup_age_max_s;                   /* 0: no backups are expected */
    uint64_t now_s;                              /* since 1970 */
};

struct query;

/* Borrows `own_info`, which describes this node, and the answers of the query, which may be
 * NULL. */
struct survey *survey_new(const struct cluster_state *cluster, const struct query *query,
                          struct bytes own_info);
void survey_free(struct survey *survey);

/* Sends an enum question_kind to the other members, unless they are known to be down. */
void survey_query_members(const struct cluster_state *cluster, struct query *query,
                          uint8_t question);

/* Returns the node that has described itself as the leader of the shard in the highest known term,
 * or NULL. */
const struct survey_node *survey_find_leader(const struct survey *survey, uint32_t shard);
