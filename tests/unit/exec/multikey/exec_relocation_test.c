/* RENAME of a paged value to another shard (exec/multikey/relocation.h). The keys with the tag {b}
 * are in shard 0, and those with {a} in shard 1. tests/protocol/multikey_test.py compares the
 * results with those of one shard. */
#include "participant_box.h"

#include "base/codec/row_key.h"
#include "data/paged/pager.h"
#include "exec/multikey/relocation.h"
#include "exec/participant/participants.h"

enum { SETTLE_TURNS = 400, ELEMENTS = 40 };

static size_t count_rows(struct fixture *f, uint32_t shard, const char *from, const char *to)
{
    struct store_read read = {.from = bytes_of_string(from),
                              .to = bytes_of_string(to),
                              .rows_max = SIZE_MAX,
                              .bytes_max = SIZE_MAX};
    assert_true(shard_read_begin(shard_of(f, shard), &read));
    read.job.run(&read.job);
    assert_int_equal(shard_read_end(shard_of(f, shard), &read), STORE_OK);
    size_t count = read.row_count;
    store_read_fini(&read);
    return count;
}

/* Returns the E rows of both shards, when nothing is left to discard or to sweep. */
static size_t count_element_rows(struct fixture *f)
{
    f->box.wants_flush = true;
    box_turns(&f->box, SETTLE_TURNS);
    f->box.wants_flush = false;
    for (uint32_t shard = 0; shard < 2; shard++) {
        assert_int_equal(count_rows(f, shard, "G", "H") + count_rows(f, shard, "Mu", "Mv"), 0);
        assert_int_equal(f->box.exec->shards[shard].unfinished.claimed.count, 0);
        cache_check_invariants(f->box.exec->shards[shard].cache);
    }
    return count_rows(f, 0, "E", "F") + count_rows(f, 1, "E", "F");
}

/* Returns a fixture with a paged list of ELEMENTS elements of this size. */
static struct fixture *new_fixture(const char *key, int size)
{
    char line[200];
    struct fixture *f = fixture_new(2);
    f->box.limits.paged_size_min = 100;
    f->box.limits.page_rows_max = PAGE_ROWS_MIN;
    exec_set_limits(f->box.exec, f->box.limits);
    (void)snprintf(
        line, sizeof(line),
        "EVAL return(redis.call('rpush',KEYS[1],redis.call('llen',KEYS[1])..('x'):rep(%d))) 1 %s",
        size, key);
    for (int i = 0; i < ELEMENTS; i++)
        assert_int_equal(call(f, &f->a, line)[0], ':');
    box_turns(&f->box, SETTLE_TURNS);
    assert_int_equal(counters_get(f->box.exec).index_builds, 1);
    return f;
}

/* Returns false if the RENAME has ended before. */
static bool lose_leadership_during_rename(uint32_t shard, int turns, bool keeps_entries)
{
    struct fixture *f = new_fixture("{b}list", 50);
    size_t rows = count_element_rows(f);
    char *elements = strdup(call(f, &f->b, "LRANGE {b}list 0 -1"));
    send(f, &f->a, "RENAME {b}list {a}list");
    box_turns(&f->box, turns);
    bool is_running = participants_count(f->box.exec->participants).participants > 0;
    if (keeps_entries)
        rival_commits(f, shard);
    else
        rival_replaces(f, shard, shard_commit_index(shard_of(f, shard)));
    box_turn(&f->box);
    win(f);
    assert_int_equal(count_element_rows(f), rows);
    assert_string_equal(call(f, &f->b, "EXISTS {b}list {a}list"), ":1\r\n");
    bool is_renamed = strcmp(call(f, &f->b, "EXISTS {a}list"), ":1\r\n") == 0;
    assert_string_equal(call(f, &f->b, is_renamed ? "LRANGE {a}list 0 -1" : "LRANGE {b}list 0 -1"),
                        elements);
    free(elements);
    fixture_free(f);
    return is_running;
}

static void a_lost_leadership_in_any_turn_leaves_one_value_and_no_other_rows(void **state)
{
    (void)state;
    for (int form = 0; form < 4; form++) {
        int turns = 1;
        while (lose_leadership_during_rename((uint32_t)form % 2, turns, form >= 2))
            turns++;
        assert_true(turns > 5);
    }
}

static void the_rows_of_a_rename_that_is_undone_are_discarded(void **state)
{
    (void)state;
    struct fixture *f = new_fixture("{a}list", 50);
    f->box.limits.entry_size_max = 1 << 20;
    exec_set_limits(f->box.exec, f->box.limits);
    size_t rows = count_element_rows(f);
    const char *reply = call(f, &f->a,
                             "EVAL redis.call('rename',KEYS[1],KEYS[2]);"
                             "redis.call('set',KEYS[1],('x'):rep(1100000)) 2 {a}list {b}list");
    assert_non_null(strstr(reply, "entry-max"));
    assert_int_equal(count_element_rows(f), rows);
    assert_string_equal(call(f, &f->b, "LREM {a}list 0 y"), ":0\r\n");
    assert_string_equal(call(f, &f->b, "EXISTS {b}list"), ":0\r\n");
    fixture_free(f);
}

/* Each slice is held up for less than the time that a request waits for a lock. */
static void requests_for_its_keys_wait_as_long_as_a_rename_advances(void **state)
{
    (void)state;
    enum { WAIT_MS = 400, DELAY_MS = 150 };
    struct fixture *f = new_fixture("{b}list", 200000);
    f->box.limits.outcome_wait_us = WAIT_MS * 1000;
    exec_set_limits(f->box.exec, f->box.limits);
    uint64_t began_us = f->box.now.boot_us;
    send(f, &f->a, "RENAME {b}list {a}list");
    box_turn(&f->box);
    send(f, &f->b, "LLEN {a}list");
    send(f, &f->c, "LLEN {b}list");
    while (!f->a.is_done) {
        f->box.holds_readers = true;
        box_turns(&f->box, DELAY_MS);
        f->box.holds_readers = false;
        box_turn(&f->box);
    }
    assert_true(f->box.now.boot_us - began_us > 2 * WAIT_MS * 1000);
    box_wait(&f->box, &f->b);
    box_wait(&f->box, &f->c);
    assert_string_equal((const char *)f->b.out.data, ":40\r\n");
    assert_string_equal((const char *)f->c.out.data, ":0\r\n");
    fixture_free(f);
}

/* ---- a faulty coordinator (L11) ---- */

static const char *run_internal(struct participant_box *p, struct attempt *attempt, uint16_t flags,
                                const struct bytes *argv, int argc)
{
    struct buf commands = {0};
    txn_command_append(&commands, 0, TXN_COMMAND_INTERNAL, argv, argc);
    send_to_participant(
        p, attempt, OTHER,
        (struct txn_message){.kind = TXN_STEP, .flags = flags, .payload = buf_bytes(&commands)});
    buf_free(&commands);
    return await_replies(p, attempt, OTHER);
}

static void append_element_row(struct buf *rows, uint64_t id)
{
    struct buf key = {0};
    row_key_append_element_prefix(&key, id);
    rows_append(rows, ROW_PUT, buf_bytes(&key), BYTES_LITERAL("x"));
    buf_free(&key);
}

/* Stages these rows first, unless there are none. */
static void check_refusal(struct participant_box *p, uint16_t flags, struct bytes staged,
                          const char *name, struct bytes argument)
{
    struct attempt *attempt = begin_attempt(p, 0);
    const struct bytes key = BYTES_LITERAL("{a}new");
    const struct bytes stage[] = {BYTES_LITERAL(STAGE_ROWS_COMMAND), key, staged};
    const struct bytes argv[] = {bytes_of_string(name), key, argument, argument};
    int argc = strcmp(name, TAKE_VALUE_COMMAND) == 0    ? 2
               : strcmp(name, ADOPT_VALUE_COMMAND) == 0 ? 4
                                                        : 3;
    if (staged.size > 0)
        assert_string_equal(run_internal(p, attempt, 0, stage, COUNT_OF(stage)), "+OK\r\n");
    assert_non_null(strstr(run_internal(p, attempt, flags, argv, argc), "invalid step"));
    abort_attempt(p, attempt);
    settle(p);
    assert_string_equal(call(p->f, &p->f->a, "EXISTS {a}new"), ":0\r\n");
}

static void invalid_steps_are_refused_and_leave_no_rows(void **state)
{
    (void)state;
    struct participant_box *p = participant_box_new();
    const struct bytes none = {0}, junk = BYTES_LITERAL("junk");
    struct buf one = {0}, three = {0};
    struct row head;
    assert_string_equal(call(p->f, &p->f->a, "SETRANGE {a}old 100000 x"), ":100001\r\n");
    size_t rows = count_element_rows(p->f);
    struct buf heads = read_rows(p->f, OTHER, ROW_KIND_KEY);
    struct bytes rest = buf_bytes(&heads);
    assert_int_equal(rows_next(&rest, &head), ROWS_OK);
    append_element_row(&one, 1);
    for (uint64_t id = 1; id <= 3; id++)
        append_element_row(&three, id);
    check_refusal(p, 0, none, TAKE_VALUE_COMMAND, none);
    check_refusal(p, 0, none, READ_ROWS_COMMAND, junk);
    check_refusal(p, 0, none, READ_ROWS_COMMAND, head.key);
    check_refusal(p, 0, none, STAGE_ROWS_COMMAND, junk);
    check_refusal(p, 0, none, STAGE_ROWS_COMMAND, buf_bytes(&heads));
    check_refusal(p, 0, none, STAGE_ROWS_COMMAND, buf_bytes(&three));
    check_refusal(p, TXN_WHOLE_SHARD, none, STAGE_ROWS_COMMAND, buf_bytes(&one));
    check_refusal(p, 0, none, ADOPT_VALUE_COMMAND, junk);
    check_refusal(p, 0, buf_bytes(&one), ADOPT_VALUE_COMMAND, head.value); /* of another object */
    assert_int_equal(count_element_rows(p->f), rows);
    buf_free(&one);
    buf_free(&three);
    buf_free(&heads);
    participant_box_free(p);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lost_leadership_in_any_turn_leaves_one_value_and_no_other_rows),
        cmocka_unit_test(the_rows_of_a_rename_that_is_undone_are_discarded),
        cmocka_unit_test(invalid_steps_are_refused_and_leave_no_rows),
        cmocka_unit_test(requests_for_its_keys_wait_as_long_as_a_rename_advances),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
