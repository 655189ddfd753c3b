/* The paged form of sets. See set_paged.h. */
#include "data/set/set_paged.h"

#include "base/util/mem.h"
#include "data/paged/collections.h"
#include "data/set/set_rows.h"

struct set_paged {
    struct value value;
    struct paged *pages;
    uint64_t hash_seed; /* for the table of a copy */
};

static const struct set_paged *as_paged_set(const struct value *value)
{
    ASSERT(value->type == TYPE_SET && value_is_paged(value));
    return (const struct set_paged *)value;
}

static struct paged *paged_of(const struct value *value)
{
    return as_paged_set(value)->pages;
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
    struct bytes member;
    return set_decode_row(element.key, element.value, &member);
}

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    ASSERT(head->form == VALUE_FORM_HEAD);
    struct set_paged *set = mem_alloc(sizeof(*set));
    *set = (struct set_paged){.value = *head, .pages = paged, .hash_seed = env->hash_seed};
    set->value.form = VALUE_FORM_PAGED;
    set_type.free(head);
    return &set->value;
}

const struct paged_type set_paged_type = {
    .order_count = 1, .is_scanned = true, .derive = derive, .adopt = adopt, .paged_of = paged_of};

void set_paged_free(struct value *value)
{
    paged_free(paged_of(value));
    mem_free(value);
}

size_t set_paged_memory(const struct value *value)
{
    return mem_size(value) + paged_memory(paged_of(value));
}

/* ---- reading ---- */

static void read_member(struct paged_row row, struct set_item *item)
{
    bool is_valid = set_decode_row(row.key, row.value, &item->member);
    ASSERT(is_valid); /* the row has passed `derive` */
}

bool set_paged_has(const struct value *value, struct bytes member)
{
    struct bytes rest;
    return paged_get_name(use_pages(value), member, &rest);
}

struct paged_cursor set_paged_begin_walk(const struct value *value, bool is_transient)
{
    return paged_begin_walk(use_pages(value), PAGED_ELEMENTS, 0, false, is_transient);
}

bool set_paged_next(struct paged_cursor *cursor, struct set_item *item)
{
    struct paged_row row;
    if (!paged_next(cursor, &row))
        return false;
    read_member(row, item);
    return true;
}

bool set_paged_sample(const struct value *value, uint64_t random, struct set_item *item)
{
    struct paged_row row;
    if (!paged_at(use_pages(value), PAGED_ELEMENTS, random % value->count, &row))
        return false;
    read_member(row, item);
    return true;
}

struct scan {
    void (*visit)(void *context, const struct set_item *item);
    void *context;
};

static void visit_row(void *context, struct paged_row row)
{
    const struct scan *scan = context;
    struct set_item item;
    read_member(row, &item);
    scan->visit(scan->context, &item);
}

uint64_t set_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                        void (*visit)(void *context, const struct set_item *item), void *context)
{
    return paged_scan(use_pages(value), cursor, count, visit_row, &(struct scan){visit, context});
}

/* ---- changing ---- */

bool set_paged_add(struct edit *edit, struct bytes member)
{
    if (set_paged_has(edit->value, member))
        return false;
    struct buf key = {0}, row_value = {0};
    set_encode_row(member, &key, &row_value);
    struct paged_row row = {buf_bytes(&key), buf_bytes(&row_value)};
    bool is_new = paged_put(paged_of(edit->value), edit, row);
    buf_free(&key);
    buf_free(&row_value);
    return is_new;
}

bool set_paged_remove(struct edit *edit, struct bytes member)
{
    return paged_delete_name(use_pages(edit->value), edit, member);
}

/* ---- the complete set ---- */

/* The limits of the small encodings are 0, so the copy has the same encoding as the original. */
struct value *set_paged_copy(const struct value *value)
{
    struct type_env env = {.hash_seed = as_paged_set(value)->hash_seed};
    struct edit copy = {.value = set_type.create(&env), .env = &env};
    struct paged_cursor cursor = set_paged_begin_walk(value, false);
    for (struct set_item item; set_paged_next(&cursor, &item);)
        set_add_new(&copy, item.member);
    return copy.value;
}

void set_paged_check(const struct value *value)
{
    ASSERT(!paged_has_failed(use_pages(value)));
    paged_check(paged_of(value));
}
