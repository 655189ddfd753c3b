/* The abstract log of sim_forward. A shard has a committed log, and each leader has a tail of
 * entries that are not committed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/util/mem.h"
#include "relay.h"

void relay_fail(const struct world *world, const char *what, uint32_t request)
{
    const struct request *r = &world->requests[request];
    fprintf(stderr, "%s: request %u (op %d, node %u, number %llu, shard %u, %u effects)\n", what,
            request, r->op, r->origin + 1, (unsigned long long)r->number, r->shard, r->effects);
    abort();
}

bool relay_chance(struct world *world, uint32_t per_million)
{
    return !world->is_quiet && prng_chance(&world->prng, per_million);
}

uint32_t relay_below(struct world *world, uint32_t bound)
{
    return (uint32_t)prng_below(&world->prng, bound);
}

/* ---- the abstract log ---- */

void relay_free_entry(struct entry *entry)
{
    buf_free(&entry->rows);
    mem_free(entry);
}

void relay_set_value(struct values *values, const struct entry *entry)
{
    if (entry->is_deletion)
        return;
    if (entry->key == UINT32_MAX)
        values->shared = entry->value;
    else
        values->own[entry->key] = entry->value;
}

static void commit_entry(struct world *world, struct shard *shard, struct entry *entry)
{
    ASSERT(shard->count < ENTRIES_MAX);
    shard->log[shard->count++] = entry;
    if (entry->is_deletion)
        return;
    if (world->is_traced)
        printf("%llu commit %u term %llu index %u\n", (unsigned long long)world->now_us,
               entry->request, (unsigned long long)entry->term, shard->count);
    struct request *request = &world->requests[entry->request];
    if (++request->effects > 1)
        relay_fail(world, "executed twice", entry->request);
    if (request->must_have_none)
        relay_fail(world, "executed after the answer that it was not", entry->request);
    if (entry->key == UINT32_MAX && entry->value != ++shard->shared)
        relay_fail(world, "executed although the watched key has changed", entry->request);
}

/* The newest leader commits the oldest entry of its tail. Before that, its first entry commits what
 * it has inherited. */
void relay_commit(struct world *world, struct shard *shard)
{
    struct lead *lead = &shard->leads[shard->term];
    if (shard->noop == shard->term && lead->tail_count == 0)
        return;
    uint32_t count = shard->noop == shard->term ? 1 : lead->tail_count;
    for (uint32_t i = 0; i < count; i++)
        commit_entry(world, shard, lead->tail[i]);
    lead->tail_count -= count;
    memmove(lead->tail, lead->tail + count, lead->tail_count * sizeof(*lead->tail));
    lead->base = shard->count;
    shard->noop = shard->term;
    lead->is_confirmed = true;
}

static struct entry *copy_entry(const struct entry *entry)
{
    struct entry *copy = mem_alloc(sizeof(*copy));
    *copy = *entry;
    copy->rows = (struct buf){0};
    buf_append(&copy->rows, buf_bytes(&entry->rows));
    return copy;
}

/* A new leader inherits the first entries of some earlier tail. */
void relay_elect(struct world *world, struct shard *shard)
{
    /* The last term is kept for the phase without faults, which needs a leader. */
    if (shard->term + (world->is_quiet ? 1 : 2) >= TERMS_MAX)
        return;
    uint32_t from = shard->noop + relay_below(world, shard->term - shard->noop + 1);
    struct lead *old = &shard->leads[from], *lead = &shard->leads[++shard->term];
    uint32_t kept = old->tail_count == 0 ? 0 : relay_below(world, old->tail_count + 1);
    *lead =
        (struct lead){.node = relay_below(world, NODES), .is_alive = true, .base = shard->count};
    lead->values = mem_alloc(sizeof(*lead->values));
    memset(lead->values, 0xff, sizeof(*lead->values));
    lead->values->shared = 0;
    for (uint32_t i = 0; i < shard->count; i++)
        relay_set_value(lead->values, shard->log[i]);
    for (uint32_t i = 0; i < kept; i++) {
        lead->tail[lead->tail_count++] = copy_entry(old->tail[i]);
        relay_set_value(lead->values, old->tail[i]);
    }
    if (world->is_traced)
        printf("%llu elect node %u term %u kept %u\n", (unsigned long long)world->now_us,
               lead->node + 1, shard->term, kept);
}

/* Returns the newest term in which the node believes that it leads; 0: none. */
uint32_t relay_lead_term(const struct world *world, uint32_t node, uint32_t shard)
{
    uint32_t term = world->nodes[node].known_term[shard];
    const struct lead *lead = &world->shards[shard].leads[term];
    return lead->node == node && lead->is_alive && lead->is_confirmed ? term : 0;
}
