/* Translates the directives maxmemory-policy, maxdata and maxmemory into the limits of exec/. */
#include "base/assert.h"
#include "node/internal.h"

/* Returns the rules for eviction. */
static struct hot_policy policy_of(const struct config *config)
{
    static const struct hot_policy policies[] = {
        [CONFIG_POLICY_NOEVICTION] = {0},
        [CONFIG_POLICY_ALLKEYS_LRU] = {HOT_ORDER_RECENCY, true, false},
        [CONFIG_POLICY_ALLKEYS_LFU] = {HOT_ORDER_FREQUENCY, true, false},
        [CONFIG_POLICY_ALLKEYS_LHD] = {HOT_ORDER_DENSITY, true, false},
        [CONFIG_POLICY_ALLKEYS_RANDOM] = {HOT_ORDER_RANDOM, true, false},
        [CONFIG_POLICY_VOLATILE_LRU] = {HOT_ORDER_RECENCY, true, true},
        [CONFIG_POLICY_VOLATILE_LFU] = {HOT_ORDER_FREQUENCY, true, true},
        [CONFIG_POLICY_VOLATILE_RANDOM] = {HOT_ORDER_RANDOM, true, true},
        [CONFIG_POLICY_VOLATILE_TTL] = {HOT_ORDER_EXPIRY, true, true},
    };
    struct hot_policy policy = policies[config->maxmemory_policy];
    policy.samples = (uint32_t)config->maxmemory_samples;
    policy.log_factor = (uint32_t)config->lfu_log_factor;
    policy.decay_minutes = (uint32_t)config->lfu_decay_time;
    return policy;
}

void node_set_data_limits(const struct config *config, struct exec_limits *limits)
{
    ASSERT(config->maxmemory_samples > 0);
    limits->policy = policy_of(config);
    limits->data_max = config->maxdata;
    if (!limits->policy.is_evicting || limits->data_max != 0)
        return;
    /* Without maxdata, a policy that evicts keys gives maxmemory the meaning that it has in Redis.
     * If maxmemory is 0, nothing is evicted. */
    limits->data_max = config->maxmemory;
    limits->evicts_from_memory = config->maxmemory != 0;
}
