/* The sorted set type: its two forms in memory (a pack, or a table with an index) and its rows. See
 * zset.h. */
#include "data/zset/zset.h"

#include <math.h>

#include "base/util/endian.h"
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/number.h"
#include "data/containers/elements.h"
#include "data/containers/pack.h"
#include "data/containers/ranked.h"
#include "data/zset/zset_paged.h"
#include "data/zset/zset_rows.h"

enum {
    FORM_PACK = 1, /* a pack with two entries for each member: name, score */
    FORM_TABLE = 2,
    INLINE_HEAD = 2,
    /* First byte of a binary score. No decimal number begins with this byte. */
    SCORE_MARK = 0xff,
};

struct zset_table {
    struct elements *elements;
    struct ranked *ranked; /* NULL during a load */
};

struct zset {
    struct value value;
    union {
        struct pack *pack;
        struct zset_table *table;
    };
};

static struct zset *as_zset(const struct value *value)
{
    ASSERT(value->type == TYPE_ZSET);
    return (struct zset *)(uintptr_t)value; // NOLINT: removes const, as in strchr
}

static struct zset *zset_new(uint8_t form)
{
    struct zset *zset = mem_zero(sizeof(*zset));
    zset->value.type = TYPE_ZSET;
    zset->value.form = form;
    return zset;
}

static struct value *create(const struct type_env *env)
{
    (void)env;
    struct zset *zset = zset_new(FORM_PACK);
    zset->pack = pack_new();
    return &zset->value;
}

static struct value *create_head(uint32_t count)
{
    struct zset *zset = zset_new(VALUE_FORM_HEAD);
    zset->value.count = count;
    return &zset->value;
}

static void free_table(struct zset_table *table)
{
    ranked_free(table->ranked);
    elements_free(table->elements);
    mem_free(table);
}

static void free_zset(struct value *value)
{
    if (value_is_paged(value)) {
        zset_paged_free(value);
        return;
    }
    struct zset *zset = as_zset(value);
    if (value->form == FORM_PACK)
        pack_free(zset->pack);
    else if (value->form == FORM_TABLE)
        free_table(zset->table);
    mem_free(zset);
}

static size_t allocated_size(const struct value *value)
{
    if (value_is_paged(value))
        return zset_paged_memory(value);
    const struct zset *zset = as_zset(value);
    size_t size = mem_size_class(sizeof(*zset));
    if (value->form == FORM_PACK)
        return size + pack_memory(zset->pack);
    if (value->form != FORM_TABLE)
        return size;
    return size + mem_size(zset->table) + elements_memory(zset->table->elements) +
           (zset->table->ranked == NULL ? 0 : ranked_memory(zset->table->ranked));
}

static const char *encoding_name(const struct value *value)
{
    return value->form == FORM_PACK ? "listpack" : "skiplist";
}

bool zset_is_packed(const struct value *value)
{
    return value->form == FORM_PACK;
}

/* ---- scores ---- */

static struct bytes score_to_bytes(const double *score)
{
    return bytes_of(score, sizeof(*score));
}

static double read_element_score(const struct element *element)
{
    double score;
    ASSERT(element->value_size == sizeof(score));
    memcpy(&score, element_value(element).data, sizeof(score));
    return score;
}

/* Encodes a score for a pack: as a decimal integer if possible, otherwise in binary. The result
 * points to `scratch`. -0 becomes 0, as in a listpack of Redis. */
static struct bytes encode_packed_score(char *scratch, double score)
{
    if (score >= -9e15 && score <= 9e15 && score == (double)(int64_t)score)
        return bytes_of(scratch, number_format_i64(scratch, (int64_t)score));
    scratch[0] = (char)SCORE_MARK;
    put_le64((uint8_t *)scratch + 1, zset_score_to_bits(score));
    return bytes_of(scratch, 1 + ZSET_SCORE_SIZE);
}

/* Reads the score at position `at`. Returns false if the entry is not a valid score. */
static bool read_packed_score(const struct pack *pack, pack_position at, double *score)
{
    char scratch[ZSET_SCRATCH];
    int64_t number;
    if (pack_get_int(pack, at, &number)) {
        *score = (double)number;
        return number >= -9000000000000000 && number <= 9000000000000000;
    }
    struct bytes text = pack_get(pack, at, scratch);
    if (text.size != 1 + ZSET_SCORE_SIZE || text.data[0] != SCORE_MARK)
        return false;
    *score = zset_score_from_bits(get_le64(text.data + 1));
    return *score == *score;
}

/* ---- packs ---- */

/* Reads the member at `at` and its score. */
static void read_packed_member(const struct zset *zset, pack_position at, struct zset_item *item)
{
    item->member = pack_get(zset->pack, at, item->scratch);
    bool is_score = read_packed_score(zset->pack, pack_next(zset->pack, at), &item->score);
    ASSERT(is_score);
}

static pack_position next_packed_member(const struct zset *zset, pack_position at)
{
    return pack_next(zset->pack, pack_next(zset->pack, at));
}

static pack_position find_packed_member(const struct zset *zset, struct bytes member)
{
    return pack_find(zset->pack, pack_first(zset->pack), member, 1);
}

static bool is_before_bound(const struct zset_item *item, const struct zset_bound *bound)
{
    if (item->score != bound->score)
        return item->score < bound->score;
    if (bound->which != ZSET_AT_MEMBER)
        return bound->which == ZSET_AFTER_ALL;
    int order = bytes_compare(item->member, bound->member);
    return bound->is_after ? order <= 0 : order < 0;
}

/* Returns the position in the pack of the first member that is not before the bound, and sets *rank
 * to its rank. */
static pack_position find_packed_bound(const struct zset *zset, const struct zset_bound *bound,
                                       uint64_t *rank)
{
    pack_position at = pack_first(zset->pack);
    struct zset_item item;
    *rank = 0;
    for (; at != PACK_END; at = next_packed_member(zset, at), (*rank)++) {
        read_packed_member(zset, at, &item);
        if (!is_before_bound(&item, bound))
            break;
    }
    return at;
}

static void insert_packed_member(struct zset *zset, struct bytes member, double score)
{
    char scratch[ZSET_SCRATCH];
    uint64_t rank;
    struct zset_bound bound = {.score = score, .which = ZSET_AT_MEMBER, .member = member};
    pack_position at = find_packed_bound(zset, &bound, &rank);
    zset->pack = pack_insert(zset->pack, at, member);
    at = pack_at(zset->pack, (int64_t)(2 * rank));
    zset->pack =
        pack_insert(zset->pack, pack_next(zset->pack, at), encode_packed_score(scratch, score));
}

/* ---- reading ---- */

bool zset_score(const struct value *value, struct bytes member, double *score)
{
    const struct zset *zset = as_zset(value);
    if (value->form == FORM_PACK) {
        struct zset_item item;
        pack_position at = find_packed_member(zset, member);
        if (at == PACK_END)
            return false;
        read_packed_member(zset, at, &item);
        *score = item.score;
        return true;
    }
    if (value_is_paged(value))
        return zset_paged_score(value, member, score);
    ASSERT(value->form == FORM_TABLE);
    const struct element *element = elements_find(zset->table->elements, member);
    if (element != NULL)
        *score = read_element_score(element);
    return element != NULL;
}

uint64_t zset_count_before(const struct value *value, const struct zset_bound *bound)
{
    ASSERT(value->form != VALUE_FORM_HEAD);
    if (value_is_paged(value))
        return zset_paged_count_before(value, bound);
    const struct zset *zset = as_zset(value);
    uint64_t rank;
    if (value->form == FORM_PACK) {
        (void)find_packed_bound(zset, bound, &rank);
        return rank;
    }
    struct ranked_bound place = {.score = bound->score,
                                 .which = bound->which == ZSET_BEFORE_ALL  ? RANKED_BEFORE_ALL
                                          : bound->which == ZSET_AT_MEMBER ? RANKED_AT_MEMBER
                                                                           : RANKED_AFTER_ALL,
                                 .member = bound->member,
                                 .is_after = bound->is_after};
    return ranked_count_before(zset->table->ranked, &place);
}

uint64_t zset_rank(const struct value *value, struct bytes member)
{
    struct zset_bound bound = {.which = ZSET_AT_MEMBER, .member = member};
    bool exists = zset_score(value, member, &bound.score);
    ASSERT(exists || value_is_paged(value));
    return zset_count_before(value, &bound);
}

static struct zset_walk begin_walk(const struct value *value, uint64_t from, uint64_t count,
                                   bool is_reverse, bool is_transient)
{
    ASSERT(value->form != VALUE_FORM_HEAD);
    const struct zset *zset = as_zset(value);
    ASSERT(from <= value->count && count <= value->count - from);
    struct zset_walk walk = {.value = value, .left = count, .is_reverse = is_reverse};
    if (count == 0)
        return walk;
    uint64_t rank = is_reverse ? value->count - 1 - from : from;
    if (value->form == FORM_PACK) {
        walk.at = pack_at(zset->pack, (int64_t)(2 * rank));
        return walk;
    }
    if (value_is_paged(value)) {
        walk.at = rank;
        walk.rows = zset_paged_begin_walk(value, rank, is_reverse, is_transient);
        return walk;
    }
    struct ranked_cursor cursor = ranked_at(zset->table->ranked, rank);
    walk.leaf = cursor.leaf;
    walk.at = cursor.at;
    return walk;
}

struct zset_walk zset_walk_begin(const struct value *value, uint64_t from, uint64_t count,
                                 bool is_reverse)
{
    return begin_walk(value, from, count, is_reverse, false);
}

struct zset_walk zset_search_begin(const struct value *value)
{
    return begin_walk(value, 0, value->count, false, true);
}

static void read_next_packed(struct zset_walk *walk, struct zset_item *item)
{
    const struct zset *zset = as_zset(walk->value);
    pack_position at = (pack_position)walk->at;
    read_packed_member(zset, at, item);
    if (!walk->is_reverse)
        walk->at = next_packed_member(zset, at);
    else if ((at = pack_prev(zset->pack, at)) != PACK_END)
        walk->at = pack_prev(zset->pack, at);
}

bool zset_next(struct zset_walk *walk, struct zset_item *item)
{
    if (walk->left == 0)
        return false;
    walk->left--;
    if (walk->value->form == FORM_PACK) {
        read_next_packed(walk, item);
        return true;
    }
    if (value_is_paged(walk->value))
        return zset_paged_next(walk, item);
    struct ranked_cursor cursor = {.leaf = walk->leaf, .at = (uint32_t)walk->at};
    struct ranked_entry entry = ranked_get(&cursor);
    item->member = element_key(entry.element);
    item->score = entry.score;
    if (walk->is_reverse)
        ranked_prev(&cursor);
    else
        ranked_next(&cursor);
    walk->leaf = cursor.leaf;
    walk->at = cursor.at;
    return true;
}

bool zset_sample(const struct value *value, uint64_t random, struct zset_item *item)
{
    ASSERT(value->count > 0);
    if (value_is_paged(value))
        return zset_paged_sample(value, random, item);
    struct zset_walk walk = zset_walk_begin(value, random % value->count, 1, false);
    return zset_next(&walk, item);
}

uint64_t zset_scan(const struct value *value, uint64_t cursor, uint64_t count,
                   void (*visit)(void *context, const struct zset_item *item), void *context)
{
    if (value_is_paged(value))
        return zset_paged_scan(value, cursor, count, visit, context);
    struct zset_item item;
    if (value->form == FORM_PACK) {
        struct zset_walk walk = zset_walk_begin(value, 0, value->count, false);
        while (zset_next(&walk, &item))
            visit(context, &item);
        return 0;
    }
    struct buf found = {0};
    uint64_t next = elements_scan(as_zset(value)->table->elements, cursor, count, &found);
    for (size_t at = 0; at < found.size; at += sizeof(struct element *)) {
        struct element *element;
        memcpy(&element, found.data + at, sizeof(struct element *));
        item.member = element_key(element);
        item.score = read_element_score(element);
        visit(context, &item);
    }
    buf_free(&found);
    return next;
}

/* ---- changing ---- */

static void insert_element(struct zset_table *table, struct bytes member, double score)
{
    struct element *element = element_new(member, score_to_bytes(&score), 0);
    elements_insert(table->elements, element);
    if (table->ranked != NULL)
        ranked_insert(table->ranked, (struct ranked_entry){.score = score, .element = element});
}

static struct zset_table *table_new(uint64_t seed)
{
    struct zset_table *table = mem_zero(sizeof(*table));
    table->elements = elements_new(seed);
    return table;
}

static void convert_to_table(struct zset *zset, const struct type_env *env)
{
    struct zset_table *table = table_new(env->hash_seed);
    struct zset_item item;
    table->ranked = ranked_new();
    for (pack_position at = pack_first(zset->pack); at != PACK_END;
         at = next_packed_member(zset, at)) {
        read_packed_member(zset, at, &item);
        insert_element(table, item.member, item.score);
    }
    pack_free(zset->pack);
    zset->table = table;
    zset->value.form = FORM_TABLE;
}

void zset_reserve(struct edit *edit, uint64_t count)
{
    struct zset *zset = as_zset(edit->value);
    ASSERT(zset->value.count == 0);
    if (zset->value.form == FORM_TABLE || count <= (uint64_t)edit->env->zset_max_listpack_entries)
        return;
    convert_to_table(zset, edit->env);
    elements_reserve(zset->table->elements, count);
}

static bool fits_pack(uint64_t count, struct bytes member, const struct type_env *env)
{
    return (int64_t)count <= env->zset_max_listpack_entries &&
           (int64_t)member.size <= env->zset_max_listpack_value;
}

static void change_score(struct zset *zset, struct bytes member, double score)
{
    if (zset->value.form == FORM_PACK) {
        zset->pack = pack_remove(zset->pack, find_packed_member(zset, member), 2);
        insert_packed_member(zset, member, score);
        return;
    }
    struct element *element = elements_find(zset->table->elements, member);
    double old = read_element_score(element);
    ranked_remove(zset->table->ranked, (struct ranked_entry){.score = old, .element = element});
    memcpy(element->data + element_key_offset(element) + element->key_size, &score, sizeof(score));
    ranked_insert(zset->table->ranked, (struct ranked_entry){.score = score, .element = element});
}

bool zset_put(struct edit *edit, struct bytes member, double score)
{
    struct zset *zset = as_zset(edit->value);
    double old;
    ASSERT(score == score);
    if (value_is_paged(edit->value))
        return zset_paged_put(edit, member, score);
    bool is_new = !zset_score(edit->value, member, &old);
    if (is_new && zset->value.form == FORM_PACK &&
        !fits_pack(zset->value.count + 1ULL, member, edit->env))
        convert_to_table(zset, edit->env);
    if (zset->value.form == FORM_PACK)
        /* Adding 0.0 turns -0 into 0, as encode_packed_score does, so that the row equals the
         * pack. */
        score += 0.0;
    zset_describe_put(edit, member, score);
    if (!is_new)
        change_score(zset, member, score);
    else if (zset->value.form == FORM_PACK)
        insert_packed_member(zset, member, score);
    else
        insert_element(zset->table, member, score);
    zset->value.count += is_new;
    zset_put_row(edit, member, score);
    return is_new;
}

static bool is_after_last_packed(const struct zset *zset, struct bytes member, double score)
{
    struct zset_item last;
    if (zset->value.count == 0)
        return true;
    read_packed_member(zset, pack_prev(zset->pack, pack_last(zset->pack)), &last);
    return is_before_bound(
        &last, &(struct zset_bound){.score = score, .which = ZSET_AT_MEMBER, .member = member});
}

void zset_add_new(struct edit *edit, struct bytes member, double score)
{
    struct zset *zset = as_zset(edit->value);
    char scratch[ZSET_SCRATCH];
    ASSERT(score == score && edit->rows == NULL && edit->changes == NULL);
    if (zset->value.form == FORM_PACK && !fits_pack(zset->value.count + 1ULL, member, edit->env))
        convert_to_table(zset, edit->env);
    if (zset->value.form != FORM_PACK) {
        insert_element(zset->table, member, score);
    } else if (is_after_last_packed(zset, member, score)) {
        zset->pack = pack_append(zset->pack, member);
        zset->pack = pack_append(zset->pack, encode_packed_score(scratch, score));
    } else {
        insert_packed_member(zset, member, score);
    }
    zset->value.count++;
}

static void record_removal(struct edit *edit, struct bytes member)
{
    zset_describe_removal(edit, member);
    zset_delete_row(edit, member);
}

static void remove_element(struct zset_table *table, struct element *element)
{
    struct ranked_entry entry = {.score = read_element_score(element), .element = element};
    ranked_remove(table->ranked, entry);
    elements_remove(table->elements, element);
    element_free(element);
}

bool zset_remove(struct edit *edit, struct bytes member)
{
    ASSERT(edit->value->form != VALUE_FORM_HEAD);
    if (value_is_paged(edit->value))
        return zset_paged_remove(edit, member);
    struct zset *zset = as_zset(edit->value);
    if (zset->value.form == FORM_PACK) {
        pack_position at = find_packed_member(zset, member);
        if (at == PACK_END)
            return false;
        record_removal(edit, member);
        zset->pack = pack_remove(zset->pack, at, 2);
    } else {
        struct element *element = elements_find(zset->table->elements, member);
        if (element == NULL)
            return false;
        record_removal(edit, member);
        remove_element(zset->table, element);
    }
    zset->value.count--;
    return true;
}

static void remove_packed_ranks(struct edit *edit, uint64_t from, uint64_t count)
{
    struct zset *zset = as_zset(edit->value);
    struct zset_walk walk = zset_walk_begin(edit->value, from, count, false);
    struct zset_item item;
    while ((edit->rows != NULL || edit->changes != NULL) && zset_next(&walk, &item))
        record_removal(edit, item.member);
    pack_position at = pack_at(zset->pack, (int64_t)(2 * from));
    zset->pack = pack_remove(zset->pack, at, (uint32_t)(2 * count));
    zset->value.count -= (uint32_t)count;
}

/* A queue is drained from its lowest member on. Each removal would wait for two cache misses, for
 * the element and then for its slot. So both are fetched during the removals before it. */
static void prefetch_lowest_members(const struct zset_table *table)
{
    if (ranked_count(table->ranked) < 3)
        return;
    struct ranked_cursor cursor = ranked_at(table->ranked, 0);
    elements_prefetch_slot(table->elements, ranked_get(&cursor).element);
    ranked_next(&cursor);
    ranked_next(&cursor);
    __builtin_prefetch(ranked_get(&cursor).element);
}

void zset_remove_ranks(struct edit *edit, uint64_t from, uint64_t count)
{
    struct zset *zset = as_zset(edit->value);
    ASSERT(from <= edit->value->count && count <= edit->value->count - from);
    if (value_is_paged(edit->value)) {
        zset_paged_remove_ranks(edit, from, count);
        return;
    }
    if (zset->value.form == FORM_PACK) {
        remove_packed_ranks(edit, from, count);
        return;
    }
    for (; count > 0; count--) {
        struct ranked_cursor cursor = ranked_at(zset->table->ranked, from);
        struct element *element = ranked_get(&cursor).element;
        record_removal(edit, element_key(element));
        remove_element(zset->table, element);
        zset->value.count--;
    }
    if (from == 0)
        prefetch_lowest_members(zset->table);
}

static void describe_zset(const struct value *value, struct change_writer *changes)
{
    struct zset_walk walk = zset_walk_begin(value, 0, value->count, false);
    struct zset_item item;
    struct edit edit = {.value = &as_zset(value)->value, .changes = changes};
    while (zset_next(&walk, &item))
        zset_describe_put(&edit, item.member, item.score);
}

/* ---- rows ---- */

static void append_element_rows(const struct value *value, struct buf *rows)
{
    struct zset_walk walk = zset_walk_begin(value, 0, value->count, false);
    struct zset_item item;
    struct buf element = {0}, row_value = {0};
    while (zset_next(&walk, &item)) {
        zset_encode_row(item.member, item.score, &element, &row_value);
        value_put_row(rows, value->object_id, buf_bytes(&element), buf_bytes(&row_value));
    }
    buf_free(&element);
    buf_free(&row_value);
}

static size_t inline_size(const struct value *value)
{
    return value->form == FORM_PACK ? INLINE_HEAD + pack_size(as_zset(value)->pack) : SIZE_MAX;
}

static void encode_inline(const struct value *value, struct buf *out)
{
    ASSERT(value->count <= UINT16_MAX);
    put_le16(buf_extend(out, INLINE_HEAD), (uint16_t)value->count);
    buf_append(out, pack_bytes(as_zset(value)->pack));
}

/* Returns true if the members are distinct and sorted, and the scores are valid. */
static bool is_valid_pack(const struct zset *zset)
{
    struct zset_item item, last = {0};
    bool is_first = true;
    for (pack_position at = pack_first(zset->pack); at != PACK_END;
         at = next_packed_member(zset, at)) {
        double score;
        if (!read_packed_score(zset->pack, pack_next(zset->pack, at), &score))
            return false;
        read_packed_member(zset, at, &item);
        struct zset_bound bound = {
            .score = item.score, .which = ZSET_AT_MEMBER, .member = item.member};
        if (!is_first && !is_before_bound(&last, &bound))
            return false;
        last = item;
        if (item.member.data == (const uint8_t *)item.scratch)
            last.member.data = (const uint8_t *)last.scratch;
        is_first = false;
    }
    return pack_has_distinct_entries(zset->pack, 1);
}

static struct value *decode_inline(struct bytes bytes, const struct type_env *env)
{
    (void)env;
    if (bytes.size < INLINE_HEAD)
        return NULL;
    uint16_t count = get_le16(bytes.data);
    struct bytes rest = bytes_of(bytes.data + INLINE_HEAD, bytes.size - INLINE_HEAD);
    struct pack *pack = count == 0 ? NULL : pack_from_bytes(rest, 2u * count);
    if (pack == NULL)
        return NULL;
    struct zset *zset = zset_new(FORM_PACK);
    zset->pack = pack;
    zset->value.count = count;
    if (is_valid_pack(zset))
        return &zset->value;
    free_zset(&zset->value);
    return NULL;
}

/* ---- loading ---- */

static uint64_t loaded_count(const struct zset *zset)
{
    return zset->value.form == FORM_PACK ? pack_count(zset->pack) / 2
                                         : elements_count(zset->table->elements);
}

static void begin_load(struct value **value, const struct type_env *env)
{
    ASSERT((*value)->form == VALUE_FORM_HEAD && (*value)->object_id != 0);
    struct zset *zset = as_zset(*value);
    if (zset->value.count <= env->zset_max_listpack_entries) {
        zset->value.form = FORM_PACK;
        zset->pack = pack_new();
        return;
    }
    zset->value.form = FORM_TABLE;
    zset->table = table_new(env->hash_seed);
}

static bool load_element(struct zset *zset, struct bytes member, double score)
{
    struct zset_table *table = zset->table;
    if (elements_should_reserve(elements_count(table->elements), zset->value.count))
        elements_reserve(table->elements, zset->value.count);
    struct element *element = element_new(member, score_to_bytes(&score), 0);
    if (table->ranked == NULL)
        return elements_load(table->elements, element);
    if (!elements_add(table->elements, element)) {
        element_free(element);
        return false;
    }
    ranked_insert(table->ranked, (struct ranked_entry){.score = score, .element = element});
    return true;
}

static bool load_row(struct value **value, struct bytes element, struct bytes row_value,
                     const struct type_env *env)
{
    struct zset *zset = as_zset(*value);
    struct zset_item item;
    if (!zset_decode_row(element, row_value, &item) || loaded_count(zset) == zset->value.count)
        return false;
    struct bytes member = item.member;
    double score = item.score, ignored;
    bool is_minus_zero = score == 0 && signbit(score); /* a pack cannot store -0 */
    if (zset->value.form == FORM_PACK && (is_minus_zero || !fits_pack(0, member, env)))
        convert_to_table(zset, env);
    if (zset->value.form == FORM_TABLE)
        return load_element(zset, member, score);
    if (zset_score(*value, member, &ignored))
        return false;
    insert_packed_member(zset, member, score);
    return true;
}

/* Builds the index of a large sorted set from all its members. The members are scattered in memory,
 * so each one is prefetched AHEAD steps before its score is read. */
static void build_index(struct zset_table *table)
{
    enum { AHEAD = 16 };
    uint64_t count = elements_count(table->elements), cursor = 0;
    struct ranked_entry *entries = mem_alloc((count + 1) * sizeof(*entries));
    for (uint64_t at = 0; at < count + AHEAD; at++) {
        if (at < count) {
            entries[at].element = elements_next(table->elements, &cursor);
            __builtin_prefetch(entries[at].element);
        }
        if (at >= AHEAD)
            entries[at - AHEAD].score = read_element_score(entries[at - AHEAD].element);
    }
    table->ranked = ranked_build(entries, count);
    mem_free(entries);
}

static bool finish_load(struct value **value, const struct type_env *env)
{
    (void)env;
    struct zset *zset = as_zset(*value);
    if (zset->value.form == FORM_TABLE && !elements_finish_load(zset->table->elements))
        return false;
    if (zset->value.form == FORM_TABLE && zset->table->ranked == NULL)
        build_index(zset->table);
    return loaded_count(zset) == zset->value.count;
}

/* ---- copy, digest, check ---- */

static struct value *copy(const struct value *value)
{
    if (value_is_paged(value))
        return zset_paged_copy(value);
    const struct zset *zset = as_zset(value);
    struct zset *twin = zset_new(value->form);
    twin->value.count = value->count;
    if (value->form == FORM_PACK) {
        twin->pack = pack_copy(zset->pack);
        return &twin->value;
    }
    twin->table = mem_zero(sizeof(*twin->table));
    twin->table->elements = elements_new_like(zset->table->elements);
    elements_reserve(twin->table->elements, value->count);
    struct zset_walk walk = zset_walk_begin(value, 0, value->count, false);
    struct zset_item item;
    while (zset_next(&walk, &item))
        insert_element(twin->table, item.member, item.score);
    build_index(twin->table);
    return &twin->value;
}

static uint64_t compute_digest(const struct value *value, enum digest_scope scope)
{
    (void)scope;
    struct zset_walk walk = zset_search_begin(value);
    struct zset_item item;
    uint64_t hash = value->count;
    while (zset_next(&walk, &item))
        /* Adding 0.0 turns -0 into 0, as encode_packed_score does. */
        hash = hash_bytes(item.member, hash ^ zset_score_to_bits(item.score + 0.0));
    return hash;
}

static void check_invariants(const struct value *value)
{
    if (value_is_paged(value)) {
        zset_paged_check(value);
        return;
    }
    const struct zset *zset = as_zset(value);
    ASSERT(loaded_count(zset) == value->count);
    if (value->form == FORM_PACK) {
        ASSERT(is_valid_pack(zset));
        return;
    }
    elements_check(zset->table->elements);
    ranked_check(zset->table->ranked);
    ASSERT(ranked_count(zset->table->ranked) == value->count);
}

static bool append_piece(struct edit *edit, const struct value *piece)
{
    struct zset_walk walk = zset_walk_begin(piece, 0, piece->count, false);
    for (struct zset_item item; zset_next(&walk, &item);)
        (void)zset_put(edit, item.member, item.score);
    return true;
}

const struct type zset_type = {
    .name = "zset",
    .content_offset = offsetof(struct zset, pack),
    .create = create,
    .free = free_zset,
    .memory = allocated_size,
    .copy = copy,
    .encoding = encoding_name,
    .inline_size = inline_size,
    .encode_inline = encode_inline,
    .decode_inline = decode_inline,
    .create_head = create_head,
    .emit = append_element_rows,
    .describe = describe_zset,
    .append_piece = append_piece,
    .begin_load = begin_load,
    .load_row = load_row,
    .finish_load = finish_load,
    .apply_row = zset_apply_row,
    .reserve = zset_reserve,
    .digest = compute_digest,
    .check = check_invariants,
    .paged = &zset_paged_type,
};
