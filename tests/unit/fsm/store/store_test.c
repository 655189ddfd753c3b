/* Tests for the store with a simulated LevelDB and a simulated disk: its directory, its behaviour
 * after errors, and the limits of flushes and reads. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>
#include <string.h>

#include "fsm/store/meta.h"
#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/codec/rows.h"
#include "kv_memory.h"
#include "sim_disk.h"
#include "base/codec/row_key.h"
#include "fsm/blob/kv_values.h"
#include "fsm/store/store.h"

struct fixture {
    struct disk *disk;
    struct kv_env *env;
    struct store *store;
    struct buf error;
    uint64_t now_ms;
};

static int setup(void **state)
{
    struct fixture *fixture = mem_zero(sizeof(*fixture));
    fixture->disk = sim_disk_new();
    fixture->env = kv_memory_new_on(fixture->disk);
    *state = fixture;
    return 0;
}

static int teardown(void **state)
{
    struct fixture *fixture = *state;
    store_free(fixture->store);
    kv_memory_free(fixture->env);
    sim_disk_free(fixture->disk);
    buf_free(&fixture->error);
    mem_free(fixture);
    return 0;
}

static enum store_err open_store(struct fixture *fixture, bool create)
{
    struct store_options options = {.dir = "data/0",
                                    .disk = fixture->disk,
                                    .env = fixture->env,
                                    .identity = 7,
                                    .create = create};
    return store_open(&fixture->store, &options, &fixture->error);
}

static void must_open(struct fixture *fixture)
{
    enum store_err err = open_store(fixture, true);
    if (err != STORE_OK)
        fail_msg("%.*s", (int)fixture->error.size, (const char *)fixture->error.data);
}

static void reopen(struct fixture *fixture)
{
    store_free(fixture->store);
    must_open(fixture);
}

static void assert_error_has(const struct fixture *fixture, const char *part)
{
    char text[512] = {0};
    assert_true(fixture->error.size < sizeof(text));
    memcpy(text, fixture->error.data, fixture->error.size);
    if (strstr(text, part) == NULL)
        fail_msg("'%s' does not say '%s'", text, part);
}

static void write_current(struct fixture *fixture, const char *text)
{
    assert_int_equal(
        disk_replace_file(fixture->disk, "data/0", "data/0/CURRENT", bytes_of_string(text)),
        DISK_OK);
}

/* ---- applying entries ---- */

struct rows {
    struct buf payload;
};

static struct rows rows_begin(void)
{
    struct rows rows = {{0}};
    put_le64(buf_extend(&rows.payload, ENTRY_STAMP_SIZE), 1000);
    return rows;
}

static void apply(struct store *store, enum entry_kind kind, struct buf payload)
{
    struct entry *entry = entry_new(kind, payload.data, payload.size);
    entry->index = store_applied(store).applied_index + 1;
    entry->term = 3;
    store_apply(store, entry);
    entry_release(entry);
}

static void apply_put(struct store *store, const char *key, const char *value)
{
    struct rows rows = rows_begin();
    rows_append(&rows.payload, ROW_PUT, bytes_of_string(key), bytes_of_string(value));
    apply(store, ENTRY_ROWS, rows.payload);
}

static void apply_delete(struct store *store, const char *key)
{
    struct rows rows = rows_begin();
    rows_append(&rows.payload, ROW_DELETE, bytes_of_string(key), (struct bytes){0});
    apply(store, ENTRY_ROWS, rows.payload);
}

static enum store_err flush(struct store *store)
{
    struct store_flush job = {0};
    assert_true(store_flush_begin(store, &job));
    job.job.run(&job.job);
    enum store_err err = store_flush_end(store, &job);
    store_flush_fini(&job);
    return err;
}

static bool do_work(struct fixture *fixture)
{
    struct job *job = store_maintenance_begin(fixture->store, fixture->now_ms);
    if (job == NULL)
        return false;
    job->run(job);
    store_maintenance_end(fixture->store, job);
    return true;
}

static void run_read(struct store *store, struct store_read *read)
{
    assert_true(store_read_begin(store, read));
    read->job.run(&read->job);
    assert_int_equal(store_read_end(store, read), STORE_OK);
}

/* Appends each row of the range as "key=value ". */
static void read_text(struct store *store, struct store_read *read, struct buf *text)
{
    run_read(store, read);
    struct bytes rest = buf_bytes(&read->rows);
    struct row row;
    while (rows_next(&rest, &row) == ROWS_OK)
        buf_printf(text, "%.*s=%.*s ", (int)row.key.size, (const char *)row.key.data,
                   (int)row.value.size, (const char *)row.value.data);
}

static void assert_range(struct store *store, const char *from, const char *to, size_t rows_max,
                         size_t bytes_max, const char *expected, const char *next)
{
    struct store_read read = {.from = bytes_of_string(from),
                              .to = bytes_of_string(to),
                              .rows_max = rows_max,
                              .bytes_max = bytes_max};
    struct buf text = {0};
    read_text(store, &read, &text);
    buf_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, expected);
    assert_int_equal(read.complete, next == NULL);
    if (next != NULL)
        assert_true(bytes_equal(buf_bytes(&read.next), bytes_of_string(next)));
    buf_free(&text);
    store_read_fini(&read);
}

/* ---- creating and opening the directory ---- */

static void store_without_a_directory_is_absent_unless_created(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(open_store(fixture, false), STORE_ABSENT);
    assert_null(fixture->store);
    assert_error_has(fixture, "data/0");
    must_open(fixture);
    assert_string_equal(store_generation(fixture->store), "gen-00000001");
    assert_true(bytes_equal(sim_disk_content(fixture->disk, "data/0/CURRENT"),
                            BYTES_LITERAL("gen-00000001\n")));
    assert_false(sim_disk_exists(fixture->disk, "data/0/CREATING"));
}

static void store_directories_have_names_that_a_crash_cannot_take(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    assert_true(sim_disk_name_is_synced(fixture->disk, "data/0"));
    assert_true(sim_disk_name_is_synced(fixture->disk, "data/0/gen-00000001"));
}

static void store_that_lost_current_is_never_created_anew(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    store_free(fixture->store);
    assert_int_equal(fixture->disk->ops->remove(fixture->disk, "data/0/CURRENT"), DISK_OK);
    assert_int_equal(open_store(fixture, true), STORE_LOST);
    assert_error_has(fixture, "data/0/CURRENT is missing although gen-00000001 exists");
    assert_int_equal(kv_memory_rows(fixture->env, "data/0/gen-00000001"), 3);
}

static void store_refuses_a_current_that_names_nothing(void **state)
{
    struct fixture *fixture = *state;
    static const char *const contents[] = {"",
                                           "gen-00000001",
                                           "gen-0000001\n",
                                           "gen-000000001\n",
                                           "gen-0000000x\n",
                                           "gen-00000001\n\n",
                                           "Gen-00000001\n",
                                           "../gen-000001\n"};
    must_open(fixture);
    store_free(fixture->store);
    for (size_t i = 0; i < COUNT_OF(contents); i++) {
        write_current(fixture, contents[i]);
        assert_int_equal(open_store(fixture, true), STORE_LOST);
        assert_error_has(fixture, "data/0/CURRENT");
    }
    write_current(fixture, "gen-00000002\n");
    assert_int_equal(open_store(fixture, true), STORE_LOST);
    assert_error_has(fixture, "names gen-00000002, which does not exist");
    write_current(fixture, "gen-00000001\n");
    must_open(fixture);
}

static void store_deletes_a_generation_that_current_does_not_name(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    store_free(fixture->store);
    const struct kv_options options = {.create = true};
    struct kv *half = NULL;
    const char *path = "data/0/gen-00000002";
    assert_int_equal(fixture->disk->ops->make_dir(fixture->disk, path), DISK_OK);
    assert_int_equal(fixture->env->ops->open(fixture->env, path, &options, &half, &fixture->error),
                     KV_OK);
    half->ops->close(half);
    must_open(fixture);
    assert_string_equal(store_generation(fixture->store), "gen-00000001");
    assert_false(kv_memory_lose(fixture->env, path));
    assert_true(kv_memory_rows(fixture->env, "data/0/gen-00000001") > 0);
}

/* Power fails after each step of the disk in turn; the next start must always succeed. */
static void store_creation_may_be_cut_short_anywhere(void **state)
{
    struct fixture *fixture = *state;
    struct prng prng = prng_init(5);
    bool created = false;
    for (uint64_t steps = 0; !created; steps++) {
        assert_true(steps < 100);
        kv_memory_free(fixture->env);
        sim_disk_free(fixture->disk);
        fixture->disk = sim_disk_new();
        fixture->env = kv_memory_new_on(fixture->disk);
        sim_disk_cut_power_after(fixture->disk, steps);
        created = open_store(fixture, true) == STORE_OK;
        sim_disk_crash(fixture->disk, &prng, SIM_CRASH_DRAW);
        kv_memory_crash(fixture->env);
        store_free(fixture->store);
        must_open(fixture);
        assert_int_equal(store_flushed(fixture->store).applied_index, 0);
        assert_false(sim_disk_exists(fixture->disk, "data/0/CREATING"));
        store_free(fixture->store);
        fixture->store = NULL;
    }
}

/* Changes an M row directly in LevelDB. */
static void tamper(struct fixture *fixture, const char *key, const uint8_t *value, size_t size)
{
    struct kv *kv = NULL;
    const struct kv_options options = {0};
    assert_int_equal(fixture->env->ops->open(fixture->env, "data/0/gen-00000001", &options, &kv,
                                             &fixture->error),
                     KV_OK);
    struct kv_batch *batch = kv->ops->batch_new(kv);
    if (value == NULL)
        kv->ops->batch_delete(batch, bytes_of_string(key));
    else
        kv->ops->batch_put(batch, bytes_of_string(key), bytes_of(value, size));
    assert_int_equal(kv->ops->write(kv, batch, &fixture->error), KV_OK);
    kv->ops->batch_free(batch);
    kv->ops->close(kv);
}

static void store_refuses_unknown_formats_and_missing_meta(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    store_free(fixture->store);
    uint8_t identity[16] = {0};
    put_le64(identity + 8, 7);
    put_le32(identity, 99);
    tamper(fixture, "Midentity", identity, 16);
    assert_int_equal(open_store(fixture, true), STORE_UNKNOWN_FORMAT);
    assert_error_has(fixture, "gen-00000001: format 99 is newer than format");
    put_le32(identity, 8);
    tamper(fixture, "Midentity", identity, 16);
    assert_int_equal(open_store(fixture, true), STORE_UNKNOWN_FORMAT);
    assert_error_has(fixture, "gen-00000001: format 8 is older than format");
    put_le32(identity, STORE_FORMAT);
    tamper(fixture, "Midentity", identity, 15);
    assert_int_equal(open_store(fixture, true), STORE_LOST);
    tamper(fixture, "Midentity", identity, 16);
    tamper(fixture, "Mapplied", identity, 16);
    assert_int_equal(open_store(fixture, true), STORE_LOST);
    assert_error_has(fixture, "M applied");
    tamper(fixture, "Mapplied", NULL, 0);
    assert_int_equal(open_store(fixture, true), STORE_LOST);
    assert_error_has(fixture, "M applied is missing");
}

static void store_meta_matches_the_format_document(void **state)
{
    struct fixture *fixture = *state;
    static const uint8_t expected[48] = {
        5, [8] = 3, [16] = 0xe8, 3, [24] = 3, [32] = 0xe8, 3, [40] = 5};
    must_open(fixture);
    for (int i = 0; i < 4; i++)
        apply(fixture->store, ENTRY_NOOP, (struct buf){0});
    apply_put(fixture->store, "Ka", "1"); /* index 5, term 3, stamp 1000 */
    assert_int_equal(flush(fixture->store), STORE_OK);
    struct bytes key = BYTES_LITERAL("Mapplied");
    struct store_read read = {.keys = &key, .key_count = 1};
    run_read(fixture->store, &read);
    struct bytes rest = buf_bytes(&read.rows);
    struct row row;
    assert_int_equal(rows_next(&rest, &row), ROWS_OK);
    assert_true(bytes_equal(row.value, bytes_of(expected, sizeof(expected))));
    store_read_fini(&read);
}

/* ---- applying and flushing ---- */

static void store_ignores_rows_of_its_own_names_in_entries(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Mapplied", "forged");
    apply_put(fixture->store, "Midentity", "forged");
    apply_delete(fixture->store, "Mmembers");
    apply_put(fixture->store, "Mdatabases", "map");
    assert_int_equal(store_counters(fixture->store).refused_rows, 3);
    assert_int_equal(flush(fixture->store), STORE_OK);
    reopen(fixture);
    assert_int_equal(store_applied(fixture->store).applied_index, 4);
    assert_int_equal(store_applied(fixture->store).applied_term, 3);
    assert_range(fixture->store, "Md", "Me", 10, 1000, "Mdatabases=map ", NULL);
}

static void store_buffers_no_naming_row(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    const uint32_t first = ROW_NAMING_KSID, last = first + ROW_NAMING_DATABASES - 1;
    const uint32_t ksids[] = {first, last, first - 1, last + 1};
    for (size_t i = 0; i < COUNT_OF(ksids); i++) {
        struct rows rows = rows_begin();
        struct buf key = {0};
        row_key_append_key(&key, ksids[i], 0, 0, BYTES_LITERAL("k"));
        rows_append(&rows.payload, ROW_DELETE, buf_bytes(&key), (struct bytes){0});
        buf_free(&key);
        apply(fixture->store, ENTRY_ROWS, rows.payload);
        assert_int_equal(store_buffered_key_rows(fixture->store), i < 2 ? 0 : i - 1);
    }
}

static void assert_following(struct store *store, const char *to, const char *expected)
{
    struct store_read read = {.to = bytes_of_string(to), .rows_max = 100, .bytes_max = 10000};
    run_read(store, &read);
    assert_true(read.complete);
    assert_true(bytes_equal(buf_bytes(&read.following), bytes_of_string(expected)));
    store_read_fini(&read);
}

static void store_reports_the_key_after_a_range_from_each_layer(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    must_open(fixture);
    apply_put(fixture->store, "Tb", "");
    assert_int_equal(flush(fixture->store), STORE_OK);
    apply_put(fixture->store, "Tc", "");
    assert_true(store_flush_begin(fixture->store, &job));
    apply_put(fixture->store, "Ta", "");
    apply_put(fixture->store, "Td", "");
    assert_following(fixture->store, "T", "Ta");
    assert_following(fixture->store, "Tb", "Tb");
    assert_following(fixture->store, "Tb1", "Tc");
    assert_following(fixture->store, "Tc1", "Td");
    assert_following(fixture->store, "Te", "");
    store_flush_cancel(fixture->store, &job);
    store_flush_fini(&job);
}

static void apply_expiry_row(struct store *store, enum row_op op, uint64_t time_ms)
{
    struct buf key = {0};
    struct rows rows = rows_begin();
    row_key_append_expiry(&key, time_ms, 1, 0, BYTES_LITERAL("k"));
    rows_append(&rows.payload, op, buf_bytes(&key), bytes_of(NULL, 0));
    apply(store, ENTRY_ROWS, rows.payload);
    buf_free(&key);
}

static void store_reports_the_earliest_new_expiry_once_even_after_a_flush(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    assert_int_equal(store_take_new_expiry_ms(fixture->store), 0);
    apply_expiry_row(fixture->store, ROW_DELETE, 100);
    apply_expiry_row(fixture->store, ROW_PUT, 200);
    assert_int_equal(flush(fixture->store), STORE_OK);
    apply_expiry_row(fixture->store, ROW_PUT, 300);
    assert_int_equal(store_take_new_expiry_ms(fixture->store), 200);
    assert_int_equal(store_take_new_expiry_ms(fixture->store), UINT64_MAX);
}

static void store_flush_is_due_at_its_bytes_and_not_one_below(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1234567890");
    size_t size = store_buffered_bytes(fixture->store);
    assert_int_equal(size, ENTRY_STAMP_SIZE + ROWS_HEADER_SIZE + 12);
    assert_true(store_flush_is_due(fixture->store, size - 1));
    assert_true(store_flush_is_due(fixture->store, size));
    assert_false(store_flush_is_due(fixture->store, size + 1));
    struct store_flush job = {0};
    assert_true(store_flush_begin(fixture->store, &job));
    assert_int_equal(job.applied_index, 1);
    assert_false(store_flush_is_due(fixture->store, 0));
    struct store_flush second = {0};
    assert_false(store_flush_begin(fixture->store, &second));
    assert_int_equal(store_buffered_bytes(fixture->store), size);
    job.job.run(&job.job);
    assert_int_equal(store_flush_end(fixture->store, &job), STORE_OK);
    assert_int_equal(store_buffered_bytes(fixture->store), 0);
    store_flush_fini(&job);
}

static void store_flush_covers_what_was_applied_when_it_began(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1");
    struct store_flush job = {0};
    assert_true(store_flush_begin(fixture->store, &job));
    apply_put(fixture->store, "Ka", "2");
    apply_put(fixture->store, "Kb", "2");
    job.job.run(&job.job);
    assert_int_equal(store_flush_end(fixture->store, &job), STORE_OK);
    store_flush_fini(&job);
    assert_int_equal(store_flushed(fixture->store).applied_index, 1);
    reopen(fixture);
    assert_int_equal(store_applied(fixture->store).applied_index, 1);
    assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 ", NULL);
}

static struct entry *make_entry_of_rows(const struct store *store, int count)
{
    struct rows rows = rows_begin();
    for (int i = 0; i < count; i++) {
        char key[64];
        (void)snprintf(key, sizeof(key), "k%060d", i);
        rows_append(&rows.payload, ROW_PUT, bytes_of_string(key), BYTES_LITERAL("new"));
    }
    struct entry *entry = entry_new(ENTRY_ROWS, rows.payload.data, rows.payload.size);
    entry->index = store_applied(store).applied_index + 1;
    entry->term = 3;
    return entry;
}

static void assert_buffered(const struct store *store, const char *key, const char *value)
{
    struct bytes found;
    assert_int_equal(store_find_buffered_row(store, bytes_of_string(key), &found), STORE_PUT);
    assert_int_equal(found.size, strlen(value));
    assert_memory_equal(found.data, value, found.size);
}

static void store_applies_a_large_entry_after_a_helper_has_prepared_it(void **state)
{
    struct fixture *fixture = *state;
    enum { ROWS = 10001, SMALL = 10000 };
    char changed[64];
    (void)snprintf(changed, sizeof(changed), "k%060d", 5);
    must_open(fixture);
    struct entry *small = make_entry_of_rows(fixture->store, SMALL);
    assert_null(store_prepare_large_entry(fixture->store, small));
    entry_release(small);
    apply_put(fixture->store, "a", "1");
    apply_put(fixture->store, changed, "old");
    struct entry *entry = make_entry_of_rows(fixture->store, ROWS);
    struct job *job = store_prepare_large_entry(fixture->store, entry);
    assert_non_null(job);
    job->run(job);
    /* Until the entry is applied, reads show the rows before it, and no flush begins. */
    assert_buffered(fixture->store, changed, "old");
    assert_false(store_flush_is_due(fixture->store, 1));
    store_end_preparation(fixture->store, job);
    assert_null(store_prepare_large_entry(fixture->store, entry));
    assert_false(store_flush_is_due(fixture->store, 1));
    store_apply(fixture->store, entry);
    entry_release(entry);
    assert_buffered(fixture->store, changed, "new");
    assert_buffered(fixture->store, "a", "1");
    assert_int_equal(store_buffered_rows(fixture->store), ROWS + 2);
    assert_int_equal(flush(fixture->store), STORE_OK);
    assert_int_equal(store_flushed(fixture->store).applied_index, 3);
}

static void store_that_closes_forgets_a_prepared_entry(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    struct entry *entry = make_entry_of_rows(fixture->store, 20000);
    struct job *job = store_prepare_large_entry(fixture->store, entry);
    job->run(job);
    store_end_preparation(fixture->store, job);
    reopen(fixture);
    assert_int_equal(entry->refs, 1);
    assert_int_equal(store_applied(fixture->store).applied_index, 0);
    entry_release(entry);
}

static void store_opens_leveldb_again_while_a_helper_prepares_an_entry(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "a", "1");
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(flush(fixture->store), STORE_IO);
    struct job *open = store_maintenance_begin(fixture->store, fixture->now_ms);
    struct entry *entry = make_entry_of_rows(fixture->store, 20000);
    struct job *job = store_prepare_large_entry(fixture->store, entry);
    open->run(open);
    store_maintenance_end(fixture->store, open);
    assert_true(store_is_open(fixture->store));
    job->run(job);
    store_end_preparation(fixture->store, job);
    store_apply(fixture->store, entry);
    entry_release(entry);
    assert_buffered(fixture->store, "a", "1");
}

static void store_frees_flushed_entries_a_few_at_a_time(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    struct entry *first = entry_new(ENTRY_ROWS, mem_zero(ENTRY_STAMP_SIZE), ENTRY_STAMP_SIZE);
    first->index = 1;
    store_apply(fixture->store, first);
    for (int i = 0; i < 5000; i++)
        apply_put(fixture->store, "Kk", "v");
    assert_int_equal(flush(fixture->store), STORE_OK);
    assert_int_equal(first->refs, 2); /* The oldest entry is freed last. */
    size_t memory = store_buffer_memory(fixture->store);
    assert_true(memory > 5000 * sizeof(struct entry));
    apply_put(fixture->store, "Kk", "v");
    assert_true(store_buffer_memory(fixture->store) < memory);
    for (int i = 0; i < 5; i++)
        (void)do_work(fixture);
    assert_int_equal(first->refs, 1);
    entry_release(first);
}

/* ---- behaviour after an error ---- */

static void store_drains_readers_before_it_opens_again(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    while (do_work(fixture))
        ;
    apply_put(fixture->store, "Ka", "1");
    struct store_read read = {.rows_max = 10, .bytes_max = 100};
    assert_true(store_read_begin(fixture->store, &read));
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(flush(fixture->store), STORE_IO);
    assert_false(store_is_open(fixture->store));
    const char *text;
    assert_int_equal(store_error(fixture->store, &text), STORE_IO);
    assert_string_equal(text, "memory: a write failed");
    assert_false(do_work(fixture)); /* The read is still using the handle. */
    struct store_read late = {.rows_max = 10, .bytes_max = 100};
    struct store_flush job = {0};
    assert_false(store_read_begin(fixture->store, &late));
    assert_false(store_flush_begin(fixture->store, &job));
    assert_false(store_flush_is_due(fixture->store, 0));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(fixture->store, &read), STORE_OK);
    store_read_fini(&read);
    assert_true(do_work(fixture));
    assert_true(store_is_open(fixture->store));
    assert_int_equal(store_error(fixture->store, &text), STORE_OK);
    assert_true(store_flush_is_due(fixture->store, SIZE_MAX)); /* The same rows are due again. */
    assert_int_equal(flush(fixture->store), STORE_OK);
    reopen(fixture);
    assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 ", NULL);
}

static void store_keeps_its_rows_while_the_disk_is_full_and_recovers_by_itself(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1");
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_FULL, false);
    assert_int_equal(flush(fixture->store), STORE_FULL);
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_OPEN_FULL, true);
    int attempts = 0;
    for (fixture->now_ms = 0; fixture->now_ms < 20000; fixture->now_ms += 10) {
        attempts += do_work(fixture);
        assert_false(store_is_open(fixture->store));
    }
    /* The pauses between the attempts grow. Without them there would be an attempt every 10 ms. */
    assert_in_range(attempts, 5, 12);
    apply_put(fixture->store, "Kb", "2");
    struct bytes value;
    assert_int_equal(store_find_buffered_row(fixture->store, BYTES_LITERAL("Ka"), &value),
                     STORE_PUT);
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_NONE, false);
    fixture->now_ms += 5000;
    assert_true(do_work(fixture));
    assert_true(store_is_open(fixture->store));
    assert_int_equal(flush(fixture->store), STORE_OK);
    assert_int_equal(store_flushed(fixture->store).applied_index, 1);
    assert_int_equal(flush(fixture->store), STORE_OK);
    reopen(fixture);
    assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 Kb=2 ", NULL);
}

static void store_is_read_while_the_disk_has_no_room_to_open_it_again(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    while (do_work(fixture))
        ;
    apply_put(fixture->store, "Ka", "1");
    assert_int_equal(flush(fixture->store), STORE_OK);
    apply_put(fixture->store, "Kb", "2");
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_FULL, false);
    assert_int_equal(flush(fixture->store), STORE_FULL);
    assert_false(do_work(fixture)); /* It is not known yet whether the disk has enough room. */
    assert_true(store_is_readable(fixture->store));
    store_set_lacks_room(fixture->store, true);
    for (fixture->now_ms = 0; fixture->now_ms < 20000; fixture->now_ms += 100) {
        assert_false(do_work(fixture));
        assert_false(store_flush_is_due(fixture->store, 0));
        assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 Kb=2 ", NULL);
    }
    store_set_lacks_room(fixture->store, false);
    struct store_read late = {.rows_max = 10, .bytes_max = 100};
    /* Active reads have to end before LevelDB can be opened again, so no new read may start. */
    assert_false(store_read_begin(fixture->store, &late));
    assert_true(do_work(fixture));
    assert_int_equal(flush(fixture->store), STORE_OK);
    reopen(fixture);
    assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 Kb=2 ", NULL);
}

static void store_writes_nothing_while_the_disk_lacks_room(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1");
    assert_int_equal(store_disk_space_needed(fixture->store),
                     2 * store_buffered_bytes(fixture->store));
    store_set_lacks_room(fixture->store, true);
    struct store_flush job = {0};
    assert_false(store_flush_is_due(fixture->store, 0));
    assert_false(store_flush_begin(fixture->store, &job));
    assert_false(do_work(fixture)); /* No sweep runs either. */
    assert_range(fixture->store, "K", "L", 10, 1000, "Ka=1 ", NULL);
    store_set_lacks_room(fixture->store, false);
    assert_true(do_work(fixture));
    assert_int_equal(flush(fixture->store), STORE_OK);
}

static void store_probes_leveldb_when_the_disk_has_room_again(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    while (do_work(fixture))
        ;
    assert_false(store_flush_is_due(fixture->store, SIZE_MAX));
    store_set_lacks_room(fixture->store, true);
    assert_false(store_flush_is_due(fixture->store, SIZE_MAX));
    store_set_lacks_room(fixture->store, false);
    assert_true(store_flush_is_due(fixture->store, SIZE_MAX));
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(flush(fixture->store), STORE_IO);
    assert_true(do_work(fixture));
    assert_int_equal(flush(fixture->store), STORE_OK);
    assert_false(store_flush_is_due(fixture->store, SIZE_MAX));
}

static bool has_file(const struct fixture *fixture, const char *path)
{
    struct disk_file *file;
    if (fixture->disk->ops->open(fixture->disk, path, false, &file) != DISK_OK)
        return false;
    file->ops->close(file);
    return true;
}

/* Writes of clients are refused meanwhile, so no new row causes a flush. */
static void store_frees_dead_values_after_a_full_disk_has_interrupted_that(void **state)
{
    static const char *const FIRST_FILE = "data/0/gen-00000001/values-00000001";
    struct fixture *fixture = *state;
    struct kv_env *inner = fixture->env;
    fixture->env = kv_values_new(fixture->disk, inner, &(struct kv_values_options){.file_size = 1});
    must_open(fixture);
    char value[1000] = {0};
    memset(value, 'v', sizeof(value) - 1);
    for (int i = 0; i < 2; i++) {
        apply_put(fixture->store, "Ea", value);
        assert_int_equal(flush(fixture->store), STORE_OK);
    }
    kv_memory_fail(inner, KV_MEMORY_FAULT_WRITE_FULL, false);
    while (do_work(fixture))
        ;
    assert_false(store_is_open(fixture->store));
    assert_true(has_file(fixture, FIRST_FILE));
    for (; fixture->now_ms < 60000; fixture->now_ms += 100) {
        (void)do_work(fixture);
        if (store_flush_is_due(fixture->store, SIZE_MAX))
            assert_int_equal(flush(fixture->store), STORE_OK);
    }
    assert_false(has_file(fixture, FIRST_FILE));
    store_free(fixture->store);
    fixture->store = NULL;
    kv_values_free(fixture->env);
    fixture->env = inner;
}

static void store_gives_up_when_leveldb_lost_what_it_had_confirmed(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1");
    assert_int_equal(flush(fixture->store), STORE_OK);
    apply_put(fixture->store, "Kb", "1");
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_IO, false);
    assert_int_equal(flush(fixture->store), STORE_IO);
    assert_true(kv_memory_lose(fixture->env, "data/0/gen-00000001"));
    assert_true(do_work(fixture));
    const char *text;
    assert_int_equal(store_error(fixture->store, &text), STORE_LOST);
    fixture->now_ms += 1000000;
    assert_false(do_work(fixture)); /* Repeating the attempt is useless. */
    struct bytes value;
    assert_int_equal(store_find_buffered_row(fixture->store, BYTES_LITERAL("Kb"), &value),
                     STORE_PUT);
}

static void store_read_that_fails_reports_it_and_kills_the_handle(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    while (do_work(fixture))
        ;
    struct store_read read = {.rows_max = 10, .bytes_max = 100};
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_READ_IO, false);
    assert_true(store_read_begin(fixture->store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(fixture->store, &read), STORE_IO);
    assert_false(read.complete);
    assert_true(read.error.size > 0);
    assert_false(store_is_open(fixture->store));
    store_read_fini(&read);
    assert_true(do_work(fixture));
    assert_true(store_is_open(fixture->store));
    assert_int_equal(store_counters(fixture->store).read_errors, 1);
    assert_int_equal(store_counters(fixture->store).reopens, 1);
}

/* After opening LevelDB again, the same block would still be damaged, and all other reads would
 * have had to wait. */
static void store_read_that_meets_damage_leaves_others_alone(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    while (do_work(fixture))
        ;
    struct store_read read = {.rows_max = 10, .bytes_max = 100};
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_READ_DAMAGED, false);
    assert_true(store_read_begin(fixture->store, &read));
    read.job.run(&read.job);
    assert_int_equal(store_read_end(fixture->store, &read), STORE_DAMAGED);
    store_read_fini(&read);
    assert_string_equal(store_damage_text(fixture->store), "memory: a read failed");
    assert_false(do_work(fixture));
    assert_range(fixture->store, "K", "L", 10, 1000, "", NULL);
    assert_int_equal(store_counters(fixture->store).reopens, 0);
}

static void store_flushes_that_fail_again_pause_and_readers_do_not(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    apply_put(fixture->store, "Ka", "1");
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_WRITE_IO, true);
    int attempts = 0;
    for (fixture->now_ms = 0; fixture->now_ms < 20000; fixture->now_ms += 10) {
        (void)do_work(fixture);
        assert_true(store_is_open(fixture->store));
        if (!store_flush_is_due(fixture->store, 0))
            continue;
        assert_int_equal(flush(fixture->store), STORE_IO);
        attempts++;
    }
    assert_in_range(attempts, 5, 12);
    const char *text;
    /* The error is reported until a flush succeeds. */
    assert_int_equal(store_error(fixture->store, &text), STORE_IO);
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_NONE, false);
    fixture->now_ms += 5000;
    (void)do_work(fixture);
    (void)do_work(fixture);
    assert_int_equal(flush(fixture->store), STORE_OK);
    assert_int_equal(store_error(fixture->store, &text), STORE_OK);
}

static void store_sweep_that_meets_damage_waits_for_new_garbage(void **state)
{
    struct fixture *fixture = *state;
    must_open(fixture);
    kv_memory_fail(fixture->env, KV_MEMORY_FAULT_READ_DAMAGED, false);
    assert_true(store_sweep_is_pending(fixture->store));
    assert_true(do_work(fixture));
    assert_non_null(store_damage_text(fixture->store));
    assert_false(store_sweep_is_pending(fixture->store));
    assert_false(do_work(fixture));
    assert_true(store_is_open(fixture->store));
}

/* ---- reading from several layers ---- */

/* LevelDB has a, b, c and d. The rows being flushed delete b and set c and e. The newest rows
 * delete a and set d and f. */
static void make_three_layers(struct fixture *fixture, struct store_flush *job)
{
    static const char *const stored[] = {"Ka", "Kb", "Kc", "Kd"};
    for (size_t i = 0; i < COUNT_OF(stored); i++)
        apply_put(fixture->store, stored[i], "1");
    assert_int_equal(flush(fixture->store), STORE_OK);
    apply_delete(fixture->store, "Kb");
    apply_put(fixture->store, "Kc", "2");
    apply_put(fixture->store, "Ke", "2");
    assert_true(store_flush_begin(fixture->store, job));
    apply_delete(fixture->store, "Ka");
    apply_put(fixture->store, "Kd", "3");
    apply_put(fixture->store, "Kf", "3");
}

static void end_flush(struct fixture *fixture, struct store_flush *job)
{
    job->job.run(&job->job);
    assert_int_equal(store_flush_end(fixture->store, job), STORE_OK);
    store_flush_fini(job);
}

static void store_read_overlays_both_buffers_and_deletes_hide(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    must_open(fixture);
    make_three_layers(fixture, &job);
    assert_range(fixture->store, "K", "L", 10, 1000, "Kc=2 Kd=3 Ke=2 Kf=3 ", NULL);
    assert_range(fixture->store, "Kc", "Ke", 10, 1000, "Kc=2 Kd=3 ", NULL);
    assert_range(fixture->store, "Ka", "Kc", 10, 1000, "", NULL);
    assert_range(fixture->store, "Kg", "L", 10, 1000, "", NULL);
    end_flush(fixture, &job);
    assert_range(fixture->store, "K", "L", 10, 1000, "Kc=2 Kd=3 Ke=2 Kf=3 ", NULL);
}

static void store_read_stops_at_its_limits_and_returns_the_next_key(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    must_open(fixture);
    make_three_layers(fixture, &job);
    /* The result has four rows. Each layer of buffered rows has three. */
    assert_range(fixture->store, "K", "L", 4, 1000, "Kc=2 Kd=3 Ke=2 Kf=3 ", NULL);
    assert_range(fixture->store, "K", "L", 3, 1000, "Kc=2 Kd=3 Ke=2 ", "Kf");
    assert_range(fixture->store, "Kf", "L", 3, 1000, "Kf=3 ", NULL);
    /* With a limit of 1, each layer of buffered rows returns only a delete. The result has no rows,
     * but the next read starts at a later key. */
    assert_range(fixture->store, "K", "L", 1, 1000, "", "Kc");
    assert_range(fixture->store, "Kc", "L", 1, 1000, "Kc=2 ", "Kd");
    /* In the format of base/codec/rows.h a row takes 12 bytes, so the second row exceeds the
     * limit. */
    assert_range(fixture->store, "Kd", "L", 10, 12, "Kd=3 ", "Ke");
    assert_range(fixture->store, "Kd", "L", 10, 13, "Kd=3 Ke=2 ", "Kf");
    assert_range(fixture->store, "Kd", "L", 10, 1, "Kd=3 ", "Ke");
    end_flush(fixture, &job);
}

static void store_read_of_a_known_count_passes_deletes_and_ends_at_its_last_row(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    struct store_read read = {
        .from = BYTES_LITERAL("K"), .rows_max = 1, .bytes_max = SIZE_MAX, .is_count_known = true};
    struct buf text = {0};
    must_open(fixture);
    make_three_layers(fixture, &job);
    read_text(fixture->store, &read, &text);
    assert_true(bytes_equal(buf_bytes(&text), BYTES_LITERAL("Kc=2 ")));
    assert_true(read.complete && read.next.size == 0);
    buf_free(&text);
    store_read_fini(&read);
    end_flush(fixture, &job);
}

static void store_read_of_keys_returns_them_in_the_requested_order(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    must_open(fixture);
    make_three_layers(fixture, &job);
    static const char *const asked[] = {"Kf", "Ka", "Kc", "Kz", "Kb", "Kd", "Kd"};
    struct bytes keys[COUNT_OF(asked)];
    for (size_t i = 0; i < COUNT_OF(asked); i++)
        keys[i] = bytes_of_string(asked[i]);
    struct store_read read = {.keys = keys, .key_count = COUNT_OF(asked)};
    struct buf text = {0};
    read_text(fixture->store, &read, &text);
    buf_append_u8(&text, 0);
    assert_string_equal((const char *)text.data, "Kf=3 Ka= Kc=2 Kz= Kb= Kd=3 Kd=3 ");
    assert_true(read.complete);
    assert_int_equal(read.row_count, COUNT_OF(asked));
    buf_free(&text);
    store_read_fini(&read);
    end_flush(fixture, &job);
}

static void store_read_sees_the_moment_it_began_whatever_comes_later(void **state)
{
    struct fixture *fixture = *state;
    struct store_flush job = {0};
    must_open(fixture);
    make_three_layers(fixture, &job);
    struct store_read read = {
        .from = BYTES_LITERAL("K"), .to = BYTES_LITERAL("L"), .rows_max = 10, .bytes_max = 1000};
    assert_true(store_read_begin(fixture->store, &read));
    end_flush(fixture, &job);
    apply_put(fixture->store, "Kc", "9");
    apply_put(fixture->store, "Ka", "9");
    assert_int_equal(flush(fixture->store), STORE_OK);
    while (do_work(fixture))
        ;
    read.job.run(&read.job);
    struct bytes rest = buf_bytes(&read.rows);
    struct row row;
    static const char *const expected[] = {"Kc2", "Kd3", "Ke2", "Kf3"};
    for (size_t i = 0; i < COUNT_OF(expected); i++) {
        assert_int_equal(rows_next(&rest, &row), ROWS_OK);
        assert_memory_equal(row.key.data, expected[i], 2);
        assert_int_equal(row.value.data[0], expected[i][2]);
    }
    assert_int_equal(rest.size, 0);
    assert_int_equal(store_read_end(fixture->store, &read), STORE_OK);
    store_read_fini(&read);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(store_without_a_directory_is_absent_unless_created),
        TEST(store_directories_have_names_that_a_crash_cannot_take),
        TEST(store_that_lost_current_is_never_created_anew),
        TEST(store_refuses_a_current_that_names_nothing),
        TEST(store_deletes_a_generation_that_current_does_not_name),
        TEST(store_creation_may_be_cut_short_anywhere),
        TEST(store_refuses_unknown_formats_and_missing_meta),
        TEST(store_meta_matches_the_format_document),
        TEST(store_ignores_rows_of_its_own_names_in_entries),
        TEST(store_buffers_no_naming_row),
        TEST(store_reports_the_key_after_a_range_from_each_layer),
        TEST(store_reports_the_earliest_new_expiry_once_even_after_a_flush),
        TEST(store_flush_is_due_at_its_bytes_and_not_one_below),
        TEST(store_flush_covers_what_was_applied_when_it_began),
        TEST(store_applies_a_large_entry_after_a_helper_has_prepared_it),
        TEST(store_that_closes_forgets_a_prepared_entry),
        TEST(store_opens_leveldb_again_while_a_helper_prepares_an_entry),
        TEST(store_frees_flushed_entries_a_few_at_a_time),
        TEST(store_drains_readers_before_it_opens_again),
        TEST(store_keeps_its_rows_while_the_disk_is_full_and_recovers_by_itself),
        TEST(store_is_read_while_the_disk_has_no_room_to_open_it_again),
        TEST(store_writes_nothing_while_the_disk_lacks_room),
        TEST(store_probes_leveldb_when_the_disk_has_room_again),
        TEST(store_frees_dead_values_after_a_full_disk_has_interrupted_that),
        TEST(store_gives_up_when_leveldb_lost_what_it_had_confirmed),
        TEST(store_read_that_fails_reports_it_and_kills_the_handle),
        TEST(store_read_that_meets_damage_leaves_others_alone),
        TEST(store_flushes_that_fail_again_pause_and_readers_do_not),
        TEST(store_sweep_that_meets_damage_waits_for_new_garbage),
        TEST(store_read_overlays_both_buffers_and_deletes_hide),
        TEST(store_read_stops_at_its_limits_and_returns_the_next_key),
        TEST(store_read_of_a_known_count_passes_deletes_and_ends_at_its_last_row),
        TEST(store_read_of_keys_returns_them_in_the_requested_order),
        TEST(store_read_sees_the_moment_it_began_whatever_comes_later),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
