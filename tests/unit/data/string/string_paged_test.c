/* Paged strings compared with an array of bytes. The pager applies rows late, drops pages at
 * random, and delivers old reads long after their faults. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/util/mem.h"
#include "paged_box.h"
#include "base/codec/rows.h"
#include "data/paged/chunks.h"
#include "data/string/string.h"

enum { SIZE_MAX_OF_MODEL = 100 * CHUNK_SIZE, OBJECT_ID = 7, LATE_READS = 8, STEPS = 600 };

struct late_read {
    struct page_read *read;
    struct buf rows;
};

struct world {
    struct pager pager; /* the first field */
    struct prng prng;
    struct string_raw *raw;
    struct row_map rows;  /* applied */
    struct buf unapplied; /* written, but not applied */
    uint64_t log_index, applied_index;
    struct late_read late[LATE_READS];
    uint64_t chunks_read;
    size_t size;
    uint8_t model[SIZE_MAX_OF_MODEL];
};

static void free_late_read(struct late_read *late)
{
    mem_free(late->read);
    buf_free(&late->rows);
}

/* Installs the read, and keeps it to install it again later. */
static void fault(struct pager *pager, struct paged *paged, struct page_read **reads, size_t count)
{
    struct world *world = (struct world *)pager;
    assert_int_equal(count, 1);
    struct late_read *late = &world->late[prng_below(&world->prng, LATE_READS)];
    free_late_read(late);
    *late = (struct late_read){.read = reads[0]};
    world->chunks_read += late->read->row_count;
    paged_box_read(&world->rows, late->read, &late->rows);
    (void)paged_drop_pages(paged, world->applied_index, SIZE_MAX);
    if (paged_install(paged, late->read, buf_bytes(&late->rows)) == PAGE_DAMAGED)
        pager_fail(pager);
}

static void write_rows(struct world *world)
{
    if (world->raw->data != NULL)
        string_raw_append_changed_chunks(world->raw, &world->unapplied);
    else
        string_raw_append_changed_pages(world->raw, ++world->log_index, &world->unapplied);
}

static void apply_rows(struct world *world)
{
    row_map_fold(&world->rows, buf_bytes(&world->unapplied));
    buf_clear(&world->unapplied);
    world->applied_index = world->log_index;
}

/* Replaces the string by a paged one that has only the rows. */
static void reload(struct world *world)
{
    write_rows(world);
    apply_rows(world);
    string_raw_free(world->raw);
    world->raw = string_raw_new_head(world->size);
    string_raw_set_stored(world->raw, OBJECT_ID);
    string_raw_add_pages(world->raw, &world->pager);
}

static struct world *world_new(uint64_t seed, size_t size)
{
    struct world *world = mem_zero(sizeof(*world));
    pager_init(&world->pager, fault, NULL);
    world->prng = prng_init(seed);
    world->size = size;
    memset(world->model, 'x', size);
    world->raw = string_raw_new(bytes_of(world->model, size), size);
    string_raw_set_object_id(world->raw, OBJECT_ID);
    reload(world);
    return world;
}

static void world_free(struct world *world)
{
    for (int i = 0; i < LATE_READS; i++)
        free_late_read(&world->late[i]);
    string_raw_free(world->raw);
    row_map_free(&world->rows);
    buf_free(&world->unapplied);
    mem_free(world);
}

static void write_part(struct world *world, size_t offset, size_t size, uint8_t byte)
{
    memset(world->model + offset, byte, size);
    world->size = offset + size > world->size ? offset + size : world->size;
    assert_true(chunks_prepare_write(world->raw->pages, offset, size));
    string_raw_write(world->raw, offset, bytes_of(world->model + offset, size));
    assert_int_equal(world->raw->size, world->size);
}

/* Returns a number below `limit` that is often at the border of a chunk. */
static size_t draw_position(struct world *world, size_t limit)
{
    size_t position = prng_below(&world->prng, limit);
    return prng_below(&world->prng, 3) == 0 ? position / CHUNK_SIZE * CHUNK_SIZE : position;
}

static void write_random_part(struct world *world)
{
    uint64_t kind = prng_below(&world->prng, 20);
    size_t offset = kind > 1 ? draw_position(world, world->size)
                             : world->size + kind * draw_position(world, 3 * CHUNK_SIZE);
    size_t size = draw_position(world, prng_below(&world->prng, 4) == 0 ? 3 * CHUNK_SIZE : 9);
    if (offset + size <= SIZE_MAX_OF_MODEL)
        write_part(world, offset, size, (uint8_t)prng_below(&world->prng, 3));
}

static void check_part(struct world *world, size_t from, size_t to, bool is_transient)
{
    for (struct bytes piece; from < to; from += piece.size) {
        piece = chunks_read(world->raw->pages, from, to, is_transient);
        assert_in_range(piece.size, 1, to - from);
        assert_memory_equal(piece.data, world->model + from, piece.size);
    }
}

static void install_late_read(struct world *world)
{
    const struct late_read *late = &world->late[prng_below(&world->prng, LATE_READS)];
    if (late->read != NULL)
        assert_int_not_equal(paged_install(world->raw->pages, late->read, buf_bytes(&late->rows)),
                             PAGE_DAMAGED);
}

/* Meanwhile the changes of the paged string may be written, applied and dropped. */
static void load_completely(struct world *world)
{
    struct string_raw *whole = string_raw_begin_load(world->raw);
    for (size_t i = 0; i < world->rows.count; i++) {
        const struct row_map_item *row = &world->rows.items[i];
        assert_true(
            string_raw_load_chunk(whole, bytes_of(row->key.data + 9, 4), buf_bytes(&row->value)));
    }
    if (prng_below(&world->prng, 2) == 0) {
        write_rows(world);
        apply_rows(world);
        (void)paged_drop_pages(world->raw->pages, world->applied_index, SIZE_MAX);
    }
    string_raw_end_load(whole, world->raw);
    string_raw_free(world->raw);
    world->raw = whole;
    assert_memory_equal(whole->data, world->model, world->size);
    reload(world);
}

static void step(struct world *world)
{
    uint64_t what = prng_below(&world->prng, 100);
    size_t from = draw_position(world, world->size);
    pager_begin_command(&world->pager, 0);
    if (what < 35)
        write_random_part(world);
    else if (what < 50)
        check_part(world, from, from + prng_below(&world->prng, world->size - from + 1), what < 42);
    else if (what < 65)
        write_rows(world);
    else if (what < 75)
        apply_rows(world);
    else if (what < 85)
        (void)paged_drop_pages(world->raw->pages, world->applied_index, SIZE_MAX);
    else if (what < 97)
        install_late_read(world);
    else
        load_completely(world);
    pager_end_command(&world->pager);
}

static void random_writes_agree_with_an_array(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world *world = world_new(seed, 2500 * seed);
        for (int i = 0; i < STEPS; i++)
            step(world);
        reload(world);
        check_part(world, 0, world->size, true);
        world_free(world);
    }
}

static void a_write_reads_only_the_chunks_whose_old_bytes_it_keeps(void **state)
{
    (void)state;
    struct world *world = world_new(1, 50 * CHUNK_SIZE + 1);
    write_part(world, CHUNK_SIZE, 5 * CHUNK_SIZE, 1);
    assert_int_equal(world->chunks_read, 0);
    write_part(world, 10 * CHUNK_SIZE + 1, 5 * CHUNK_SIZE, 1);
    assert_int_equal(world->chunks_read, 2);
    write_part(world, 90 * CHUNK_SIZE + 1, 1, 1);
    assert_int_equal(world->chunks_read, 3);
    write_rows(world);
    size_t count = 0;
    struct bytes rows = buf_bytes(&world->unapplied);
    for (struct row row; rows_next(&rows, &row) == ROWS_OK;)
        count++;
    assert_int_equal(count, 5 + 6 + 2); /* The gap has no rows. */
    world_free(world);
}

static void a_transient_read_pins_nothing(void **state)
{
    (void)state;
    struct world *world = world_new(1, SIZE_MAX_OF_MODEL);
    check_part(world, 0, world->size, true);
    assert_int_equal(world->pager.pinned_size, 0);
    assert_in_range(paged_page_count(world->raw->pages), 1, PAGE_ROWS_MAX);
    check_part(world, 0, world->size, false);
    assert_int_equal(world->pager.pinned_size, world->size);
    world_free(world);
}

static void a_row_of_the_wrong_size_fails_the_command(void **state)
{
    (void)state;
    struct world *world = world_new(1, 3 * CHUNK_SIZE);
    world->rows.items[1].value.size--;
    assert_int_equal(chunks_read(world->raw->pages, CHUNK_SIZE, CHUNK_SIZE + 1, false).size, 0);
    assert_false(chunks_prepare_write(world->raw->pages, 0, CHUNK_SIZE));
    pager_begin_command(&world->pager, 0);
    check_part(world, 0, CHUNK_SIZE, false);
    world_free(world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(random_writes_agree_with_an_array),
        cmocka_unit_test(a_write_reads_only_the_chunks_whose_old_bytes_it_keeps),
        cmocka_unit_test(a_transient_read_pins_nothing),
        cmocka_unit_test(a_row_of_the_wrong_size_fails_the_command),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
