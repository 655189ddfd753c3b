/* The paged form of sorted sets. See zset_paged.h. */
#include "data/zset/zset_paged.h"

#include <math.h>
#include <stdlib.h>

#include "base/util/endian.h"
#include "base/util/mem.h"
#include "data/paged/collections.h"
#include "data/zset/zset_rows.h"

enum {
    BY_SCORE = 1,
    SHORT_KEY_MAX = ZSET_SCORE_SIZE + VALUE_NAME_SHORT_MAX,
    LONG_ELEMENT_SIZE = 18, /* the key of the element row of a long member */
    LONG_KEY_SIZE = SHORT_KEY_MAX + LONG_ELEMENT_SIZE,
    MINUS_ZERO = 1,
};

#define SIGN_BIT (UINT64_C(1) << 63)

/* The group of ties that was sorted last. It has ranks instead of addresses, so it stays valid when
 * pages are dropped. Each change of the sorted set clears it. */
struct ties {
    uint64_t first, count; /* the ranks of the group */
    uint64_t *rows;        /* for each member, in the correct order: the rank of its row */
};

struct zset_paged {
    struct value value;
    struct paged *pages;
    uint64_t hash_seed; /* for the table of a copy */
    struct ties ties;
};

static struct zset_paged *as_paged_zset(const struct value *value)
{
    ASSERT(value->type == TYPE_ZSET && value_is_paged(value));
    return (struct zset_paged *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

static struct paged *paged_of(const struct value *value)
{
    return as_paged_zset(value)->pages;
}

/* Returns the pages for an operation, which may then rely on value.count. */
static struct paged *use_pages(const struct value *value)
{
    struct paged *pages = paged_of(value);
    paged_verify_count(pages, PAGED_ELEMENTS, value->count);
    paged_verify_count(pages, BY_SCORE, value->count);
    return pages;
}

static void clear_ties(struct ties *ties)
{
    mem_free(ties->rows);
    *ties = (struct ties){0};
}

/* ---- the order by score ---- */

struct score_key {
    uint8_t data[LONG_KEY_SIZE];
    size_t size;
};

static uint64_t encode_score(double score)
{
    uint64_t bits = zset_score_to_bits(score + 0.0); /* adding 0.0 turns -0 into 0 */
    return (bits & SIGN_BIT) != 0 ? ~bits : bits | SIGN_BIT;
}

static double decode_score(struct paged_row row)
{
    uint64_t bits = get_be64(row.key.data);
    if (row.value.size > 0)
        return -0.0;
    return zset_score_from_bits((bits & SIGN_BIT) != 0 ? bits ^ SIGN_BIT : ~bits);
}

static struct bytes extend_key(struct score_key *key, struct bytes more)
{
    ASSERT(more.size <= sizeof(key->data) - key->size);
    if (more.size > 0)
        memcpy(key->data + key->size, more.data, more.size);
    key->size += more.size;
    return bytes_of(key->data, key->size);
}

/* Sets the key to the score and the member. Of a long member, only the prefix is added. */
static struct bytes begin_key(struct score_key *key, uint64_t score, struct bytes member)
{
    put_be64(key->data, score);
    key->size = ZSET_SCORE_SIZE;
    if (member.size > VALUE_NAME_SHORT_MAX)
        member.size = VALUE_NAME_SHORT_MAX;
    return extend_key(key, member);
}

static bool derive(struct paged_row element, struct paged_derived *derived)
{
    struct zset_item item;
    struct score_key buffer;
    uint8_t mark = MINUS_ZERO;
    if (!zset_decode_row(element.key, element.value, &item))
        return false;
    struct bytes key = begin_key(&buffer, encode_score(item.score), item.member);
    if (item.member.size > VALUE_NAME_SHORT_MAX)
        key = extend_key(&buffer, element.key);
    bool is_minus_zero = item.score == 0 && signbit(item.score);
    paged_derive(derived, BY_SCORE, key, bytes_of(&mark, is_minus_zero));
    return true;
}

static bool is_valid_derived(int order, struct paged_row row)
{
    ASSERT(order == BY_SCORE);
    if (row.key.size < ZSET_SCORE_SIZE ||
        (row.key.size > SHORT_KEY_MAX && row.key.size != LONG_KEY_SIZE))
        return false;
    if (row.value.size > 1 || (row.value.size == 1 && row.value.data[0] != MINUS_ZERO))
        return false;
    double score = decode_score(row);
    return !isnan(score) && encode_score(score) == get_be64(row.key.data);
}

static struct value *adopt(struct value *head, struct paged *paged, const struct type_env *env)
{
    ASSERT(head->form == VALUE_FORM_HEAD);
    struct zset_paged *zset = mem_alloc(sizeof(*zset));
    *zset = (struct zset_paged){.value = *head, .pages = paged, .hash_seed = env->hash_seed};
    zset->value.form = VALUE_FORM_PAGED;
    zset_type.free(head);
    return &zset->value;
}

const struct paged_type zset_paged_type = {
    .order_count = 2,
    .is_scanned = true,
    .derive = derive,
    .is_valid_derived = is_valid_derived,
    .adopt = adopt,
    .paged_of = paged_of,
};

void zset_paged_free(struct value *value)
{
    clear_ties(&as_paged_zset(value)->ties);
    paged_free(paged_of(value));
    mem_free(value);
}

/* The ties are not counted, because they change outside of edits. They need 8 bytes for each member
 * of more than a kilobyte. */
size_t zset_paged_memory(const struct value *value)
{
    return mem_size(value) + paged_memory(paged_of(value));
}

static void read_element(struct paged_row row, struct zset_item *item)
{
    bool is_valid = zset_decode_row(row.key, row.value, item);
    ASSERT(is_valid); /* the row has passed `derive` */
}

/* ---- long members ---- */

static struct bytes element_key_of(struct paged_row by_score)
{
    return bytes_of(by_score.key.data + SHORT_KEY_MAX, LONG_ELEMENT_SIZE);
}

/* Reads the long member whose row has this rank in the order by score. Returns false if the value
 * has failed. */
static bool read_long_member(struct paged *pages, uint64_t rank, struct zset_item *item)
{
    struct paged_row by_score;
    struct bytes value;
    if (!paged_at(pages, BY_SCORE, rank, &by_score) || by_score.key.size != LONG_KEY_SIZE ||
        !paged_get(pages, PAGED_ELEMENTS, element_key_of(by_score), &value)) {
        paged_report_damage(pages);
        return false;
    }
    read_element((struct paged_row){element_key_of(by_score), value}, item);
    return true;
}

struct tie {
    struct bytes member;
    uint64_t row;
};

static int compare_ties(const void *a, const void *b)
{
    return bytes_compare(((const struct tie *)a)->member, ((const struct tie *)b)->member);
}

/* Sorts the members of the rows [first, end), and stores the result in zset->ties. */
static void sort_ties(struct zset_paged *zset, uint64_t first, uint64_t end)
{
    struct buf found = {0};
    struct zset_item item;
    for (uint64_t row = first; row < end && read_long_member(zset->pages, row, &item); row++)
        buf_append(&found, bytes_of(&(struct tie){item.member, row}, sizeof(struct tie)));
    clear_ties(&zset->ties);
    if (first < end && !paged_has_failed(zset->pages)) {
        struct tie *ties = (void *)found.data;
        qsort(ties, end - first, sizeof(*ties), compare_ties);
        zset->ties = (struct ties){first, end - first, mem_alloc((end - first) * sizeof(uint64_t))};
        for (uint64_t i = 0; i < end - first; i++)
            zset->ties.rows[i] = ties[i].row;
    }
    buf_free(&found);
}

/* Makes zset->ties the group with this score and prefix, which may be empty. Returns its first
 * rank. The keys of the group are longer than `shared`, and continue with a zero byte. */
static uint64_t load_ties(struct zset_paged *zset, struct bytes shared)
{
    struct score_key key = {.size = 0};
    ASSERT(shared.size == SHORT_KEY_MAX);
    (void)extend_key(&key, shared);
    struct bytes bound = extend_key(&key, BYTES_LITERAL("\0"));
    uint64_t first = paged_rank(zset->pages, BY_SCORE, bound);
    key.data[SHORT_KEY_MAX] = 1;
    uint64_t end = paged_rank(zset->pages, BY_SCORE, bound);
    if (zset->ties.first != first || zset->ties.first + zset->ties.count != end)
        sort_ties(zset, first, end);
    return first;
}

/* Reads the member with this rank. `by_score` is the row with the same rank, and is a tie. */
static bool read_tie(struct zset_paged *zset, uint64_t rank, struct paged_row by_score,
                     struct zset_item *item)
{
    const struct ties *ties = &zset->ties;
    if (rank - ties->first >= ties->count)
        (void)load_ties(zset, bytes_of(by_score.key.data, SHORT_KEY_MAX));
    if (rank - ties->first < ties->count)
        return read_long_member(zset->pages, ties->rows[rank - ties->first], item);
    paged_report_damage(zset->pages);
    return false;
}

/* zset_count_before for a bound at a long member. `shared` is its score and prefix. */
static uint64_t count_before_tie(struct zset_paged *zset, struct bytes shared,
                                 const struct zset_bound *bound)
{
    uint64_t first = load_ties(zset, shared), low = 0, high = zset->ties.count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct zset_item item;
        if (!read_long_member(zset->pages, zset->ties.rows[middle], &item))
            return 0;
        int order = bytes_compare(item.member, bound->member);
        if (order < 0 || (order == 0 && bound->is_after))
            low = middle + 1;
        else
            high = middle;
    }
    return first + low;
}

/* ---- reading ---- */

bool zset_paged_score(const struct value *value, struct bytes member, double *score)
{
    struct bytes rest;
    if (!paged_get_name(use_pages(value), member, &rest))
        return false;
    *score = zset_score_from_bits(get_le64(rest.data));
    return true;
}

/* Returns the smallest key that is not before the bound. For a long member, the key ends after its
 * prefix. */
static struct bytes key_of_bound(struct score_key *buffer, const struct zset_bound *bound)
{
    uint64_t score = encode_score(bound->score);
    if (bound->which != ZSET_AT_MEMBER)
        return begin_key(buffer, score + (bound->which == ZSET_AFTER_ALL), bytes_of(NULL, 0));
    struct bytes key = begin_key(buffer, score, bound->member);
    bool is_short = bound->member.size <= VALUE_NAME_SHORT_MAX;
    return bound->is_after && is_short ? extend_key(buffer, BYTES_LITERAL("\0")) : key;
}

uint64_t zset_paged_count_before(const struct value *value, const struct zset_bound *bound)
{
    struct score_key buffer;
    struct paged *pages = use_pages(value);
    struct bytes key = key_of_bound(&buffer, bound);
    if (bound->which == ZSET_AT_MEMBER && bound->member.size > VALUE_NAME_SHORT_MAX)
        return count_before_tie(as_paged_zset(value), key, bound);
    return paged_rank(pages, BY_SCORE, key);
}

struct paged_cursor zset_paged_begin_walk(const struct value *value, uint64_t rank, bool is_reverse,
                                          bool is_transient)
{
    return paged_begin_walk(use_pages(value), BY_SCORE, rank, is_reverse, is_transient);
}

bool zset_paged_next(struct zset_walk *walk, struct zset_item *item)
{
    struct paged_row row;
    uint64_t rank = walk->is_reverse ? walk->at-- : walk->at++;
    if (!paged_step(&walk->rows, walk->is_reverse, &row))
        return false;
    if (row.key.size == LONG_KEY_SIZE)
        return read_tie(as_paged_zset(walk->value), rank, row, item);
    item->member = bytes_of(row.key.data + ZSET_SCORE_SIZE, row.key.size - ZSET_SCORE_SIZE);
    item->score = decode_score(row);
    return true;
}

bool zset_paged_sample(const struct value *value, uint64_t random, struct zset_item *item)
{
    struct paged_row row;
    if (!paged_at(use_pages(value), PAGED_ELEMENTS, random % value->count, &row))
        return false;
    read_element(row, item);
    return true;
}

struct scan {
    void (*visit)(void *context, const struct zset_item *item);
    void *context;
};

static void visit_row(void *context, struct paged_row row)
{
    const struct scan *scan = context;
    struct zset_item item;
    read_element(row, &item);
    scan->visit(scan->context, &item);
}

uint64_t zset_paged_scan(const struct value *value, uint64_t cursor, uint64_t count,
                         void (*visit)(void *context, const struct zset_item *item), void *context)
{
    return paged_scan(use_pages(value), cursor, count, visit_row, &(struct scan){visit, context});
}

/* ---- changing ---- */

static struct paged *begin_change(struct edit *edit)
{
    clear_ties(&as_paged_zset(edit->value)->ties);
    return use_pages(edit->value);
}

bool zset_paged_put(struct edit *edit, struct bytes member, double score)
{
    struct buf key = {0}, row_value = {0};
    zset_describe_put(edit, member, score);
    zset_encode_row(member, score, &key, &row_value);
    struct paged_row row = {buf_bytes(&key), buf_bytes(&row_value)};
    bool is_new = paged_put(begin_change(edit), edit, row);
    as_paged_zset(edit->value)->value.count += is_new;
    buf_free(&key);
    buf_free(&row_value);
    return is_new;
}

/* The change is described first, because `member` may point into a deleted row. */
bool zset_paged_remove(struct edit *edit, struct bytes member)
{
    double score;
    if (edit->changes != NULL && zset_paged_score(edit->value, member, &score))
        zset_describe_removal(edit, member);
    bool existed = paged_delete_name(begin_change(edit), edit, member);
    as_paged_zset(edit->value)->value.count -= existed;
    return existed;
}

/* All members are read before the first one is removed, so that ties are sorted only once. */
void zset_paged_remove_ranks(struct edit *edit, uint64_t from, uint64_t count)
{
    struct zset_walk walk = zset_walk_begin(edit->value, from, count, false);
    struct buf keys = {0}, key = {0}, ignored = {0};
    for (struct zset_item item; zset_next(&walk, &item);) {
        zset_describe_removal(edit, item.member);
        zset_encode_row(item.member, item.score, &key, &ignored);
        paged_collect_key(&keys, buf_bytes(&key));
    }
    uint64_t removed = paged_delete_collected(begin_change(edit), edit, buf_bytes(&keys));
    as_paged_zset(edit->value)->value.count -= (uint32_t)removed;
    buf_free(&keys);
    buf_free(&key);
    buf_free(&ignored);
}

/* ---- loading pages in advance ---- */

void zset_expect_put(const struct value *value, struct bytes member, double score)
{
    struct buf key = {0}, row_value = {0};
    ASSERT(!isnan(score));
    zset_encode_row(member, score, &key, &row_value);
    paged_expect_put(paged_of(value), (struct paged_row){buf_bytes(&key), buf_bytes(&row_value)});
    buf_free(&key);
    buf_free(&row_value);
}

void zset_expect_bound(const struct value *value, const struct zset_bound *bound)
{
    struct score_key buffer;
    paged_expect_key(paged_of(value), BY_SCORE, key_of_bound(&buffer, bound));
}

void zset_expect_removal(const struct value *value, uint64_t from, uint64_t count)
{
    struct zset_walk walk = zset_walk_begin(value, from, count, false);
    for (struct zset_item item; zset_next(&walk, &item);)
        paged_expect_name(paged_of(value), item.member, true);
}

/* ---- the complete sorted set ---- */

/* The limits of the small encoding are 0, so the copy has the same encoding as the original. */
struct value *zset_paged_copy(const struct value *value)
{
    struct type_env env = {.hash_seed = as_paged_zset(value)->hash_seed};
    struct edit copy = {.value = zset_type.create(&env), .env = &env};
    struct paged_cursor cursor =
        paged_begin_walk(use_pages(value), PAGED_ELEMENTS, 0, false, false);
    struct zset_item item;
    for (struct paged_row row; paged_next(&cursor, &row);) {
        read_element(row, &item);
        zset_add_new(&copy, item.member, item.score);
    }
    return copy.value;
}

void zset_paged_check(const struct value *value)
{
    ASSERT(!paged_has_failed(use_pages(value)));
    paged_check(paged_of(value));
}
