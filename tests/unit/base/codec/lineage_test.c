#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/codec/lineage.h"

/* Returns whether the lineage lacks a write in the term whose first write had this time. */
static bool lacks(const struct buf *lineage, uint64_t index, uint64_t term, uint64_t stamp_us)
{
    struct buf earlier = {0};
    lineage_add(&earlier, index, term, stamp_us);
    bool is_lacking = lineage_lacks(buf_bytes(lineage), buf_bytes(&earlier));
    buf_free(&earlier);
    return is_lacking;
}

static void a_lineage_has_the_writes_of_its_leaders_and_no_others(void **state)
{
    (void)state;
    struct buf lineage = {0};
    assert_true(lacks(&lineage, 2, 1, 100));
    lineage_add(&lineage, 2, 1, 100);
    lineage_add(&lineage, 5, 1, 200);
    lineage_add(&lineage, 9, 3, 300);
    assert_int_equal(lineage.size, 2 * LINEAGE_RUN_SIZE);
    assert_false(lineage_lacks(buf_bytes(&lineage), bytes_of(NULL, 0)));
    assert_false(lacks(&lineage, 2, 1, 100));
    assert_false(lacks(&lineage, 5, 1, 100));
    assert_false(lacks(&lineage, 9, 3, 300));
    assert_true(lacks(&lineage, 6, 1, 100)); /* This leader has written more. */
    assert_true(lacks(&lineage, 7, 2, 250));
    assert_true(lacks(&lineage, 9, 3, 301)); /* another leader of this term */
    buf_free(&lineage);
}

static void forgotten_runs_are_no_contradiction(void **state)
{
    (void)state;
    struct buf lineage = {0};
    for (uint64_t term = 1; term <= LINEAGE_RUNS_MAX + 1; term++)
        lineage_add(&lineage, 10 * term, term, term);
    assert_int_equal(lineage.size, LINEAGE_RUNS_MAX * LINEAGE_RUN_SIZE);
    assert_true(lineage_is_valid(buf_bytes(&lineage)));
    assert_false(lacks(&lineage, 10, 1, 1));
    assert_false(lacks(&lineage, 20, 2, 2));
    assert_true(lacks(&lineage, 20, 1, 1));
    assert_false(lineage_is_valid(bytes_of(lineage.data, LINEAGE_RUN_SIZE + 1)));
    memset(buf_extend(&lineage, LINEAGE_RUN_SIZE), 0, LINEAGE_RUN_SIZE);
    assert_false(lineage_is_valid(buf_bytes(&lineage)));
    buf_free(&lineage);
}

static void an_entry_is_excluded_unless_it_fits_the_run_of_its_index(void **state)
{
    (void)state;
    struct buf lineage = {0};
    assert_true(lineage_excludes(buf_bytes(&lineage), 2, 1, 100));
    lineage_add(&lineage, 2, 2, 100);
    lineage_add(&lineage, 5, 2, 200);
    lineage_add(&lineage, 9, 4, 300);
    assert_false(lineage_excludes(buf_bytes(&lineage), 2, 2, 100));
    assert_false(lineage_excludes(buf_bytes(&lineage), 5, 2, 200));
    assert_false(lineage_excludes(buf_bytes(&lineage), 9, 4, 300));
    assert_true(lineage_excludes(buf_bytes(&lineage), 2, 1, 100));
    assert_true(lineage_excludes(buf_bytes(&lineage), 6, 2, 210)); /* This leader wrote more. */
    assert_true(lineage_excludes(buf_bytes(&lineage), 9, 4, 299)); /* another leader of the term */
    assert_true(lineage_excludes(buf_bytes(&lineage), 10, 4, 310));
    for (uint64_t term = 5; term < 4 + LINEAGE_RUNS_MAX; term++)
        lineage_add(&lineage, 10 * term, term, 100 * term);
    assert_false(lineage_excludes(buf_bytes(&lineage), 5, 2, 200)); /* Its run is forgotten. */
    assert_true(lineage_excludes(buf_bytes(&lineage), 10, 4, 310));
    buf_free(&lineage);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lineage_has_the_writes_of_its_leaders_and_no_others),
        cmocka_unit_test(forgotten_runs_are_no_contradiction),
        cmocka_unit_test(an_entry_is_excluded_unless_it_fits_the_run_of_its_index),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
