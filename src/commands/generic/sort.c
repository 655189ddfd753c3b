/* SORT and SORT_RO. They reply the sorted elements of a list, set or sorted set, or the values of
 * other keys whose names contain these elements. All elements are copied first, because looking up
 * other keys may suspend the task. */
#include <stdio.h>
#include <math.h>
#include <stdlib.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/generic/generic_commands.h"
#include "data/hash/hash.h"
#include "data/keyspace/change_cost.h"
#include "data/list/list.h"
#include "data/registry/types.h"
#include "data/set/set.h"
#include "data/zset/zset.h"

struct sort {
    bool is_descending, is_alpha, has_limit, is_unsorted;
    int64_t offset, count;
    /* Positions of the arguments that follow BY and STORE; 0 if the option is not given. */
    int by_at, store_at;
    int *get_at;
    int get_count;
};

/* A text in the common buffer items.texts. */
struct text {
    size_t at, size;
    bool exists;
};

struct item {
    struct text element, by;
    union {
        double score;
        size_t position; /* with ALPHA: in the source */
    };
};

struct items {
    struct buf texts;
    struct item *list;
    size_t count, capacity;
};

/* ---- arguments ---- */

static bool is_pattern(struct bytes pattern)
{
    return pattern.size > 0 && memchr(pattern.data, '*', pattern.size) != NULL;
}

/* Checks whether a pattern of BY or GET is allowed. If there are several shards, a pattern that
 * names other keys is refused, because these keys may be in other shards. */
static bool pattern_is_allowed(struct call *c, const char *option, struct bytes pattern)
{
    if (!c->env->has_many_shards || !is_pattern(pattern))
        return true;
    char text[80];
    (void)snprintf(text, sizeof(text), "ERR %s option of SORT is not supported with several shards",
                   option);
    call_error_and_fail_task(c, text);
    return false;
}

static bool parse_limit(struct call *c, int at, struct sort *sort)
{
    sort->has_limit = true;
    return call_parse_int(c, at, &sort->offset) && call_parse_int(c, at + 1, &sort->count);
}

/* Parses the option at argument *at, and moves *at to the last argument of the option. */
static bool parse_option(struct call *c, bool takes_store, int *at, struct sort *sort)
{
    int left = c->argc - *at - 1;
    if (call_is_word(c, *at, "asc") || call_is_word(c, *at, "desc")) {
        sort->is_descending = call_is_word(c, *at, "desc");
    } else if (call_is_word(c, *at, "alpha")) {
        sort->is_alpha = true;
    } else if (call_is_word(c, *at, "limit") && left >= 2) {
        *at += 2;
        return parse_limit(c, *at - 1, sort);
    } else if (takes_store && call_is_word(c, *at, "store") && left >= 1) {
        sort->store_at = ++*at;
    } else if (call_is_word(c, *at, "by") && left >= 1) {
        sort->by_at = ++*at;
        sort->is_unsorted |= !is_pattern(c->argv[*at]); /* As in Redis, no later BY undoes this. */
        return pattern_is_allowed(c, "BY", c->argv[*at]);
    } else if (call_is_word(c, *at, "get") && left >= 1) {
        sort->get_at[sort->get_count++] = ++*at;
        return pattern_is_allowed(c, "GET", c->argv[*at]);
    } else {
        call_error_syntax(c);
        return false;
    }
    return true;
}

/* Applies the option LIMIT to `count` elements. The reply contains the elements from *from on, up
 * to the returned index, which is excluded. */
static size_t apply_limit(const struct sort *sort, size_t count, size_t *from)
{
    *from = 0;
    if (!sort->has_limit)
        return count;
    size_t offset = sort->offset < 0 ? 0 : (size_t)sort->offset;
    *from = offset < count ? offset : count;
    size_t left = count - *from;
    return *from + (sort->count < 0 || (size_t)sort->count > left ? left : (size_t)sort->count);
}

/* ---- collecting ---- */

static struct text add_text(struct items *items, struct bytes bytes)
{
    struct text text = {.at = items->texts.size, .size = bytes.size, .exists = true};
    buf_append(&items->texts, bytes);
    return text;
}

static struct bytes text_of(const struct items *items, struct text text)
{
    return bytes_of(items->texts.data + text.at, text.size);
}

static void add_item(struct items *items, struct bytes element)
{
    if (items->count == items->capacity) {
        items->capacity = items->capacity == 0 ? 64 : 2 * items->capacity;
        items->list = mem_realloc(items->list, items->capacity * sizeof(*items->list));
    }
    items->list[items->count++] = (struct item){.element = add_text(items, element)};
}

/* Aborts the call and returns false if the items and `more` bytes exceed its budget. Sorting
 * needs a second copy of the list. The pages of the buffers that the texts have outgrown stay in
 * the process for a while, and may be twice their size. */
static bool check_memory(struct call *c, const struct items *items, size_t more)
{
    return call_check_memory(c, 3 * items->texts.size +
                                    2 * (items->count * sizeof(struct item) + more));
}

static void collect_list_elements(struct call *c, const struct value *list, size_t from, size_t to,
                                  bool is_backwards, struct items *items)
{
    struct list_walk walk =
        list_walk_begin(list, is_backwards ? list->count - 1 - from : from, is_backwards);
    struct list_item item;
    for (; from < to && check_memory(c, items, 0) && list_next(&walk, &item); from++)
        add_item(items, item.element);
}

static void collect_zset_elements(struct call *c, const struct value *zset, size_t from, size_t to,
                                  bool is_descending, struct items *items)
{
    struct zset_walk walk = zset_walk_begin(zset, from, to - from, is_descending);
    struct zset_item item;
    while (check_memory(c, items, 0) && zset_next(&walk, &item))
        add_item(items, item.member);
}

/* Returns true if only the elements within LIMIT are collected, because the result has the stored
 * order of a list or a sorted set. */
static bool collects_only_result(const struct sort *sort, const struct object *object)
{
    return sort->is_unsorted && object != NULL &&
           (object->type == TYPE_LIST || object->type == TYPE_ZSET);
}

/* Copies elements of the key to `items`: of a list or sorted set, those at the positions [from,
 * to). If the key has the wrong type, replies WRONGTYPE and returns false. */
static bool collect_elements(struct call *c, const struct sort *sort, size_t from, size_t to,
                             struct items *items)
{
    const struct object *object = call_find_again(c, c->argv[1]);
    if (object == NULL)
        return true;
    /* The elements are copied in their stored order. With BY nosort and DESC, the result is the
     * reverse of this order. */
    bool is_backwards = sort->is_unsorted && sort->is_descending;
    if (object->type == TYPE_LIST) {
        collect_list_elements(c, object_tail_pointer(object), from, to, is_backwards, items);
    } else if (object->type == TYPE_SET) {
        struct set_item item;
        for (struct set_walk walk = set_walk_begin(object_tail_pointer(object));
             check_memory(c, items, 0) && set_next(&walk, &item);)
            add_item(items, item.member);
    } else if (object->type == TYPE_ZSET) {
        collect_zset_elements(c, object_tail_pointer(object), from, to, is_backwards, items);
    } else {
        call_error_wrong_type(c);
        return false;
    }
    return true;
}

/* ---- other keys ---- */

/* Replaces the star in a pattern such as "a*b->field" by the element. The result is the name of a
 * key and, after "->", of a hash field. Returns false if the pattern has no star. */
static bool expand_pattern(struct bytes pattern, struct bytes element, struct buf *key,
                           struct bytes *field)
{
    const uint8_t *star = pattern.size == 0 ? NULL : memchr(pattern.data, '*', pattern.size);
    if (star == NULL)
        return false;
    size_t before = (size_t)(star - pattern.data);
    struct bytes rest = bytes_of(star + 1, pattern.size - before - 1);
    *field = bytes_of(NULL, 0);
    for (size_t i = 0; i + 2 < rest.size; i++) {
        if (rest.data[i] == '-' && rest.data[i + 1] == '>') {
            *field = bytes_of(rest.data + i + 2, rest.size - i - 2);
            rest.size = i;
            break;
        }
    }
    buf_clear(key);
    buf_append(key, bytes_of(pattern.data, before));
    buf_append(key, element);
    buf_append(key, rest);
    return true;
}

/* Expands a pattern of BY or GET for an element, looks up the key or field that it names, and
 * copies its value to the common buffer. */
static struct text find_value_by_pattern(struct call *c, struct items *items, struct bytes pattern,
                                         struct text element)
{
    struct buf key = {0};
    struct bytes field;
    struct hash_item item;
    struct text text = {0};
    char scratch[STRING_INT_TEXT_MAX];
    if (bytes_equal(pattern, BYTES_LITERAL("#")))
        return element;
    if (!expand_pattern(pattern, text_of(items, element), &key, &field))
        return text;
    /* The server has checked the length of the arguments, but not of keys that are composed. */
    const struct object *object = key.size > OBJECT_KEY_MAX ? NULL : call_find(c, buf_bytes(&key));
    if (object != NULL && field.size == 0 && object->type == TYPE_STRING)
        text = add_text(items, string_value(object, scratch));
    else if (object != NULL && field.size > 0 && object->type == TYPE_HASH &&
             hash_get(object_tail_pointer(object), field, &item))
        text = add_text(items, item.value);
    buf_free(&key);
    return text;
}

/* Parses a number like strtod: the text ends at its first zero byte, and an empty text is 0.
 * Returns false if the text is not a number. */
static bool parse_weight(struct bytes text, double *weight)
{
    const uint8_t *end = text.size == 0 ? NULL : memchr(text.data, 0, text.size);
    if (end != NULL)
        text.size = (size_t)(end - text.data);
    while (text.size > 0 && (text.data[0] == ' ' || (text.data[0] >= '\t' && text.data[0] <= '\r')))
        text = bytes_of(text.data + 1, text.size - 1);
    *weight = 0;
    return text.size == 0 || number_parse_double(text, weight);
}

/* Determines the text or number by which each element is sorted. If a number is needed and the text
 * is not a number, replies an error and returns false. As in Redis, all keys are looked up before
 * that, which clients see as events. */
static bool compute_sort_keys(struct call *c, const struct sort *sort, struct items *items)
{
    bool is_valid = true;
    for (size_t i = 0; i < items->count && !sort->is_unsorted; i++) {
        struct text by = items->list[i].element;
        if (sort->by_at != 0)
            by = find_value_by_pattern(c, items, c->argv[sort->by_at], by);
        items->list[i].by = by;
        if (sort->is_alpha)
            items->list[i].position = i;
        if (!check_memory(c, items, 0))
            return false;
        if (!sort->is_alpha && by.exists)
            is_valid &= parse_weight(text_of(items, by), &items->list[i].score);
    }
    if (!is_valid)
        call_error(c, "ERR One or more scores can't be converted into double");
    return is_valid;
}

/* ---- ordering ---- */

struct order {
    const struct items *items;
    bool is_descending, is_alpha;
};

static int compare_text(const struct items *items, struct text a, struct text b)
{
    if (!a.exists || !b.exists)
        return (int)a.exists - (int)b.exists;
    return bytes_compare(text_of(items, a), text_of(items, b));
}

static int compare_items(const void *a, const void *b, void *context)
{
    const struct order *order = context;
    const struct item *first = a, *second = b;
    int result = order->is_alpha ? compare_text(order->items, first->by, second->by)
                                 : (first->score > second->score) - (first->score < second->score);
    /* As in Redis, equal texts keep the order of the source, also with DESC. */
    if (result == 0 && order->is_alpha)
        return (first->position > second->position) - (first->position < second->position);
    if (result == 0)
        result = compare_text(order->items, first->element, second->element);
    return order->is_descending ? -result : result;
}

/* ---- results ---- */

static void reply_results(struct call *c, const struct sort *sort, struct items *items, size_t from,
                          size_t to)
{
    size_t each = sort->get_count == 0 ? 1 : (size_t)sort->get_count;
    size_t texts_size = items->texts.size;
    reply_array(&c->reply, (to - from) * each);
    for (size_t i = from; i < to && !reply_is_truncated(&c->reply); i++) {
        if (sort->get_count == 0)
            reply_bulk(&c->reply, text_of(items, items->list[i].element));
        for (int g = 0; g < sort->get_count; g++) {
            struct text text =
                find_value_by_pattern(c, items, c->argv[sort->get_at[g]], items->list[i].element);
            if (text.exists)
                reply_bulk(&c->reply, text_of(items, text));
            else
                reply_null(&c->reply);
            items->texts.size = texts_size;
        }
    }
}

/* With GET, the result may have many more elements than the key. */
static bool check_stored_size(struct call *c, const struct value *result)
{
    return call_check_memory(c, change_cost_of_elements(value_memory(result), result->count));
}

static void store_results(struct call *c, const struct sort *sort, struct items *items, size_t from,
                          size_t to)
{
    struct edit result = edit_begin_detached(TYPE_LIST, c->types);
    struct bytes key = c->argv[sort->store_at];
    size_t texts_size = items->texts.size;
    for (size_t i = from; i < to && check_memory(c, items, value_memory(result.value)); i++) {
        if (sort->get_count == 0)
            list_push(&result, text_of(items, items->list[i].element), false);
        for (int g = 0; g < sort->get_count && check_stored_size(c, result.value); g++) {
            struct text text =
                find_value_by_pattern(c, items, c->argv[sort->get_at[g]], items->list[i].element);
            list_push(&result, text_of(items, text),
                      false); /* a missing value is stored as an empty element */
            items->texts.size = texts_size;
        }
    }
    collection_store_result(c, key, result.value, 'l', "sortstore");
}

static void run_sort(struct call *c, struct sort *sort)
{
    struct items items = {0};
    /* The elements of a set have no order. If the result is stored or used by a script, it is
     * sorted anyway, so that equal sets have equal results. */
    const struct object *object = call_find(c, c->argv[1]);
    bool must_sort = sort->store_at != 0 || c->in_script;
    size_t from = 0, to = call_count_elements(c, c->argv[1]);
    if (collects_only_result(sort, object)) {
        to = apply_limit(sort, to, &from);
        sort->has_limit = false;
    }
    if (!call_expect_work(c, to - from))
        return;
    if (sort->is_unsorted && must_sort && object != NULL && object->type == TYPE_SET) {
        sort->is_unsorted = false;
        sort->is_alpha = true;
        sort->by_at = 0;
    }
    if (collect_elements(c, sort, from, to, &items) && compute_sort_keys(c, sort, &items)) {
        struct order order = {&items, sort->is_descending, sort->is_alpha};
        if (!sort->is_unsorted && items.count > 1)
            qsort_r(items.list, items.count, sizeof(*items.list), compare_items, &order);
        to = apply_limit(sort, items.count, &from);
        if (sort->store_at != 0)
            store_results(c, sort, &items, from, to);
        else
            reply_results(c, sort, &items, from, to);
    }
    buf_free(&items.texts);
    mem_free(items.list);
}

static void sort_command(struct call *c, bool takes_store)
{
    struct sort sort = {.get_at = mem_alloc((size_t)c->argc * sizeof(int))};
    bool is_valid = true;
    for (int at = 2; is_valid && at < c->argc; at++)
        is_valid = parse_option(c, takes_store, &at, &sort);
    if (is_valid)
        run_sort(c, &sort);
    mem_free(sort.get_at);
}

void generic_sort(struct call *c)
{
    sort_command(c, true);
}

void generic_sort_ro(struct call *c)
{
    sort_command(c, false);
}
