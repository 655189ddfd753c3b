#include "paged_box.h"

#include "base/util/mem.h"
#include "base/codec/row_key.h"
#include "base/codec/rows.h"
#include "data/paged/builder.h"

/* Appends at most `count` rows from position `at` on that are below `to`, and returns their end. */
static size_t append_rows(const struct row_map *rows, size_t at, struct bytes to, size_t count,
                          struct buf *out)
{
    for (; count > 0 && at < rows->count; count--, at++) {
        const struct row_map_item *item = &rows->items[at];
        if (bytes_compare(buf_bytes(&item->key), to) >= 0)
            break;
        rows_append(out, ROW_PUT, buf_bytes(&item->key), buf_bytes(&item->value));
    }
    return at;
}

static void fold(struct row_map *rows, struct buf *out)
{
    row_map_fold(rows, buf_bytes(out));
    buf_clear(out);
}

/* ---- the pager ---- */

void paged_box_read(const struct row_map *rows, const struct page_read *read, struct buf *out)
{
    (void)append_rows(rows, row_map_seek(rows, read->from), read->to, read->row_count, out);
}

static void maybe_drop_pages(struct paged_box *box, struct paged *paged)
{
    if (!prng_chance(&box->prng, box->drops_per_million))
        return;
    size_t size = prng_below(&box->prng, 2) == 0 ? SIZE_MAX : paged_memory(paged) / 2;
    (void)paged_drop_pages(paged, box->applied_index, size);
}

static void report_damage(struct pager *pager, struct paged *paged)
{
    (void)paged;
    ((struct paged_box *)pager)->damage_count++;
}

static void fault(struct pager *pager, struct paged *paged, struct page_read **reads, size_t count)
{
    struct paged_box *box = (struct paged_box *)pager;
    ASSERT(count > 0 && count <= PAGE_READS_MAX && !pager->has_failed);
    if (++box->fault_count == box->failing_fault)
        pager_fail(pager);
    maybe_drop_pages(box, paged);
    for (size_t i = 0; i < count; i++) {
        struct buf rows = {0};
        box->read_count++;
        paged_box_read(&box->rows, reads[i], &rows);
        if (!pager->has_failed && paged_install(paged, reads[i], buf_bytes(&rows)) == PAGE_DAMAGED)
            paged_report_damage(paged);
        buf_free(&rows);
        mem_free(reads[i]);
    }
    if (paged_memory(paged) > box->memory_max)
        box->memory_max = paged_memory(paged);
}

void paged_box_init(struct paged_box *box, const struct type *type, const struct type_env *env,
                    uint64_t seed)
{
    *box = (struct paged_box){
        .type = type, .env = *env, .prng = prng_init(seed), .drops_per_million = 200000};
    pager_init(&box->pager, fault, report_damage);
    pager_set_limits(&box->pager, (struct page_limits){PAGE_ROWS_MIN, 256});
}

void paged_box_fini(struct paged_box *box)
{
    if (box->value != NULL)
        box->type->free(box->value);
    row_map_free(&box->rows);
    buf_free(&box->k_row);
    buf_free(&box->out);
    buf_free(&box->unapplied);
}

/* ---- the K row ---- */

static void save_k_row(struct paged_box *box, const struct value *value, const struct paged *paged)
{
    buf_clear(&box->k_row);
    put_u32(&box->k_row, value->count);
    paged_encode(paged, &box->k_row);
    if (box->type->encode_head != NULL)
        box->type->encode_head(value, &box->k_row);
}

void paged_box_apply(struct paged_box *box)
{
    fold(&box->rows, &box->unapplied);
    box->applied_index = box->log_index;
}

void paged_box_reload(struct paged_box *box)
{
    const struct type *type = box->type;
    paged_box_apply(box);
    if (box->value != NULL)
        type->free(box->value);
    struct fields fields = fields_of(buf_bytes(&box->k_row));
    struct value *head = type->create_head(read_u32(&fields));
    value_set_object_id(head, PAGED_BOX_ID);
    struct paged *paged = paged_decode(type->paged, PAGED_BOX_ID, PAGED_BOX_INDEX_ID, &fields);
    ASSERT(paged != NULL);
    ASSERT(type->decode_head != NULL ? type->decode_head(head, fields.rest)
                                     : fields.rest.size == 0);
    paged_attach(paged, &box->pager);
    box->value = type->paged->adopt(head, paged, &box->env);
}

/* ---- making a value ---- */

static bool run_pass(struct paged_builder *builder, struct row_map *rows, struct bytes from,
                     struct bytes to, size_t slice_count)
{
    struct buf slice = {0}, out = {0};
    size_t at = row_map_seek(rows, from);
    bool is_valid;
    do {
        buf_clear(&slice);
        at = append_rows(rows, at, to, slice_count, &slice);
        is_valid = paged_builder_add(builder, buf_bytes(&slice), &out);
    } while (is_valid && slice.size > 0);
    is_valid = is_valid && paged_builder_end_pass(builder, &out);
    fold(rows, &out);
    buf_free(&slice);
    buf_free(&out);
    return is_valid;
}

struct paged *paged_box_build(struct row_map *rows, const struct paged_type *type,
                              struct page_limits limits, size_t slice_count)
{
    struct paged_builder *builder =
        paged_builder_new(type, PAGED_BOX_ID, PAGED_BOX_INDEX_ID, limits);
    struct bytes from, to;
    while (paged_builder_range(builder, &from, &to)) {
        if (!run_pass(builder, rows, from, to, slice_count)) {
            paged_builder_free(builder);
            return NULL;
        }
    }
    return paged_builder_finish(builder);
}

void paged_box_convert(struct paged_box *box, struct value *whole)
{
    if (whole->object_id == 0)
        value_set_object_id(whole, PAGED_BOX_ID);
    ASSERT(whole->object_id == PAGED_BOX_ID);
    row_map_free(&box->rows);
    buf_clear(&box->unapplied);
    box->type->emit(whole, &box->out);
    fold(&box->rows, &box->out);
    struct paged *paged = paged_box_build(&box->rows, box->type->paged, box->pager.limits, 7);
    ASSERT(paged != NULL);
    save_k_row(box, whole, paged);
    paged_free(paged);
    paged_box_reload(box);
}

void paged_box_create(struct paged_box *box)
{
    ASSERT(box->value == NULL);
    box->value = box->type->create(&box->env);
    paged_attach(paged_box_paged(box), &box->pager);
}

/* ---- commands ---- */

struct edit paged_box_begin(struct paged_box *box)
{
    pager_begin_command(&box->pager, box->pager.clock + 1);
    return (struct edit){.value = box->value,
                         .rows = box->value->object_id == 0 ? NULL : &box->out,
                         .env = &box->env};
}

bool paged_box_end(struct paged_box *box, const struct edit *edit)
{
    bool has_failed = box->pager.has_failed;
    box->value = edit->value;
    pager_end_command(&box->pager);
    struct paged *paged = paged_box_paged(box);
    paged_check(paged);
    if (has_failed) {
        buf_clear(&box->out);
        paged_box_reload(box);
        return false;
    }
    box->log_index++;
    if (box->value->object_id == 0) {
        value_set_object_id(box->value, PAGED_BOX_ID);
        paged_write_all(paged, PAGED_BOX_ID, PAGED_BOX_INDEX_ID, box->log_index, &box->out);
    }
    paged_write_changes(paged, box->log_index, &box->out);
    buf_append(&box->unapplied, buf_bytes(&box->out));
    buf_clear(&box->out);
    save_k_row(box, box->value, paged);
    if (prng_below(&box->prng, 3) == 0)
        paged_box_apply(box);
    maybe_drop_pages(box, paged);
    return true;
}

void paged_box_drop_all(struct paged_box *box)
{
    struct paged *paged = paged_box_paged(box);
    paged_box_apply(box);
    while (paged_page_count(paged) > 0)
        (void)paged_drop_pages(paged, box->applied_index, SIZE_MAX);
}

void paged_box_element_rows(struct paged_box *box, struct row_map *elements)
{
    struct buf end = {0}, rows = {0};
    paged_box_apply(box);
    row_key_append_element_prefix(&end, PAGED_BOX_INDEX_ID);
    (void)append_rows(&box->rows, 0, buf_bytes(&end), SIZE_MAX, &rows);
    fold(elements, &rows);
    buf_free(&end);
    buf_free(&rows);
}
