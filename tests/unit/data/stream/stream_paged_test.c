/* Paged streams: failed faults, the number of pages that are read, and approximate trims.
 * stream_type_test.c compares them with a model. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "paged_box.h"
#include "type_box.h"
#include "data/registry/types.h"
#include "data/stream/stream.h"

/* The same stream in both forms. */
struct world {
    struct type_box box;
    struct paged_box paged;
};

static void world_free(struct world *world)
{
    paged_box_fini(&world->paged);
    type_box_fini(&world->box);
    mem_free(world);
}

static struct stream_id id_of(uint64_t number)
{
    return (struct stream_id){number, 0};
}

/* Makes a stream with the entries 1 to `count`, and also its paged form. The consumers "0" and "1"
 * of the group "g" have received them in turn, the newest entry first. */
static struct world *world_with_pending_entries(uint64_t count)
{
    struct world *world = mem_zero(sizeof(*world));
    struct type_env env = type_env_default(1);
    type_box_init(&world->box, TYPE_STREAM, &env);
    paged_box_init(&world->paged, &stream_type, &env, 1);
    struct bytes pairs[2] = {BYTES_LITERAL("f"), BYTES_LITERAL("v")};
    struct edit edit = type_box_begin(&world->box);
    struct stream_group *group = stream_group_add(&edit, BYTES_LITERAL("g"), id_of(count), 0);
    struct stream_consumer *consumers[] = {
        stream_consumer_add(&edit, group, BYTES_LITERAL("0"), 1),
        stream_consumer_add(&edit, group, BYTES_LITERAL("1"), 1)};
    for (uint64_t i = 1; i <= count; i++) {
        stream_append(&edit, id_of(i), pairs, 1);
        stream_pending_put(&edit, group, consumers[i % 2], id_of(i), (int64_t)(count - i), 1);
    }
    stream_message_add(&edit, BYTES_LITERAL("p"), BYTES_LITERAL("m"), id_of(1), 1);
    type_box_end(&world->box, &edit);
    paged_box_convert(&world->paged, world->box.value);
    return world;
}

enum { READS = 4, OPERATIONS = 12 };

/* Does what a command would do. The first READS operations change nothing. */
static void operate(struct edit *edit, int operation)
{
    struct stream_id first, last;
    struct stream_pending pending;
    struct stream_group *group =
        operation % 2 == 1 ? stream_group_find(edit->value, BYTES_LITERAL("g")) : NULL;
    if (operation == 0)
        (void)stream_type.digest(edit->value, DIGEST_EVERYTHING);
    else if (operation == 1 && group != NULL && stream_pending_bounds(group, &first, &last))
        (void)stream_pending_count(group, group->consumers[0]);
    else if (operation == 2)
        value_free(stream_type.copy(edit->value));
    else if (operation == 3 && group != NULL)
        (void)stream_find_longest_idle(edit, group, &pending);
    else if (operation == 4)
        stream_message_add(edit, BYTES_LITERAL("p"), BYTES_LITERAL("n"), id_of(2), 2);
    else if (operation == 5 && group != NULL)
        stream_pending_put(edit, group, group->consumers[0], id_of(21), 99, 2);
    else if (operation == 6)
        (void)stream_group_add(edit, BYTES_LITERAL("h"), id_of(40), 0);
    else if (operation == 7 && group != NULL)
        stream_consumer_remove(edit, group, group->consumers[0]);
    else if (operation == 8)
        (void)stream_trim(edit, &(struct stream_trim){.references = STREAM_ONLY_ACKED});
    else if (operation == 9 && group != NULL)
        stream_group_remove(edit, group);
    else if (operation == 10)
        (void)stream_trim(edit, &(struct stream_trim){.references = STREAM_DROP_REFERENCES,
                                                      .by_id = true,
                                                      .min_id = id_of(30)});
    else if (operation == 11)
        (void)stream_configure_message_history(edit, 1, 1);
}

/* Each fault of each operation fails once. After a read, the command starts again on the same
 * value, as it does in the server. */
static void a_paged_stream_survives_the_failure_of_any_fault(void **state)
{
    (void)state;
    struct world *world = world_with_pending_entries(40);
    struct paged_box *box = &world->paged;
    for (int operation = 0; operation < OPERATIONS; operation++) {
        struct edit whole = type_box_begin(&world->box);
        operate(&whole, operation);
        type_box_end(&world->box, &whole);
        uint64_t expected = stream_type.digest(world->box.value, DIGEST_EVERYTHING), fault = 0;
        for (bool has_failed = true; has_failed;) {
            paged_box_reload(box);
            box->failing_fault = box->fault_count + ++fault;
            struct edit edit = paged_box_begin(box);
            operate(&edit, operation);
            has_failed = stream_has_failed(edit.value);
            box->failing_fault = 0;
            if (operation < READS)
                pager_begin_command(&box->pager, 0);
            if (operation < READS || !has_failed)
                assert_int_equal(stream_type.digest(edit.value, DIGEST_EVERYTHING), expected);
            (void)paged_box_end(box, &edit);
        }
        assert_true(fault > 2);
    }
    assert_int_equal(box->damage_count, 0);
    world_free(world);
}

static void a_paged_stream_reads_only_the_pages_that_a_command_needs(void **state)
{
    (void)state;
    enum { COUNT = 4000, READS_MAX = 120 }; /* The stream has more than 4000 pages. */
    struct world *world = world_with_pending_entries(COUNT);
    struct paged_box *box = &world->paged;
    struct stream_pending pending;
    struct stream_id first, last;
    box->drops_per_million = 0;
    paged_box_reload(box);
    uint64_t reads = box->read_count;
    struct edit edit = paged_box_begin(&world->paged);
    struct stream_group *group = stream_group_find(edit.value, BYTES_LITERAL("g"));
    assert_int_equal(stream_pending_count(group, group->consumers[1]), COUNT / 2);
    assert_true(stream_pending_bounds(group, &first, &last) && last.ms == COUNT);
    assert_true(stream_find_longest_idle(&edit, group, &pending));
    assert_int_equal(pending.id.ms, COUNT);
    assert_true(stream_pending_remove(&edit, group, id_of(COUNT / 2)));
    assert_int_equal(stream_trim(&edit, &(struct stream_trim){.max_count = COUNT - 1}), 1);
    assert_true(paged_box_end(box, &edit));
    assert_in_range(box->read_count - reads, 1, READS_MAX);
    world_free(world);
}

static void an_approximate_trim_deletes_the_same_entries_in_both_forms(void **state)
{
    (void)state;
    static const struct stream_trim TRIMS[] = {
        {.max_count = 900},
        {.max_count = 700},
        {.max_count = 0, .limit = 99},
        {.max_count = 0, .limit = 250},
        {.by_id = true, .min_id = {499, 0}},
        {.by_id = true, .min_id = {601, 0}},
        {.max_count = 0, .references = STREAM_ONLY_ACKED},
        {.max_count = 0},
    };
    struct world *world = world_with_pending_entries(950);
    for (size_t i = 0; i < COUNT_OF(TRIMS); i++) {
        struct stream_trim trim = TRIMS[i];
        trim.is_approximate = true;
        struct edit whole = type_box_begin(&world->box), paged = paged_box_begin(&world->paged);
        assert_int_equal(stream_trim(&paged, &trim), stream_trim(&whole, &trim));
        type_box_end(&world->box, &whole);
        assert_true(paged_box_end(&world->paged, &paged));
    }
    assert_int_equal(world->paged.value->count, 0);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_paged_stream_survives_the_failure_of_any_fault),
        cmocka_unit_test(a_paged_stream_reads_only_the_pages_that_a_command_needs),
        cmocka_unit_test(an_approximate_trim_deletes_the_same_entries_in_both_forms),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
