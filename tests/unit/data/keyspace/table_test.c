#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "base/util/prng.h"
#include "data/keyspace/table.h"

enum { MODEL_MAX = 3000 };

static struct object *object_new(uint64_t order, uint32_t name)
{
    struct object *object = mem_zero(sizeof(*object) + sizeof(name));
    object->order = order;
    object->short_key_size = sizeof(name);
    memcpy(object->data, &name, sizeof(name));
    return object;
}

static struct object *find(const struct table *table, const struct object *object)
{
    return table_find(table, object->order, object_key(object));
}

/* Returns one of few positions in the table, so that long runs of neighbours occur, and groups of
 * objects with the same hash. */
static uint64_t draw_order(struct prng *prng)
{
    return prng_below(prng, 4) | prng_below(prng, 40) << 38 | prng_below(prng, 3) << 9 |
           prng_below(prng, 2) << 48;
}

static void table_holds_what_a_model_holds_whatever_is_removed(void **state)
{
    (void)state;
    struct prng prng = prng_init(1);
    struct table table = {0};
    struct object *model[MODEL_MAX] = {NULL};
    uint64_t count = 0;
    for (uint32_t step = 0; step < 60000; step++) {
        size_t at = prng_below(&prng, step % 20000 < 12000 ? MODEL_MAX : 200);
        if (model[at] == NULL) {
            model[at] = object_new(draw_order(&prng), step);
            table_insert(&table, model[at]);
            count++;
        } else if (prng_chance(&prng, 300000)) {
            struct object *moved = object_new(model[at]->order, 0);
            memcpy(moved->data, model[at]->data, sizeof(uint32_t));
            table_replace(&table, model[at], moved);
            mem_free(model[at]);
            model[at] = moved;
        } else {
            table_remove(&table, model[at]);
            assert_null(find(&table, model[at]));
            mem_free(model[at]);
            model[at] = NULL;
            count--;
        }
        assert_int_equal(table.count, count);
        if (step % 5000 != 0)
            continue;
        table_check(&table);
        for (size_t i = 0; i < MODEL_MAX; i++)
            assert_true(model[i] == NULL || find(&table, model[i]) == model[i]);
    }
    uint64_t walked = 0, cursor = 0;
    for (struct object *object; (object = table_next(&table, &cursor)) != NULL; walked++)
        assert_ptr_equal(find(&table, object), object);
    assert_int_equal(walked, count);
    table_free(&table);
    assert_int_equal(table.count + table.memory, 0);
    for (size_t i = 0; i < MODEL_MAX; i++)
        mem_free(model[i]);
}

/* Reads all slices, and adds and removes other objects in between, so that parts grow and shrink.
 * Returns how often each object with a name below `count` was returned. */
static void read_slices_of_a_changing_table(struct table *table, struct prng *prng, int *times,
                                            uint32_t count)
{
    enum { OTHERS = 3000 };
    static struct object *others[OTHERS];
    uint64_t cursor = 0;
    struct buf slice = {0};
    bool is_growing = true;
    for (bool has_more = true; has_more; is_growing = !is_growing) {
        buf_clear(&slice);
        has_more = table_read_slice(table, &cursor, 1 + prng_below(prng, 60), &slice);
        for (size_t at = 0; at < slice.size; at += sizeof(struct object *)) {
            struct object *object;
            uint32_t name;
            memcpy(&object, slice.data + at, sizeof(struct object *));
            memcpy(&name, object->data, sizeof(name));
            if (name < count)
                times[name]++;
        }
        for (uint32_t i = 0; i < OTHERS; i++) {
            if (is_growing == (others[i] != NULL))
                continue;
            if (is_growing) {
                others[i] = object_new(prng_next(prng) >> 2, count + i);
                table_insert(table, others[i]);
            } else {
                table_remove(table, others[i]);
                mem_free(others[i]);
                others[i] = NULL;
            }
        }
    }
    for (uint32_t i = 0; i < OTHERS; i++) {
        if (others[i] != NULL)
            table_remove(table, others[i]);
        mem_free(others[i]);
        others[i] = NULL;
    }
    buf_free(&slice);
}

static void slices_return_each_object_once_while_the_table_grows_and_shrinks(void **state)
{
    (void)state;
    enum { OBJECTS = 4000 };
    struct prng prng = prng_init(7);
    struct table table = {0};
    static struct object *objects[OBJECTS];
    for (uint32_t i = 0; i < OBJECTS; i++) {
        objects[i] = object_new(i % 2 == 0 ? prng_next(&prng) >> 2 : draw_order(&prng), i);
        table_insert(&table, objects[i]);
    }
    int *times = mem_zero(OBJECTS * sizeof(*times));
    read_slices_of_a_changing_table(&table, &prng, times, OBJECTS);
    for (int i = 0; i < OBJECTS; i++) {
        assert_int_equal(times[i], 1);
        table_remove(&table, objects[i]);
        mem_free(objects[i]);
    }
    mem_free(times);
    uint64_t cursor = 0;
    struct buf slice = {0};
    assert_false(table_read_slice(&table, &cursor, 10, &slice));
    assert_int_equal(slice.size, 0);
    table_free(&table);
}

static void keys_of_one_hash_are_told_apart_by_name(void **state)
{
    (void)state;
    struct table table = {0};
    struct object *objects[50];
    for (uint32_t i = 0; i < 50; i++) {
        objects[i] = object_new(12345, i);
        table_insert(&table, objects[i]);
    }
    for (uint32_t i = 0; i < 50; i += 2)
        table_remove(&table, objects[i]);
    table_check(&table);
    for (uint32_t i = 0; i < 50; i++)
        assert_ptr_equal(find(&table, objects[i]), i % 2 == 0 ? NULL : objects[i]);
    table_free(&table);
    for (uint32_t i = 0; i < 50; i++)
        mem_free(objects[i]);
}

/* The number of random numbers is a measure of the time that a sample takes. */
static void check_samples(uint32_t object_count)
{
    enum { SAMPLES_PER_OBJECT = 100, OBJECTS_MAX = 2000, DRAWS_MAX = 100 };
    struct prng prng = prng_init(3), drawn;
    struct table table = {0};
    struct object *objects[OBJECTS_MAX];
    for (uint32_t i = 0; i < object_count; i++) {
        objects[i] = object_new(prng_next(&prng), i);
        table_insert(&table, objects[i]);
    }
    int *times = mem_zero(object_count * sizeof(*times));
    for (uint32_t i = 0; i < object_count * SAMPLES_PER_OBJECT; i++) {
        struct object *object;
        uint32_t name;
        int draws = 0;
        drawn = prng;
        table_random_objects(&table, &prng, &object, 1);
        while (drawn.state != prng.state && draws++ < DRAWS_MAX)
            (void)prng_next(&drawn);
        assert_true(draws <= DRAWS_MAX);
        memcpy(&name, object->data, sizeof(name));
        times[name]++;
    }
    for (uint32_t i = 0; i < object_count; i++) {
        /* The standard deviation is a tenth of the mean. */
        assert_in_range(times[i], SAMPLES_PER_OBJECT / 2, SAMPLES_PER_OBJECT * 3 / 2);
        table_remove(&table, objects[i]);
        mem_free(objects[i]);
    }
    mem_free(times);
    table_free(&table);
}

static void samples_favour_no_object_and_cost_little(void **state)
{
    (void)state;
    check_samples(1);
    check_samples(20);
    check_samples(2000);
}

static void memory_follows_the_number_of_objects(void **state)
{
    (void)state;
    enum { MANY = 200000, FEW = 100, SLOT_SIZE = 8, PART_SIZE = 8 + 8 * SLOT_SIZE };
    struct table table = {0};
    struct prng prng = prng_init(3);
    struct object **objects = mem_zero(MANY * sizeof(struct object *));
    for (uint32_t i = 0; i < MANY; i++) {
        objects[i] = object_new(prng_next(&prng), i);
        table_insert(&table, objects[i]);
    }
    for (uint32_t left = MANY; left > FEW;) {
        left--;
        table_remove(&table, objects[left]);
        mem_free(objects[left]);
        assert_true(table.memory <= TABLE_PARTS * PART_SIZE + (uint64_t)left * 16 * SLOT_SIZE);
    }
    table_check(&table);
    for (uint32_t i = 0; i < FEW; i++) {
        assert_ptr_equal(find(&table, objects[i]), objects[i]);
        mem_free(objects[i]);
    }
    table_free(&table);
    mem_free(objects);
}

static void an_empty_table_answers(void **state)
{
    (void)state;
    struct table table = {0};
    uint64_t cursor = 0;
    assert_null(table_find(&table, 1, BYTES_LITERAL("k")));
    assert_null(table_next(&table, &cursor));
    table_check(&table);
    table_free(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(table_holds_what_a_model_holds_whatever_is_removed),
        cmocka_unit_test(slices_return_each_object_once_while_the_table_grows_and_shrinks),
        cmocka_unit_test(keys_of_one_hash_are_told_apart_by_name),
        cmocka_unit_test(samples_favour_no_object_and_cost_little),
        cmocka_unit_test(memory_follows_the_number_of_objects),
        cmocka_unit_test(an_empty_table_answers),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
