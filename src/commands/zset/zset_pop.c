/* ZPOPMIN, ZPOPMAX, ZMPOP and the blocking forms. */
#include "commands/core/collection.h"
#include "commands/zset/zset_commands.h"
#include "commands/zset/zset_range.h"
#include "data/zset/zset.h"

static void notify_pop(struct call *c, bool is_max, struct bytes key)
{
    call_notify(c, 'z', is_max ? "zpopmax" : "zpopmin", key);
}

/* Removes the `count` members with the lowest or highest scores from an existing sorted set. Calls
 * `reply` for each of them. */
static void pop_members(struct call *c, struct bytes key, bool is_max, uint64_t count,
                        void (*reply)(struct call *c, const struct zset_item *item))
{
    struct edit edit;
    struct zset_item item;
    zset_load_removal(c, key, is_max ? call_count_elements(c, key) - count : 0, count);
    if (!call_edit_begin(c, key, TYPE_ZSET, &edit))
        return;
    struct zset_walk walk = zset_walk_begin(edit.value, 0, count, is_max);
    while (zset_next(&walk, &item))
        reply(c, &item);
    notify_pop(c, is_max, key);
    zset_remove_and_end_edit(c, key, &edit, is_max ? edit.value->count - count : 0, count);
}

static void reply_member_then_score(struct call *c, const struct zset_item *item)
{
    reply_bulk(&c->reply, item->member);
    reply_double(&c->reply, item->score);
}

/* For ZPOPMIN and ZPOPMAX with a count. */
static void reply_popped_pair(struct call *c, const struct zset_item *item)
{
    reply_begin_pair(&c->reply);
    reply_member_then_score(c, item);
}

/* For ZMPOP, which replies an array for each member in both protocols. */
static void reply_pair(struct call *c, const struct zset_item *item)
{
    reply_array(&c->reply, 2);
    reply_member_then_score(c, item);
}

static void pop_from_key(struct call *c, bool is_max)
{
    int64_t count = 1;
    const struct value *zset;
    if (c->argc > 3) {
        call_error_syntax(c);
        return;
    }
    if ((c->argc == 3 && !call_parse_int_range(c, 2, 0, INT64_MAX, &count,
                                               "ERR value is out of range, must be positive")) ||
        !call_find_value(c, c->argv[1], TYPE_ZSET, &zset))
        return;
    if (zset == NULL || count == 0) {
        reply_array(&c->reply, 0);
        return;
    }
    if ((uint64_t)count > zset->count)
        count = zset->count;
    if (!call_expect_work(c, (uint64_t)count) || !call_check_edit_size(c))
        return;
    bool has_pairs = c->argc == 3;
    if (has_pairs)
        reply_pairs(&c->reply, (size_t)count);
    else
        reply_array(&c->reply, 2 * (size_t)count);
    pop_members(c, c->argv[1], is_max, (uint64_t)count,
                has_pairs ? reply_popped_pair : reply_member_then_score);
}

void zset_zpopmin(struct call *c)
{
    pop_from_key(c, false);
}

void zset_zpopmax(struct call *c)
{
    pop_from_key(c, true);
}

/* ---- blocking forms ---- */

static void pop_or_block(struct call *c, bool is_max)
{
    int64_t timeout_ms;
    int at;
    if (!collection_parse_timeout(c, c->argc - 1, &timeout_ms) ||
        !collection_find_first_existing_key(c, 1, c->argc - 2, TYPE_ZSET, &at))
        return;
    if (at != 0) {
        if (!call_check_edit_size(c))
            return;
        reply_array(&c->reply, 3);
        reply_bulk(&c->reply, c->argv[at]);
        pop_members(c, c->argv[at], is_max, 1, reply_member_then_score);
    } else if (!call_block(c, timeout_ms, bytes_of(NULL, 0))) {
        reply_null_array(&c->reply);
    }
}

void zset_bzpopmin(struct call *c)
{
    pop_or_block(c, false);
}

void zset_bzpopmax(struct call *c)
{
    pop_or_block(c, true);
}

/* ---- ZMPOP ---- */

struct zmpop {
    struct collection_mpop keys;
    bool is_max;
};

static bool parse_zmpop(struct call *c, int numkeys_at, struct zmpop *zmpop)
{
    static const char *const ENDS[] = {"min", "max"};
    int which;
    if (!collection_parse_mpop(c, numkeys_at, ENDS, &which, &zmpop->keys))
        return false;
    zmpop->is_max = which == 1;
    return true;
}

/* Pops members from the first key that has any, and replies them. If all keys are empty, returns
 * false without a reply. */
static bool pop_from_first(struct call *c, const struct zmpop *zmpop)
{
    const struct value *zset;
    int at;
    if (!collection_find_first_existing_key(c, zmpop->keys.first, zmpop->keys.count, TYPE_ZSET,
                                            &at))
        return true;
    if (at == 0 || !call_find_value(c, c->argv[at], TYPE_ZSET, &zset))
        return false;
    uint64_t count = (uint64_t)zmpop->keys.elements;
    if (count > zset->count)
        count = zset->count;
    if (!call_expect_work(c, count) || !call_expect_changes(c, count) || !call_check_edit_size(c))
        return true;
    reply_array(&c->reply, 2);
    reply_bulk(&c->reply, c->argv[at]);
    reply_array(&c->reply, count);
    pop_members(c, c->argv[at], zmpop->is_max, count, reply_pair);
    return true;
}

void zset_zmpop(struct call *c)
{
    struct zmpop zmpop;
    if (parse_zmpop(c, 1, &zmpop) && !pop_from_first(c, &zmpop))
        reply_null_array(&c->reply);
}

void zset_bzmpop(struct call *c)
{
    struct zmpop zmpop;
    int64_t timeout_ms;
    if (!parse_zmpop(c, 2, &zmpop) || !collection_parse_timeout(c, 1, &timeout_ms))
        return;
    if (!pop_from_first(c, &zmpop) && !call_block(c, timeout_ms, bytes_of(NULL, 0)))
        reply_null_array(&c->reply);
}
