/* LLEN, LRANGE, LINDEX, LSET, LINSERT, LREM, LTRIM, LPOS: elements of lists by index and
 * content. */
#include "data/list/list.h"

#include "commands/core/collection.h"
#include "commands/list/list_commands.h"

static bool find_list(struct call *c, const struct value **list)
{
    return call_find_value(c, c->argv[1], TYPE_LIST, list);
}

void list_llen(struct call *c)
{
    const struct value *list;
    if (find_list(c, &list))
        reply_int(&c->reply, list == NULL ? 0 : (int64_t)list->count);
}

void list_lrange(struct call *c)
{
    int64_t start, stop;
    const struct value *list;
    struct list_item item;
    uint64_t from = 0;
    if (!call_parse_int(c, 2, &start) || !call_parse_int(c, 3, &stop) || !find_list(c, &list))
        return;
    uint64_t count = list == NULL ? 0 : collection_resolve_range(list->count, start, stop, &from);
    if (!call_expect_reads(c, count))
        return;
    reply_array(&c->reply, count);
    if (count == 0)
        return;
    struct list_walk walk = list_walk_begin(list, from, false);
    for (; count > 0 && list_next(&walk, &item); count--)
        reply_bulk(&c->reply, item.element);
}

/* Converts an index that may count from the tail (negative) to one that counts from the head.
 * Returns false if there is no such element. */
static bool resolve_index(const struct value *list, int64_t index, uint64_t *place)
{
    int64_t count = (int64_t)list->count;
    index += index < 0 ? count : 0;
    *place = (uint64_t)index;
    return index >= 0 && index < count;
}

void list_lindex(struct call *c)
{
    int64_t index;
    uint64_t place;
    const struct value *list;
    struct list_item item;
    if (!find_list(c, &list))
        return;
    if (list == NULL) {
        reply_null(&c->reply);
        return;
    }
    if (!call_parse_int(c, 2, &index))
        return;
    if (!resolve_index(list, index, &place)) {
        reply_null(&c->reply);
        return;
    }
    list_get(list, place, &item);
    reply_bulk(&c->reply, item.element);
}

void list_lset(struct call *c)
{
    int64_t index;
    uint64_t place;
    const struct value *list;
    struct edit edit;
    if (!find_list(c, &list))
        return;
    if (list == NULL) {
        call_error(c, "ERR no such key");
        return;
    }
    if (!call_parse_int(c, 2, &index))
        return;
    if (!resolve_index(list, index, &place)) {
        call_error(c, "ERR index out of range");
        return;
    }
    collection_load_indexes(list, place, 1);
    if (!call_edit_begin(c, c->argv[1], TYPE_LIST, &edit))
        return;
    list_set(&edit, place, c->argv[3]);
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 'l', "lset", c->argv[1]);
    reply_ok(&c->reply);
}

static bool find_element(const struct value *list, struct bytes element, uint64_t *place)
{
    struct list_walk walk = list_search_begin(list, 0, false);
    struct list_item item;
    for (*place = 0; list_next(&walk, &item); (*place)++) {
        if (bytes_equal(item.element, element))
            return true;
    }
    return false;
}

void list_linsert(struct call *c)
{
    const struct value *list;
    struct edit edit;
    uint64_t place;
    bool is_after = call_is_word(c, 2, "after");
    if (!is_after && !call_is_word(c, 2, "before")) {
        call_error_syntax(c);
        return;
    }
    if (!find_list(c, &list) || !call_expect_reads(c, list == NULL ? 0 : list->count))
        return;
    if (list == NULL || !find_element(list, c->argv[3], &place)) {
        reply_int(&c->reply, list == NULL ? 0 : -1);
        return;
    }
    collection_load_indexes(list, place == 0 ? 0 : place - 1, 3);
    if (!call_edit_begin(c, c->argv[1], TYPE_LIST, &edit))
        return;
    list_insert(&edit, place, is_after, c->argv[4]);
    int64_t count = edit.value->count;
    call_edit_end(c, c->argv[1], &edit, true);
    call_notify(c, 'l', "linsert", c->argv[1]);
    reply_int(&c->reply, count);
}

/* Returns the absolute value of any number, including INT64_MIN. */
static uint64_t absolute_value(int64_t value)
{
    return value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
}

void list_lrem(struct call *c)
{
    int64_t count;
    struct edit edit;
    if (!call_parse_int(c, 2, &count))
        return;
    uint64_t most = count == 0 ? UINT64_MAX : absolute_value(count);
    uint64_t size = call_count_elements(c, c->argv[1]);
    uint64_t removed_max = size < most ? size : most;
    collection_load_end(c, c->argv[1], count >= 0, 1);
    if (!call_expect_work(c, size / CALL_READS_PER_WORK + removed_max) ||
        !call_edit_begin(c, c->argv[1], TYPE_LIST, &edit))
        return;
    /* The number of equal elements is not known before. The budget limits it afterwards. */
    uint64_t allowed = removed_max < c->env->long_work_min ? most : call_removals_max(c);
    uint64_t removed =
        list_remove_equal(&edit, c->argv[3], most <= allowed ? most : allowed + 1, count < 0);
    if (removed > 0)
        call_notify(c, 'l', "lrem", c->argv[1]);
    call_edit_end(c, c->argv[1], &edit, removed > 0);
    reply_int(&c->reply, (int64_t)removed);
    if (removed > allowed)
        call_exceed_budget(c);
}

void list_ltrim(struct call *c)
{
    int64_t start, stop;
    uint64_t from;
    struct edit edit;
    if (!call_parse_int(c, 2, &start) || !call_parse_int(c, 3, &stop))
        return;
    uint64_t size = call_count_elements(c, c->argv[1]);
    uint64_t kept = collection_resolve_range(size, start, stop, &from);
    if (kept > 0) {
        collection_load_end(c, c->argv[1], true, from);
        collection_load_end(c, c->argv[1], false, size - from - kept);
    }
    if (!call_expect_work(c, size - kept) || !call_check_removals(c, size - kept, size) ||
        !call_edit_begin(c, c->argv[1], TYPE_LIST, &edit))
        return;
    ASSERT(size == edit.value->count);
    uint64_t front = kept == 0 ? size : from;
    reply_ok(&c->reply);
    if (size > 0)
        call_notify(c, 'l', "ltrim", c->argv[1]);
    if (collection_delete_if_emptied(c, c->argv[1], &edit, size - kept))
        return;
    if (size > 0) {
        list_remove(&edit, front + kept, size - front - kept);
        list_remove(&edit, 0, front);
    }
    call_edit_end(c, c->argv[1], &edit, size > 0);
}

/* ---- LPOS ---- */

struct lpos {
    int64_t rank, count, most;
    bool has_count;
};

static bool parse_lpos(struct call *c, struct lpos *lpos)
{
    *lpos = (struct lpos){.rank = 1, .count = 1};
    for (int at = 3; at < c->argc; at += 2) {
        bool has_value = at + 1 < c->argc;
        if (has_value && call_is_word(c, at, "rank")) {
            if (!call_parse_int(c, at + 1, &lpos->rank))
                return false;
            if (lpos->rank == INT64_MIN) {
                call_error(c, "ERR value is out of range, value must between -9223372036854775807 "
                              "and 9223372036854775807");
                return false;
            }
            if (lpos->rank == 0) {
                call_error(c, "ERR RANK can't be zero: use 1 to start from the first match, 2 from "
                              "the second ... or use negative to start from the end of the list");
                return false;
            }
        } else if (has_value && call_is_word(c, at, "count")) {
            lpos->has_count = true;
            if (!call_parse_int_range(c, at + 1, 0, INT64_MAX, &lpos->count,
                                      "ERR COUNT can't be negative"))
                return false;
        } else if (has_value && call_is_word(c, at, "maxlen")) {
            if (!call_parse_int_range(c, at + 1, 0, INT64_MAX, &lpos->most,
                                      "ERR MAXLEN can't be negative"))
                return false;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

/* Replies the indexes of all elements that LPOS finds, and returns their number. */
static uint64_t reply_matches(struct call *c, const struct value *list, const struct lpos *lpos)
{
    bool is_reverse = lpos->rank < 0;
    uint64_t skipped = absolute_value(lpos->rank) - 1;
    uint64_t wanted = lpos->count == 0 ? UINT64_MAX : (uint64_t)lpos->count, found = 0;
    struct list_walk walk = list_search_begin(list, is_reverse ? list->count - 1 : 0, is_reverse);
    struct list_item item;
    for (uint64_t i = 0;
         found < wanted && (lpos->most == 0 || i < (uint64_t)lpos->most) && list_next(&walk, &item);
         i++) {
        if (!bytes_equal(item.element, c->argv[2]))
            continue;
        if (skipped > 0) {
            skipped--;
            continue;
        }
        reply_int(&c->reply, (int64_t)(is_reverse ? list->count - 1 - i : i));
        found++;
    }
    return found;
}

void list_lpos(struct call *c)
{
    struct lpos lpos;
    const struct value *list;
    if (!parse_lpos(c, &lpos) || !find_list(c, &list))
        return;
    int64_t size = list == NULL ? 0 : list->count;
    if (!call_expect_reads(c, (uint64_t)(lpos.most != 0 && lpos.most < size ? lpos.most : size)))
        return;
    if (!lpos.has_count) {
        if (list == NULL || reply_matches(c, list, &lpos) == 0)
            reply_null(&c->reply);
        return;
    }
    size_t mark = reply_defer(&c->reply);
    uint64_t found = list == NULL ? 0 : reply_matches(c, list, &lpos);
    reply_defer_array(&c->reply, mark, found);
}
