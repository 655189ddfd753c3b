/* Damages the rows of a paged value, and then uses it. No assertion may fail, the pages in memory
 * must form valid trees, and each walk must end (L11).
 *
 *   input := shape:u8 (what:u8 row:u8 at:u8 byte:u8)*
 *   what  := mod 16: 0 changes a byte of the K row, 1 of the key of a row, 2 and 3 of its value,
 *            4 deletes the row, 5 truncates its value, 6 gives it the value of another row,
 *            others are commands that run afterwards */
#include "base/codec/rows.h"
#include "paged_sample.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { STEP_SIZE = 4, STEPS_MAX = 24, FIRST_COMMAND = 7 };

static void put_number(struct paged *paged, struct edit *edit, uint8_t number, uint8_t size)
{
    uint8_t key[32] = {number}, value[8] = {number % 4};
    (void)paged_put(paged, edit,
                    (struct paged_row){bytes_of(key, number % 5 == 0 ? sizeof(key) : 1),
                                       bytes_of(value, size % sizeof(value))});
}

static void damage_rows(struct paged_box *box, const uint8_t *step)
{
    if (box->rows.count == 0)
        return;
    const struct row_map_item *item = &box->rows.items[step[1] % box->rows.count];
    struct buf key = {0}, value = {0}, rows = {0};
    int what = step[0] % 16;
    buf_append(&key, buf_bytes(&item->key));
    buf_append(&value, buf_bytes(what == 6 ? &box->rows.items[step[2] % box->rows.count].value
                                           : &item->value));
    rows_append(&rows, ROW_DELETE, buf_bytes(&key), bytes_of(NULL, 0));
    if (what == 1)
        key.data[step[2] % key.size] = step[3];
    if ((what == 2 || what == 3) && value.size > 0)
        value.data[step[2] % value.size] = what == 2 ? step[3] : step[3] % 8;
    if (what == 5)
        value.size = step[2] % (value.size + 1);
    if (what != 4)
        rows_append(&rows, ROW_PUT, buf_bytes(&key), buf_bytes(&value));
    row_map_fold(&box->rows, buf_bytes(&rows));
    buf_free(&key);
    buf_free(&value);
    buf_free(&rows);
}

static bool has_valid_k_row(const struct paged_box *box)
{
    struct fields fields = fields_of(buf_bytes(&box->k_row));
    (void)read_u32(&fields);
    struct paged *paged = paged_decode(&SAMPLE_PAGED, PAGED_BOX_ID, PAGED_BOX_INDEX_ID, &fields);
    bool is_valid = paged != NULL && fields_are_complete(&fields);
    paged_free(paged);
    return is_valid;
}

static void ignore_row(void *context, struct paged_row row)
{
    (void)context;
    (void)row;
}

static void walk(struct paged *paged, int order, uint8_t key, bool is_forward)
{
    struct paged_cursor cursor = paged_seek(paged, order, bytes_of(&key, 1));
    struct paged_row row, previous = {0};
    for (bool is_first = true; is_forward ? paged_next(&cursor, &row) : paged_prev(&cursor, &row);
         is_first = false, previous = row)
        ASSERT(is_first || (bytes_compare(previous.key, row.key) < 0) == is_forward);
}

static void run_command(struct paged *paged, struct edit *edit, const uint8_t *step)
{
    struct paged_row row;
    int what = step[0] % 16;
    if (what < 9) {
        walk(paged, step[1] % SAMPLE_ORDERS, step[2], what == 7);
    } else if (what == 9) {
        for (uint64_t cursor = 0; (cursor = paged_scan(paged, cursor, 1, ignore_row, NULL)) != 0;)
            ASSERT(paged_is_scan_cursor(cursor));
    } else if (what < 13) {
        for (int i = 0; i <= step[3] % 8; i++)
            put_number(paged, edit, (uint8_t)(step[1] + i), step[2]);
    } else {
        for (int i = 0; i <= step[3] % 16 && paged_at(paged, 0, step[1] % 16, &row); i++) {
            paged_expect_delete(paged, row.key);
            paged_await_expected(paged);
            (void)paged_delete(paged, edit, row.key);
        }
    }
}

static void run_commands(struct paged_box *box, const uint8_t *steps, size_t count)
{
    for (size_t i = 0; i < count && has_valid_k_row(box); i++) {
        if (steps[i * STEP_SIZE] % 16 < FIRST_COMMAND)
            continue;
        struct edit edit = paged_box_begin(box);
        run_command(paged_box_paged(box), &edit, steps + i * STEP_SIZE);
        (void)paged_box_end(box, &edit);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct paged_box box;
    sample_box_init(&box, data[0], (struct page_limits){PAGE_ROWS_MIN + data[0] % 3, 100});
    struct edit edit = paged_box_begin(&box);
    for (int i = 0; i <= data[0] % 40; i++)
        put_number(paged_box_paged(&box), &edit, (uint8_t)(i * 37), (uint8_t)i);
    (void)paged_box_end(&box, &edit);
    paged_box_apply(&box);
    size_t count = (size - 1) / STEP_SIZE < STEPS_MAX ? (size - 1) / STEP_SIZE : STEPS_MAX;
    for (const uint8_t *step = data + 1; step < data + 1 + count * STEP_SIZE; step += STEP_SIZE) {
        if (step[0] % 16 == 0)
            box.k_row.data[step[2] % box.k_row.size] = step[3];
        else if (step[0] % 16 < FIRST_COMMAND)
            damage_rows(&box, step);
    }
    if (has_valid_k_row(&box)) {
        paged_box_reload(&box);
        run_commands(&box, data + 1, count);
    }
    (void)sample_box_rebuild(&box, 5);
    paged_box_fini(&box);
    return 0;
}
