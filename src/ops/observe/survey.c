#include "ops/observe/survey.h"

#include <stdlib.h>

#include "base/util/mem.h"
#include "exec/catalog/upstream_entries.h"
#include "raft/rpc/queries.h"

enum { SILENT_MS = 2000 }; /* a member without a message for this long is down */

static bool survey_can_reach(const struct member_state *member)
{
    return member->is_linked && member->silent_ms >= 0 && member->silent_ms < SILENT_MS;
}

/* A member that is down is not queried, so that the reply does not wait for it. */
void survey_query_members(const struct cluster_state *cluster, struct query *query,
                          uint8_t question)
{
    struct member_state members[MEMBER_STATES_MAX];
    size_t count = raft_describe_members(cluster, members);
    for (size_t i = 0; i < count; i++) {
        if (members[i].member.node != cluster->identity->node_id && survey_can_reach(&members[i]))
            query_send(query, members[i].member.node, bytes_of(&question, sizeof(question)));
    }
}

/* A master sends PING regularly, so each shard advances even without writes. */
static uint64_t find_import_pause_s(const struct cluster_state *cluster)
{
    struct upstream_target target;
    uint64_t oldest_us = cluster->now->wall_us;
    following_get_target(cluster->exec, &target);
    for (uint32_t id = 0; target.kind == UPSTREAM_SERVER && id < cluster->replicas->shard_count;
         id++) {
        struct upstream_position position;
        following_get_position(cluster->exec, id, &position);
        if (position.mode == UPSTREAM_FOLLOWING && position.epoch == target.epoch &&
            position.time_us < oldest_us)
            oldest_us = position.time_us;
    }
    return (cluster->now->wall_us - oldest_us) / 1000000;
}

static void describe_other_node(struct survey_node *node, const struct query *query,
                                uint32_t shard_count)
{
    struct bytes answer = {0};
    enum query_state state =
        query == NULL ? QUERY_NOT_SENT : query_answer(query, node->view.member.node, &answer);
    node->state = !survey_can_reach(&node->view) ? SURVEY_DOWN
                  : state == QUERY_ANSWERED      ? SURVEY_UP
                  : state == QUERY_WAITING       ? SURVEY_SILENT
                                                 : SURVEY_UNKNOWN;
    node_info_parse(&node->info, node->state == SURVEY_UP ? answer : bytes_of(NULL, 0),
                    shard_count);
}

static int compare_by_node(const void *left, const void *right)
{
    const struct member_state *a = left, *b = right;
    return (a->member.node > b->member.node) - (a->member.node < b->member.node);
}

struct survey *survey_new(const struct cluster_state *cluster, const struct query *query,
                          struct bytes own_info)
{
    struct survey *survey = mem_zero(sizeof(*survey));
    struct survey_node *self = NULL;
    struct member_state members[MEMBER_STATES_MAX];
    survey->count = raft_describe_members(cluster, members);
    qsort(members, survey->count, sizeof(*members), compare_by_node);
    for (size_t i = 0; i < survey->count; i++) {
        survey->nodes[i].view = members[i];
        if (members[i].member.node == cluster->identity->node_id)
            self = &survey->nodes[i];
        else
            describe_other_node(&survey->nodes[i], query, cluster->replicas->shard_count);
    }
    survey->is_member = self != NULL;
    if (self == NULL) {
        self = &survey->nodes[survey->count++];
        self->view =
            (struct member_state){.member.node = cluster->identity->node_id, .role = "outside"};
    }
    self->state = SURVEY_UP;
    node_info_parse(&self->info, own_info, cluster->replicas->shard_count);
    survey->self = self;
    following_get_position(cluster->exec, 0, &survey->import);
    survey->import_pause_s = find_import_pause_s(cluster);
    survey->import_pause_max_s = (uint64_t)cluster->config->repl_timeout_s;
    survey->backup_age_max_s = (uint64_t)cluster->config->backup_age_max_s;
    if (cluster->config->min_replicas_max_lag_s != 0 && survey->import.mode == UPSTREAM_OFF)
        survey->replicas_min = (uint64_t)cluster->config->min_replicas_to_write;
    survey->now_s = cluster->now->wall_us / 1000000;
    return survey;
}

void survey_free(struct survey *survey)
{
    for (size_t i = 0; i < survey->count; i++)
        node_info_fini(&survey->nodes[i].info);
    mem_free(survey);
}

const struct survey_node *survey_find_leader(const struct survey *survey, uint32_t shard)
{
    const struct survey_node *leader = NULL;
    uint64_t term = survey->self->info.shards[shard].term;
    for (const struct survey_node *node = survey->nodes; node < survey->nodes + survey->count;
         node++) {
        if (node->state != SURVEY_UP)
            continue;
        const struct shard_info *info = &node->info.shards[shard];
        if (info->term >= term && bytes_is_word(info->role, "leader")) {
            leader = node;
            term = info->term;
        }
    }
    return leader;
}
