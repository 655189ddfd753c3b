/* A small type whose values are always paged, for the tests of src/data/paged/ itself.
 *
 * An element row has any key and any value that does not begin with SAMPLE_DAMAGED. If its value is
 * not empty, it has a row in SAMPLE_BY_VALUE: the first byte of the value and then the key, with
 * the size of the value modulo 3. If the size of its value is even, its key is also in
 * SAMPLE_EVEN. */
#pragma once

#include "base/util/mem.h"
#include "paged_box.h"

enum { SAMPLE_BY_VALUE = 1, SAMPLE_EVEN, SAMPLE_ORDERS, SAMPLE_DAMAGED = 0xff };

struct sample {
    struct value value;
    struct paged *paged;
};

static inline bool sample_derive(struct paged_row element, struct paged_derived *derived)
{
    if (element.value.size % 2 == 0)
        paged_derive(derived, SAMPLE_EVEN, element.key, bytes_of(NULL, 0));
    if (element.value.size == 0)
        return true;
    uint8_t key[1 + PAGED_KEY_MAX] = {element.value.data[0]};
    uint8_t rest = (uint8_t)(element.value.size % 3);
    if (element.key.size > 0)
        memcpy(key + 1, element.key.data, element.key.size);
    paged_derive(derived, SAMPLE_BY_VALUE, bytes_of(key, 1 + element.key.size), bytes_of(&rest, 1));
    return key[0] != SAMPLE_DAMAGED;
}

static inline bool sample_is_valid_derived(int order, struct paged_row row)
{
    return order == SAMPLE_EVEN ? row.value.size == 0 : row.key.size > 0 && row.value.size == 1;
}

static inline struct value *sample_create_head(uint32_t count)
{
    struct sample *sample = mem_zero(sizeof(*sample));
    sample->value.count = count;
    return &sample->value;
}

static inline struct value *sample_adopt(struct value *head, struct paged *paged,
                                         const struct type_env *env)
{
    (void)env;
    head->form = VALUE_FORM_PAGED;
    ((struct sample *)head)->paged = paged;
    return head;
}

static inline struct paged *sample_paged_of(const struct value *value)
{
    return ((const struct sample *)value)->paged;
}

static inline void sample_free(struct value *value)
{
    paged_free(sample_paged_of(value));
    mem_free(value);
}

static const struct paged_type SAMPLE_PAGED = {.order_count = SAMPLE_ORDERS,
                                               .is_scanned = true,
                                               .derive = sample_derive,
                                               .is_valid_derived = sample_is_valid_derived,
                                               .adopt = sample_adopt,
                                               .paged_of = sample_paged_of};

static inline struct value *sample_create(const struct type_env *env)
{
    return sample_adopt(sample_create_head(0), paged_new(&SAMPLE_PAGED), env);
}

static const struct type SAMPLE_TYPE = {.create = sample_create,
                                        .create_head = sample_create_head,
                                        .free = sample_free,
                                        .paged = &SAMPLE_PAGED};

/* Makes a box with an empty value, which gets rows at the end of the first command. */
static inline void sample_box_init(struct paged_box *box, uint64_t seed, struct page_limits limits)
{
    struct type_env env = type_env_default(1);
    paged_box_init(box, &SAMPLE_TYPE, &env, seed);
    pager_set_limits(&box->pager, limits);
    paged_box_create(box);
}

/* Replaces the index of the value by one from the builder. Returns false if the builder reports
 * damage; the box can then only be freed. */
static inline bool sample_box_rebuild(struct paged_box *box, size_t slice_count)
{
    struct row_map elements = {0};
    paged_box_element_rows(box, &elements);
    row_map_free(&box->rows);
    box->rows = elements;
    struct paged *built =
        paged_box_build(&box->rows, &SAMPLE_PAGED, box->pager.limits, slice_count);
    if (built == NULL)
        return false;
    buf_clear(&box->k_row);
    put_u32(&box->k_row, 0);
    paged_encode(built, &box->k_row);
    paged_free(built);
    paged_box_reload(box);
    return true;
}
