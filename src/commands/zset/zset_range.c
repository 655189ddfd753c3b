/* ZRANGE and its older variants, ZRANGESTORE, ZCOUNT, ZLEXCOUNT and ZREMRANGEBY*. */
#include "commands/zset/zset_range.h"

#include <math.h>
#include <stdlib.h>

#include "base/util/mem.h"
#include "commands/core/collection.h"
#include "commands/zset/zset_commands.h"
#include "data/registry/types.h"

/* ---- arguments ---- */

/* Parses a score, with "(" before it if the score itself is excluded. Like strtod, the function
 * stops at the first zero byte, reads an empty text as 0, and a number that is too large as
 * infinity. Returns false if the text is not a number. */
static bool parse_score_bound(struct bytes text, double *value, bool *is_excluded)
{
    *is_excluded = text.size > 0 && text.data[0] == '(';
    size_t skipped = *is_excluded ? 1 : 0, size = text.size - skipped;
    char *copy = mem_alloc(size + 1), *end;
    if (size > 0)
        memcpy(copy, text.data + skipped, size);
    copy[size] = 0;
    *value = strtod(copy, &end);
    bool is_valid = *end == 0 && !isnan(*value);
    mem_free(copy);
    return is_valid;
}

/* Parses one end of a lexicographical range of members: "-", "+", "[member" or "(member". Returns
 * false if the text has another form. */
static bool parse_lex_bound(struct bytes text, struct bytes *rest, int *end, bool *is_excluded)
{
    if (text.size == 0)
        return false;
    *end = text.data[0] == '-' ? -1 : text.data[0] == '+' ? 1 : 0;
    *is_excluded = text.data[0] == '(';
    *rest = bytes_of(text.data + 1, text.size - 1);
    if (*end != 0)
        return text.size == 1;
    return *is_excluded || text.data[0] == '[';
}

bool zset_range_parse(struct call *c, enum zset_range_kind kind, int min_at, int max_at,
                      struct zset_range *range)
{
    *range = (struct zset_range){.kind = kind};
    switch (kind) {
    case ZSET_BY_RANK:
        return call_parse_int(c, min_at, &range->start) && call_parse_int(c, max_at, &range->stop);
    case ZSET_BY_SCORE:
        if (parse_score_bound(c->argv[min_at], &range->min, &range->min_excluded) &&
            parse_score_bound(c->argv[max_at], &range->max, &range->max_excluded))
            return true;
        call_error(c, "ERR min or max is not a float");
        return false;
    case ZSET_BY_LEX:
        if (parse_lex_bound(c->argv[min_at], &range->lex_min, &range->lex_min_end,
                            &range->min_excluded) &&
            parse_lex_bound(c->argv[max_at], &range->lex_max, &range->lex_max_end,
                            &range->max_excluded))
            return true;
        call_error(c, "ERR min or max not valid string range item");
        return false;
    }
    UNREACHABLE();
}

/* ---- ranks ---- */

static struct zset_bound make_lex_bound(double score, struct bytes text, int end, bool is_after)
{
    struct zset_bound bound = {.score = score, .which = ZSET_AT_MEMBER, .member = text};
    if (end != 0)
        bound.which = end < 0 ? ZSET_BEFORE_ALL : ZSET_AFTER_ALL;
    bound.is_after = is_after;
    return bound;
}

/* Reads the member with this rank. The item must not be copied, because item->member may point into
 * the item. If a paged value has failed, the member is empty. */
static void read_item_at(const struct value *zset, uint64_t rank, struct zset_item *item)
{
    struct zset_walk walk = zset_walk_begin(zset, rank, 1, false);
    if (zset_next(&walk, item))
        return;
    ASSERT(value_is_paged(zset));
    *item = (struct zset_item){.member = BYTES_LITERAL("")};
}

static bool is_past_min(const struct zset_range *range, struct bytes member)
{
    int order = bytes_compare(member, range->lex_min);
    if (range->lex_min_end != 0)
        return range->lex_min_end < 0;
    return order > 0 || (order == 0 && !range->min_excluded);
}

static bool is_past_max(const struct zset_range *range, struct bytes member)
{
    int order = bytes_compare(member, range->lex_max);
    if (range->lex_max_end != 0)
        return range->lex_max_end < 0;
    return order > 0 || (order == 0 && range->max_excluded);
}

/* Returns the number of members in a lexicographical range of a small sorted set. *from becomes the
 * rank of the first one. If the scores differ, the members are not in lexicographical order, and
 * the range is not well defined. The result is then the same as in Redis, which iterates over a
 * listpack: it begins at the first member inside the nearer end of the range, and ends before the
 * first member beyond the other end. */
static uint64_t count_lex_range_in_packed_set(const struct value *zset,
                                              const struct zset_range *range, bool is_reverse,
                                              uint64_t *from)
{
    struct zset_walk walk = zset_walk_begin(zset, 0, zset->count, is_reverse);
    struct zset_item item, first, last;
    uint64_t count = 0;
    read_item_at(zset, 0, &first);
    read_item_at(zset, zset->count - 1, &last);
    if (is_past_max(range, first.member) || !is_past_min(range, last.member))
        return 0;
    while (zset_next(&walk, &item)) {
        bool is_above = is_past_min(range, item.member),
             is_below = !is_past_max(range, item.member);
        if (count == 0 && !(is_reverse ? is_below : is_above))
            ++*from;
        else if (is_reverse ? is_above : is_below)
            count++;
        else
            break;
    }
    return count;
}

/* Searches for the first member for which is_past is true, and returns its rank. Members are in
 * lexicographical order only if their scores are equal. If the scores differ, this binary search
 * may return any rank, as in Redis. */
static uint64_t find_lex_bound_rank(const struct value *zset, const struct zset_range *range,
                                    bool (*is_past)(const struct zset_range *, struct bytes))
{
    uint64_t low = 0, high = zset->count;
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct zset_item item;
        read_item_at(zset, middle, &item);
        if (is_past(range, item.member))
            high = middle;
        else
            low = middle + 1;
    }
    return low;
}

static void find_ranks_of_bounds(const struct value *zset, const struct zset_bound *lower,
                                 const struct zset_bound *upper, uint64_t *begin, uint64_t *end)
{
    if (value_is_paged(zset)) {
        zset_expect_bound(zset, lower);
        zset_expect_bound(zset, upper);
        collection_await_pages(zset);
    }
    *begin = zset_count_before(zset, lower);
    *end = zset_count_before(zset, upper);
}

/* Finds the members in a lexicographical range. Their ranks are [*begin, *end). */
static void find_ranks_by_lex(const struct value *zset, const struct zset_range *range,
                              uint64_t *begin, uint64_t *end)
{
    struct zset_item first, last;
    read_item_at(zset, 0, &first);
    read_item_at(zset, zset->count - 1, &last);
    double score = first.score;
    if (last.score != score) {
        *begin = find_lex_bound_rank(zset, range, is_past_min);
        *end = find_lex_bound_rank(zset, range, is_past_max);
        return;
    }
    struct zset_bound lower =
        make_lex_bound(score, range->lex_min, range->lex_min_end, range->min_excluded);
    struct zset_bound upper =
        make_lex_bound(score, range->lex_max, range->lex_max_end, !range->max_excluded);
    find_ranks_of_bounds(zset, &lower, &upper, begin, end);
}

static void find_ranks_by_score(const struct value *zset, const struct zset_range *range,
                                uint64_t *begin, uint64_t *end)
{
    struct zset_bound lower = {.score = range->min,
                               .which = range->min_excluded ? ZSET_AFTER_ALL : ZSET_BEFORE_ALL};
    struct zset_bound upper = {.score = range->max,
                               .which = range->max_excluded ? ZSET_BEFORE_ALL : ZSET_AFTER_ALL};
    find_ranks_of_bounds(zset, &lower, &upper, begin, end);
}

uint64_t zset_range_find_ranks(const struct value *zset, const struct zset_range *range,
                               bool is_reverse, uint64_t *from)
{
    ASSERT(zset->count > 0);
    uint64_t begin, end;
    *from = 0;
    if (range->kind == ZSET_BY_RANK)
        return collection_resolve_range(zset->count, range->start, range->stop, from);
    if (range->kind == ZSET_BY_LEX && zset_is_packed(zset))
        return count_lex_range_in_packed_set(zset, range, is_reverse, from);
    if (range->kind == ZSET_BY_LEX)
        find_ranks_by_lex(zset, range, &begin, &end);
    else
        find_ranks_by_score(zset, range, &begin, &end);
    if (end <= begin)
        end = begin;
    *from = is_reverse ? zset->count - end : begin;
    return end - begin;
}

uint64_t zset_range_apply_limit(uint64_t count, int64_t offset, int64_t limit, uint64_t *from)
{
    if (offset < 0 || (uint64_t)offset >= count)
        return 0;
    *from += (uint64_t)offset;
    count -= (uint64_t)offset;
    return limit >= 0 && (uint64_t)limit < count ? (uint64_t)limit : count;
}

/* ---- loading pages in advance ---- */

void zset_load_removal(struct call *c, struct bytes key, uint64_t from, uint64_t count)
{
    const struct value *zset = collection_find_paged(c, key, TYPE_ZSET);
    if (zset == NULL || count == zset->count) /* the key is then usually deleted as a whole */
        return;
    zset_expect_removal(zset, from, count < COLLECTION_LOAD_MAX ? count : COLLECTION_LOAD_MAX);
    collection_await_pages(zset);
}

void zset_load_puts(struct call *c, int first, int step, const double *scores)
{
    const struct value *zset = collection_find_paged(c, c->argv[1], TYPE_ZSET);
    if (zset == NULL)
        return;
    for (int i = 0; first + i * step < c->argc && i < COLLECTION_LOAD_MAX; i++)
        zset_expect_put(zset, c->argv[first + i * step], scores[i]);
    collection_await_pages(zset);
}

/* ---- replies ---- */

void zset_reply_begin(struct call *c, uint64_t count, bool with_scores)
{
    if (with_scores)
        reply_pairs(&c->reply, count);
    else
        reply_array(&c->reply, count);
}

void zset_reply_item(struct call *c, const struct zset_item *item, bool with_scores)
{
    if (with_scores)
        reply_begin_pair(&c->reply);
    reply_bulk(&c->reply, item->member);
    if (with_scores)
        reply_double(&c->reply, item->score);
}

/* ---- ZRANGE ---- */

/* Describes the syntax of ZRANGE or one of its variants: what the name of the command determines,
 * and which options the command accepts. */
struct form {
    enum zset_range_kind kind;
    bool takes_kind; /* accepts the options BYSCORE, BYLEX and REV */
    bool is_reverse;
    bool is_store;
};

struct zrange {
    struct zset_range range;
    enum zset_range_kind kind;
    bool is_reverse, with_scores, has_limit, has_kind, has_rev;
    int64_t offset, limit;
};

/* Parses the option at argument *at, and moves *at to the next argument. */
static bool parse_option(struct call *c, const struct form *form, int *at, struct zrange *zrange)
{
    if (!form->is_store && call_is_word(c, *at, "withscores")) {
        zrange->with_scores = true;
    } else if (call_is_word(c, *at, "limit") && *at + 2 < c->argc) {
        zrange->has_limit = true;
        if (!call_parse_int(c, *at + 1, &zrange->offset) ||
            !call_parse_int(c, *at + 2, &zrange->limit))
            return false;
        *at += 2;
    } else if (form->takes_kind && !zrange->has_rev && call_is_word(c, *at, "rev")) {
        zrange->is_reverse = zrange->has_rev = true;
    } else if (form->takes_kind && !zrange->has_kind && call_is_word(c, *at, "bylex")) {
        zrange->kind = ZSET_BY_LEX;
        zrange->has_kind = true;
    } else if (form->takes_kind && !zrange->has_kind && call_is_word(c, *at, "byscore")) {
        zrange->kind = ZSET_BY_SCORE;
        zrange->has_kind = true;
    } else {
        call_error_syntax(c);
        return false;
    }
    *at += 1;
    return true;
}

static bool parse_zrange(struct call *c, const struct form *form, struct zrange *zrange)
{
    int first = form->is_store ? 3 : 2;
    *zrange = (struct zrange){.kind = form->kind, .is_reverse = form->is_reverse, .limit = -1};
    for (int at = first + 2; at < c->argc;) {
        if (!parse_option(c, form, &at, zrange))
            return false;
    }
    /* As in Redis, the option LIMIT is ignored for ranks if its count is -1; any other count is an
     * error. */
    zrange->has_limit = zrange->has_limit && zrange->kind != ZSET_BY_RANK;
    if (zrange->limit != -1 && zrange->kind == ZSET_BY_RANK) {
        call_error(c, "ERR syntax error, LIMIT is only supported in combination with either "
                      "BYSCORE or BYLEX");
        return false;
    }
    if (zrange->with_scores && zrange->kind == ZSET_BY_LEX) {
        call_error(c, "ERR syntax error, WITHSCORES not supported in combination with BYLEX");
        return false;
    }
    bool is_swapped = zrange->is_reverse && zrange->kind != ZSET_BY_RANK;
    return zset_range_parse(c, zrange->kind, is_swapped ? first + 1 : first,
                            is_swapped ? first : first + 1, &zrange->range);
}

/* Begins an iteration over the members that the command requests. The field `left` of the result is
 * their number. */
static struct zset_walk begin_requested_walk(const struct value *zset, const struct zrange *zrange)
{
    uint64_t from = 0;
    uint64_t count = zset_range_find_ranks(zset, &zrange->range, zrange->is_reverse, &from);
    if (zrange->has_limit)
        count = zset_range_apply_limit(count, zrange->offset, zrange->limit, &from);
    return zset_walk_begin(zset, count == 0 ? 0 : from, count, zrange->is_reverse);
}

static void reply_range(struct call *c, struct form form)
{
    struct zrange zrange;
    const struct value *zset;
    struct zset_item item;
    if (!parse_zrange(c, &form, &zrange) || !call_find_value(c, c->argv[1], TYPE_ZSET, &zset))
        return;
    if (zset == NULL) {
        reply_array(&c->reply, 0);
        return;
    }
    struct zset_walk walk = begin_requested_walk(zset, &zrange);
    if (!call_expect_reads(c, walk.left))
        return;
    zset_reply_begin(c, walk.left, zrange.with_scores);
    while (zset_next(&walk, &item))
        zset_reply_item(c, &item, zrange.with_scores);
}

void zset_zrange(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_RANK, .takes_kind = true});
}

void zset_zrevrange(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_RANK, .is_reverse = true});
}

void zset_zrangebyscore(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_SCORE});
}

void zset_zrevrangebyscore(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_SCORE, .is_reverse = true});
}

void zset_zrangebylex(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_LEX});
}

void zset_zrevrangebylex(struct call *c)
{
    reply_range(c, (struct form){.kind = ZSET_BY_LEX, .is_reverse = true});
}

void zset_zrangestore(struct call *c)
{
    struct form form = {.kind = ZSET_BY_RANK, .takes_kind = true, .is_store = true};
    struct zrange zrange;
    const struct value *zset;
    struct zset_item item;
    if (!parse_zrange(c, &form, &zrange) || !call_find_value(c, c->argv[2], TYPE_ZSET, &zset))
        return;
    struct zset_walk walk = {0};
    if (zset != NULL)
        walk = begin_requested_walk(zset, &zrange);
    if (!call_expect_work(c, walk.left))
        return;
    struct edit result = edit_begin_detached(TYPE_ZSET, c->types);
    while (call_check_result(c, result.value) && zset_next(&walk, &item))
        (void)zset_put(&result, item.member, item.score);
    collection_store_result(c, c->argv[1], result.value, 'z', "zrangestore");
}

/* ---- counting and removing ---- */

static void reply_count(struct call *c, enum zset_range_kind kind)
{
    struct zset_range range;
    const struct value *zset;
    uint64_t from;
    if (zset_range_parse(c, kind, 2, 3, &range) && call_find_value(c, c->argv[1], TYPE_ZSET, &zset))
        reply_int(&c->reply,
                  zset == NULL ? 0 : (int64_t)zset_range_find_ranks(zset, &range, false, &from));
}

void zset_zcount(struct call *c)
{
    reply_count(c, ZSET_BY_SCORE);
}

void zset_zlexcount(struct call *c)
{
    reply_count(c, ZSET_BY_LEX);
}

void zset_remove_and_end_edit(struct call *c, struct bytes key, struct edit *edit, uint64_t from,
                              uint64_t count)
{
    if (collection_delete_if_emptied(c, key, edit, count))
        return;
    if (count > 0)
        zset_remove_ranks(edit, from, count);
    call_edit_end(c, key, edit, count > 0);
}

/* Returns the number of members that the range contains, without a change. Also loads their pages
 * if the value is paged. */
static uint64_t count_members_to_remove(struct call *c, const struct zset_range *range)
{
    const struct object *object = call_find_again(c, c->argv[1]);
    const struct value *zset =
        object == NULL || object->type != TYPE_ZSET ? NULL : object_tail_pointer(object);
    uint64_t from;
    if (zset == NULL || (zset->count < c->env->long_work_min && !value_is_paged(zset)))
        return zset == NULL ? 0 : zset->count;
    uint64_t count = zset_range_find_ranks(zset, range, false, &from);
    zset_load_removal(c, c->argv[1], from, count);
    return count;
}

static void remove_range(struct call *c, enum zset_range_kind kind, const char *event)
{
    struct zset_range range;
    struct edit edit;
    uint64_t from = 0, count = 0;
    if (!zset_range_parse(c, kind, 2, 3, &range) ||
        !call_expect_work(c, count_members_to_remove(c, &range)) ||
        !call_edit_begin(c, c->argv[1], TYPE_ZSET, &edit))
        return;
    if (edit.value->count > 0)
        count = zset_range_find_ranks(edit.value, &range, false, &from);
    if (count > 0)
        call_notify(c, 'z', event, c->argv[1]);
    zset_remove_and_end_edit(c, c->argv[1], &edit, from, count);
    reply_int(&c->reply, (int64_t)count);
}

void zset_zremrangebyrank(struct call *c)
{
    remove_range(c, ZSET_BY_RANK, "zremrangebyrank");
}

void zset_zremrangebyscore(struct call *c)
{
    remove_range(c, ZSET_BY_SCORE, "zremrangebyscore");
}

void zset_zremrangebylex(struct call *c)
{
    remove_range(c, ZSET_BY_LEX, "zremrangebylex");
}
