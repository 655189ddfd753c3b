/* LMOVEM and BLMOVEM: moving several elements from one list to another. Source:
 * redis.io/docs/latest/commands/lmovem (Redis 8.10). */
#include "commands/core/collection.h"
#include "commands/list/list_commands.h"
#include "data/list/list.h"
#include "data/registry/types.h"

struct move {
    bool from_head, to_head;
    bool is_exact;    /* EXACTLY: moves `count` elements or none */
    bool is_reversed; /* the elements get the opposite order in the destination */
    uint64_t count;
};

/* ---- arguments ---- */

/* Parses "COUNT count | EXACTLY count" and "OBO | BULK" from argument `at` on. OBO moves one
 * element after the other. If both ends are on the same side, this reverses their order. */
static bool parse_amount(struct call *c, int at, struct move *move)
{
    int64_t count = 1;
    bool is_bulk = false;
    if (at < c->argc) {
        move->is_exact = call_is_word(c, at, "exactly");
        if (at + 3 != c->argc || (!move->is_exact && !call_is_word(c, at, "count"))) {
            call_error_syntax(c);
            return false;
        }
        if (!call_parse_int_range(c, at + 1, 1, INT64_MAX, &count,
                                  "ERR count should be greater than 0"))
            return false;
        is_bulk = call_is_word(c, at + 2, "bulk");
        if (!is_bulk && !call_is_word(c, at + 2, "obo")) {
            call_error_syntax(c);
            return false;
        }
    }
    move->count = (uint64_t)count;
    move->is_reversed = !is_bulk && move->from_head == move->to_head;
    return true;
}

static bool parse_move(struct call *c, int amount_at, struct move *move)
{
    *move = (struct move){0};
    return list_parse_side(c, 3, &move->from_head) && list_parse_side(c, 4, &move->to_head) &&
           parse_amount(c, amount_at, move);
}

/* ---- moving ---- */

static uint64_t first_moved_index(const struct value *list, const struct move *move)
{
    ASSERT(move->count > 0 && move->count <= list->count);
    return move->from_head ? 0 : list->count - move->count;
}

/* Checks that the change fits into the log entry, which contains each element twice: once for each
 * list. If not, replies an error and returns false. */
static bool check_size(struct call *c, const struct value *list, const struct move *move)
{
    enum { ROW_SIZE = 32 }; /* approximate size of a row without its element */
    size_t size = c->argv[1].size + c->argv[2].size;
    struct list_walk walk = list_walk_begin(list, first_moved_index(list, move), false);
    struct list_item item;
    for (uint64_t i = 0; i < move->count && list_next(&walk, &item); i++)
        size += 2 * (item.element.size + ROW_SIZE);
    return call_check_entry_size(c, size);
}

/* Returns a new list with the elements in the order that they get in the destination. It belongs to
 * no key. It is incomplete if a paged list has failed, which aborts the call. */
static struct value *copy_moved_elements(const struct call *c, const struct value *list,
                                         const struct move *move)
{
    struct edit copy = edit_begin_detached(TYPE_LIST, c->types);
    struct list_walk walk = list_walk_begin(list, first_moved_index(list, move), false);
    struct list_item item;
    for (uint64_t i = 0; i < move->count && list_next(&walk, &item); i++)
        list_push(&copy, item.element, move->is_reversed);
    ASSERT(copy.value->count == move->count || value_is_paged(list));
    return copy.value;
}

static void push_all(struct edit *edit, const struct value *elements, bool at_head)
{
    struct list_walk walk = list_walk_begin(elements, at_head ? elements->count - 1 : 0, at_head);
    struct list_item item;
    while (list_next(&walk, &item))
        list_push(edit, item.element, at_head);
}

static void reply_elements(struct call *c, const struct value *elements)
{
    struct list_walk walk = list_walk_begin(elements, 0, false);
    struct list_item item;
    reply_array(&c->reply, elements->count);
    while (list_next(&walk, &item))
        reply_bulk(&c->reply, item.element);
}

/* Removes the elements from the source, unless removing all of them has deleted the key. */
static void remove_from_source(struct call *c, const struct move *move)
{
    struct bytes key = c->argv[1];
    struct edit edit;
    if (!call_edit_begin(c, key, TYPE_LIST, &edit))
        return;
    list_notify_pop(c, move->from_head, key);
    if (collection_delete_if_emptied(c, key, &edit, move->count))
        return;
    list_remove(&edit, first_moved_index(edit.value, move), move->count);
    call_edit_end(c, key, &edit, true);
}

static void move_to_other_list(struct call *c, const struct move *move,
                               const struct value *elements)
{
    struct edit edit;
    remove_from_source(c, move);
    if (!call_edit_begin(c, c->argv[2], TYPE_LIST, &edit))
        return;
    push_all(&edit, elements, move->to_head);
    call_edit_end(c, c->argv[2], &edit, true);
}

/* Changes the list in one edit. Otherwise the key would lose its expiry if all its elements are
 * moved. */
static void move_within_list(struct call *c, const struct move *move, const struct value *elements)
{
    struct edit edit;
    if (!call_edit_begin(c, c->argv[1], TYPE_LIST, &edit))
        return;
    list_remove(&edit, first_moved_index(edit.value, move), move->count);
    push_all(&edit, elements, move->to_head);
    list_notify_pop(c, move->from_head, c->argv[1]);
    call_edit_end(c, c->argv[1], &edit, true);
}

/* Moves the elements and replies them. Returns false without a reply if the source has too few
 * elements. */
static bool try_move(struct call *c, struct move move)
{
    const struct value *source, *target;
    if (!call_should_examine_keys(c, 1, 1, TYPE_LIST))
        return false;
    if (!call_find_value(c, c->argv[1], TYPE_LIST, &source))
        return true;
    if (source == NULL || (move.is_exact && source->count < move.count))
        return false;
    if (!call_find_value(c, c->argv[2], TYPE_LIST, &target))
        return true;
    if (move.count > source->count)
        move.count = source->count;
    collection_load_end(c, c->argv[2], move.to_head, 1);
    /* The second check is made here, because it may not fail between the changes of the two
     * lists. */
    if (!call_expect_work(c, move.count) || !call_expect_changes(c, move.count) ||
        !check_size(c, source, &move) || !call_check_edit_size(c))
        return true;
    struct value *elements = copy_moved_elements(c, source, &move);
    if (bytes_equal(c->argv[1], c->argv[2]))
        move_within_list(c, &move, elements);
    else
        move_to_other_list(c, &move, elements);
    list_notify_push(c, move.to_head, c->argv[2]);
    reply_elements(c, elements);
    value_free(elements);
    return true;
}

void list_lmovem(struct call *c)
{
    struct move move;
    if (!parse_move(c, 5, &move) || try_move(c, move))
        return;
    if (move.is_exact)
        reply_null_array(&c->reply);
    else
        reply_array(&c->reply, 0);
}

void list_blmovem(struct call *c)
{
    struct move move;
    int64_t timeout_ms;
    if (!parse_move(c, 6, &move) || !collection_parse_timeout(c, 5, &timeout_ms) ||
        try_move(c, move))
        return;
    /* A list that is too short for this request may be long enough for the next one. */
    if (move.is_exact)
        call_leave_data(c);
    if (!call_block(c, timeout_ms, bytes_of(NULL, 0)))
        reply_null_array(&c->reply);
}
