/* Finds keys for eviction that are not in memory.
 *
 * A search reads the rows of all keys in slices, in their order in LevelDB, and begins again after
 * the last key. If all keys may be evicted, it reads their K rows. Their order is random with
 * respect to the use of the keys, because the rows are sorted by a hash. If only keys with an
 * expiry may be evicted, and they are few, it reads their T rows, so its cost does not depend on
 * the number of other keys.
 *
 * Of each slice, the eighth that the policy needs least is chosen. So one sequential read of eight
 * keys finds one victim, and the victims are as old as those of a sample of more than eight keys.
 * The keys are compared by the byte that struct cold_uses has for each of them. Large values are
 * not read.
 *
 * The chosen keys are evicted in the next second, as many in each turn as necessary. The K row of a
 * key contains what its deletion needs: its expiry, its size, and where its other rows are. If the
 * slice has only the T row of a victim, the victim is first loaded like a key that a client needs.
 * A later turn evicts it. */
#include "exec/background/victim_search.h"

#include <stdlib.h>

#include "base/codec/row_key.h"
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/mutants.h"
#include "data/keyspace/head_row.h"
#include "exec/background/background.h"
#include "exec/background/evict.h"
#include "exec/load/load.h"
#include "exec/load/row_scan.h"
#include "exec/state/leader.h"
#include "exec/state/loan.h"
#include "exec/state/schedule.h"
#include "exec/state/state.h"
#include "fsm/leveldb/kv.h"

enum {
    SLICE_ROWS_MIN = 512, /* Starting a read costs as much as reading about a hundred rows. */
    SLICE_ROWS_MAX = 4096,
    SLICE_SIZE = 1 << 20,
    VICTIM_SHARE = 8,
    EXPIRING_SHARE_MIN = 8, /* If fewer keys may be evicted, their T rows are read. */
    WIDENING_MAX = 1 << 16,
    RANK_IN_MEMORY = 1000, /* higher than the rank of each cold key */
    PAUSE_US = 1000000,    /* after a pass that evicted no key, or a failed read */
    /* Keys that were chosen earlier are not evicted, because they may have been used since. */
    CHOSEN_US = 1000000,
    /* With CACHE_ORDER_EXPIRY, a pass that takes longer begins again: newer keys may expire earlier
     * than those that are left. */
    EXPIRY_PASS_US = 10000000,
};

struct victim_search {
    struct row_scan rows;
    int database;         /* the database whose K rows are being read */
    uint32_t ksid;        /* its keyspace when the read began */
    bool only_expiring;   /* of the policy with which the pass began */
    bool reads_expiries;  /* The read returns T rows of all databases. */
    bool is_limited;      /* The read ends before the last key of the database. */
    bool has_only_tokens; /* The last slice of T rows had no key, so the next one is large. */
    uint32_t widening;    /* factor for the range of the next slice */
    bool has_evicted;     /* this pass has evicted a key */
    bool is_pass_over;    /* the next read begins a new pass */
    bool is_exhausted;    /* the last pass has evicted no key */
    /* Log index at which the last pass ended without an eviction. New entries may have added keys
     * that may be evicted, so the pause then ends early. 0: the pause has another reason. */
    uint64_t exhausted_index;
    /* The number of paged out objects when the last pass began, and when this one did. A pass skips
     * the keys in memory, so the pause also ends early if one may have left it since. */
    uint64_t exhausted_paged_out, pass_paged_out;
    uint64_t due_us;                  /* no read begins before this time */
    uint64_t pass_us;                 /* when the pass began */
    uint64_t pass_rows, pass_victims; /* how many it has read, and evicted */
    uint64_t chosen_us;               /* when the keys in `chosen` were chosen */
    uint64_t applied;                 /* applied log index when the read of the slice began */
    struct buf slice;                 /* the rows of the slice */
    /* The next victims of the slice. The first ones, up to next_chosen, are evicted already. */
    struct candidate *chosen;
    size_t chosen_count, next_chosen;
    struct buf loading;   /* the K rows of the victims that are being loaded, without values */
    uint64_t examined_us; /* the turn in which `loading` was last examined */
};

/* A key of the slice. */
struct candidate {
    int64_t score;                   /* the key with the highest score is evicted first */
    const struct keyspace *keyspace; /* only valid while the keys are compared */
    int64_t expire_ms;               /* of its T row */
    uint64_t order;                  /* its position in the order of K rows */
    uint32_t ksid;
    uint32_t value_size; /* bytes of the complete value of its K row */
    struct bytes name;
    struct bytes value; /* of its K row, or the head of this value; empty: the slice has T rows */
};

static row_scan_fn handle_victim_slice;

static const struct row_scan_kind victim_rows = {
    .on_slice = handle_victim_slice,
    .slice_size_max = SLICE_SIZE,
    .heads_only = true,
    .uses_cache = true,
};

static struct victim_search *get_search(struct exec_shard *es)
{
    struct shard_background *background = background_of(es);
    if (background->victim_search == NULL) {
        background->victim_search = mem_zero(sizeof(*background->victim_search));
        row_scan_init(&background->victim_search->rows, &victim_rows, es);
        background->victim_search->widening = 1;
    }
    return background->victim_search;
}

/* ---- reading slices ---- */

/* Returns the next database in use; DATABASE_MAX: there is none. */
static int next_database(const struct victim_search *search)
{
    return loan_shard_next_database(search->rows.es, search->database + 1);
}

/* Moves to the next database. After the last one, a new pass begins. */
static void advance_database(struct victim_search *search)
{
    buf_clear(&search->rows.from);
    int next = next_database(search);
    bool is_last = search->reads_expiries || next == DATABASE_MAX;
    search->database = is_last ? 0 : next;
    search->is_pass_over |= is_last;
}

/* Neighbouring T rows are no random sample: all their keys may be in use. */
static bool should_read_expiries(const struct exec_shard *es)
{
    const struct cache_policy *policy = &es->cache->policy;
    struct cache_key_counts counts = cache_count_keys(es->cache);
    return policy->only_expiring &&
           (policy->order == CACHE_ORDER_EXPIRY || es->exec->limits.evicts_from_memory ||
            counts.expiring < counts.all / EXPIRING_SHARE_MIN);
}

/* In a small cache, most keys are replaced long before EXPIRY_PASS_US. The victims must justify
 * reading the first rows again, which may be tokens. */
static bool is_expiry_pass_outdated(const struct victim_search *search)
{
    enum { REPLACED_SHARE = 4 };
    const struct exec_shard *es = search->rows.es;
    if (es->cache->policy.order != CACHE_ORDER_EXPIRY)
        return false;
    return es->exec->now.boot_us >= search->pass_us + EXPIRY_PASS_US ||
           (search->pass_victims >
                (uint64_t)cache_count_keys(es->cache).expiring / REPLACED_SHARE &&
            search->pass_victims >= search->pass_rows / VICTIM_SHARE);
}

/* Begins a new pass if the last one has ended. Returns false if it must wait, because the last pass
 * has evicted no key. */
static bool begin_pass_if_due(struct victim_search *search)
{
    uint64_t now_us = search->rows.es->exec->now.boot_us;
    const struct cache_policy *policy = &search->rows.es->cache->policy;
    /* Millions of tokens may precede the first key, so the time counts from the first victim. */
    if (!search->has_evicted)
        search->pass_us = now_us;
    if (search->only_expiring != policy->only_expiring ||
        (!search->reads_expiries && should_read_expiries(search->rows.es)) ||
        is_expiry_pass_outdated(search)) {
        buf_clear(&search->rows.from);
        search->only_expiring = policy->only_expiring;
        search->database = 0;
        search->has_evicted = true; /* Nothing is known about this pass. */
        search->is_pass_over = true;
    }
    if (!search->is_pass_over) {
        search->is_exhausted = false;
        return true;
    }
    search->is_pass_over = false;
    search->pass_rows = search->pass_victims = 0;
    search->reads_expiries = should_read_expiries(search->rows.es);
    search->is_exhausted = !search->has_evicted;
    search->has_evicted = false;
    search->pass_us = now_us;
    search->due_us = search->is_exhausted ? now_us + PAUSE_US : now_us;
    search->exhausted_index = search->rows.es->cache->released;
    search->exhausted_paged_out = search->pass_paged_out;
    search->pass_paged_out = search->rows.es->exec->counters.paged_out;
    return !search->is_exhausted;
}

/* Sets the range of the next read of K rows. A keyspace that was flushed meanwhile is read from its
 * start. */
static void set_range_of_keys(struct victim_search *search)
{
    struct object_cache *cache = search->rows.es->cache;
    while (cache_keyspace(cache, search->database)->keys == 0 &&
           next_database(search) < DATABASE_MAX)
        advance_database(search);
    uint32_t ksid = cache_keyspace(cache, search->database)->id;
    if (search->rows.from.size == 0 || search->ksid != ksid) {
        buf_clear(&search->rows.from);
        row_key_append_key_prefix(&search->rows.from, ksid);
    }
    search->ksid = ksid;
    row_key_append_key_prefix(&search->rows.to, ksid);
}

/* Ends the range where about `rows` keys are expected: keys are sorted by their slots and hashes.
 * Without this limit, the loop would search too many buffered rows when the read begins. If most
 * keys are in the same cluster slot, a slice may have hardly any rows, and the next one is
 * wider. */
static void limit_range_of_keys(struct victim_search *search, uint64_t rows)
{
    struct object_cache *cache = search->rows.es->cache;
    uint64_t keys = (uint64_t)cache_keyspace(cache, search->database)->keys + 1;
    uint64_t begin = (uint64_t)cache->first_slot << 48;
    uint64_t end = ((uint64_t)cache->last_slot + 1) << 48;
    uint64_t per_key = (end - begin) / keys;
    if (search->rows.from.size >= ROW_KEY_K_SIZE)
        begin = get_be64(search->rows.from.data + ROW_KEY_K_SIZE - sizeof(uint64_t));
    rows *= search->widening;
    search->is_limited = rows < keys && begin < end && per_key * rows < end - begin;
    if (!search->is_limited)
        return;
    buf_clear(&search->rows.to);
    row_key_append_key_prefix(&search->rows.to, search->ksid);
    put_be64(buf_extend(&search->rows.to, sizeof(uint64_t)), begin + per_key * rows);
}

static void set_range_of_expiries(struct victim_search *search)
{
    const uint8_t prefix[] = {ROW_KIND_EXPIRY};
    if (search->rows.from.size == 0)
        buf_append(&search->rows.from, bytes_of(prefix, sizeof(prefix)));
    buf_append(&search->rows.to, bytes_of(prefix, sizeof(prefix)));
}

/* keys: number of victims that are needed now. */
static void start_read(struct victim_search *search, uint64_t keys)
{
    ASSERT(search->chosen == NULL);
    uint64_t rows = search->has_only_tokens ? SLICE_ROWS_MAX : keys * VICTIM_SHARE;
    rows = rows < SLICE_ROWS_MAX ? rows : SLICE_ROWS_MAX;
    rows = rows > SLICE_ROWS_MIN ? rows : SLICE_ROWS_MIN;
    buf_clear(&search->rows.to);
    if (search->reads_expiries)
        set_range_of_expiries(search);
    else
        set_range_of_keys(search);
    row_key_advance_past_prefix(&search->rows.to);
    search->is_limited = false;
    if (!search->reads_expiries)
        limit_range_of_keys(search, rows);
    search->applied = shard_applied_index(search->rows.es->shard);
    /* Rows in memory are flushed in each turn, which would outdate the slice of another thread. */
    if (!search->rows.es->exec->limits.has_rows_in_memory)
        (void)row_scan_read(&search->rows, rows + rows / 2);
    else if (row_scan_read_now(&search->rows, rows + rows / 2))
        schedule_turn_now(search->rows.es->exec);
}

/* ---- choosing ---- */

/* Returns the size of a key and its value with all element rows, approximately. */
static uint64_t find_full_size(const struct candidate *candidate)
{
    struct head head;
    uint64_t size = candidate->value_size;
    if (head_row_decode(candidate->value, &head) && head.size > size)
        size = head.size;
    return candidate->name.size + size;
}

/* Returns the score of a key. A higher score means that the key is evicted earlier. */
static int64_t score_of(const struct victim_search *search, const struct candidate *candidate,
                        bool is_in_memory)
{
    const struct object_cache *cache = search->rows.es->cache;
    int rank = is_in_memory ? RANK_IN_MEMORY : cold_uses_rank(cache->cold_uses, candidate->order);
    switch (cache->policy.order) {
    case CACHE_ORDER_EXPIRY:
        return INT64_MAX - candidate->expire_ms;
    case CACHE_ORDER_RANDOM:
        return (int64_t)(prng_next(&search->rows.es->exec->prng) >> 1);
    case CACHE_ORDER_DENSITY:
        return (int64_t)find_full_size(candidate) * (RANK_IN_MEMORY + 1 - rank);
    case CACHE_ORDER_RECENCY:
    case CACHE_ORDER_FREQUENCY:
        return -rank;
    }
    UNREACHABLE();
}

/* Decodes a K row or T row of the slice. Returns false if its key is no candidate. Rows that cannot
 * be decoded are no candidates (L11), nor are the tokens of ONCE, which have T rows, too. */
static bool decode_candidate(const struct victim_search *search, const struct row *row,
                             uint32_t value_size, struct candidate *candidate)
{
    const struct object_cache *cache = search->rows.es->cache;
    struct row_key key;
    if (!row_key_decode(row->key, &key) ||
        key.kind != (search->reads_expiries ? ROW_KIND_EXPIRY : ROW_KIND_KEY))
        return false;
    const struct keyspace *keyspace = cache_find_keyspace(cache, key.ksid);
    if (keyspace == NULL || (keyspace_is_internal(keyspace) && !NODE_MUTANT(tokens_are_evicted)))
        return false;
    *candidate = (struct candidate){
        .keyspace = keyspace,
        .expire_ms = (int64_t)key.expire_ms,
        .order = search->reads_expiries ? cache_key_order(cache, key.slot, key.name)
                                        : row_key_order(&key),
        .ksid = key.ksid,
        .value_size = value_size,
        .name = key.name,
        .value = row->value,
    };
    table_prefetch(&keyspace->table, candidate->order);
    return true;
}

static size_t decode_slice(const struct victim_search *search, struct candidate *candidates)
{
    struct bytes rest = buf_bytes(&search->slice);
    const uint8_t *sizes = search->rows.read.value_sizes.data;
    ASSERT(search->rows.read.value_sizes.size == search->rows.read.row_count * sizeof(uint32_t));
    size_t count = 0;
    struct row row;
    for (; rows_next(&rest, &row) == ROWS_OK; sizes += sizeof(uint32_t)) {
        uint32_t value_size;
        memcpy(&value_size, sizes, sizeof(value_size));
        count += decode_candidate(search, &row, value_size, &candidates[count]);
    }
    return count;
}

static bool is_slice_sparse(const struct victim_search *search)
{
    return search->is_limited && search->rows.read.row_count < SLICE_ROWS_MIN / 4;
}

/* Sets the score of a key. Returns false if the key should not be evicted. */
static bool rate_candidate(const struct victim_search *search, struct candidate *candidate)
{
    bool is_in_memory =
        table_find(&candidate->keyspace->table, candidate->order, candidate->name) != NULL;
    /* Keys in memory are used more recently than cold keys. If only keys with an expiry may be
     * evicted, there may be no others. */
    if (is_in_memory && !search->reads_expiries)
        return false;
    struct head head;
    if (search->only_expiring && !search->reads_expiries &&
        head_row_decode(candidate->value, &head) && head.expire_ms == 0)
        return false;
    candidate->score = score_of(search, candidate, is_in_memory);
    /* The few keys beside a large hash tag may all have been used in the last two epochs of their
     * ranks. */
    return candidate->score > 1 || !is_slice_sparse(search) ||
           search->rows.es->cache->policy.order != CACHE_ORDER_RECENCY;
}

/* Returns the number of candidates. Each look-up in the table is a cache miss, so all rows are
 * decoded first, and the places of their keys are prefetched. */
static size_t collect_candidates(const struct victim_search *search, struct candidate *candidates)
{
    size_t decoded = decode_slice(search, candidates);
    size_t count = 0;
    for (size_t i = 0; i < decoded; i++) {
        candidates[count] = candidates[i];
        count += rate_candidate(search, &candidates[count]);
    }
    return count;
}

static int compare_candidates(const void *a, const void *b)
{
    int64_t first = ((const struct candidate *)a)->score;
    int64_t second = ((const struct candidate *)b)->score;
    return (first < second) - (first > second);
}

/* Moves the `wanted` candidates with the highest scores to the front (Hoare's quickselect). */
static void select_highest_scores(struct candidate *all, size_t count, size_t wanted)
{
    for (size_t low = 0, high = count; low < wanted && wanted < high;) {
        int64_t pivot = all[low + (high - low - 1) / 2].score;
        size_t left = low, right = high - 1;
        for (;; left++, right--) {
            while (all[left].score > pivot)
                left++;
            while (all[right].score < pivot)
                right--;
            if (left >= right)
                break;
            struct candidate other = all[left];
            all[left] = all[right];
            all[right] = other;
        }
        if (wanted <= right)
            high = right + 1;
        else
            low = right + 1;
    }
}

static void forget_chosen_keys(struct victim_search *search)
{
    mem_free(search->chosen);
    search->chosen = NULL;
    search->chosen_count = search->next_chosen = 0;
    buf_free(&search->slice);
}

/* Chooses the next victims. T rows are sorted by time, so with CACHE_ORDER_EXPIRY all keys of the
 * slice expire before the others. */
static void choose_victims(struct victim_search *search)
{
    ASSERT(search->chosen == NULL);
    search->pass_rows += search->rows.read.row_count;
    search->slice = row_scan_take_rows(&search->rows);
    search->chosen = mem_alloc((search->rows.read.row_count + 1) * sizeof(*search->chosen));
    size_t count = collect_candidates(search, search->chosen);
    search->has_only_tokens = search->reads_expiries && count == 0;
    bool takes_all = search->rows.es->cache->policy.order == CACHE_ORDER_EXPIRY;
    search->chosen_count = takes_all ? count : (count + VICTIM_SHARE - 1) / VICTIM_SHARE;
    select_highest_scores(search->chosen, count, search->chosen_count);
    qsort(search->chosen, search->chosen_count, sizeof(*search->chosen), compare_candidates);
    search->chosen_us = search->rows.es->exec->now.boot_us;
    if (search->chosen_count == 0)
        forget_chosen_keys(search);
}

/* Sets where the next slice begins, and how wide it is. */
static void continue_after_slice(struct victim_search *search)
{
    const struct store_read *read = &search->rows.read;
    bool is_sparse = is_slice_sparse(search);
    search->widening = is_sparse && search->widening < WIDENING_MAX ? 2 * search->widening : 1;
    if (read->complete && !search->is_limited)
        advance_database(search);
    else
        row_scan_advance(&search->rows);
}

static void handle_victim_slice(struct row_scan *rows, enum store_err err)
{
    struct victim_search *search = CONTAINER_OF(rows, struct victim_search, rows);
    struct exec_shard *es = rows->es;
    /* Choosing changes nothing, so a suspended task may hold the shard. Otherwise a series of long
     * reads would discard all slices, and writes would wait for room until it ends. */
    bool is_valid = exec_leads(es) && es->cache->policy.is_evicting &&
                    es->cache->policy.only_expiring == search->only_expiring;
    if (err != STORE_OK) {
        /* The next pass may find the same damaged rows. Meanwhile, keys in memory are evicted. */
        buf_clear(&search->rows.from);
        search->is_exhausted = true;
        search->exhausted_index = 0;
        search->due_us = es->exec->now.boot_us + PAUSE_US;
    } else if (is_valid) {
        choose_victims(search);
        continue_after_slice(search);
    }
}

/* ---- loading and evicting ---- */

/* Returns false if the key must stay. */
static bool evict_object(struct victim_search *search, struct keyspace *keyspace,
                         struct object *object)
{
    if (!cache_may_evict_object(search->rows.es->cache, object) ||
        locking_is_key_locked(search->rows.es, keyspace, object_key(object)))
        return false;
    evict_key_of_object(search->rows.es, keyspace, object);
    search->has_evicted = true;
    search->pass_victims++;
    return true;
}

/* Evicts a key that was loaded for this purpose. Returns false if it is still being loaded. A key
 * that a request waits for is not evicted. */
static bool evict_loaded_key(struct victim_search *search, struct keyspace *keyspace,
                             uint64_t order, struct bytes name)
{
    struct object *object;
    enum cache_found found =
        cache_find(search->rows.es->cache, keyspace, order, name, CACHE_HEAD, &object);
    search->has_evicted |= found == CACHE_MISSING; /* it was evicted or deleted meanwhile */
    if (found == CACHE_PRESENT)
        (void)evict_object(search, keyspace, object);
    return found != CACHE_COLD || object == NULL; /* NULL: the load has failed */
}

void victim_search_evict(struct exec_shard *es)
{
    struct victim_search *search = background_of(es)->victim_search;
    if (search == NULL || search->loading.size == 0)
        return;
    search->examined_us = es->exec->now.boot_us;
    struct buf left = {0};
    struct bytes rest = buf_bytes(&search->loading);
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK) {
        struct row_key key;
        bool is_key = row_key_decode(row.key, &key);
        ASSERT(is_key && key.kind == ROW_KIND_KEY);
        struct keyspace *keyspace = cache_find_keyspace(es->cache, key.ksid);
        if (keyspace != NULL && !evict_loaded_key(search, keyspace, row_key_order(&key), key.name))
            rows_append(&left, ROW_DELETE, row.key, bytes_of(NULL, 0));
    }
    buf_free(&search->loading);
    search->loading = left;
}

static void append_row_key(const struct candidate *victim, struct buf *out)
{
    row_key_append_key(out, victim->ksid, (uint16_t)(victim->order >> 48),
                       victim->order & ROW_KEY_HASH_MAX, victim->name);
}

/* Returns whether rows were flushed that were applied after the slice was read. */
static bool is_slice_outdated(const struct victim_search *search)
{
    return shard_flushed_index(search->rows.es->shard) > search->applied;
}

/* Returns whether the K row of a cold key still has the value that the search has read. If the key
 * has changed since and the slice is not outdated, the row buffer has its new row. */
static bool is_row_valid(const struct victim_search *search, const struct candidate *victim)
{
    struct buf key = {0};
    struct bytes newer;
    if (search->reads_expiries || is_slice_outdated(search))
        return false;
    append_row_key(victim, &key);
    bool is_valid =
        shard_find_buffered_row(search->rows.es->shard, buf_bytes(&key), &newer) == STORE_UNKNOWN;
    buf_free(&key);
    return is_valid;
}

static void load_and_evict(struct victim_search *search, struct keyspace *keyspace,
                           const struct candidate *victim)
{
    struct buf key = {0};
    (void)loader_load_key(search->rows.es, keyspace, victim->order, victim->name, NULL, false);
    if (evict_loaded_key(search, keyspace, victim->order, victim->name))
        return;
    append_row_key(victim, &key);
    rows_append(&search->loading, ROW_DELETE, buf_bytes(&key), bytes_of(NULL, 0));
    buf_free(&key);
}

/* The object of cache_load_victim may lack the bytes of its string, and no load can add them. So it
 * must not stay in memory if the key stays, for instance because a transaction has locked it. */
static void evict_cold_key(struct victim_search *search, struct keyspace *keyspace,
                           const struct candidate *victim)
{
    struct object *object = NULL;
    if (is_row_valid(search, victim))
        object = cache_load_victim(search->rows.es->cache, keyspace, victim->order, victim->name,
                                   victim->value, victim->value_size);
    if (object == NULL)
        load_and_evict(search, keyspace, victim);
    else if (!evict_object(search, keyspace, object))
        (void)cache_drop_key(search->rows.es->cache, keyspace, victim->order, victim->name);
}

/* Evicts a chosen key, or begins to load it. A key that was used since it was chosen is not
 * evicted, unless there may be few others. */
static void process_victim(struct victim_search *search, const struct candidate *victim)
{
    struct object *object;
    struct object_cache *cache = search->rows.es->cache;
    struct keyspace *keyspace = cache_find_keyspace(cache, victim->ksid);
    if (keyspace == NULL)
        return;
    enum cache_found found =
        cache_find(cache, keyspace, victim->order, victim->name, CACHE_HEAD, &object);
    /* A missing key was evicted or deleted meanwhile. A key that is being loaded may be evicted
     * later. */
    search->has_evicted |= found == CACHE_MISSING || (found == CACHE_COLD && object != NULL);
    if (found == CACHE_COLD && object == NULL)
        evict_cold_key(search, keyspace, victim);
    else if (found == CACHE_PRESENT && search->reads_expiries)
        (void)evict_object(search, keyspace, object);
}

/* Returns about how many keys have so many bytes. */
static uint64_t count_keys_with_size(const struct object_cache *cache, uint64_t size)
{
    uint64_t keys = (uint64_t)cache_count_keys(cache).all + 1;
    return size / (cache_data_size(cache) / keys + 1) + 1;
}

static void process_chosen_keys(struct victim_search *search, uint64_t keys)
{
    for (; keys > 0 && search->next_chosen < search->chosen_count; keys--)
        process_victim(search, &search->chosen[search->next_chosen++]);
    if (search->next_chosen == search->chosen_count)
        forget_chosen_keys(search);
}

/* Forgets the chosen keys if they are old. The first ones are always evicted, even if an outdated
 * slice makes this expensive: otherwise frequent flushes could prevent all evictions. */
static void forget_old_keys(struct victim_search *search)
{
    const struct exec_shard *es = search->rows.es;
    if (search->chosen == NULL)
        return;
    if (es->exec->now.boot_us < search->chosen_us + CHOSEN_US &&
        (search->next_chosen == 0 || !is_expiry_pass_outdated(search)) &&
        search->only_expiring == es->cache->policy.only_expiring &&
        (search->reads_expiries || search->next_chosen == 0 || !is_slice_outdated(search)))
        return;
    search->has_evicted = true; /* These keys could have been evicted. */
    forget_chosen_keys(search);
}

bool victim_search_continue(struct exec_shard *es, uint64_t wanted)
{
    struct victim_search *search = get_search(es);
    uint64_t now_us = es->exec->now.boot_us;
    uint64_t keys = count_keys_with_size(es->cache, wanted);
    bool is_loading = search->loading.size > 0;
    /* The background work evicts loaded victims only if no task holds the shard at the end of the
     * turn, so a request that needs room evicts them, too. */
    if (is_loading && search->examined_us != now_us)
        victim_search_evict(es);
    if (search->rows.is_running || is_loading)
        return true;
    forget_old_keys(search);
    if (search->chosen != NULL) {
        process_chosen_keys(search, keys);
        return true;
    }
    bool is_outdated = search->exhausted_index != 0 &&
                       (search->exhausted_index != es->cache->released ||
                        search->exhausted_paged_out != es->exec->counters.paged_out);
    if (now_us < search->due_us && !is_outdated)
        return !search->is_exhausted;
    if (!begin_pass_if_due(search))
        return false;
    start_read(search, keys);
    if (search->chosen != NULL)
        process_chosen_keys(search, keys);
    return true;
}

void victim_search_free(struct exec_shard *es)
{
    struct victim_search *search = background_of(es)->victim_search;
    if (search == NULL)
        return;
    row_scan_fini(&search->rows);
    buf_free(&search->loading);
    forget_chosen_keys(search);
    mem_free(search);
}
