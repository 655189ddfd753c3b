/* The paged form of hashes. See hash_paged.h. */
#include "data/hash/hash_paged.h"

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "data/hash/hash_changes.h"
#include "data/hash/hash_rows.h"
#include "data/paged/collections.h"

enum {
    BY_TIME = 1, /* the order of the fields with an expiry */
    TIME_SIZE = 8,
    TIME_KEY_MAX = TIME_SIZE + 2 + VALUE_NAME_SHORT_MAX,
    /* Maximum number of fields that one call of type.expire removes. Each of them may need a page
     * of its own, which stays in memory until the change is applied. */
    EXPIRE_BATCH = 64,
    SAMPLE_TRIES = 64, /* random fields that may be hidden before all fields are searched */
};

struct hash_paged {
    struct value value;
    struct paged *pages;
    uint64_t hash_seed; /* for the table of a copy */
    int64_t due_ms;     /* no visible field expires before this time; 0: none expires */
    /* Only on a replica: fields that expire at or before this time are hidden. */
    int64_t hidden_ms;
    uint32_t hidden_count;
};

static struct hash_paged *as_paged_hash(const struct value *value)
{
    ASSERT(value->type == TYPE_HASH && value_is_paged(value));
    return (struct hash_paged *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

static struct paged *paged_of(const struct value *value)
{
    return as_paged_hash(value)->pages;
}

static uint64_t row_count(const struct value *value)
{
    return (uint64_t)value->count + as_paged_hash(value)->hidden_count;
}

/* Returns the pages for an operation, which may then rely on value.count. */
static struct paged *use_pages(const struct value *value)
{
    paged_verify_count(paged_of(value), PAGED_ELEMENTS, row_count(value));
    return paged_of(value);
}

static bool derive(struct paged_row element, struct paged_derived *derived)
{
    struct hash_item item;
    uint8_t key[TIME_KEY_MAX];
    if (!hash_decode_row(element.key, element.value, &item))
        return false;
    if (item.expire_ms == 0)
        return true;
    ASSERT(TIME_SIZE + element.key.size <= sizeof(key));
    put_be64(key, (uint64_t)item.expire_ms);
    memcpy(key + TIME_SIZE, element.key.data, element.key.size);
    paged_derive(derived, BY_TIME, bytes_of(key, TIME_SIZE + element.key.size), bytes_of(NULL, 0));
    return true;
}

static int64_t time_of(struct paged_row row)
{
    return (int64_t)get_be64(row.key.data);
}

static bool is_valid_derived(int order, struct paged_row row)
{
    ASSERT(order == BY_TIME);
    return row.key.size > TIME_SIZE && row.key.size <= TIME_KEY_MAX && row.value.size == 0 &&
           time_of(row) > 0;
}

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    ASSERT(head->form == VALUE_FORM_HEAD);
    struct hash_paged *hash = mem_alloc(sizeof(*hash));
    *hash = (struct hash_paged){.value = *head,
                                .pages = paged,
                                .hash_seed = env->hash_seed,
                                .due_ms = hash_type.due_ms(head)};
    hash->value.form = VALUE_FORM_PAGED;
    hash_type.free(head);
    return &hash->value;
}

const struct paged_type hash_paged_type = {
    .order_count = 2,
    .is_scanned = true,
    .derive = derive,
    .is_valid_derived = is_valid_derived,
    .adopt = adopt,
    .paged_of = paged_of,
};

void hash_paged_free(struct value *value)
{
    paged_free(paged_of(value));
    mem_free(value);
}

size_t hash_paged_memory(const struct value *value)
{
    return mem_size(value) + paged_memory(paged_of(value));
}

/* ---- reading ---- */

static bool is_visible(const struct value *value, const struct hash_item *item)
{
    return item->expire_ms == 0 || item->expire_ms > as_paged_hash(value)->hidden_ms;
}

/* Decodes an element row. Returns false if its field is hidden. */
static bool read_field(const struct value *value, struct paged_row row, struct hash_item *item)
{
    bool is_valid = hash_decode_row(row.key, row.value, item);
    ASSERT(is_valid); /* the row has passed `derive` */
    return is_visible(value, item);
}

bool hash_paged_get(const struct value *value, struct bytes field, struct hash_item *item)
{
    struct bytes rest;
    if (!paged_get_name(use_pages(value), field, &rest))
        return false;
    item->field = field;
    bool is_valid = hash_decode_rest(rest, item);
    ASSERT(is_valid);
    return is_visible(value, item);
}

struct paged_cursor hash_paged_begin_walk(const struct value *value, bool is_transient)
{
    return paged_begin_walk(use_pages(value), PAGED_ELEMENTS, 0, false, is_transient);
}

/* walk->at counts the fields. A damaged order by time could hide fewer than hidden_count fields,
 * but callers rely on value.count. */
bool hash_paged_next(struct hash_walk *walk, struct hash_item *item)
{
    if (walk->at == walk->value->count)
        return false;
    for (struct paged_row row; paged_next(&walk->rows, &row);) {
        if (read_field(walk->value, row, item)) {
            walk->at++;
            return true;
        }
    }
    paged_report_damage(paged_of(walk->value));
    return false;
}

bool hash_paged_sample(const struct value *value, uint64_t random, struct hash_item *item)
{
    struct prng prng = prng_init(random);
    struct paged_row row;
    for (int i = 0; i < SAMPLE_TRIES; i++, random = prng_next(&prng)) {
        if (!paged_at(use_pages(value), PAGED_ELEMENTS, random % row_count(value), &row))
            return false;
        if (read_field(value, row, item))
            return true;
    }
    struct hash_walk walk = {.value = value, .rows = hash_paged_begin_walk(value, true)};
    while (hash_paged_next(&walk, item)) {
        if (walk.at > random % value->count)
            return true;
    }
    return false;
}

struct scan {
    const struct value *value;
    void (*visit)(void *context, const struct hash_item *item);
    void *context;
};

static void visit_row(void *context, struct paged_row row)
{
    const struct scan *scan = context;
    struct hash_item item;
    if (read_field(scan->value, row, &item))
        scan->visit(scan->context, &item);
}

uint64_t hash_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                         void (*visit)(void *context, const struct hash_item *item), void *context)
{
    struct scan scan = {value, visit, context};
    return paged_scan(use_pages(value), cursor, count, visit_row, &scan);
}

/* ---- changing ---- */

bool hash_paged_put(struct edit *edit, struct bytes field, struct bytes value, int64_t expire_ms)
{
    struct hash_paged *hash = as_paged_hash(edit->value);
    struct buf key = {0}, row_value = {0};
    ASSERT(hash->hidden_ms == 0);
    hash_encode_row(field, value, expire_ms, &key, &row_value);
    struct paged_row row = {buf_bytes(&key), buf_bytes(&row_value)};
    bool is_new = paged_put(use_pages(edit->value), edit, row);
    hash->value.count += is_new;
    if (expire_ms != 0 && (hash->due_ms == 0 || expire_ms < hash->due_ms))
        hash->due_ms = expire_ms;
    buf_free(&key);
    buf_free(&row_value);
    return is_new;
}

/* The change is described first, because `field` may point into the deleted row. */
bool hash_paged_remove(struct edit *edit, struct bytes field)
{
    struct hash_item item;
    ASSERT(as_paged_hash(edit->value)->hidden_ms == 0);
    if (edit->changes != NULL && hash_paged_get(edit->value, field, &item))
        hash_describe_removal(edit, field);
    bool existed = paged_delete_name(use_pages(edit->value), edit, field);
    as_paged_hash(edit->value)->value.count -= existed;
    return existed;
}

/* ---- expiring ---- */

int64_t hash_paged_due_ms(const struct value *value)
{
    return as_paged_hash(value)->due_ms;
}

/* Sets due_ms to the expiry with this rank. */
static void update_due_ms(struct hash_paged *hash, uint64_t rank)
{
    struct paged_row row;
    if (paged_at(hash->pages, BY_TIME, rank, &row))
        hash->due_ms = time_of(row);
    else if (!paged_has_failed(hash->pages))
        hash->due_ms = 0;
}

static uint32_t hide_expired_fields(struct hash_paged *hash, int64_t now_ms)
{
    uint8_t after[TIME_SIZE];
    put_be64(after, (uint64_t)now_ms + 1);
    uint64_t expired = paged_rank(use_pages(&hash->value), BY_TIME, bytes_of(after, sizeof(after)));
    if (expired > row_count(&hash->value))
        paged_report_damage(hash->pages);
    if (paged_has_failed(hash->pages) || expired < hash->hidden_count)
        return 0;
    update_due_ms(hash, expired);
    if (paged_has_failed(hash->pages))
        return 0;
    uint32_t count = (uint32_t)expired - hash->hidden_count;
    hash->value.count -= count;
    hash->hidden_count += count;
    hash->hidden_ms = now_ms;
    return count;
}

static struct bytes element_key_of(struct paged_row by_time)
{
    return bytes_of(by_time.key.data + TIME_SIZE, by_time.key.size - TIME_SIZE);
}

/* Reads the row with this rank in the order by time. Returns false if it does not belong to the
 * next batch of expired fields. */
static bool read_expired(struct paged *pages, uint64_t rank, int64_t now_ms, struct paged_row *row)
{
    return rank < EXPIRE_BATCH && paged_at(pages, BY_TIME, rank, row) && time_of(*row) <= now_ms;
}

/* Reads the field of a row of the order by time. Returns false if the value has failed. */
static bool read_field_by_time(const struct value *value, struct paged_row by_time,
                               struct hash_item *item)
{
    struct paged_row row = {.key = element_key_of(by_time)};
    if (paged_get(paged_of(value), PAGED_ELEMENTS, row.key, &row.value) &&
        read_field(value, row, item) && item->expire_ms == time_of(by_time))
        return true;
    paged_report_damage(paged_of(value));
    return false;
}

static uint32_t remove_expired_fields(struct edit *edit, int64_t now_ms)
{
    struct paged *pages = use_pages(edit->value);
    struct paged_row row;
    struct hash_item item;
    struct buf keys = {0};
    for (uint64_t rank = 0; read_expired(pages, rank, now_ms, &row); rank++)
        paged_expect_delete(pages, element_key_of(row));
    paged_await_expected(pages);
    for (uint64_t rank = 0;
         read_expired(pages, rank, now_ms, &row) && read_field_by_time(edit->value, row, &item);
         rank++) {
        if (edit->changes != NULL)
            hash_describe_removal(edit, item.field);
        paged_collect_key(&keys, element_key_of(row));
    }
    uint32_t removed = (uint32_t)paged_delete_collected(pages, edit, buf_bytes(&keys));
    buf_free(&keys);
    as_paged_hash(edit->value)->value.count -= removed;
    update_due_ms(as_paged_hash(edit->value), 0);
    return removed;
}

uint32_t hash_paged_expire(struct edit *edit, int64_t now_ms)
{
    return edit->rows == NULL ? hide_expired_fields(as_paged_hash(edit->value), now_ms)
                              : remove_expired_fields(edit, now_ms);
}

/* ---- the complete hash ---- */

/* The limits of the small encoding are 0, so the copy has the same encoding as the original. */
struct value *hash_paged_copy(const struct value *value)
{
    struct type_env env = {.hash_seed = as_paged_hash(value)->hash_seed};
    struct edit copy = {.value = hash_type.create(&env), .env = &env};
    struct hash_walk walk = {.value = value, .rows = hash_paged_begin_walk(value, false)};
    for (struct hash_item item; hash_paged_next(&walk, &item);)
        hash_add_new(&copy, item.field, item.value, item.expire_ms);
    return copy.value;
}

void hash_paged_check(const struct value *value)
{
    struct paged *pages = use_pages(value);
    ASSERT(!paged_has_failed(pages) && paged_count(pages, BY_TIME) <= row_count(value));
    paged_check(pages);
    ASSERT(hash_paged_due_ms(value) != 0 ||
           paged_count(pages, BY_TIME) == as_paged_hash(value)->hidden_count);
}
