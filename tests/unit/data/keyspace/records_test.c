/* Tests for data/keyspace/records.h: changes by the leader, and their effect on all nodes. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "data/keyspace/hot.h"
#include "data/keyspace/records.h"

#define NAME BYTES_LITERAL("anna")

static int open_hot(void **state)
{
    struct hot *hot = hot_new(7);
    hot_set_term(hot, 1);
    *state = hot;
    return 0;
}

static int close_hot(void **state)
{
    hot_free(*state);
    return 0;
}

/* Changes a record in an entry of its own, or deletes it if data is NULL. Appends the rows of the
 * entry to out. */
static void change(struct hot *hot, uint64_t index, const char *data, struct buf *out)
{
    hot_open_entry(hot, index);
    if (data != NULL)
        records_put(hot->records, index, RECORD_USER, NAME, bytes_of_string(data));
    else
        records_delete(hot->records, index, RECORD_USER, NAME);
    assert_true(hot_has_changes(hot));
    hot_close_entry(hot, out);
    assert_false(hot_has_changes(hot));
}

static void expect_newest(const struct hot *hot, const char *data)
{
    struct bytes found;
    bool exists = records_find(hot->records, RECORD_USER, NAME, &found);
    assert_int_equal(exists, data != NULL);
    if (data != NULL)
        assert_true(bytes_equal(found, bytes_of_string(data)));
}

/* Expects the next change that the owner of the records receives. "-": the record was deleted.
 * NULL: there is no change. */
static void expect_change(struct hot *hot, const char *data)
{
    const struct record *record = records_take_next_change(hot->records);
    if (data == NULL) {
        assert_null(record);
        return;
    }
    assert_non_null(record);
    assert_true(bytes_equal(buf_bytes(&record->name), NAME));
    assert_int_equal(record->exists, strcmp(data, "-") != 0);
    if (record->exists)
        assert_true(bytes_equal(buf_bytes(&record->data), bytes_of_string(data)));
}

static void the_leader_sees_its_change_at_once_and_others_when_it_is_applied(void **state)
{
    struct hot *hot = *state;
    struct buf first = {0}, second = {0};
    change(hot, 1, "on", &first);
    change(hot, 2, "off", &second);
    expect_newest(hot, "off");
    expect_change(hot, NULL);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&first));
    expect_newest(hot, "off");
    expect_change(hot, "on");
    hot_handle_own_applied_entry(hot, 2, buf_bytes(&second));
    expect_change(hot, "off");
    expect_change(hot, NULL);

    struct hot *follower = hot_new(7);
    hot_mirror_entry(follower, 1, buf_bytes(&first), NULL, false);
    expect_newest(follower, "on");
    expect_change(follower, "on");
    hot_free(follower);
    buf_free(&first);
    buf_free(&second);
}

static void a_deleted_record_is_gone_everywhere(void **state)
{
    struct hot *hot = *state;
    struct buf put = {0}, delete = {0};
    change(hot, 1, "on", &put);
    change(hot, 2, NULL, &delete);
    expect_newest(hot, NULL);
    assert_null(records_next(hot->records, RECORD_USER, NULL));
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&put));
    hot_handle_own_applied_entry(hot, 2, buf_bytes(&delete));
    expect_change(hot, "-");
    expect_change(hot, NULL);
    struct hot *follower = hot_new(7);
    hot_mirror_entry(follower, 1, buf_bytes(&put), NULL, false);
    expect_change(follower, "on");
    hot_mirror_entry(follower, 2, buf_bytes(&delete), NULL, false);
    expect_change(follower, "-");
    hot_free(follower);
    buf_free(&put);
    buf_free(&delete);
}

static void a_change_that_is_lost_with_the_leadership_is_forgotten(void **state)
{
    struct hot *hot = *state;
    struct buf rows = {0}, lost = {0};
    change(hot, 1, "on", &rows);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&rows));
    change(hot, 2, "off", &lost);
    hot_drop_unapplied_changes(hot);
    expect_newest(hot, "on");
    expect_change(hot, "on");
    expect_change(hot, NULL);
    buf_free(&rows);
    buf_free(&lost);
}

static void a_snapshot_replaces_all_records(void **state)
{
    struct hot *hot = *state;
    struct buf old = {0}, new = {0};
    change(hot, 1, "old", &old);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&old));
    expect_change(hot, "old");
    hot_drop_unapplied_changes(hot);
    hot_replace_by_snapshot(hot, 5, buf_bytes(&new));
    expect_change(hot, "-");
    expect_newest(hot, NULL);
    hot_replace_by_snapshot(hot, 6, buf_bytes(&old));
    expect_change(hot, "old");
    expect_newest(hot, "old");
    buf_free(&old);
}

static void names_of_any_size_and_kinds_are_kept_apart(void **state)
{
    struct hot *hot = *state;
    struct buf name = {0}, rows = {0};
    struct bytes data;
    memset(buf_extend(&name, 5000), 'n', 5000);
    hot_open_entry(hot, 1);
    records_put(hot->records, 1, RECORD_LIBRARY, buf_bytes(&name), BYTES_LITERAL("x"));
    records_put(hot->records, 1, RECORD_LIBRARY, NAME, BYTES_LITERAL("y"));
    hot_close_entry(hot, &rows);
    hot_handle_own_applied_entry(hot, 1, buf_bytes(&rows));
    expect_newest(hot, NULL);
    assert_true(records_find(hot->records, RECORD_LIBRARY, buf_bytes(&name), &data));
    assert_true(bytes_equal(data, BYTES_LITERAL("x")));
    const struct record *first = records_next(hot->records, RECORD_LIBRARY, NULL);
    assert_true(bytes_equal(buf_bytes(&first->name), buf_bytes(&name)));
    assert_non_null(records_next(hot->records, RECORD_LIBRARY, first));
    buf_free(&name);
    buf_free(&rows);
}

/* L11: a leader that deletes all records must find each of them by its name. */
static void a_row_with_a_wrong_name_is_ignored(void **state)
{
    struct hot *hot = *state;
    struct buf rows = {0};
    change(hot, 1, "on", &rows);
    uint8_t *name = memmem(rows.data, rows.size, NAME.data, NAME.size);
    assert_non_null(name);
    name[0]++;
    struct hot *follower = hot_new(7);
    hot_mirror_entry(follower, 1, buf_bytes(&rows), NULL, false);
    expect_change(follower, NULL);
    assert_null(records_next(follower->records, RECORD_USER, NULL));
    hot_free(follower);
    buf_free(&rows);
}

#define HOT_TEST(name) cmocka_unit_test_setup_teardown(name, open_hot, close_hot)

int main(void)
{
    const struct CMUnitTest tests[] = {
        HOT_TEST(the_leader_sees_its_change_at_once_and_others_when_it_is_applied),
        HOT_TEST(a_deleted_record_is_gone_everywhere),
        HOT_TEST(a_change_that_is_lost_with_the_leadership_is_forgotten),
        HOT_TEST(a_snapshot_replaces_all_records),
        HOT_TEST(names_of_any_size_and_kinds_are_kept_apart),
        HOT_TEST(a_row_with_a_wrong_name_is_ignored),
    };
    return cmocka_run_group_tests_name("records", tests, NULL, NULL);
}
