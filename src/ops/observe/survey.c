#include "ops/observe/survey.h"

#include "base/util/mem.h"
#include "exec/catalog/upstream_entries.h"
#include "raft/rpc/queries.h"

enum { SILENT_MS = 2000 }; /* a member without a message for this long is down */

bool survey_can_reach(const struct member_state *member)
{
    return member->is_linked && member->silent_ms >= 0 && member->silent_ms < SILENT_MS;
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
    if (node->state == SURVEY_UP)
        node_info_parse(&node->info, answer, shard_count);
}

struct survey *survey_new(const struct cluster_state *cluster, const struct query *query,
                          struct bytes own_info)
{
    struct survey *survey = mem_zero(sizeof(*survey));
    struct survey_node *self = NULL;
    struct member_state members[MEMBER_STATES_MAX];
    survey->count = raft_describe_members(cluster, members);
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
