/* Scripts that are stored for all nodes: who writes them, what is repeated, and the limits. */
#include "exec_rival.h"

#include "codec/fields.h"
#include "exec/records/script_changes.h"
#include "exec/records/stored_scripts.h"
#include "keyspace/records.h"

#define TEXT BYTES_LITERAL("return{7}")
#define SHA  BYTES_LITERAL("50c0bf1cbe43e6340eac04cc7de7430ad4234b17") /* of TEXT */

enum { TURNS = 10, SOME_LEADER = 2 };

/* What server/ does in each turn. */
static void apply_records(struct fixture *f)
{
    const struct record *record;
    while ((record = records_take_next_change(exec_records(f->box.exec))) != NULL)
        exec_apply_script_record(f->box.exec, record);
    exec_update_script_changes(f->box.exec);
}

static void run_turns(struct fixture *f)
{
    for (int i = 0; i < TURNS; i++) {
        box_turn(&f->box);
        apply_records(f);
    }
}

static void add(struct fixture *f, enum script_change_kind kind, struct bytes text)
{
    exec_add_script_change(f->box.exec, kind, text);
    run_turns(f);
}

static bool is_stored(struct fixture *f)
{
    return exec_is_script_stored(f->box.exec, SHA);
}

static uint64_t last_index(struct fixture *f)
{
    return shard_last_index(shard_of(f, 0));
}

static void only_the_first_eval_of_a_script_writes(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    apply_records(f);
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    run_turns(f);
    assert_true(is_stored(f));
    uint64_t index = last_index(f);
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    assert_string_equal(call(f, &f->a, "EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0"),
                        "*1\r\n:7\r\n");
    run_turns(f);
    assert_int_equal(last_index(f), index);
    add(f, SCRIPT_CHANGE_LOAD, TEXT); /* makes it permanent */
    assert_int_equal(last_index(f), index + 1);
    add(f, SCRIPT_CHANGE_EVAL, TEXT);
    assert_int_equal(last_index(f), index + 1);
    fixture_free(f);
}

static void eval_and_load_may_be_in_the_same_entry(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    uint64_t index = last_index(f);
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_EVAL, TEXT);
    add(f, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(last_index(f), index + 1);
    assert_true(exec_newest_records_have_script(f->box.exec, (const char *)SHA.data, true));
    fixture_free(f);
}

static void a_restarted_node_compiles_stored_scripts(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    add(f, SCRIPT_CHANGE_LOAD, TEXT);
    box_restart(&f->box);
    assert_null(script_find(exec_script_engine(f->box.exec), SHA));
    assert_string_equal(call(f, &f->a, "EVALSHA 50C0BF1CBE43E6340EAC04CC7DE7430AD4234B17 0"),
                        "*1\r\n:7\r\n");
    fixture_free(f);
}

static void the_oldest_scripts_of_eval_are_deleted(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf text = {0};
    add(f, SCRIPT_CHANGE_LOAD, BYTES_LITERAL("return 'loaded'"));
    add(f, SCRIPT_CHANGE_EVAL, TEXT);
    for (int i = 1; i <= STORED_EVAL_MAX; i++) {
        assert_int_equal(is_stored(f), true);
        assert_int_equal(exec_stored_script_count(f->box.exec), i + 1);
        buf_clear(&text);
        buf_printf(&text, "return %d", i);
        exec_add_script_change(f->box.exec, SCRIPT_CHANGE_EVAL, buf_bytes(&text));
        box_turns(&f->box, 2);
        apply_records(f);
    }
    run_turns(f);
    assert_false(is_stored(f));
    assert_int_equal(exec_stored_script_count(f->box.exec), STORED_EVAL_MAX + 1);
    buf_free(&text);
    fixture_free(f);
}

/* ---- messages to another leader ---- */

struct outbox {
    struct buf last;
    int count;
    bool has_no_link;
};

static bool keep_message(void *context, uint64_t leader, struct bytes message)
{
    struct outbox *outbox = context;
    if (outbox->has_no_link)
        return false;
    assert_true(leader > 0);
    buf_clear(&outbox->last);
    buf_append(&outbox->last, message);
    outbox->count++;
    return true;
}

/* Returns the number of messages, and copies the last one. */
static int send_to(struct fixture *f, uint64_t leader, struct buf *message)
{
    struct outbox outbox = {0};
    exec_send_script_changes(f->box.exec, leader, keep_message, &outbox);
    buf_clear(message);
    buf_append(message, buf_bytes(&outbox.last));
    buf_free(&outbox.last);
    return outbox.count;
}

static void receive(struct fixture *f, const struct buf *message, const char *error)
{
    struct buf answer = {0};
    exec_receive_script_message(f->box.exec, buf_bytes(message), &answer);
    assert_true(answer.size >= sizeof(uint64_t));
    assert_true(bytes_equal(bytes_of(answer.data + 8, answer.size - 8), bytes_of_string(error)));
    buf_free(&answer);
    run_turns(f);
}

static void changes_are_sent_again_until_they_are_applied(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf message = {0};
    lose(f, 0);
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(1, send_to(f, 2, &message));
    assert_int_equal(0, send_to(f, 2, &message)); /* node 2 still has time */
    assert_int_equal(1, send_to(f, 3, &message)); /* a new leader */
    f->box.now.boot_us += 2 * SECOND_US;
    win(f);
    assert_int_equal(1, send_to(f, 3, &message));
    run_turns(f); /* this node leads now, and writes the change itself */
    assert_true(is_stored(f));
    f->box.now.boot_us += 2 * SECOND_US;
    assert_int_equal(0, send_to(f, 3, &message));
    buf_free(&message);
    fixture_free(f);
}

/* L8 */
static void repeated_changes_have_no_effect_after_a_flush(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf load = {0}, flush = {0}, unused = {0};
    apply_records(f);
    lose(f, 0);
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(1, send_to(f, SOME_LEADER, &load));
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_FLUSH, bytes_of(NULL, 0));
    assert_int_equal(1, send_to(f, SOME_LEADER, &flush));
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, BYTES_LITERAL("return 1"));
    assert_int_equal(0, send_to(f, SOME_LEADER, &unused)); /* waits for the end of the flush */
    win(f);
    run_turns(f);
    assert_false(is_stored(f));
    assert_int_equal(exec_stored_script_count(f->box.exec), 1);
    receive(f, &load, "");
    assert_false(is_stored(f));
    add(f, SCRIPT_CHANGE_LOAD, TEXT);
    receive(f, &flush, "");
    assert_true(is_stored(f));
    buf_free(&load);
    buf_free(&flush);
    buf_free(&unused);
    fixture_free(f);
}

static void apply_flush_of_another_leader(struct fixture *f, uint64_t flushes)
{
    struct records *records = records_new();
    struct buf data = {0}, rows = {0};
    struct row row;
    put_u64(&data, flushes);
    records_put(records, 1, RECORD_SCRIPT_FLUSHES, BYTES_LITERAL(""), buf_bytes(&data));
    records_append_changes(records, &rows);
    struct bytes rest = buf_bytes(&rows);
    assert_int_equal(rows_next(&rest, &row), ROWS_OK);
    assert_true(records_apply_row(exec_records(f->box.exec), last_index(f), &row));
    apply_records(f);
    buf_free(&data);
    buf_free(&rows);
    records_free(records);
}

/* This node was late to apply the SCRIPT FLUSH, so the leader has ignored the SCRIPT LOAD. */
static void script_load_replies_only_when_the_script_is_stored(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    const char *error;
    struct buf message = {0};
    lose(f, 0);
    struct script_change *change = exec_create_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(1, send_to(f, SOME_LEADER, &message));
    apply_flush_of_another_leader(f, 1);
    assert_int_equal(exec_check_script_change(change, &error), SCRIPT_CHANGE_PENDING);
    assert_int_equal(1, send_to(f, SOME_LEADER, &message));
    win(f);
    run_turns(f);
    assert_int_equal(exec_check_script_change(change, &error), SCRIPT_CHANGE_APPLIED);
    assert_true(is_stored(f));
    exec_free_script_change(change);
    buf_free(&message);
    fixture_free(f);
}

static void damaged_messages_are_ignored(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf message = {0};
    lose(f, 0);
    exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(1, send_to(f, SOME_LEADER, &message));
    win(f);
    run_turns(f);
    uint64_t index = last_index(f);
    for (size_t size = 0; size < 17; size++) {
        struct buf part = {.data = message.data, .size = size};
        receive(f, &part, "");
        exec_receive_script_answer(f->box.exec, bytes_of(message.data, size));
    }
    message.data[8] = 3; /* no such kind */
    receive(f, &message, "");
    message.data[8] = SCRIPT_CHANGE_FLUSH;
    message.data[9] = 1; /* there was no SCRIPT FLUSH */
    receive(f, &message, "");
    assert_int_equal(last_index(f), index);
    assert_true(is_stored(f));
    buf_free(&message);
    fixture_free(f);
}

static void a_change_that_is_lost_with_the_leadership_is_sent_to_the_next_leader(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf message = {0};
    uint64_t index = last_index(f);
    f->box.puppets[0].stores_none = true;
    add(f, SCRIPT_CHANGE_LOAD, TEXT);
    assert_int_equal(last_index(f), index + 1);
    assert_int_equal(exec_stored_script_count(f->box.exec), 1); /* as of the newest entry */
    assert_false(is_stored(f));
    rival_replaces(f, 0, index);
    run_turns(f);
    assert_int_equal(exec_stored_script_count(f->box.exec), 0);
    assert_int_equal(1, send_to(f, PUPPET_RIVAL, &message));
    buf_free(&message);
    fixture_free(f);
}

/* The client of the other node has received an error. The change must not take effect long after
 * that. */
static void changes_of_other_nodes_are_dropped_unless_they_are_repeated(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf message = {0};
    lose(f, 0);
    struct script_change *change =
        exec_create_script_change(f->box.exec, SCRIPT_CHANGE_FLUSH, bytes_of(NULL, 0));
    assert_int_equal(1, send_to(f, SOME_LEADER, &message));
    exec_free_script_change(change);
    win(f);
    f->box.puppets[0].stores_none = true;
    receive(f, &message, "");
    lose(f, 0);
    f->box.now.boot_us += 6 * SECOND_US;
    run_turns(f);
    assert_int_equal(0, send_to(f, PUPPET_RIVAL, &message));
    buf_free(&message);
    fixture_free(f);
}

static void expect_error_of_pending(const struct script_change *change, const char *expected)
{
    const char *error = "";
    assert_int_equal(exec_check_script_change(change, &error), SCRIPT_CHANGE_PENDING);
    assert_memory_equal(error, expected, strlen(expected));
}

/* L8 */
static void a_client_that_gives_up_learns_whether_the_change_may_take_effect(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf unused = {0};
    struct outbox outbox = {.has_no_link = true};
    lose(f, 0);
    struct script_change *change = exec_create_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    exec_send_script_changes(f->box.exec, 2, keep_message, &outbox);
    expect_error_of_pending(change, "CLUSTERDOWN ");
    assert_int_equal(1, send_to(f, 3, &unused));
    expect_error_of_pending(change, "INDETERMINATE ");
    exec_free_script_change(change);
    buf_free(&unused);
    fixture_free(f);
}

static void a_client_that_gives_up_on_this_leader_receives_indeterminate(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct script_change *change = exec_create_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT);
    expect_error_of_pending(change, "CLUSTERDOWN ");
    f->box.puppets[0].stores_none = true;
    run_turns(f);
    expect_error_of_pending(change, "INDETERMINATE ");
    exec_free_script_change(change);
    fixture_free(f);
}

/* ---- refusals ---- */

static void expect_failure(struct fixture *f, struct bytes text, const char *expected)
{
    const char *error = "";
    struct script_change *change = exec_create_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, text);
    assert_non_null(change);
    run_turns(f);
    enum script_change_state end = exec_check_script_change(change, &error);
    assert_int_equal(end, expected == NULL ? SCRIPT_CHANGE_APPLIED : SCRIPT_CHANGE_FAILED);
    if (expected != NULL)
        assert_non_null(strstr(error, expected));
    exec_free_script_change(change);
}

static void on_a_full_disk_only_script_load_fails(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct bytes loaded = BYTES_LITERAL("return 'loaded'");
    apply_records(f);
    add(f, SCRIPT_CHANGE_LOAD, loaded);
    exec_refuse_writes(f->box.exec, "MISCONF the disk is full", 0);
    assert_null(exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, loaded));
    assert_string_equal(call(f, &f->a, "EVAL return{7} 0"), "*1\r\n:7\r\n");
    expect_failure(f, TEXT, "MISCONF the disk is full");
    assert_string_equal(exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, TEXT),
                        "MISCONF the disk is full");
    assert_string_equal(call(f, &f->a, "EVALSHA 50c0bf1cbe43e6340eac04cc7de7430ad4234b17 0"),
                        "*1\r\n:7\r\n");
    run_turns(f);
    assert_false(is_stored(f));
    exec_refuse_writes(f->box.exec, NULL, 0);
    run_turns(f);
    assert_true(is_stored(f));
    fixture_free(f);
}

static void the_scripts_of_script_load_have_a_maximum_size(void **state)
{
    (void)state;
    enum { PART = 12 << 20 };
    struct fixture *f = fixture_new(1);
    struct buf text = {0};
    memset(buf_extend(&text, PART), 'x', PART);
    for (int i = 0; i < STORED_LOAD_SIZE_MAX / PART; i++) {
        text.data[0] = (uint8_t)i;
        expect_failure(f, buf_bytes(&text), NULL);
    }
    text.data[0] = 'x';
    expect_failure(f, buf_bytes(&text), "delete them with SCRIPT FLUSH");
    text.size = 1000;
    expect_failure(f, buf_bytes(&text), NULL);
    add(f, SCRIPT_CHANGE_FLUSH, bytes_of(NULL, 0));
    expect_failure(f, buf_bytes(&text), NULL);
    buf_free(&text);
    fixture_free(f);
}

static void a_full_queue_refuses_script_load_and_ignores_eval(void **state)
{
    (void)state;
    enum { PART = 1 << 20 };
    struct fixture *f = fixture_new(1);
    struct buf text = {0}, message = {0};
    lose(f, 0);
    memset(buf_extend(&text, PART), 'x', PART);
    for (int i = 0; i < 100; i++) {
        text.data[0] = (uint8_t)i;
        exec_add_script_change(f->box.exec, SCRIPT_CHANGE_EVAL, buf_bytes(&text));
    }
    assert_int_equal(send_to(f, SOME_LEADER, &message), 8);
    for (int i = 0; i < 100; i++) {
        text.data[0] = (uint8_t)i;
        exec_add_script_change(f->box.exec, SCRIPT_CHANGE_LOAD, buf_bytes(&text));
    }
    expect_failure(f, TEXT, "wait to be stored");
    buf_free(&text);
    buf_free(&message);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_the_first_eval_of_a_script_writes),
        cmocka_unit_test(eval_and_load_may_be_in_the_same_entry),
        cmocka_unit_test(a_restarted_node_compiles_stored_scripts),
        cmocka_unit_test(the_oldest_scripts_of_eval_are_deleted),
        cmocka_unit_test(changes_are_sent_again_until_they_are_applied),
        cmocka_unit_test(repeated_changes_have_no_effect_after_a_flush),
        cmocka_unit_test(script_load_replies_only_when_the_script_is_stored),
        cmocka_unit_test(damaged_messages_are_ignored),
        cmocka_unit_test(a_change_that_is_lost_with_the_leadership_is_sent_to_the_next_leader),
        cmocka_unit_test(changes_of_other_nodes_are_dropped_unless_they_are_repeated),
        cmocka_unit_test(a_client_that_gives_up_learns_whether_the_change_may_take_effect),
        cmocka_unit_test(a_client_that_gives_up_on_this_leader_receives_indeterminate),
        cmocka_unit_test(on_a_full_disk_only_script_load_fails),
        cmocka_unit_test(the_scripts_of_script_load_have_a_maximum_size),
        cmocka_unit_test(a_full_queue_refuses_script_load_and_ignores_eval),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
