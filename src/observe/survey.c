#include "observe/survey.h"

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
