/* paged_put, paged_delete and paged_catch_up: change an element row, and keep the derived orders
 * and the directory in step with it. If a fault fails in between, the orders contradict each other,
 * and the pager drops the value. */
#include "base/codec/row_key.h"
#include "data/paged/builder.h"
#include "data/paged/derived.h"
#include "data/paged/index_rows.h"
#include "data/paged/page_tree.h"

/* The consequences of one change of an element row. */
struct follow_up {
    struct paged_derived before, after;
    struct buf moves; /* for the directory (page_tree.h) */
};

static void write_index_row(const struct paged *paged, struct edit *edit, enum row_op op, int order,
                            struct paged_row row)
{
    if (edit->rows == NULL)
        return;
    index_write_row(paged, op, order, row, edit->rows);
    edit->row_count++;
}

/* Returns true if the row is new. */
static bool put_index_row(struct paged *paged, struct edit *edit, int order, struct paged_row row)
{
    struct descent path;
    if (!page_tree_find(paged, order, row.key, &path))
        return false;
    bool is_new = !path.is_found;
    write_index_row(paged, edit, ROW_PUT, order, row);
    page_tree_put(paged, &path, row, NULL);
    return is_new;
}

static void delete_index_row(struct paged *paged, struct edit *edit, int order, struct bytes key)
{
    struct descent path;
    if (!page_tree_find(paged, order, key, &path) || !path.is_found) {
        paged_report_damage(paged);
        return;
    }
    write_index_row(paged, edit, ROW_DELETE, order, (struct paged_row){.key = key});
    page_tree_remove(paged, &path, NULL);
}

static void update_order(struct paged *paged, struct edit *edit, int order,
                         const struct follow_up *follow_up)
{
    struct paged_row before, after;
    bool had_row = derived_row(&follow_up->before, order, &before);
    bool has_row = derived_row(&follow_up->after, order, &after);
    bool keeps_key = had_row && has_row && bytes_equal(before.key, after.key);
    if (keeps_key && bytes_equal(before.value, after.value))
        return;
    if (had_row && !keeps_key)
        delete_index_row(paged, edit, order, before.key);
    if (has_row && put_index_row(paged, edit, order, after) == keeps_key)
        paged_report_damage(paged);
}

static void update_directory(struct paged *paged, struct edit *edit, struct bytes moves)
{
    struct row row;
    while (moves.size > 0 && rows_next(&moves, &row) == ROWS_OK) {
        if (row.op == ROW_DELETE)
            delete_index_row(paged, edit, directory_order(paged), row.key);
        else
            (void)put_index_row(paged, edit, directory_order(paged),
                                (struct paged_row){row.key, row.value});
    }
}

/* Copies the derived rows of the old and the new element row, before a change moves their bytes.
 * `element` is NULL for a deletion. */
static bool derive_rows(const struct paged *paged, const struct descent *path,
                        const struct paged_row *element, struct follow_up *follow_up)
{
    const struct paged_type *type = paged->type;
    if (type->order_count == 1)
        return true;
    return (!path->is_found ||
            derived_compute(&follow_up->before, type, leaf_row(descent_leaf(path), path->at))) &&
           (element == NULL || derived_compute(&follow_up->after, type, *element));
}

/* Puts the element row at the position of the path, or deletes the row there if it is NULL. Writes
 * only rows of the index to the edit. */
static void change_element(struct paged *paged, struct edit *edit, struct descent *path,
                           const struct paged_row *element)
{
    struct follow_up follow_up;
    derived_init(&follow_up.before, paged->type);
    derived_init(&follow_up.after, paged->type);
    follow_up.moves = (struct buf){0};
    struct buf *moves = paged->type->is_scanned ? &follow_up.moves : NULL;
    if (!derive_rows(paged, path, element, &follow_up))
        paged_report_damage(paged);
    else if (element != NULL)
        page_tree_put(paged, path, *element, moves);
    else
        page_tree_remove(paged, path, moves);
    if (paged->tree_count == 1)
        return;
    for (int order = 1; order < paged->type->order_count; order++)
        update_order(paged, edit, order, &follow_up);
    update_directory(paged, edit, buf_bytes(&follow_up.moves));
    derived_fini(&follow_up.before);
    derived_fini(&follow_up.after);
    buf_free(&follow_up.moves);
}

bool paged_put(struct paged *paged, struct edit *edit, struct paged_row element)
{
    struct descent path;
    if (!page_tree_find(paged, PAGED_ELEMENTS, element.key, &path))
        return false;
    ASSERT(element.key.size <= PAGED_KEY_MAX);
    ASSERT(edit->rows == NULL || edit->value->object_id == paged->object_id);
    bool is_new = !path.is_found;
    edit_put_row(edit, element.key, element.value);
    change_element(paged, edit, &path, &element);
    return is_new && !is_failed(paged);
}

bool paged_delete(struct paged *paged, struct edit *edit, struct bytes key)
{
    struct descent path;
    if (!page_tree_find(paged, PAGED_ELEMENTS, key, &path) || !path.is_found)
        return false;
    ASSERT(edit->rows == NULL || edit->value->object_id == paged->object_id);
    edit_delete_row(edit, key);
    change_element(paged, edit, &path, NULL);
    if (paged->pager != NULL)
        paged->pager->deleted_count++;
    return !is_failed(paged);
}

static struct paged_row element_of(const struct row *row)
{
    ASSERT(row->key.size >= ROW_KEY_E_SIZE);
    return (struct paged_row){
        bytes_of(row->key.data + ROW_KEY_E_SIZE, row->key.size - ROW_KEY_E_SIZE), row->value};
}

void paged_catch_up(struct paged *paged, struct bytes changes, struct buf *out)
{
    struct edit edit = {.rows = out};
    struct descent path;
    struct row row;
    for (struct bytes rest = changes; rows_next(&rest, &row) == ROWS_OK;) {
        if (row.op == ROW_DELETE)
            paged_expect_delete(paged, element_of(&row).key);
        else if (paged_type_accepts(paged->type, PAGED_ELEMENTS, element_of(&row)))
            paged_expect_put(paged, element_of(&row));
        else
            paged_report_damage(paged);
    }
    paged_await_expected(paged);
    while (rows_next(&changes, &row) == ROWS_OK) {
        struct paged_row element = element_of(&row);
        if (!page_tree_find(paged, PAGED_ELEMENTS, element.key, &path))
            return;
        if (row.op != ROW_DELETE || path.is_found)
            change_element(paged, &edit, &path, row.op == ROW_DELETE ? NULL : &element);
    }
}
