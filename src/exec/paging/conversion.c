#include "exec/paging/conversion.h"

#include "data/keyspace/cache_pages.h"
#include "data/paged/builder.h"
#include "data/registry/types.h"
#include "exec/load/load.h"
#include "exec/state/open_entry.h"
#include "exec/state/state.h"

enum {
    /* The loop processes such a slice in about a millisecond. */
    SLICE_ROWS = 512,
    SLICE_SIZE = 1 << 20,
    /* The entries that pile up behind a slow commit are all applied in one turn. */
    UNAPPLIED_SIZE_MAX = 16 << 10,
    HEAD_LOADS_MAX = 8,
    STEPS_MAX = 16, /* in one call; most candidates need no work at all */
    REFUSED_US = 10 * 1000 * 1000,
};

static void take_slice(struct row_scan *rows, enum store_err err)
{
    struct conversion *conversion = CONTAINER_OF(rows, struct conversion, rows);
    if (conversion->stage != CONVERSION_READING)
        return;
    conversion->read_err = err;
    if (err != STORE_OK)
        return;
    conversion->has_slice = true;
    conversion->is_last_slice = rows->read.complete;
    conversion->slice = row_scan_take_rows(rows);
    row_scan_advance(rows);
}

void conversion_init(struct conversion *conversion, struct exec_shard *es)
{
    static const struct row_scan_kind kind = {.on_slice = take_slice, .slice_size_max = SLICE_SIZE};
    *conversion = (struct conversion){0};
    row_scan_init(&conversion->rows, &kind, es);
}

static void free_value_state(struct conversion *conversion)
{
    paged_builder_free(conversion->builder);
    conversion->builder = NULL;
    buf_free(&conversion->slice);
    buf_free(&conversion->key.name);
    conversion->has_slice = false;
    conversion->read_err = STORE_OK;
}

void conversion_fini(struct conversion *conversion)
{
    free_value_state(conversion);
    row_scan_fini(&conversion->rows);
}

uint64_t conversion_refused_id(const struct conversion *conversion)
{
    bool is_refused = conversion->rows.es->exec->now.boot_us < conversion->refused_until_us;
    return is_refused ? conversion->refused_id : 0;
}

/* ---- ending ---- */

/* Ends the conversion, whether it is complete or not. */
static void become_idle(struct conversion *conversion)
{
    struct exec_shard *es = conversion->rows.es;
    free_value_state(conversion);
    if (conversion->index_id != 0)
        unfinished_release(es, conversion->index_id);
    conversion->index_id = 0;
    conversion->stage = CONVERSION_IDLE;
    cache_freeze_value(es->cache, 0);
    loader_end_conversion_wait(es);
}

/* Ends a conversion that would probably fail again. Requests load the whole value meanwhile. */
static void refuse_value(struct conversion *conversion, const char *why)
{
    struct exec_shard *es = conversion->rows.es;
    struct paging_policy policy = es->cache->pages->policy;
    log_write_limited(es->exec->log, es->exec->now.boot_us, LOG_LEVEL_WARNING,
                      "Shard %u: a large value could not be converted for paging: %s", es->id, why);
    conversion->refused_id = policy.refused_id = conversion->object_id;
    conversion->refused_until_us = es->exec->now.boot_us + REFUSED_US;
    cache_set_paging_policy(es->cache, &policy);
    become_idle(conversion);
}

/* Proposes the open entry. The next stage waits until it is applied. */
static void propose_changes(struct conversion *conversion)
{
    open_entry_close(conversion->rows.es);
    conversion->awaited_index = shard_last_index(conversion->rows.es->shard);
}

/* ---- finding the value ---- */

struct found_value {
    enum cache_found found;
    struct keyspace *keyspace;
    struct object *object;
};

/* After FINDING, another value under the same key counts as missing. */
static struct found_value find_value(const struct conversion *conversion)
{
    struct object_cache *cache = conversion->rows.es->cache;
    const struct candidate_key *key = &conversion->key;
    struct found_value at = {CACHE_MISSING, cache_find_keyspace(cache, key->keyspace_id), NULL};
    if (at.keyspace != NULL)
        at.found = cache_find(cache, at.keyspace, key->order, buf_bytes(&key->name), CACHE_HEAD,
                              &at.object);
    if (at.found != CACHE_PRESENT)
        return at;
    const struct value *value =
        at.object->encoding == ENCODING_VALUE ? object_tail_pointer(at.object) : NULL;
    if (value == NULL ||
        (conversion->stage != CONVERSION_FINDING && value->object_id != conversion->object_id))
        at.found = CACHE_MISSING;
    return at;
}

/* Returns true if the next step is possible at once. */
static bool load_head(struct conversion *conversion, struct found_value at)
{
    if (at.object != NULL)
        return false; /* A load is in progress. */
    if (++conversion->head_loads > HEAD_LOADS_MAX) {
        become_idle(conversion);
        return true;
    }
    return loader_load_key(conversion->rows.es, at.keyspace, conversion->key.order,
                           buf_bytes(&conversion->key.name), NULL, false) == NULL;
}

/* ---- the stages; each returns true if the next step is possible at once ---- */

static bool take_candidate(struct conversion *conversion)
{
    struct exec_shard *es = conversion->rows.es;
    struct cache_pages *pages = es->cache->pages;
    if (pages->candidates.count == 0) {
        loader_end_conversion_wait(es);
        return false;
    }
    conversion->key = candidates_take(&pages->candidates);
    conversion->head_loads = 0;
    conversion->stage = CONVERSION_FINDING;
    return true;
}

static bool freeze_value(struct conversion *conversion, const struct object *object)
{
    struct exec_shard *es = conversion->rows.es;
    if (!cache_should_convert_object(es->cache, object)) {
        become_idle(conversion);
        return true;
    }
    const struct value *value = object_tail_pointer(object);
    conversion->object_id = value->object_id;
    conversion->has_expiring_elements = value_earliest_expiry_ms(value) != 0;
    conversion->stage = CONVERSION_FROZEN;
    cache_freeze_value(es->cache, value->object_id);
    propose_changes(conversion);
    return true;
}

/* Returns false after the last pass. */
static bool begin_pass(struct conversion *conversion)
{
    struct bytes from, to;
    if (!paged_builder_range(conversion->builder, &from, &to))
        return false;
    buf_clear(&conversion->rows.from);
    buf_append(&conversion->rows.from, from);
    buf_clear(&conversion->rows.to);
    buf_append(&conversion->rows.to, to);
    conversion->stage = CONVERSION_READING;
    return true;
}

/* A conversion is the only change that passes a lock. The steps of the participant wait for it. */
static void note_changed_key_row(const struct conversion *conversion, struct found_value at)
{
    struct exec_shard *es = conversion->rows.es;
    if (locking_is_key_locked(es, at.keyspace, buf_bytes(&conversion->key.name)))
        es->locks.converted_index = cache_last_change_index(es->cache);
}

static bool convert_frozen_value(struct conversion *conversion, struct found_value at)
{
    struct exec_shard *es = conversion->rows.es;
    open_entry_begin(es);
    if (object_is_paged(at.object)) {
        cache_remove_index(es->cache, at.keyspace, at.object);
        note_changed_key_row(conversion, at);
        es->exec->counters.index_removals++;
        become_idle(conversion);
        return true;
    }
    conversion->index_id = unfinished_begin(es);
    conversion->builder = paged_builder_new(type_of(at.object->type)->paged, conversion->object_id,
                                            conversion->index_id, es->cache->pages->policy.limits);
    propose_changes(conversion);
    bool has_pass = begin_pass(conversion);
    ASSERT(has_pass);
    return true;
}

/* Passes the slice to the builder, and logs the rows that it makes. Returns false if the rows are
 * damaged. */
static bool log_index_rows(struct conversion *conversion)
{
    struct exec_shard *es = conversion->rows.es;
    struct buf rows = {0};
    bool is_valid =
        paged_builder_add(conversion->builder, buf_bytes(&conversion->slice), &rows) &&
        (!conversion->is_last_slice || paged_builder_end_pass(conversion->builder, &rows));
    buf_free(&conversion->slice);
    conversion->has_slice = false;
    if (shard_applied_index(es->shard) >= conversion->awaited_index)
        conversion->unapplied_size = 0;
    conversion->unapplied_size += rows.size;
    if (is_valid && rows.size > 0) {
        open_entry_close(es); /* Both parts together could exceed entry-max. */
        open_entry_begin(es);
        cache_add_rows(es->cache, buf_bytes(&rows));
        propose_changes(conversion);
    }
    buf_free(&rows);
    return is_valid;
}

static bool continue_pass(struct conversion *conversion)
{
    bool has_ended = conversion->has_slice && conversion->is_last_slice;
    if (conversion->read_err == STORE_DAMAGED ||
        (conversion->has_slice && !log_index_rows(conversion))) {
        refuse_value(conversion, "its rows are damaged");
        return true;
    }
    if (has_ended)
        conversion->stage = CONVERSION_APPLYING;
    else
        (void)row_scan_read(&conversion->rows, SLICE_ROWS);
    return has_ended;
}

static bool finish_index(struct conversion *conversion, struct found_value at)
{
    struct exec_shard *es = conversion->rows.es;
    open_entry_begin(es);
    cache_finish_index(es->cache, at.keyspace, at.object,
                       paged_builder_finish(conversion->builder));
    conversion->builder = NULL;
    note_changed_key_row(conversion, at);
    es->exec->counters.index_builds++;
    propose_changes(conversion);
    become_idle(conversion);
    return false;
}

/* ---- choosing the next step ---- */

/* The last quarter of the backlog remains for the writes of clients. */
static bool must_wait(const struct conversion *conversion)
{
    const struct exec_shard *es = conversion->rows.es;
    bool may_run_ahead =
        conversion->stage == CONVERSION_READING && conversion->unapplied_size < UNAPPLIED_SIZE_MAX;
    return !leader_may_change_shard(es) || conversion->rows.is_running ||
           (!may_run_ahead && shard_applied_index(es->shard) < conversion->awaited_index) ||
           shard_backlog_bytes(es->shard) >= es->exec->limits.backlog_max / 4 * 3;
}

static bool continue_with_value(struct conversion *conversion, struct found_value at)
{
    if (conversion->stage == CONVERSION_READING)
        return continue_pass(conversion);
    if (conversion->stage == CONVERSION_APPLYING && begin_pass(conversion))
        return true;
    if (at.found == CACHE_COLD)
        return load_head(conversion, at);
    conversion->head_loads = 0;
    if (conversion->stage == CONVERSION_FINDING)
        return freeze_value(conversion, at.object);
    return conversion->stage == CONVERSION_FROZEN ? convert_frozen_value(conversion, at)
                                                  : finish_index(conversion, at);
}

/* The K row that a participant will write, or has written into its P row, names the present index.
 * A lock alone does not end the conversion, because its participant may wait for the index. */
static bool is_changed_by_participant(const struct conversion *conversion, struct found_value at)
{
    return (at.object != NULL && object_is_held(at.object)) ||
           locking_is_key_prepared(conversion->rows.es, at.keyspace,
                                   buf_bytes(&conversion->key.name));
}

static bool do_step(struct conversion *conversion)
{
    if (must_wait(conversion))
        return false;
    if (conversion->stage == CONVERSION_IDLE)
        return take_candidate(conversion);
    struct found_value at = find_value(conversion);
    if (at.found == CACHE_MISSING || is_changed_by_participant(conversion, at))
        become_idle(conversion);
    else if (conversion->stage != CONVERSION_FINDING &&
             conversion->rows.es->cache->pages->frozen_id == 0)
        refuse_value(conversion, "a command that does not declare its key has changed it");
    else
        return continue_with_value(conversion, at);
    return true;
}

bool conversion_has_work(const struct conversion *conversion)
{
    const struct exec_shard *es = conversion->rows.es;
    const struct cache_pages *pages = es->cache->pages;
    return conversion->stage != CONVERSION_IDLE || pages->candidates.count > 0 ||
           loads_of(es)->conversion != NULL;
}

void conversion_continue(struct conversion *conversion)
{
    struct exec_shard *es = conversion->rows.es;
    struct cache_pages *pages = es->cache->pages;
    bool is_idle = conversion->stage == CONVERSION_IDLE;
    if (!conversion_has_work(conversion))
        return;
    bool is_new_term = conversion->term != es->leadership.term;
    if (is_new_term) { /* The entries of the old term may never be applied. */
        conversion->term = es->leadership.term;
        conversion->awaited_index = 0;
    }
    if (!pages->policy.converts || !exec_leads(es) || (is_new_term && !is_idle)) {
        become_idle(conversion);
        return;
    }
    int steps = 0;
    while (steps < STEPS_MAX && do_step(conversion))
        steps++;
    if (steps == STEPS_MAX)
        schedule_turn_now(es->exec);
}
