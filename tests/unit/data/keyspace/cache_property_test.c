/* Law L7 as a property: compares the object cache of a leader and of a follower with simple models.
 * Commands, closed and applied entries, loads, page-outs, lost leaderships and restarts occur in
 * random order. At any time the leader must show all executed changes and the follower all applied
 * ones, and the rows alone must be sufficient to restore both. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "cache_box.h"
#include "data/keyspace/cache_held.h"

enum {
    DATABASES = 3,
    KEYS = 12,
    QUEUE_MAX = 6,
    LOADS_MAX = 3,
    VALUE_MAX = 12000,
    STEPS = 2500,
};

#define SEED 77

struct expected {
    bool is_present;
    int64_t expire_ms;
    uint64_t index; /* index of the entry that last changed the key */
    struct buf bytes;
};

struct database {
    uint32_t ksid;
    struct expected keys[KEYS];
};

struct model {
    struct database databases[DATABASES];
    uint64_t map_index;
    uint64_t newest; /* index of the entry with the newest change */
};

struct closed {
    uint64_t index;
    struct buf rows;
    struct model after;
};

struct world {
    struct prng prng;
    struct object_cache *leader;
    struct object_cache *follower;
    uint64_t term;
    uint64_t next_index;
    struct model executed;
    struct model logged; /* the state after the newest closed entry */
    struct model applied;
    struct row_map log;  /* the rows after all closed entries */
    struct row_map rows; /* the rows after all applied entries */
    struct closed queue[QUEUE_MAX];
    size_t queued;
    bool is_touched[DATABASES][KEYS]; /* keys that the open entry has changed */
    bool is_flushed[DATABASES];
    /* Of the entry with the last prepared participant, which must not flush. */
    uint64_t finish_index;
    struct cache_box_load loads[LOADS_MAX];
    size_t load_count;
    struct cache_box_slice slices[2]; /* slices for the filters of the leader and of the follower */
    struct row_map past; /* an earlier state of `rows`, and the entries applied since */
    uint64_t past_index;
    struct buf since;
    struct buf since_sizes;
    struct cache_mirror mirror;
};

/* ---- models ---- */

static void model_free(struct model *model)
{
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++)
            buf_free(&model->databases[d].keys[k].bytes);
    }
    *model = (struct model){0};
}

static void model_copy(struct model *to, const struct model *from)
{
    model_free(to);
    *to = *from;
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            to->databases[d].keys[k].bytes = (struct buf){0};
            buf_append(&to->databases[d].keys[k].bytes,
                       buf_bytes(&from->databases[d].keys[k].bytes));
        }
    }
}

static void model_clear(struct database *database)
{
    for (int k = 0; k < KEYS; k++) {
        buf_free(&database->keys[k].bytes);
        database->keys[k] = (struct expected){0};
    }
}

static int64_t count(const struct database *database, bool is_expiring)
{
    int64_t count = 0;
    for (int k = 0; k < KEYS; k++) {
        const struct expected *value = &database->keys[k];
        count += value->is_present && (!is_expiring || value->expire_ms != 0);
    }
    return count;
}

/* Returns short, empty and long names, and names with a hash tag. */
static struct bytes name_of(int key)
{
    static const char LONG_NAME[300] = "a name that is longer than others";
    static const char *const NAMES[KEYS] = {"",   "a",  "b",  "{a}b", "{a}c", "counter",
                                            "k6", "k7", "k8", "k9",   "{}",   LONG_NAME};
    return key == KEYS - 1 ? bytes_of(LONG_NAME, sizeof(LONG_NAME)) : bytes_of_string(NAMES[key]);
}

static uint64_t order_of(int key)
{
    static const uint64_t MASK = ROW_KEY_HASH_MAX;
    struct bytes name = name_of(key);
    return (uint64_t)slot_of_key(NULL, name) << 48 | (hash_bytes(name, SEED) >> 16 & MASK);
}

/* ---- comparing with the models ---- */

static void check_value(struct object_cache *cache, int d, int k, const struct model *model,
                        const struct row_map *rows)
{
    struct keyspace *keyspace = cache_keyspace(cache, d);
    const struct expected *value = &model->databases[d].keys[k];
    if (value->is_present && value->index <= cache->released)
        assert_true(key_filter_may_have(&keyspace->filter, order_of(k)));
    struct object *object = cache_box_find(cache, keyspace, name_of(k), CACHE_VALUE, rows);
    assert_int_equal(object != NULL, value->is_present);
    if (object == NULL)
        return;
    char scratch[STRING_INT_TEXT_MAX];
    struct bytes bytes = string_value(object, scratch);
    assert_int_equal(bytes.size, value->bytes.size);
    assert_true(bytes_equal(bytes, buf_bytes(&value->bytes)));
    assert_int_equal(object_expire_ms(object), value->expire_ms);
    assert_true(bytes_equal(object_key(object), name_of(k)));
}

static void check_counts(struct object_cache *cache, const struct model *model)
{
    cache_check_invariants(cache);
    for (int d = 0; d < DATABASES; d++) {
        assert_int_equal(cache_keyspace(cache, d)->id, model->databases[d].ksid);
        assert_false(row_ksid_is_naming(cache_keyspace(cache, d)->id));
        assert_int_equal(cache_keyspace(cache, d)->keys, count(&model->databases[d], false));
        assert_int_equal(cache_keyspace(cache, d)->expiring, count(&model->databases[d], true));
    }
}

static bool is_loading(const struct world *world, int d, int k)
{
    for (size_t i = 0; i < world->load_count; i++) {
        const struct cache_box_load *load = &world->loads[i];
        if (load->keyspace == cache_keyspace(world->leader, d) &&
            bytes_equal(load->key, name_of(k)))
            return true;
    }
    return false;
}

static void check_gate(const struct world *world, int d, int k)
{
    struct object_cache *cache = world->leader;
    uint64_t key_index = world->executed.databases[d].keys[k].index;
    uint64_t expected = world->executed.map_index;
    if (key_index > expected)
        expected = key_index;
    const struct object *object =
        table_find(&cache_keyspace(cache, d)->table, order_of(k), name_of(k));
    assert_int_equal(cache_object_change_index(cache, cache_keyspace(cache, d), object),
                     expected > cache->released ? expected : 0);
    uint64_t newest = world->executed.newest;
    assert_int_equal(cache_last_change_index(cache), newest > cache->released ? newest : 0);
}

static void check_all(struct world *world)
{
    check_counts(world->leader, &world->executed);
    check_counts(world->follower, &world->applied);
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            check_gate(world, d, k);
            if (!is_loading(world, d, k))
                check_value(world->leader, d, k, &world->executed, &world->rows);
            check_value(world->follower, d, k, &world->applied, &world->rows);
        }
    }
    cache_check_invariants(world->leader);
    cache_check_invariants(world->follower);
}

/* ---- the rows of one entry ---- */

static void check_key_op(const struct world *world, const struct row *row,
                         const struct row_key *key, bool is_seen[DATABASES][KEYS])
{
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++) {
            bool was = !world->is_flushed[d] && world->logged.databases[d].keys[k].is_present;
            bool is = world->executed.databases[d].keys[k].is_present;
            uint32_t ksid =
                was || is ? world->executed.databases[d].ksid : ROW_NAMING_KSID + (uint32_t)d;
            if (ksid != key->ksid || !bytes_equal(key->name, name_of(k)) ||
                !world->is_touched[d][k] || is_seen[d][k])
                continue;
            is_seen[d][k] = true;
            assert_int_equal(row->op, !is ? ROW_DELETE : was ? ROW_PUT : ROW_PUT_NEW);
            return;
        }
    }
    fail_msg("a second K row of a key, or one of a key that was not touched");
}

static int rank_of(uint8_t kind)
{
    static const char ORDER[] = "MNGETK";
    const char *at = strchr(ORDER, kind);
    assert_non_null(at);
    return kind == 'G' || kind == 'E' || kind == 'T' ? 2 : (int)(at - ORDER);
}

static void check_entry(const struct world *world, struct bytes rows)
{
    bool is_seen[DATABASES][KEYS] = {{false}};
    struct row row;
    int rank = 0;
    while (rows_next(&rows, &row) == ROWS_OK) {
        struct row_key key;
        assert_true(row_key_decode(row.key, &key));
        assert_true(rank_of(row.key.data[0]) >= rank);
        rank = rank_of(row.key.data[0]);
        if (key.kind == ROW_KIND_KEY)
            check_key_op(world, &row, &key, is_seen);
    }
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++)
            assert_int_equal(is_seen[d][k], world->is_touched[d][k]);
    }
}

static void check_count_rows(const struct world *world)
{
    struct object_cache *cache = cache_box_restore(&world->log, SEED, 0);
    check_counts(cache, &world->executed);
    cache_free(cache);
}

/* ---- commands on the leader ---- */

static void open_entry(struct world *world)
{
    if (!world->leader->is_open)
        cache_open_entry(world->leader, world->next_index);
}

/* Finds an object with the data that `need` requires. Returns false if it has to be loaded first;
 * the command then does not run. */
static bool find(struct world *world, int d, int k, enum cache_need need, struct object **object)
{
    struct keyspace *keyspace = cache_keyspace(world->leader, d);
    if (is_loading(world, d, k))
        return false;
    if (world->load_count < LOADS_MAX && prng_chance(&world->prng, 400000) &&
        cache_find(world->leader, keyspace, order_of(k), name_of(k), need, object) == CACHE_COLD) {
        cache_box_load_begin(&world->loads[world->load_count++], world->leader, keyspace,
                             order_of(k), name_of(k), *object, need == CACHE_VALUE);
        return false;
    }
    (void)cache_box_find(world->leader, keyspace, name_of(k), need, &world->rows);
    enum cache_found found =
        cache_find(world->leader, keyspace, order_of(k), name_of(k), need, object);
    assert_int_equal(found == CACHE_PRESENT, world->executed.databases[d].keys[k].is_present);
    return true;
}

static void touched(struct world *world, int d, int k)
{
    world->is_touched[d][k] = true;
    world->executed.databases[d].keys[k].index = world->next_index;
    world->executed.newest = world->next_index;
}

static size_t draw_size(struct prng *prng)
{
    static const size_t EDGES[] = {0,    1,    20,   44,   1023, 1024, 1025, 2047,
                                   2048, 2049, 4095, 4096, 4097, 8192, 9000};
    if (prng_chance(prng, 500000))
        return EDGES[prng_below(prng, sizeof(EDGES) / sizeof(EDGES[0]))];
    return prng_below(prng, prng_chance(prng, 500000) ? 60 : 6000);
}

static void draw_bytes(struct prng *prng, size_t size, struct buf *out)
{
    buf_clear(out);
    uint8_t *at = buf_extend(out, size);
    uint64_t word = prng_next(prng);
    for (size_t i = 0; i < size; i++)
        at[i] = (uint8_t)(word >> (i % 8 * 8)) ^ (uint8_t)(i >> 3);
    if (size > 0 && size < 20 && prng_chance(prng, 500000)) {
        for (size_t i = 0; i < size; i++)
            at[i] = (uint8_t)('1' + at[i] % 9); /* The text is often an integer. */
    }
}

static int64_t draw_expiry(struct prng *prng)
{
    return prng_chance(prng, 500000) ? 0 : (int64_t)prng_between(prng, 1, 4);
}

static void do_set(struct world *world, int d, int k)
{
    struct object *object;
    if (!find(world, d, k, CACHE_HEAD, &object))
        return;
    struct expected *value = &world->executed.databases[d].keys[k];
    draw_bytes(&world->prng, draw_size(&world->prng), &value->bytes);
    value->expire_ms = draw_expiry(&world->prng);
    value->is_present = true;
    open_entry(world);
    (void)cache_set_string(world->leader, cache_keyspace(world->leader, d), order_of(k), name_of(k),
                           object, buf_bytes(&value->bytes), value->expire_ms);
    touched(world, d, k);
}

static void do_set_int(struct world *world, int d, int k)
{
    struct object *object;
    struct expected *value = &world->executed.databases[d].keys[k];
    if (!find(world, d, k, CACHE_VALUE, &object) || !value->is_present)
        return;
    int64_t number = (int64_t)prng_next(&world->prng) >> prng_below(&world->prng, 60);
    buf_clear(&value->bytes);
    buf_printf(&value->bytes, "%lld", (long long)number);
    open_entry(world);
    (void)cache_set_int(world->leader, cache_keyspace(world->leader, d), object, number);
    touched(world, d, k);
}

static void do_write(struct world *world, int d, int k)
{
    struct object *object;
    struct expected *value = &world->executed.databases[d].keys[k];
    if (!find(world, d, k, CACHE_VALUE, &object) || !value->is_present ||
        value->bytes.size > VALUE_MAX)
        return;
    struct buf bytes = {0};
    draw_bytes(&world->prng, 1 + draw_size(&world->prng), &bytes);
    size_t offset = prng_chance(&world->prng, 300000)
                        ? value->bytes.size
                        : prng_below(&world->prng, value->bytes.size + 200);
    size_t end = offset + bytes.size;
    if (end > value->bytes.size) {
        size_t more = end - value->bytes.size;
        memset(buf_extend(&value->bytes, more), 0, more);
    }
    memcpy(value->bytes.data + offset, bytes.data, bytes.size);
    open_entry(world);
    (void)cache_write_string(world->leader, cache_keyspace(world->leader, d), object, offset,
                             buf_bytes(&bytes));
    buf_free(&bytes);
    touched(world, d, k);
}

static void do_expire(struct world *world, int d, int k)
{
    struct object *object;
    struct expected *value = &world->executed.databases[d].keys[k];
    if (!find(world, d, k, CACHE_HEAD, &object) || !value->is_present)
        return;
    value->expire_ms = draw_expiry(&world->prng);
    open_entry(world);
    (void)cache_set_expire(world->leader, cache_keyspace(world->leader, d), object,
                           value->expire_ms);
    touched(world, d, k);
}

static void do_delete(struct world *world, int d, int k)
{
    struct object *object;
    struct expected *value = &world->executed.databases[d].keys[k];
    if (!find(world, d, k, CACHE_HEAD, &object) || !value->is_present)
        return;
    open_entry(world);
    cache_delete_key(world->leader, cache_keyspace(world->leader, d), object);
    buf_free(&value->bytes);
    *value = (struct expected){0};
    touched(world, d, k);
}

static void do_rename(struct world *world, int d, int from)
{
    int to = (int)prng_below(&world->prng, KEYS);
    struct expected *values = world->executed.databases[d].keys;
    struct object *object, *target;
    if (to == from || !find(world, d, to, CACHE_HEAD, &target) ||
        !find(world, d, from, CACHE_HEAD, &object) || !values[from].is_present)
        return;
    struct keyspace *keyspace = cache_keyspace(world->leader, d);
    open_entry(world);
    if (values[to].is_present)
        cache_delete_key(world->leader, keyspace, target);
    target = table_find(&keyspace->table, order_of(to), name_of(to));
    cache_rename_key(world->leader, keyspace, object, order_of(to), name_of(to), target);
    buf_free(&values[to].bytes);
    values[to] = values[from];
    values[from] = (struct expected){0};
    touched(world, d, from);
    touched(world, d, to);
}

/* Abandons the loads of a keyspace before it is flushed, as the caller of cache_flush_database must
 * do. */
static void abandon_loads(struct world *world, const struct keyspace *keyspace)
{
    size_t kept = 0;
    for (size_t i = 0; i < world->load_count; i++) {
        if (world->loads[i].keyspace == keyspace)
            buf_free(&world->loads[i].value);
        else
            world->loads[kept++] = world->loads[i];
    }
    world->load_count = kept;
}

static void do_flush(struct world *world, int d)
{
    if (world->finish_index == world->next_index)
        return;
    open_entry(world);
    const struct keyspace *old = cache_flush_database(world->leader, d);
    abandon_loads(world, old);
    model_clear(&world->executed.databases[d]);
    world->executed.databases[d].ksid = cache_keyspace(world->leader, d)->id;
    world->executed.map_index = world->executed.newest = world->next_index;
    memset(world->is_touched[d], 0, sizeof(world->is_touched[d]));
    world->is_flushed[d] = true;
}

static void swap_bytes(void *a, void *b, size_t size)
{
    void *hold = mem_alloc(size);
    memcpy(hold, a, size);
    memcpy(a, b, size);
    memcpy(b, hold, size);
    mem_free(hold);
}

static void do_swap(struct world *world, int a)
{
    int b = (a + 1) % DATABASES;
    open_entry(world);
    cache_swap_databases(world->leader, a, b);
    swap_bytes(&world->executed.databases[a], &world->executed.databases[b],
               sizeof(struct database));
    /* The models of closed and changed keys are swapped, too. */
    swap_bytes(&world->logged.databases[a], &world->logged.databases[b], sizeof(struct database));
    swap_bytes(world->is_touched[a], world->is_touched[b], sizeof(world->is_touched[a]));
    swap_bytes(&world->is_flushed[a], &world->is_flushed[b], sizeof(bool));
    world->executed.map_index = world->executed.newest = world->next_index;
}

static void run_command(struct world *world)
{
    static const struct {
        void (*run)(struct world *world, int d, int k);
        uint64_t weight;
    } COMMANDS[] = {{do_delete, 4},  {do_expire, 5}, {do_rename, 4},
                    {do_set_int, 4}, {do_write, 9},  {do_set, 12}};
    int d = (int)prng_below(&world->prng, DATABASES);
    int k = (int)prng_below(&world->prng, KEYS);
    uint64_t drawn = prng_below(&world->prng, 40);
    if (drawn < 2) {
        if (drawn == 0)
            do_flush(world, d);
        else
            do_swap(world, d);
        return;
    }
    drawn -= 2;
    size_t at = 0;
    while (drawn >= COMMANDS[at].weight)
        drawn -= COMMANDS[at++].weight;
    COMMANDS[at].run(world, d, k);
    check_gate(world, d, k);
}

/* ---- entries ---- */

static void close_entry(struct world *world)
{
    if (!world->leader->is_open || world->queued == QUEUE_MAX)
        return;
    struct closed *closed = &world->queue[world->queued];
    *closed = (struct closed){.index = world->next_index};
    cache_close_entry(world->leader, &closed->rows);
    if (closed->rows.size == 0)
        return;
    check_entry(world, buf_bytes(&closed->rows));
    row_map_fold(&world->log, buf_bytes(&closed->rows));
    cache_box_check_rows(&world->log);
    check_count_rows(world);
    model_copy(&closed->after, &world->executed);
    model_copy(&world->logged, &world->executed);
    memset(world->is_touched, 0, sizeof(world->is_touched));
    memset(world->is_flushed, 0, sizeof(world->is_flushed));
    world->queued++;
    world->next_index++;
}

/* Returns the K rows at the end of the entry, which exec/ separates if there are very many. */
static struct bytes find_key_rows(struct bytes rows, size_t *count)
{
    struct bytes keys = {0};
    struct row row;
    *count = 0;
    for (struct bytes before = rows; rows_next(&rows, &row) == ROWS_OK; before = rows) {
        if (row.key.data[0] != 'K')
            *count = 0;
        else if ((*count)++ == 0)
            keys = before;
    }
    return *count == 0 ? bytes_of(NULL, 0) : keys;
}

/* Updates the filters in slices. The end of a read for the filter scan may come in between. */
static void update_filters(struct world *world, struct object_cache *cache, enum row_op op,
                           struct bytes keys)
{
    struct cache_box_slice *slice = &world->slices[cache == world->follower];
    while (!cache_update_filters(cache, op, &keys, prng_between(&world->prng, 1, 4))) {
        if (slice->cache != NULL && prng_chance(&world->prng, 200000))
            cache_box_slice_end(slice, cache, prng_chance(&world->prng, 900000));
    }
}

/* Returns a mirror with much, little or no room, or NULL. */
static struct cache_mirror *draw_mirror(struct world *world)
{
    static const uint64_t ROOMS[] = {0, 3000, 1 << 30, 1 << 30};
    world->mirror.room = ROOMS[prng_below(&world->prng, 4)];
    return prng_chance(&world->prng, 900000) ? &world->mirror : NULL;
}

/* Begins to load a cold key on the follower, and returns whether there was one. */
static bool begin_follower_load(struct world *world, struct cache_box_load *load)
{
    int k = (int)prng_below(&world->prng, KEYS);
    struct keyspace *keyspace =
        cache_keyspace(world->follower, (int)prng_below(&world->prng, DATABASES));
    struct object *object;
    if (cache_find(world->follower, keyspace, order_of(k), name_of(k), CACHE_VALUE, &object) !=
        CACHE_COLD)
        return false;
    cache_box_load_begin(load, world->follower, keyspace, order_of(k), name_of(k), object, true);
    cache_box_load_read(load, &world->rows);
    return true;
}

/* Ends a load that began before an entry was applied, as exec/ does. */
static void end_follower_load(struct world *world, struct cache_box_load *load)
{
    if (cache_keyspace(world->follower, load->keyspace->database) != load->keyspace)
        buf_free(&load->value);
    else if (load->object->is_stale)
        cache_box_load_cancel(load, world->follower);
    else
        cache_box_load_end(load, world->follower, &world->rows);
}

/* Applies the entry at once, or like an entry with very many K rows. */
static void apply_rows(struct world *world, struct object_cache *cache, uint64_t index,
                       struct bytes rows, bool was_executed)
{
    size_t count;
    struct bytes keys = find_key_rows(rows, &count);
    bool is_large = count > 0 && prng_chance(&world->prng, 300000);
    if (is_large) {
        update_filters(world, cache, ROW_PUT_NEW, keys);
        rows.size -= keys.size;
    }
    if (was_executed)
        cache_handle_own_applied_entry(cache, index, rows);
    else
        cache_mirror_entry(cache, index, rows, draw_mirror(world),
                           prng_chance(&world->prng, 900000));
    if (!is_large)
        return;
    /* The loads of the leader would have to be aborted if all objects were dropped. */
    bool drops_all = cache == world->follower && prng_chance(&world->prng, 300000);
    if (!was_executed)
        cache_mirror_key_rows(cache, keys, drops_all ? SIZE_MAX : count, draw_mirror(world));
    update_filters(world, cache, ROW_DELETE, keys);
    cache_end_filter_update(cache);
}

static void apply_entry(struct world *world, bool was_executed)
{
    if (world->queued == 0)
        return;
    struct closed closed = world->queue[0];
    world->queued--;
    memmove(world->queue, world->queue + 1, world->queued * sizeof(world->queue[0]));
    struct cache_box_load load;
    bool has_load = begin_follower_load(world, &load);
    row_map_fold(&world->rows, buf_bytes(&closed.rows));
    apply_rows(world, world->leader, closed.index, buf_bytes(&closed.rows), was_executed);
    apply_rows(world, world->follower, closed.index, buf_bytes(&closed.rows), false);
    if (has_load)
        end_follower_load(world, &load);
    buf_append(&world->since, buf_bytes(&closed.rows));
    buf_append(&world->since_sizes, bytes_of(&closed.rows.size, sizeof(size_t)));
    model_copy(&world->applied, &closed.after);
    model_free(&closed.after);
    buf_free(&closed.rows);
}

static void step_load(struct world *world)
{
    if (world->load_count == 0)
        return;
    size_t at = prng_below(&world->prng, world->load_count);
    struct cache_box_load *load = &world->loads[at];
    uint64_t what = prng_below(&world->prng, 6);
    if (what < 2) {
        cache_box_load_read(load, &world->rows);
        return;
    }
    if (what == 2)
        cache_box_load_cancel(load, world->leader);
    else
        cache_box_load_end(load, world->leader, &world->rows);
    world->loads[at] = world->loads[--world->load_count];
}

/* ---- held changes ---- */

static void run_held_commands(struct world *world, struct held_changes *held)
{
    static void (*const COMMANDS[])(struct world * world, int d, int k) = {
        do_delete, do_expire, do_rename, do_set_int, do_write, do_write, do_set};
    open_entry(world);
    cache_begin_holding(world->leader, held);
    for (uint64_t i = prng_below(&world->prng, 6); i > 0; i--)
        COMMANDS[prng_below(&world->prng, COUNT_OF(COMMANDS))](
            world, (int)prng_below(&world->prng, 2), (int)prng_below(&world->prng, KEYS / 2));
    check_counts(world->leader, &world->executed);
    (void)cache_end_holding(world->leader);
    check_counts(world->leader, &world->logged);
    assert_false(cache_has_changes(world->leader));
    close_entry(world);
    (void)cache_page_out_all(world->leader);
    step_load(world);
}

/* The rows of the P row alone must give the same values as the finish. */
static void prepare_held_changes(struct world *world, struct held_changes *held)
{
    struct buf deltas = {0}, rows = {0};
    struct row_map folded = {0};
    cache_prepare_held(world->leader, held, &deltas, &rows);
    world->finish_index = world->next_index;
    row_map_copy(&folded, &world->rows);
    struct object_cache *heir = cache_box_restore(&folded, SEED, 0);
    cache_set_term(heir, 1);
    cache_open_entry(heir, 1);
    cache_add_prepared_participant(
        heir, &(struct txn_prepared){.deltas = buf_bytes(&deltas), .rows = buf_bytes(&rows)});
    buf_clear(&deltas);
    cache_close_entry(heir, &deltas);
    row_map_fold(&folded, buf_bytes(&deltas));
    cache_handle_own_applied_entry(heir, 1, buf_bytes(&deltas));
    cache_drop_changed_keys(heir, buf_bytes(&rows));
    cache_box_check_rows(&folded);
    check_counts(heir, &world->executed);
    for (int k = 0; k < 2 * KEYS; k++)
        check_value(heir, k / KEYS, k % KEYS, &world->executed, &folded);
    cache_free(heir);
    row_map_free(&folded);
    buf_free(&deltas);
    buf_free(&rows);
}

/* Runs a participant with three steps, whose changes are released into the open entry, or
 * dropped. */
static void run_participant(struct world *world)
{
    struct held_changes held;
    while (world->queued > 0 || world->leader->is_open) {
        apply_entry(world, true);
        close_entry(world);
    }
    held_init(&held, false);
    for (int i = 0; i < 3; i++)
        run_held_commands(world, &held);
    while (world->load_count > 0)
        step_load(world);
    open_entry(world);
    if (prng_chance(&world->prng, 500000))
        prepare_held_changes(world, &held);
    if (prng_chance(&world->prng, 700000)) {
        cache_release_held(world->leader, &held);
        return;
    }
    cache_drop_held(world->leader, &held);
    model_copy(&world->executed, &world->logged);
    memset(world->is_touched, 0, sizeof(world->is_touched));
}

/* ---- losing and winning leadership ---- */

static void forget_gates(struct model *model)
{
    model->map_index = model->newest = 0;
    for (int d = 0; d < DATABASES; d++) {
        for (int k = 0; k < KEYS; k++)
            model->databases[d].keys[k].index = 0;
    }
}

static void drop_entries(struct world *world)
{
    while (world->queued > 0) {
        struct closed *closed = &world->queue[--world->queued];
        world->next_index = closed->index;
        model_free(&closed->after);
        buf_free(&closed->rows);
    }
}

static void swap_roles(struct world *world)
{
    swap_bytes(&world->leader, &world->follower, sizeof(struct object_cache *));
    swap_bytes(&world->slices[0], &world->slices[1], sizeof(struct cache_box_slice));
}

static void step_down(struct world *world)
{
    while (world->load_count > 0)
        cache_box_load_cancel(&world->loads[--world->load_count], world->leader);
    cache_drop_unapplied_changes(world->leader);
    check_counts(world->leader, &world->applied);
    model_copy(&world->executed, &world->applied);
    if (prng_chance(&world->prng, 500000))
        drop_entries(world); /* The new leader does not have these entries. */
    while (world->queued > 0) {
        if (prng_chance(&world->prng, 300000)) {
            forget_gates(&world->executed);
            check_all(world);
        }
        apply_entry(world, false);
        model_copy(&world->executed, &world->applied);
    }
    forget_gates(&world->executed);
    model_copy(&world->logged, &world->executed);
    row_map_copy(&world->log, &world->rows);
    memset(world->is_touched, 0, sizeof(world->is_touched));
    memset(world->is_flushed, 0, sizeof(world->is_flushed));
    check_all(world);
    if (prng_chance(&world->prng, 500000))
        swap_roles(world);
    cache_set_term(world->leader, ++world->term);
}

/* Starts or finishes a slice of the scan that builds the filters. */
static void step_filter(struct world *world, struct object_cache *cache,
                        struct cache_box_slice *slice, const struct row_map *rows)
{
    if (slice->cache == NULL)
        cache_box_slice_begin(slice, cache, rows, prng_between(&world->prng, 1, KEYS / 2));
    else
        cache_box_slice_end(slice, cache, prng_chance(&world->prng, 900000));
}

/* Starts an empty replica that replays the log from an earlier state. It then becomes the
 * follower. */
static void replay(struct world *world)
{
    struct object_cache *cache = cache_box_restore(&world->past, SEED, world->past_index);
    struct cache_box_slice slice = {0};
    struct bytes rest = buf_bytes(&world->since);
    for (size_t at = 0; at < world->since_sizes.size; at += sizeof(size_t)) {
        size_t size;
        memcpy(&size, world->since_sizes.data + at, sizeof(size_t));
        cache_mirror_entry(cache, ++world->past_index, bytes_of(rest.data, size),
                           draw_mirror(world), true);
        row_map_fold(&world->past, bytes_of(rest.data, size));
        rest = bytes_of(rest.data + size, rest.size - size);
        step_filter(world, cache, &slice, &world->past);
    }
    assert_true(row_map_equal(&world->past, &world->rows));
    check_counts(cache, &world->applied);
    cache_box_slice_end(&world->slices[1], world->follower, false);
    world->slices[1] = slice;
    cache_free(world->follower);
    world->follower = cache;
    buf_clear(&world->since);
    buf_clear(&world->since_sizes);
}

/* Runs a pass of defragmentation over a database. The content of the objects must not change. */
static void move_objects(struct world *world, struct object_cache *cache)
{
    uint64_t cursor = 0;
    struct keyspace *keyspace = cache_keyspace(cache, (int)prng_below(&world->prng, DATABASES));
    while (cache_defragment(cache, keyspace, &cursor, prng_between(&world->prng, 1, KEYS)))
        continue;
    cache_check_invariants(cache);
}

static void step(struct world *world)
{
    struct object_cache *any = prng_chance(&world->prng, 700000) ? world->leader : world->follower;
    uint64_t what = prng_below(&world->prng, 200);
    any->clock++;
    if (what < 110)
        run_command(world);
    else if (what < 130)
        close_entry(world);
    else if (what < 150)
        apply_entry(world, true);
    else if (what < 165)
        step_load(world);
    else if (what < 172)
        step_filter(world, any, &world->slices[any == world->follower], &world->rows);
    else if (what < 185)
        (void)cache_page_out_objects(any, prng_below(&world->prng, 20000), 8,
                                     prng_next(&world->prng));
    else if (what < 188)
        cache_page_out_all(any);
    else if (what < 190)
        move_objects(world, any);
    else if (what < 191)
        step_down(world);
    else if (what < 192)
        replay(world);
    else if (what < 194)
        run_participant(world);
    else if (what < 199)
        check_counts(world->leader, &world->executed);
    else
        check_all(world);
}

static void run(uint64_t seed)
{
    struct world *world = mem_zero(sizeof(*world));
    world->prng = prng_init(seed);
    world->leader = cache_new(SEED);
    world->follower = cache_new(SEED);
    if (seed % 2 == 0) /* The counter of keyspace ids will soon wrap around. */
        world->leader->next_id = world->leader->applied_next_id = ROW_NAMING_KSID - 2;
    world->term = world->next_index = 1;
    world->mirror.prng = prng_init(seed);
    cache_set_term(world->leader, 1);
    for (int d = 0; d < DATABASES; d++)
        world->executed.databases[d].ksid = cache_keyspace(world->leader, d)->id;
    model_copy(&world->logged, &world->executed);
    model_copy(&world->applied, &world->executed);
    for (int i = 0; i < STEPS; i++)
        step(world);
    check_all(world);
    step_down(world);
    replay(world);
    check_all(world);
    assert_true(world->mirror.updated > 100);
    cache_box_slice_end(&world->slices[0], world->leader, false);
    cache_box_slice_end(&world->slices[1], world->follower, false);
    cache_free(world->leader);
    cache_free(world->follower);
    model_free(&world->executed);
    model_free(&world->logged);
    model_free(&world->applied);
    row_map_free(&world->log);
    row_map_free(&world->rows);
    row_map_free(&world->past);
    buf_free(&world->since);
    buf_free(&world->since_sizes);
    mem_free(world);
}

static void the_cache_is_the_fold_of_its_rows_whatever_happens(void **state)
{
    (void)state;
    const char *one = getenv("CACHE_SEED");
    if (one != NULL) {
        run(strtoull(one, NULL, 10));
        return;
    }
    for (uint64_t seed = 1; seed <= 12; seed++) {
        print_message("seed %llu (CACHE_SEED replays it)\n", (unsigned long long)seed);
        run(seed);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_cache_is_the_fold_of_its_rows_whatever_happens),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
