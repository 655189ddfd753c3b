#include "server/stats/conflicts.h"

enum {
    HALVING_INTERVAL_US = 60 * 1000 * 1000,
    HALVINGS_MAX = 64, /* all weights are 0 after so many */
};

void conflicts_fini(struct conflicts *conflicts)
{
    top_keys_free(conflicts->top);
}

static void update_weights(struct conflicts *conflicts, uint64_t now_us)
{
    if (conflicts->top == NULL) {
        conflicts->top = top_keys_new(conflicts->slot_rules, conflicts->hash_seed);
        conflicts->halved_us = now_us;
    }
    uint64_t count = (now_us - conflicts->halved_us) / HALVING_INTERVAL_US;
    conflicts->halved_us += count * HALVING_INTERVAL_US;
    for (uint64_t i = 0; i < count && i < HALVINGS_MAX; i++)
        top_keys_halve(conflicts->top);
}

void conflicts_record(struct conflicts *conflicts, struct bytes key, uint64_t now_us)
{
    update_weights(conflicts, now_us);
    top_keys_add(conflicts->top, 0, key, 1);
}

const struct top_keys *conflicts_keys(struct conflicts *conflicts, uint64_t now_us)
{
    update_weights(conflicts, now_us);
    return conflicts->top;
}
