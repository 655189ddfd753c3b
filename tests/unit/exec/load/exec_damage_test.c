/* Damaged rows in LevelDB: the keys that they belong to are errors, and all others remain. */
#include "exec_rival.h"

#include "base/codec/row_key.h"
#include "base/codec/slot.h"
#include "fsm/leveldb/kv.h"
#include "fsm/store/store_state.h"

/* Closes the box, puts one row into the database of shard 0, and opens the box again. */
static void put_on_disk(struct fixture *f, const struct buf *key, struct bytes value)
{
    char path[128];
    struct kv *kv;
    struct buf error = {0};
    const struct kv_options options = {0};
    (void)snprintf(path, sizeof(path), "%s", (const char *)shard_of(f, 0)->fsm.store->path.data);
    f->box.wants_flush = true;
    box_turns(&f->box, 10);
    f->box.wants_flush = false;
    box_close(&f->box);
    kv_memory_crash(f->box.kv);
    assert_int_equal(f->box.kv->ops->open(f->box.kv, path, &options, &kv, &error), KV_OK);
    struct kv_batch *batch = kv->ops->batch_new(kv);
    kv->ops->batch_put(batch, buf_bytes(key), value);
    assert_int_equal(kv->ops->write(kv, batch, &error), KV_OK);
    kv->ops->batch_free(batch);
    kv->ops->close(kv);
    buf_free(&error);
    box_open(&f->box);
    box_serve(&f->box);
}

static void damage_key_row(struct fixture *f, const char *name, struct bytes value)
{
    struct buf row = {0};
    struct object_cache *cache = f->box.exec->shards[0].cache;
    struct bytes key = bytes_of_string(name);
    uint64_t order = cache_order_of_key(cache, key);
    row_key_append_key(&row, cache_keyspace(cache, 0)->id, slot_of_key(NULL, key),
                       order & ROW_KEY_HASH_MAX, key);
    put_on_disk(f, &row, value);
    buf_free(&row);
}

/* Adds an element row to the value of a key that is in memory. */
static void damage_element(struct fixture *f, const char *name, struct bytes element)
{
    struct buf row = {0};
    struct object_cache *cache = f->box.exec->shards[0].cache;
    struct bytes key = bytes_of_string(name);
    const struct object *object =
        table_find(&cache_keyspace(cache, 0)->table, cache_order_of_key(cache, key), key);
    assert_non_null(object);
    uint64_t id = object->type == TYPE_STRING
                      ? ((const struct string_raw *)object_tail_pointer(object))->object_id
                      : ((const struct value *)object_tail_pointer(object))->object_id;
    assert_true(id != 0);
    row_key_append_element(&row, id, element);
    put_on_disk(f, &row, BYTES_LITERAL("?"));
    buf_free(&row);
}

static void check_unreadable(struct fixture *f, const char *line)
{
    uint64_t errors = counters_get(f->box.exec).load_errors;
    assert_string_equal(call(f, &f->a, line),
                        "-IOERR a value could not be read from disk; see the log\r\n");
    assert_int_equal(counters_get(f->box.exec).load_errors, errors + 1);
}

static void a_script_or_transaction_that_meets_a_damaged_key_is_undone(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "MSET bad 1 good before");
    damage_key_row(f, "bad", BYTES_LITERAL("?"));
    assert_string_equal(call(f, &f->a, "EVAL redis.pcall('mset','good','half','bad','x') 0"),
                        "-IOERR a value could not be read from disk; see the log\r\n");
    assert_string_equal(box_transact(&f->box, &f->a, "DEL good\nEVAL redis.call('get','bad') 0"),
                        "-" EXEC_DISCARDED
                        "IOERR a value could not be read from disk; see the log\r\n");
    assert_string_equal(call(f, &f->a, "GET good"), "$6\r\nbefore\r\n");
    fixture_free(f);
}

static void a_key_whose_row_is_damaged_is_an_error_and_others_are_not(void **state)
{
    (void)state;
    static const struct bytes VALUES[] = {
        {(const uint8_t *)"\xff\x00", 2},                                      /* no type */
        {(const uint8_t *)"\x01\x02short", 7},                                 /* a cut string */
        {(const uint8_t *)"\x02\x02\x01\x00\x00\x00\x00\x00\x00\x00\xff", 11}, /* a cut list */
    };
    for (size_t i = 0; i < COUNT_OF(VALUES); i++) {
        struct fixture *f = fixture_new(1);
        call(f, &f->a, "MSET k v other v");
        damage_key_row(f, "k", VALUES[i]);
        check_unreadable(f, "GET k");
        check_unreadable(f, "EVAL return(redis.call('get',KEYS[1])) 1 k");
        assert_string_equal(call(f, &f->a, "GET other"), "$1\r\nv\r\n");
        assert_non_null(strstr(call(f, &f->a, "KEYS *"), "$5\r\nother\r\n"));
        fixture_free(f);
    }
}

static void a_value_with_a_foreign_element_row_is_an_error(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    char line[6000];
    box_set_big(&f->box, &f->a, "string", 10000);
    damage_element(f, "string", BYTES_LITERAL("no chunk number"));
    check_unreadable(f, "GET string");
    (void)snprintf(line, sizeof(line), "RPUSH list %05000d x", 0);
    call(f, &f->a, line);
    damage_element(f, "list", BYTES_LITERAL("no place"));
    check_unreadable(f, "LRANGE list 0 -1");
    fixture_free(f);
}

/* Its key cannot be named, so nothing is deleted for it. */
static void a_damaged_expiry_row_does_not_stop_the_expiry_of_others(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    struct buf row = {0};
    call(f, &f->a, "SET k v PX 50000");
    buf_append_string(&row, "T");
    buf_append(&row, BYTES_LITERAL("\0\0\0\0\0\0\0\1"));
    put_on_disk(f, &row, bytes_of(NULL, 0));
    f->box.now.wall_us += 50000000;
    box_turns(&f->box, 500);
    assert_string_equal(call(f, &f->a, "DBSIZE"), ":0\r\n");
    buf_free(&row);
    fixture_free(f);
}

/* A filter without the damaged row could deny a key that exists. */
static void a_database_with_a_damaged_block_has_no_complete_filter(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 0);
    box_restart(&f->box);
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 0);
    box_reopen(&f->box);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_DAMAGED, true);
    box_serve(&f->box);
    box_turns(&f->box, 10);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_NONE, false);
    box_turns(&f->box, 10);
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 1);
    assert_string_equal(call(f, &f->a, "GET k"), "$1\r\nv\r\n");
    fixture_free(f);
}

/* A read that fails says nothing about the keys: the slice is read again. */
static void a_filter_is_complete_after_a_read_that_has_failed(void **state)
{
    (void)state;
    struct fixture *f = fixture_new(1);
    call(f, &f->a, "SET k v");
    box_reopen(&f->box);
    f->box.holds_readers = true;
    box_turns(&f->box, 3);
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 1);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_IO, true);
    f->box.holds_readers = false;
    box_turns(&f->box, 3);
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 1);
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_NONE, false);
    box_turns(&f->box, 2000); /* LevelDB is opened again */
    assert_int_equal(counters_key_filters(f->box.exec).incomplete, 0);
    fixture_free(f);
}

/* ---- the start ---- */

static bool start_another(struct fixture *f, struct exec **exec, struct buf *error)
{
    struct exec_options options = {
        .replicas = &f->box.replicas,
        .slot_map = &f->box.slot_map,
        .table = f->box.table,
        .readers = f->box.readers,
        .freer = f->box.freer,
        .migrate.workers = f->box.freer,
        .log = &f->box.log,
        .limits = f->box.limits,
    };
    return exec_new(exec, &options, error);
}

static void a_start_that_cannot_read_the_databases_reports_why(void **state)
{
    (void)state;
    struct exec *exec;
    struct fixture f = {0};
    struct buf error = {0};
    box_init(&f.box, 2);
    box_serve(&f.box);
    kv_memory_fail(f.box.kv, KV_MEMORY_FAULT_READ_DAMAGED, false);
    assert_false(start_another(&f, &exec, &error));
    assert_true(error.size > 0);
    exec_free(exec);
    buf_free(&error);
    box_fini(&f.box);
}

/* The other members still have them. */
static void a_member_of_a_cluster_starts_without_rows_that_it_cannot_read(void **state)
{
    (void)state;
    struct exec *exec;
    struct fixture *f = fixture_new(1);
    struct buf error = {0};
    box_reopen(&f->box); /* not elected yet */
    kv_memory_fail(f->box.kv, KV_MEMORY_FAULT_READ_DAMAGED, false);
    assert_true(start_another(f, &exec, &error));
    assert_int_equal(error.size, 0);
    assert_true(shard_has_lost_rows(shard_of(f, 0)));
    exec_free(exec);
    buf_free(&error);
    fixture_free(f);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_script_or_transaction_that_meets_a_damaged_key_is_undone),
        cmocka_unit_test(a_key_whose_row_is_damaged_is_an_error_and_others_are_not),
        cmocka_unit_test(a_value_with_a_foreign_element_row_is_an_error),
        cmocka_unit_test(a_damaged_expiry_row_does_not_stop_the_expiry_of_others),
        cmocka_unit_test(a_database_with_a_damaged_block_has_no_complete_filter),
        cmocka_unit_test(a_filter_is_complete_after_a_read_that_has_failed),
        cmocka_unit_test(a_start_that_cannot_read_the_databases_reports_why),
        cmocka_unit_test(a_member_of_a_cluster_starts_without_rows_that_it_cannot_read),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
