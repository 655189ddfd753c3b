#include "exec/paging/search.h"

#include "base/codec/row_key.h"
#include "data/keyspace/cache_pages.h"
#include "data/keyspace/head_row.h"
#include "exec/catalog/following.h"

enum {
    /* One slice in each periodic scan makes 50,000 rows in a second: a few percent of a
     * processor. */
    SLICE_ROWS = 5000,
    SLICE_SIZE = 1 << 20,
};

/* Returns false if the key should be converted, but the candidates have no room for it. */
static bool offer_key(struct object_cache *cache, const struct row *row)
{
    struct row_key key;
    struct head head;
    if (row_value_is_string(row->value) || !row_key_decode(row->key, &key) ||
        !head_row_decode(row->value, &head) || head.object_id == 0 ||
        !cache_should_convert(cache, head.type, head.size, head.index_id != 0))
        return true;
    return candidates_add(&cache->pages->candidates, key.ksid, row_key_order(&key), key.name,
                          false);
}

/* After damaged rows the search ends. The values behind them are converted when they are loaded. */
static void handle_slice(struct row_scan *rows, enum store_err err)
{
    struct paging_search *search = CONTAINER_OF(rows, struct paging_search, rows);
    search->is_active = err != STORE_DAMAGED;
    if (err != STORE_OK || !rows->es->cache->pages->policy.converts)
        return;
    struct bytes rest = buf_bytes(&rows->read.rows);
    for (struct row row; rows_next(&rest, &row) == ROWS_OK;) {
        if (offer_key(rows->es->cache, &row))
            continue;
        buf_clear(&rows->from);
        buf_append(&rows->from, row.key);
        return;
    }
    row_scan_advance(rows);
    search->is_active = !rows->read.complete;
}

void paging_search_init(struct paging_search *search, struct exec_shard *es)
{
    static const struct row_scan_kind kind = {.on_slice = handle_slice,
                                              .slice_size_max = SLICE_SIZE,
                                              .heads_only = true,
                                              .uses_cache = true};
    *search = (struct paging_search){0};
    row_scan_init(&search->rows, &kind, es);
}

void paging_search_fini(struct paging_search *search)
{
    row_scan_fini(&search->rows);
}

static void begin_search_if_needed(struct paging_search *search)
{
    const struct exec_shard *es = search->rows.es;
    uint64_t size_min = es->cache->pages->policy.cold_min;
    if ((search->term == es->leadership.term && size_min >= search->size_min / 2) ||
        cache_data_size(es->cache) < size_min)
        return;
    search->term = es->leadership.term;
    search->size_min = size_min;
    search->is_active = true;
    buf_clear(&search->rows.from);
    buf_clear(&search->rows.to);
    buf_append_u8(&search->rows.from, ROW_KIND_KEY);
    buf_append_u8(&search->rows.to, ROW_KIND_KEY + 1);
}

void paging_search_continue(struct paging_search *search)
{
    const struct exec_shard *es = search->rows.es;
    uint64_t now_us = es->exec->now.boot_us;
    /* Values below a higher limit may lose their indexes, so the last search no longer counts. */
    if (!search->is_active && es->cache->pages->policy.cold_min > search->size_min)
        search->size_min = es->cache->pages->policy.cold_min;
    if (following_is_full_sync(es))
        search->term = 0; /* The new values need a new search. */
    if (now_us < search->due_us || search->rows.is_running || !es->cache->pages->policy.converts ||
        !shard_may_execute(es->shard))
        return;
    search->due_us = active_set_next_scan_us(now_us);
    begin_search_if_needed(search);
    if (search->is_active && es->cache->pages->candidates.count <= CANDIDATES_MAX / 2)
        (void)row_scan_read(&search->rows, SLICE_ROWS);
}
