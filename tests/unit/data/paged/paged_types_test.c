/* Paged lists, sets, hashes and sorted sets, with tiny pages that are dropped at random and faults
 * that fail. The model is the same value in memory: each operation must have the same result, write
 * the same element rows, and describe the same changes. */
#include <math.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/util/hash.h"
#include "base/codec/change_writer.h"
#include "paged_box.h"
#include "type_box.h"
#include "data/registry/types.h"
#include "data/hash/hash.h"
#include "data/list/list.h"
#include "data/paged/collections.h"
#include "data/set/set.h"
#include "data/zset/zset.h"

enum { NAME_SIZE_MAX = 3000, NAME_COUNT = 160, STEP_COUNT = 1500, SEED_COUNT = 4 };

/* One operation on one of the two values. */
struct operation {
    struct edit *edit;
    const struct value *value;
    struct prng prng;
    uint64_t step;
    uint64_t result; /* a hash of everything that the operation has returned */
    char text[NAME_SIZE_MAX];
};

typedef void operation_fn(struct operation *op);

struct world {
    struct type_box model;
    struct paged_box box;
    uint64_t step;
};

static uint64_t below(struct operation *op, uint64_t bound)
{
    return prng_below(&op->prng, bound);
}

static void note(struct operation *op, uint64_t number)
{
    op->result = hash_bytes(bytes_of(&number, sizeof(number)), op->result);
}

static void note_bytes(struct operation *op, struct bytes bytes)
{
    op->result = hash_bytes(bytes, op->result);
}

/* The empty name, numbers, names that differ by a zero byte, and names around the limit of row
 * keys. The long ones differ only at their ends, so that they are ties in a sorted set. */
static struct bytes name_of(uint64_t number, char text[NAME_SIZE_MAX])
{
    if (number < 3) {
        memset(text, 0, number);
        return bytes_of(text, number);
    }
    if (number >= 40)
        return bytes_of(text, (size_t)snprintf(text, NAME_SIZE_MAX, number % 2 ? "%d" : "name:%d",
                                               (int)number));
    size_t size = number < 7 ? VALUE_NAME_SHORT_MAX + number - 4 : 1030 + number % 3 * 900;
    memset(text, number < 30 ? 'x' : 'y', size);
    if (number >= 7)
        text[size - 1] = (char)(number * 37);
    return bytes_of(text, size);
}

static struct bytes draw_name(struct operation *op)
{
    return name_of(below(op, NAME_COUNT), op->text);
}

static bool has_failed(const struct value *value)
{
    return value_is_paged(value) && paged_has_failed(type_of(value->type)->paged->paged_of(value));
}

/* ---- lists ---- */

static void read_list(struct operation *op, uint64_t index)
{
    struct list_item item;
    list_get(op->value, index, &item);
    note_bytes(op, item.element);
    bool is_reverse = below(op, 2);
    struct list_walk walk = below(op, 2) ? list_walk_begin(op->value, index, is_reverse)
                                         : list_search_begin(op->value, index, is_reverse);
    while (list_next(&walk, &item))
        note_bytes(op, item.element);
}

static void use_list(struct operation *op)
{
    uint64_t count = op->value->count, kind = count < 4 ? 0 : below(op, 12);
    uint64_t index = count == 0 ? 0 : below(op, count), few = 1 + below(op, 3);
    bool side = below(op, 2);
    struct bytes element = draw_name(op);
    if (kind < 3)
        list_push(op->edit, element, side);
    else if (kind < 4)
        list_insert(op->edit, index, side, element);
    else if (kind < 7) /* always at the same places, so that their order numbers are exhausted */
        list_insert(op->edit, kind == 4 ? count - 2 : 2, side, element);
    else if (kind < 8)
        list_set(op->edit, index, element);
    else if (kind < 9)
        list_remove(op->edit, side ? 0 : count - few, few);
    else if (kind < 11)
        note(op, list_remove_equal(op->edit, element, few == 3 ? UINT64_MAX : few, side));
    else
        read_list(op, index);
}

static void insert_at_one_place(struct operation *op)
{
    list_insert(op->edit, op->step % 400 < 200 ? 1 : op->value->count - 1, false, draw_name(op));
}

/* ---- sets ---- */

static void add_member_hash(void *sum, const struct set_item *item)
{
    *(uint64_t *)sum += hash_bytes(item->member, 0);
}

static void read_set(struct operation *op)
{
    struct set_item item;
    uint64_t walked = 0, scanned = 0, cursor = 0;
    for (struct set_walk walk = set_search_begin(op->value); set_next(&walk, &item);)
        add_member_hash(&walked, &item);
    do
        cursor = set_scan(op->value, cursor, 5, add_member_hash, &scanned);
    while (cursor != 0);
    note(op, walked);
    note(op, scanned);
    if (op->value->count > 0 && set_sample(op->value, prng_next(&op->prng), &item))
        note(op, set_has(op->value, item.member));
}

static void use_set(struct operation *op)
{
    uint64_t kind = below(op, 12);
    struct bytes member = draw_name(op);
    if (kind < 6)
        note(op, set_add(op->edit, member));
    else if (kind < 9)
        note(op, set_remove(op->edit, member));
    else if (kind < 11)
        note(op, set_has(op->value, member));
    else
        read_set(op);
}

/* ---- hashes ---- */

static void add_field_hash(void *sum, const struct hash_item *item)
{
    *(uint64_t *)sum += hash_bytes(item->field, hash_bytes(item->value, (uint64_t)item->expire_ms));
}

static void read_hash(struct operation *op)
{
    struct hash_item item, same;
    uint64_t walked = 0, scanned = 0, cursor = 0;
    for (struct hash_walk walk = hash_walk_begin(op->value); hash_next(&walk, &item);)
        add_field_hash(&walked, &item);
    do
        cursor = hash_scan(op->value, cursor, 5, add_field_hash, &scanned);
    while (cursor != 0);
    if (hash_get(op->value, draw_name(op), &item))
        add_field_hash(&scanned, &item);
    note(op, walked);
    note(op, scanned);
    if (op->value->count > 0 && hash_sample(op->value, prng_next(&op->prng), &item))
        note(op, hash_get(op->value, item.field, &same));
}

/* The time of each step. No two fields get the same expiry, so they expire in the same order. */
static int64_t time_of_step(uint64_t step)
{
    return (int64_t)step * 10000;
}

static void expire_fields(struct operation *op)
{
    int64_t now_ms = time_of_step(op->step), due_ms;
    uint64_t removed = 0;
    while ((due_ms = hash_type.due_ms(op->value)) != 0 && due_ms <= now_ms &&
           !has_failed(op->value))
        removed += hash_type.expire(op->edit, now_ms);
    note(op, removed);
}

static void put_expiring_field(struct operation *op)
{
    int64_t expire_ms = time_of_step(op->step + below(op, 300)) + (int64_t)op->step;
    note(op, hash_put(op->edit, draw_name(op), BYTES_LITERAL("expires"), expire_ms));
}

static void use_hash(struct operation *op)
{
    char text[NAME_SIZE_MAX];
    uint64_t kind = below(op, 12);
    struct bytes field = draw_name(op), value = name_of(below(op, NAME_COUNT), text);
    if (kind < 4)
        note(op, hash_put(op->edit, field, value, kind < 2 ? 0 : HASH_KEEP_EXPIRE));
    else if (kind < 8)
        put_expiring_field(op);
    else if (kind < 10)
        note(op, hash_remove(op->edit, field));
    else if (kind < 11)
        expire_fields(op);
    else
        read_hash(op);
}

/* ---- sorted sets ---- */

static double draw_score(struct operation *op)
{
    static const double SCORES[] = {0.0, -0.0,   0.0,     -0.0,     1,
                                    -1,  5e-324, -5e-324, INFINITY, -INFINITY};
    return below(op, 4) == 0 ? (double)below(op, 100) / 3 - 15
                             : SCORES[below(op, COUNT_OF(SCORES))];
}

static void add_score_hash(void *sum, const struct zset_item *item)
{
    *(uint64_t *)sum += hash_bytes(item->member, hash_bytes(bytes_of(&item->score, 8), 0));
}

static void search_zset(struct operation *op)
{
    struct zset_bound bound = {.score = draw_score(op), .member = draw_name(op)};
    double score;
    bound.which = below(op, 4) > 0 ? ZSET_AT_MEMBER
                  : below(op, 2)   ? ZSET_BEFORE_ALL
                                   : ZSET_AFTER_ALL;
    bound.is_after = below(op, 2);
    note(op, zset_count_before(op->value, &bound));
    if (zset_score(op->value, bound.member, &score)) {
        note_bytes(op, bytes_of(&score, sizeof(score)));
        note(op, zset_rank(op->value, bound.member));
    }
}

static void read_zset(struct operation *op, uint64_t from)
{
    struct zset_item item;
    uint64_t scanned = 0, cursor = 0;
    double score;
    struct zset_walk walk = zset_walk_begin(op->value, from, op->value->count - from, below(op, 2));
    while (zset_next(&walk, &item)) {
        note_bytes(op, item.member);
        note_bytes(op, bytes_of(&item.score, sizeof(item.score)));
    }
    do
        cursor = zset_scan(op->value, cursor, 5, add_score_hash, &scanned);
    while (cursor != 0);
    note(op, scanned);
    if (zset_sample(op->value, prng_next(&op->prng), &item))
        note(op, zset_score(op->value, item.member, &score) && score == item.score);
}

static void use_zset(struct operation *op)
{
    uint64_t count = op->value->count, kind = count < 4 ? 0 : below(op, 16);
    uint64_t few = 1 + below(op, 3), from = kind == 0 ? 0 : below(op, count - few + 1);
    double score = draw_score(op);
    if (kind < 8)
        note(op, zset_put(op->edit, draw_name(op), score));
    else if (kind < 9)
        note(op, zset_remove(op->edit, draw_name(op)));
    else if (kind < 10)
        zset_remove_ranks(op->edit, from, few);
    else if (kind < 15)
        search_zset(op);
    else
        read_zset(op, from);
}

/* ---- both values ---- */

static void read_everything(struct operation *op)
{
    const struct type *type = type_of(op->value->type);
    struct value *copy = type->copy(op->value);
    type->check(copy);
    note(op, copy->count);
    note(op, type->digest(copy, DIGEST_EVERYTHING));
    note(op, type->digest(op->value, DIGEST_EVERYTHING));
    value_free(copy);
}

/* Returns a hash of the results, of the described changes and of the new count. */
static uint64_t run(operation_fn *function, struct edit *edit, uint64_t seed, uint64_t step)
{
    struct change_writer changes = {0};
    struct operation op = {
        .edit = edit, .value = edit->value, .prng = prng_init(seed), .step = step};
    change_writer_select(&changes, 0, BYTES_LITERAL("key"));
    edit->changes = &changes;
    function(&op);
    edit->changes = NULL;
    note_bytes(&op, buf_bytes(&changes.bytes));
    note(&op, edit->value->count);
    change_writer_fini(&changes);
    return op.result;
}

static uint64_t run_on_model(struct world *world, operation_fn *function, uint64_t seed)
{
    struct edit edit = type_box_begin(&world->model);
    uint64_t result = run(function, &edit, seed, world->step);
    type_box_end(&world->model, &edit);
    return result;
}

/* If may_fail is true, one of the next faults sometimes fails. Returns false in that case. */
static bool run_on_both(struct world *world, operation_fn *function, bool may_fail)
{
    struct paged_box *box = &world->box;
    uint64_t seed = prng_next(&box->prng);
    box->failing_fault = may_fail && seed % 8 == 0 ? box->fault_count + 1 + seed / 8 % 8 : 0;
    world->step++;
    struct edit edit = paged_box_begin(box);
    uint64_t result = run(function, &edit, seed, world->step);
    if (!paged_box_end(box, &edit))
        return false;
    assert_int_equal(result, run_on_model(world, function, seed));
    return true;
}

static void check_rows(struct world *world)
{
    struct row_map rows = {0};
    paged_box_element_rows(&world->box, &rows);
    assert_true(row_map_equal(&rows, &world->model.rows));
    assert_int_equal(world->box.damage_count, 0);
    world->box.type->check(world->box.value);
    row_map_free(&rows);
}

static void push_large_element(struct operation *op)
{
    list_push(op->edit, name_of(7, op->text), false);
}

/* The model has no small encodings, so it has element rows from its first element on. */
static void world_init(struct world *world, enum object_type type, operation_fn *fill,
                       uint64_t count, uint64_t seed)
{
    struct type_env env = {.hash_seed = seed, .list_max_listpack_size = -2};
    type_box_init(&world->model, type, &env);
    for (world->step = 1; world->step <= count; world->step++)
        (void)run_on_model(world, type == TYPE_LIST && world->step == 1 ? push_large_element : fill,
                           seed * 1000 + world->step);
    paged_box_init(&world->box, type_of((uint8_t)type), &env, seed);
    paged_box_convert(&world->box, world->model.value);
}

static void world_fini(struct world *world)
{
    type_box_fini(&world->model);
    paged_box_fini(&world->box);
}

static void compare_with_model(enum object_type type, operation_fn *fill, operation_fn *function,
                               uint64_t step_count)
{
    for (uint64_t seed = 1; seed <= SEED_COUNT; seed++) {
        struct world world;
        uint64_t failures = 0;
        world_init(&world, type, fill, 20 * seed, seed);
        if (seed % 2 == 0)
            pager_set_limits(&world.box.pager, (struct page_limits){7, 8000});
        for (uint64_t i = 1; i <= step_count; i++) {
            failures += !run_on_both(&world, i % 40 == 0 ? read_everything : function, true);
            if (i % 100 == 0)
                check_rows(&world);
            if (i % 300 == 0)
                paged_box_reload(&world.box);
        }
        assert_true(failures > 0 && failures < step_count / 8);
        world_fini(&world);
    }
}

static void a_paged_list_agrees_with_one_in_memory(void **state)
{
    (void)state;
    compare_with_model(TYPE_LIST, use_list, use_list, STEP_COUNT);
}

static void a_paged_list_is_renumbered_like_one_in_memory(void **state)
{
    (void)state;
    compare_with_model(TYPE_LIST, use_list, insert_at_one_place, 400);
}

static void a_paged_set_agrees_with_one_in_memory(void **state)
{
    (void)state;
    compare_with_model(TYPE_SET, use_set, use_set, STEP_COUNT);
}

static void a_paged_hash_agrees_with_one_in_memory(void **state)
{
    (void)state;
    compare_with_model(TYPE_HASH, use_hash, use_hash, STEP_COUNT);
}

static void a_paged_sorted_set_agrees_with_one_in_memory(void **state)
{
    (void)state;
    compare_with_model(TYPE_ZSET, use_zset, use_zset, STEP_COUNT);
}

/* ---- single properties ---- */

/* Like a replica, which has an edit without rows and without descriptions. */
static void hide_fields(struct operation *op)
{
    op->edit->rows = NULL;
    op->edit->changes = NULL;
    expire_fields(op);
    read_hash(op);
    read_everything(op);
}

static void a_replica_hides_expired_fields_also_after_their_pages_were_dropped(void **state)
{
    (void)state;
    struct world world;
    world_init(&world, TYPE_HASH, put_expiring_field, 200, 1);
    while (world.model.value->count > 0) {
        uint64_t seed = world.step += 3;
        struct edit edit = paged_box_begin(&world.box);
        uint64_t result = run(hide_fields, &edit, seed, world.step);
        assert_int_equal(world.box.out.size, 0);
        assert_false(world.box.pager.has_changed);
        assert_true(paged_box_end(&world.box, &edit));
        assert_int_equal(result, run_on_model(&world, hide_fields, seed));
        hash_type.check(world.box.value);
        paged_box_drop_all(&world.box);
    }
    world_fini(&world);
}

static void add_numbered_member(struct operation *op)
{
    struct bytes member = name_of(1000 + op->step, op->text);
    if (op->value->type == TYPE_LIST)
        list_push(op->edit, member, false);
    else
        (void)zset_put(op->edit, member, (double)below(op, 1000));
}

static void remove_missing_element(struct operation *op)
{
    note(op, list_remove_equal(op->edit, BYTES_LITERAL("missing"), 1, false));
}

static void a_search_in_a_list_needs_memory_for_only_a_few_pages(void **state)
{
    (void)state;
    struct world world;
    world_init(&world, TYPE_LIST, add_numbered_member, 4000, 1);
    world.box.drops_per_million = 1000000;
    assert_true(run_on_both(&world, remove_missing_element, false));
    size_t searching = world.box.memory_max;
    assert_true(run_on_both(&world, read_everything, false));
    assert_true(searching < world.box.memory_max / 2);
    world_fini(&world);
}

static void released_lookups_leave_only_the_other_pages_pinned(void **state)
{
    (void)state;
    struct world world;
    char text[NAME_SIZE_MAX];
    double score;
    world_init(&world, TYPE_ZSET, add_numbered_member, 1000, 1);
    struct edit edit = paged_box_begin(&world.box);
    assert_true(zset_score(edit.value, name_of(1500, text), &score));
    size_t one_path = world.box.pager.pinned_size;
    for (uint64_t number = 1001; number <= 2000; number++) {
        assert_true(zset_score(edit.value, name_of(number, text), &score));
        paged_release_name(paged_box_paged(&world.box), name_of(number, text));
        assert_int_equal(world.box.pager.pinned_size, one_path);
    }
    assert_true(paged_box_end(&world.box, &edit));
    world_fini(&world);
}

static void find_rank_and_member(struct operation *op)
{
    struct zset_item item;
    struct zset_walk walk = zset_walk_begin(op->value, below(op, op->value->count), 1, false);
    assert_true(zset_next(&walk, &item));
    note(op, zset_rank(op->value, item.member));
}

static void ranks_of_a_sorted_set_need_one_path_in_each_order(void **state)
{
    (void)state;
    enum { HEIGHT_MAX = 8 }; /* of 4,000 rows, in pages with at least 3 rows */
    struct world world;
    world_init(&world, TYPE_ZSET, add_numbered_member, 4000, 1);
    for (int i = 0; i < 20; i++) {
        paged_box_drop_all(&world.box);
        world.box.read_count = 0;
        assert_true(run_on_both(&world, find_rank_and_member, false));
        assert_in_range(world.box.read_count, 2, 2 * HEIGHT_MAX);
    }
    world_fini(&world);
}

static void a_count_that_contradicts_the_index_is_reported_as_damage(void **state)
{
    (void)state;
    static operation_fn *const FUNCTIONS[] = {[TYPE_LIST] = use_list,
                                              [TYPE_SET] = use_set,
                                              [TYPE_ZSET] = use_zset,
                                              [TYPE_HASH] = use_hash};
    for (int type = TYPE_LIST; type <= TYPE_HASH; type++) {
        struct world world;
        world_init(&world, (enum object_type)type, FUNCTIONS[type], 50, 1);
        world.box.k_row.data[0] += 5;
        paged_box_reload(&world.box);
        assert_false(run_on_both(&world, read_everything, false));
        assert_int_equal(world.box.damage_count, 1);
        world_fini(&world);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_paged_list_agrees_with_one_in_memory),
        cmocka_unit_test(a_paged_list_is_renumbered_like_one_in_memory),
        cmocka_unit_test(a_paged_set_agrees_with_one_in_memory),
        cmocka_unit_test(a_paged_hash_agrees_with_one_in_memory),
        cmocka_unit_test(a_paged_sorted_set_agrees_with_one_in_memory),
        cmocka_unit_test(a_replica_hides_expired_fields_also_after_their_pages_were_dropped),
        cmocka_unit_test(a_search_in_a_list_needs_memory_for_only_a_few_pages),
        cmocka_unit_test(released_lookups_leave_only_the_other_pages_pinned),
        cmocka_unit_test(ranks_of_a_sorted_set_need_one_path_in_each_order),
        cmocka_unit_test(a_count_that_contradicts_the_index_is_reported_as_damage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
