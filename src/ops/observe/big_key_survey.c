#include "ops/observe/big_key_survey.h"

#include "exec/background/big_keys.h"
#include "ops/observe/internal.h"
#include "ops/observe/survey.h"

enum { WAIT_MAX_US = 1000 * 1000 };

void big_key_survey_fini(struct big_key_survey *survey)
{
    if (survey->query != NULL)
        query_free(survey->query);
    big_key_list_fini(&survey->others);
    *survey = (struct big_key_survey){0};
}

void big_key_survey_request(struct observe *observe, struct big_key_list *out)
{
    struct big_key_survey *survey = &observe->big_keys;
    const struct big_key_list *own = big_keys_request(observe->cluster.exec);
    *out = (struct big_key_list){0};
    big_key_list_merge(out, own);
    if (own->shard_count == 0 || big_key_list_is_complete(own))
        return;
    big_key_list_merge(out, &survey->others);
    if (survey->query != NULL)
        return;
    survey->query = query_new(&observe->queries);
    survey->sent_us = observe->cluster.now->boot_us;
    survey_query_members(&observe->cluster, survey->query, QUESTION_BIG_KEYS);
}

/* The shards of a node without a valid answer are missing, unless another replica has answered. */
static void take_answers(struct big_key_survey *survey)
{
    big_key_list_fini(&survey->others);
    for (size_t i = 0; i < query_node_count(survey->query); i++) {
        struct big_key_list list;
        struct bytes answer;
        if (query_answer(survey->query, query_node_at(survey->query, i), &answer) != QUERY_ANSWERED)
            continue;
        if (big_key_list_decode(answer, &list))
            big_key_list_merge(&survey->others, &list);
        big_key_list_fini(&list);
    }
    query_free(survey->query);
    survey->query = NULL;
}

void big_key_survey_update(struct observe *observe)
{
    struct big_key_survey *survey = &observe->big_keys;
    if (survey->sent_us == 0)
        return;
    uint64_t age_us = observe->cluster.now->boot_us - survey->sent_us;
    if (survey->query != NULL && (query_is_complete(survey->query) || age_us >= WAIT_MAX_US))
        take_answers(survey);
    if (age_us >= BIG_KEYS_LEASE_US)
        big_key_survey_fini(survey);
}
