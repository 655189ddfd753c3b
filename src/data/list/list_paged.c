/* The paged form of lists. See list_paged.h. */
#include "data/list/list_paged.h"

#include "base/util/mem.h"
#include "data/list/list_order.h"
#include "data/paged/collections.h"

struct list_paged {
    struct value value;
    struct paged *pages;
};

static struct list_paged *as_paged_list(const struct value *value)
{
    ASSERT(value->type == TYPE_LIST && value_is_paged(value));
    return (struct list_paged *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

static struct paged *paged_of(const struct value *value)
{
    return as_paged_list(value)->pages;
}

/* Returns the pages for an operation, which may then rely on value.count. */
static struct paged *use_pages(const struct value *value)
{
    paged_verify_count(paged_of(value), PAGED_ELEMENTS, value->count);
    return paged_of(value);
}

static bool derive(struct paged_row element, struct paged_derived *derived)
{
    (void)derived;
    return list_is_valid_key(element.key);
}

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    (void)env;
    ASSERT(head->form == VALUE_FORM_HEAD);
    struct list_paged *list = mem_alloc(sizeof(*list));
    *list = (struct list_paged){.value = *head, .pages = paged};
    list->value.form = VALUE_FORM_PAGED;
    list_type.free(head);
    return &list->value;
}

const struct paged_type list_paged_type = {
    .order_count = 1, .derive = derive, .adopt = adopt, .paged_of = paged_of};

void list_paged_free(struct value *value)
{
    paged_free(paged_of(value));
    mem_free(value);
}

size_t list_paged_memory(const struct value *value)
{
    return mem_size(value) + paged_memory(paged_of(value));
}

/* ---- reading ---- */

struct bytes list_paged_get(const struct value *value, uint64_t index)
{
    struct paged_row row;
    return paged_at(use_pages(value), PAGED_ELEMENTS, index, &row) ? row.value : BYTES_LITERAL("");
}

struct paged_cursor list_paged_begin_walk(const struct value *value, uint64_t index,
                                          bool is_reverse, bool is_transient)
{
    return paged_begin_walk(use_pages(value), PAGED_ELEMENTS, index, is_reverse, is_transient);
}

/* Returns the order number of an element, or 0 if the value has failed. */
static int64_t order_at(struct paged *pages, uint64_t index)
{
    struct paged_row row;
    return paged_at(pages, PAGED_ELEMENTS, index, &row) ? list_decode_order(row.key) : 0;
}

/* ---- changing ---- */

static bool put_element(struct edit *edit, int64_t order, struct bytes element)
{
    uint8_t key[LIST_KEY_SIZE];
    struct paged_row row = {list_encode_order(order, key), element};
    return paged_put(paged_of(edit->value), edit, row);
}

static bool delete_element(struct edit *edit, int64_t order)
{
    uint8_t key[LIST_KEY_SIZE];
    return paged_delete(paged_of(edit->value), edit, list_encode_order(order, key));
}

void list_paged_push(struct edit *edit, struct bytes element, bool at_head)
{
    struct paged *pages = use_pages(edit->value);
    uint32_t count = edit->value->count;
    int64_t order = count == 0 ? 0
                    : at_head  ? order_at(pages, 0) - LIST_STRIDE
                               : order_at(pages, count - 1) + LIST_STRIDE;
    if (order < -LIST_ORDER_MAX || order > LIST_ORDER_MAX)
        paged_report_damage(pages); /* pushes alone cannot use up the numbers */
    else
        as_paged_list(edit->value)->value.count += put_element(edit, order, element);
}

void list_paged_set(struct edit *edit, uint64_t index, struct bytes element)
{
    (void)put_element(edit, order_at(use_pages(edit->value), index), element);
}

/* Finds the elements from `index` on that must be renumbered for an insertion after the order
 * number `before`. Returns their number, and sets *apart to their new distance. */
static uint64_t count_to_renumber(struct paged *pages, uint64_t index, int64_t before,
                                  int64_t *apart)
{
    struct paged_cursor cursor = paged_begin_walk(pages, PAGED_ELEMENTS, index + 1, false, false);
    uint64_t count = 1;
    for (struct paged_row end; paged_next(&cursor, &end); count++) {
        *apart = list_order_spacing(before, list_decode_order(end.key), count);
        if (*apart >= LIST_DISTANCE_MIN)
            return count;
    }
    *apart = LIST_STRIDE;
    if ((LIST_ORDER_MAX - before) / LIST_STRIDE <= (int64_t)count)
        paged_report_damage(pages);
    return count;
}

/* Gives new order numbers to elements from `index` on, and returns the free number before them. All
 * their rows are deleted first, because the new number of one element can be the old number of
 * another. */
static int64_t renumber(struct edit *edit, uint64_t index, int64_t before)
{
    struct paged *pages = paged_of(edit->value);
    struct buf moved = {0}; /* size:le32 element, for each element */
    struct paged_row row;
    int64_t apart;
    uint64_t count = count_to_renumber(pages, index, before, &apart);
    for (; count > 0 && paged_at(pages, PAGED_ELEMENTS, index, &row); count--) {
        put_le32(buf_extend(&moved, sizeof(uint32_t)), (uint32_t)row.value.size);
        buf_append(&moved, row.value);
        (void)delete_element(edit, list_decode_order(row.key));
    }
    int64_t order = before + 2 * apart;
    for (size_t at = 0; at < moved.size; order += apart) {
        struct bytes element =
            bytes_of(moved.data + at + sizeof(uint32_t), get_le32(moved.data + at));
        (void)put_element(edit, order, element);
        at += sizeof(uint32_t) + element.size;
    }
    buf_free(&moved);
    return before + apart;
}

void list_paged_insert(struct edit *edit, uint64_t index, struct bytes element)
{
    ASSERT(index > 0 && index < edit->value->count);
    struct paged *pages = use_pages(edit->value);
    int64_t before = order_at(pages, index - 1), after = order_at(pages, index);
    if (paged_has_failed(pages))
        return;
    int64_t order =
        after - before >= 2 ? before + (after - before) / 2 : renumber(edit, index, before);
    as_paged_list(edit->value)->value.count += put_element(edit, order, element);
}

void list_paged_remove(struct edit *edit, uint64_t from, uint64_t count)
{
    struct paged *pages = use_pages(edit->value);
    for (; count > 0 && delete_element(edit, order_at(pages, from)); count--)
        as_paged_list(edit->value)->value.count--;
}

/* Searches for the element from one end of the list, after skipping *skipped elements. Adds the
 * elements that differ to *skipped. Returns false if no element is equal. */
static bool find_equal(const struct value *value, struct bytes element, bool from_tail,
                       uint64_t *skipped, int64_t *order)
{
    if (*skipped == value->count)
        return false;
    uint64_t index = from_tail ? value->count - 1 - *skipped : *skipped;
    struct paged_cursor cursor = list_paged_begin_walk(value, index, from_tail, true);
    for (struct paged_row row; paged_step(&cursor, from_tail, &row); ++*skipped) {
        if (bytes_equal(row.value, element)) {
            *order = list_decode_order(row.key);
            return true;
        }
    }
    return false;
}

uint64_t list_paged_remove_equal(struct edit *edit, struct bytes element, uint64_t most,
                                 bool from_tail)
{
    uint64_t removed = 0, skipped = 0;
    int64_t order;
    while (removed < most && find_equal(edit->value, element, from_tail, &skipped, &order) &&
           delete_element(edit, order)) {
        as_paged_list(edit->value)->value.count--;
        removed++;
    }
    return removed;
}

/* ---- the complete list ---- */

struct value *list_paged_copy(const struct value *value)
{
    struct type_env env = type_env_default(0);
    struct edit copy = {.value = list_type.create(&env), .env = &env};
    struct paged_cursor cursor = list_paged_begin_walk(value, 0, false, false);
    for (struct paged_row row; paged_next(&cursor, &row);)
        list_push(&copy, row.value, false);
    return copy.value;
}

void list_paged_append_rows(const struct value *value, struct buf *rows)
{
    struct paged_cursor cursor = list_paged_begin_walk(value, 0, false, false);
    for (struct paged_row row; paged_next(&cursor, &row);)
        value_put_row(rows, value->object_id, row.key, row.value);
}

void list_paged_check(const struct value *value)
{
    ASSERT(!paged_has_failed(use_pages(value)));
    paged_check(paged_of(value));
}
