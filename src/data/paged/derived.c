/* Collects the derived rows of an element row. See derived.h. */
#include "data/paged/derived.h"

void derived_init(struct paged_derived *derived, const struct paged_type *type)
{
    derived->order_count = type->order_count;
    derived->keeps_rows = true;
    derived->orders = 0;
    derived->bytes = (struct buf){0};
}

void derived_fini(struct paged_derived *derived)
{
    buf_free(&derived->bytes);
}

bool derived_compute(struct paged_derived *derived, const struct paged_type *type,
                     struct paged_row element)
{
    derived->orders = 0;
    derived->has_long_key = false;
    buf_clear(&derived->bytes);
    return element.key.size <= PAGED_KEY_MAX && type->derive(element, derived) &&
           !derived->has_long_key;
}

void paged_derive(struct paged_derived *derived, int order, struct bytes key, struct bytes value)
{
    ASSERT(order > PAGED_ELEMENTS && order < derived->order_count);
    ASSERT((derived->orders & 1U << order) == 0);
    derived->has_long_key |= key.size > PAGED_KEY_MAX;
    if (!derived->keeps_rows)
        return;
    derived->orders |= 1U << order;
    derived->rows[order].offset = derived->bytes.size;
    derived->rows[order].key_size = key.size;
    derived->rows[order].value_size = value.size;
    (void)buf_reserve(&derived->bytes, key.size + value.size + 1); /* never a NULL pointer */
    buf_append(&derived->bytes, key);
    buf_append(&derived->bytes, value);
}

bool derived_row(const struct paged_derived *derived, int order, struct paged_row *row)
{
    if ((derived->orders & 1U << order) == 0)
        return false;
    const uint8_t *key = derived->bytes.data + derived->rows[order].offset;
    row->key = bytes_of(key, derived->rows[order].key_size);
    row->value = bytes_of(key + row->key.size, derived->rows[order].value_size);
    return true;
}

bool paged_type_accepts(const struct paged_type *type, int order, struct paged_row row)
{
    if (order == type->order_count)
        return row.key.size == sizeof(uint64_t) && row.value.size <= PAGED_KEY_MAX;
    if (order != PAGED_ELEMENTS)
        return row.key.size <= PAGED_KEY_MAX && type->is_valid_derived(order, row);
    struct paged_derived derived;
    derived_init(&derived, type);
    derived.keeps_rows = false;
    return derived_compute(&derived, type, row);
}
