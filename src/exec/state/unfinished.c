#include "exec/state/unfinished.h"

#include "data/keyspace/cache_unfinished.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"

static bool is_up_to_date(const struct exec_shard *es)
{
    return es->unfinished.term == es->leadership.term;
}

/* REQUIRES: the entries of earlier leaders are applied, so each P row has its claims. */
static void begin_term(struct exec_shard *es)
{
    struct shard_unfinished *unfinished = &es->unfinished;
    const struct id_list *applied = &es->cache->unfinished;
    unfinished->term = es->leadership.term;
    id_list_clear(&unfinished->released);
    id_list_clear(&unfinished->awaited);
    for (size_t i = 0; i < applied->count; i++) {
        if (!id_list_has(&unfinished->claimed, applied->ids[i]))
            id_list_add(&unfinished->released, applied->ids[i]);
    }
}

uint64_t unfinished_begin(struct exec_shard *es)
{
    if (!is_up_to_date(es))
        begin_term(es);
    uint64_t id = cache_begin_object(es->cache);
    unfinished_claim(es, id);
    return id;
}

void unfinished_claim(struct exec_shard *es, uint64_t id)
{
    id_list_add(&es->unfinished.claimed, id);
}

void unfinished_release(struct exec_shard *es, uint64_t id)
{
    (void)id_list_remove(&es->unfinished.claimed, id);
    if (!exec_leads(es) || !is_up_to_date(es))
        return;
    id_list_add(&es->unfinished.released, id);
    exec_activate(es);
}

static void discard_awaited_objects(struct exec_shard *es)
{
    struct id_list *awaited = &es->unfinished.awaited;
    for (size_t i = 0; i < awaited->count; i++) {
        if (!id_list_has(&es->cache->unfinished, awaited->ids[i]))
            continue;
        open_entry_begin(es);
        cache_discard_object(es->cache, awaited->ids[i]);
    }
    id_list_clear(awaited);
}

void unfinished_continue(struct exec_shard *es)
{
    struct shard_unfinished *unfinished = &es->unfinished;
    if (!unfinished_has_work(es) || !leader_may_change_shard(es))
        return;
    if (!is_up_to_date(es))
        begin_term(es);
    if (unfinished->awaited.count == 0) {
        open_entry_close(es);
        unfinished->awaited_index = shard_last_index(es->shard);
        unfinished->awaited = unfinished->released;
        unfinished->released = (struct id_list){0};
    }
    if (shard_applied_index(es->shard) < unfinished->awaited_index)
        return;
    discard_awaited_objects(es);
    open_entry_close(es);
    if (unfinished->released.count > 0)
        schedule_turn_now(es->exec);
}

bool unfinished_has_work(const struct exec_shard *es)
{
    const struct shard_unfinished *unfinished = &es->unfinished;
    if (!exec_leads(es))
        return false;
    return is_up_to_date(es) ? unfinished->released.count + unfinished->awaited.count > 0
                             : es->cache->unfinished.count > 0;
}

void unfinished_free(struct exec_shard *es)
{
    id_list_clear(&es->unfinished.claimed);
    id_list_clear(&es->unfinished.released);
    id_list_clear(&es->unfinished.awaited);
}
