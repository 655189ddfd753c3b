/* ZUNION, ZINTER, ZDIFF, their STORE forms, and ZINTERCARD. Sources may also be sets, whose members
 * have the score 1. */
#include <math.h>
#include <stdlib.h>

#include "base/util/mem.h"
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/zset/zset_commands.h"
#include "commands/zset/zset_range.h"
#include "data/registry/types.h"
#include "data/set/set.h"

enum algebra { UNION, INTERSECTION, DIFFERENCE };
enum aggregate { SUM, LEAST, GREATEST, COUNT };

struct source {
    const struct value *value; /* a set or a sorted set; NULL if there is no such key */
    double weight;
    int at; /* position among the key arguments */
};

struct algebra_call {
    enum algebra algebra;
    struct source *sources;
    int count;
    enum aggregate aggregate;
    bool with_scores;
    int64_t limit;
};

/* ---- sources ---- */

static uint64_t source_size(const struct source *source)
{
    return source->value == NULL ? 0 : source->value->count;
}

static bool find_source_score(const struct source *source, struct bytes member, double *score)
{
    if (source->value == NULL)
        return false;
    *score = 1;
    bool exists = source->value->type == TYPE_ZSET ? zset_score(source->value, member, score)
                                                   : set_has(source->value, member);
    collection_release_name(source->value, member);
    return exists;
}

struct source_walk {
    const struct source *source;
    struct zset_walk walk;
    struct set_walk set_walk;
    struct zset_item item;
    struct set_item set_item;
};

/* is_search: the caller keeps no member, not even as a copy. */
static void begin_source_walk(struct source_walk *walk, const struct source *source, bool is_search)
{
    const struct value *value = source->value;
    *walk = (struct source_walk){.source = source};
    if (value != NULL && value->type == TYPE_ZSET)
        walk->walk =
            is_search ? zset_search_begin(value) : zset_walk_begin(value, 0, value->count, false);
    else
        walk->set_walk = is_search ? set_search_begin(value) : set_walk_begin(value);
}

/* Begins an iteration over the first source, whose members will be searched in the others. */
static void begin_first_source(struct source_walk *walk, const struct algebra_call *call,
                               bool is_search)
{
    for (int i = 1; i < call->count; i++)
        collection_load_members(call->sources[i].value, call->sources[0].value);
    begin_source_walk(walk, &call->sources[0], is_search);
}

static bool next_source_member(struct source_walk *walk, struct bytes *member, double *score)
{
    if (walk->source->value == NULL)
        return false;
    if (walk->source->value->type == TYPE_ZSET) {
        if (!zset_next(&walk->walk, &walk->item))
            return false;
        *member = walk->item.member;
        *score = walk->item.score;
        return true;
    }
    if (!set_next(&walk->set_walk, &walk->set_item))
        return false;
    *member = walk->set_item.member;
    *score = 1;
    return true;
}

/* ---- scores ---- */

/* Returns the score multiplied by the weight of its source. AGGREGATE COUNT of Redis 8.8 ignores
 * the scores, and adds up the weights. */
static double weigh_score(const struct algebra_call *call, const struct source *source,
                          double score)
{
    return call->aggregate == COUNT ? source->weight : source->weight * score;
}

static double apply_weight(const struct algebra_call *call, const struct source *source,
                           double score)
{
    double product = weigh_score(call, source, score);
    return isnan(product) ? 0 : product; /* 0 times infinity is NaN, and becomes 0 */
}

/* Combines two scores of a member. If b is NaN, LEAST and GREATEST return a. */
static double combine_scores(enum aggregate aggregate, double a, double b)
{
    switch (aggregate) {
    case SUM:
    case COUNT:
        return isnan(a + b) ? 0 : a + b; /* infinity minus infinity is NaN, and becomes 0 */
    case LEAST:
        return b < a ? b : a;
    case GREATEST:
        return b > a ? b : a;
    }
    UNREACHABLE();
}

/* ---- the algebra ---- */

static void compute_union(struct call *c, const struct algebra_call *call, struct edit *result)
{
    for (int i = 0; i < call->count; i++) {
        struct source_walk walk;
        struct bytes member;
        double score, old;
        begin_source_walk(&walk, &call->sources[i], false);
        while (call_check_result(c, result->value) && next_source_member(&walk, &member, &score)) {
            score = apply_weight(call, &call->sources[i], score);
            if (zset_score(result->value, member, &old))
                score = combine_scores(call->aggregate, old, score);
            (void)zset_put(result, member, score);
        }
    }
}

static int compare_sources(const void *a, const void *b)
{
    const struct source *first = a, *second = b;
    uint64_t first_size = source_size(first), second_size = source_size(second);
    if (first_size != second_size)
        return first_size < second_size ? -1 : 1;
    return first->at - second->at;
}

/* Sorts the sources by size, the smallest first, as Redis does. The order affects the last digits
 * of a sum of scores. */
static void sort_sources(struct algebra_call *call)
{
    qsort(call->sources, (size_t)call->count, sizeof(*call->sources), compare_sources);
}

/* Combines the scores that a member has in all sources. Returns false if a source does not contain
 * the member. 0 times infinity is 0 in the first source and NaN in the others, as in Redis. */
static bool combine_source_scores(const struct algebra_call *call, struct bytes member, double *sum)
{
    for (int i = 0; i < call->count; i++) {
        double score;
        if (!find_source_score(&call->sources[i], member, &score))
            return false;
        *sum = i == 0 ? apply_weight(call, &call->sources[i], score)
                      : combine_scores(call->aggregate, *sum,
                                       weigh_score(call, &call->sources[i], score));
    }
    return true;
}

static void compute_intersection(struct call *c, const struct algebra_call *call,
                                 struct edit *result)
{
    struct source_walk walk;
    struct bytes member;
    double score, sum = 0;
    begin_first_source(&walk, call, false);
    while (call_check_result(c, result->value) && next_source_member(&walk, &member, &score)) {
        if (combine_source_scores(call, member, &sum))
            (void)zset_put(result, member, sum);
    }
}

static void compute_difference(struct call *c, const struct algebra_call *call, struct edit *result)
{
    struct source_walk walk;
    struct bytes member;
    double score, ignored;
    begin_first_source(&walk, call, false);
    while (call_check_result(c, result->value) && next_source_member(&walk, &member, &score)) {
        bool is_in_other = false;
        for (int i = 1; i < call->count && !is_in_other; i++)
            is_in_other = find_source_score(&call->sources[i], member, &ignored);
        if (!is_in_other)
            (void)zset_put(result, member, score);
    }
}

static struct value *compute_result(struct call *c, const struct algebra_call *call,
                                    const struct type_env *env)
{
    struct edit result = edit_begin_detached(TYPE_ZSET, env);
    switch (call->algebra) {
    case UNION:
        compute_union(c, call, &result);
        break;
    case INTERSECTION:
        compute_intersection(c, call, &result);
        break;
    case DIFFERENCE:
        compute_difference(c, call, &result);
        break;
    }
    return result.value;
}

/* ---- arguments ---- */

static bool find_sources(struct call *c, int first, struct algebra_call *call)
{
    for (int i = 0; i < call->count; i++) {
        const struct object *object = call_find(c, c->argv[first + i]);
        if (object != NULL && object->type != TYPE_ZSET && object->type != TYPE_SET) {
            call_error_wrong_type(c);
            return false;
        }
        call->sources[i] = (struct source){
            .value = object == NULL ? NULL : object_tail_pointer(object),
            .weight = 1,
            .at = i,
        };
    }
    return true;
}

static bool parse_weights(struct call *c, int at, struct algebra_call *call)
{
    for (int i = 0; i < call->count; i++) {
        if (!number_parse_double(c->argv[at + i], &call->sources[i].weight)) {
            call_error(c, "ERR weight value is not a float");
            return false;
        }
    }
    return true;
}

static bool parse_aggregate(struct call *c, int at, struct algebra_call *call)
{
    static const char *const WORDS[] = {"sum", "min", "max", "count"};
    for (size_t i = 0; i < COUNT_OF(WORDS); i++) {
        if (call_is_word(c, at, WORDS[i])) {
            call->aggregate = (enum aggregate)i;
            return true;
        }
    }
    call_error_syntax(c);
    return false;
}

struct options {
    bool takes_weights, takes_scores, takes_limit;
};

static bool parse_options(struct call *c, int at, struct options takes, struct algebra_call *call)
{
    while (at < c->argc) {
        if (takes.takes_weights && c->argc - at >= call->count + 1 &&
            call_is_word(c, at, "weights")) {
            if (!parse_weights(c, at + 1, call))
                return false;
            at += 1 + call->count;
        } else if (takes.takes_weights && at + 1 < c->argc && call_is_word(c, at, "aggregate")) {
            if (!parse_aggregate(c, at + 1, call))
                return false;
            at += 2;
        } else if (takes.takes_scores && call_is_word(c, at, "withscores")) {
            call->with_scores = true;
            at++;
        } else if (takes.takes_limit && at + 1 < c->argc && call_is_word(c, at, "limit")) {
            if (!call_parse_int_range(c, at + 1, 0, INT64_MAX, &call->limit,
                                      "ERR LIMIT can't be negative"))
                return false;
            at += 2;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

/* Returns about how many look-ups and additions of members the algebra needs. */
static uint64_t estimate_work(const struct algebra_call *call)
{
    uint64_t sum = 0;
    if (call->algebra != UNION) /* The intersection iterates over the smallest source. */
        return source_size(&call->sources[0]) * (uint64_t)call->count;
    for (int i = 0; i < call->count; i++)
        sum += source_size(&call->sources[i]);
    return sum;
}

/* Parses the arguments from numkeys on. Looks up the keys before it parses the options, so that
 * errors have the same priority as in Redis. Returns false if an argument is invalid, after an
 * error reply, or if the command must return at once (call_expect_work). Otherwise the caller must
 * free call->sources. */
static bool parse_algebra_call(struct call *c, int numkeys_at, struct options takes,
                               struct algebra_call *call)
{
    int64_t count;
    if (!call_parse_int(c, numkeys_at, &count))
        return false;
    if (count < 1) {
        call_error(c, "ERR at least 1 input key is needed for '%s' command", c->command->name);
        return false;
    }
    if (count > c->argc - numkeys_at - 1) {
        call_error_syntax(c);
        return false;
    }
    call->count = (int)count;
    call->sources = mem_alloc((size_t)count * sizeof(*call->sources));
    if (find_sources(c, numkeys_at + 1, call) &&
        parse_options(c, numkeys_at + 1 + call->count, takes, call)) {
        if (call->algebra != DIFFERENCE)
            sort_sources(call);
        if (call_expect_work(c, estimate_work(call)))
            return true;
    }
    mem_free(call->sources);
    return false;
}

/* ---- commands ---- */

static void reply_result(struct call *c, enum algebra algebra)
{
    struct algebra_call call = {.algebra = algebra};
    struct options takes = {.takes_weights = algebra != DIFFERENCE, .takes_scores = true};
    struct zset_item item;
    if (!parse_algebra_call(c, 1, takes, &call))
        return;
    struct type_env env = *c->types;
    env.zset_max_listpack_entries = 0; /* not packed, because a packed score cannot be -0 */
    struct value *result = compute_result(c, &call, &env);
    mem_free(call.sources);
    struct zset_walk walk = zset_walk_begin(result, 0, result->count, false);
    zset_reply_begin(c, result->count, call.with_scores);
    while (zset_next(&walk, &item))
        zset_reply_item(c, &item, call.with_scores);
    value_free(result);
}

static void store_result(struct call *c, enum algebra algebra, const char *event)
{
    struct algebra_call call = {.algebra = algebra};
    struct options takes = {.takes_weights = algebra != DIFFERENCE};
    if (!parse_algebra_call(c, 2, takes, &call))
        return;
    struct value *result = compute_result(c, &call, c->types);
    mem_free(call.sources);
    collection_store_result(c, c->argv[1], result, 'z', event);
}

void zset_zunion(struct call *c)
{
    reply_result(c, UNION);
}

void zset_zinter(struct call *c)
{
    reply_result(c, INTERSECTION);
}

void zset_zdiff(struct call *c)
{
    reply_result(c, DIFFERENCE);
}

void zset_zunionstore(struct call *c)
{
    store_result(c, UNION, "zunionstore");
}

void zset_zinterstore(struct call *c)
{
    store_result(c, INTERSECTION, "zinterstore");
}

void zset_zdiffstore(struct call *c)
{
    store_result(c, DIFFERENCE, "zdiffstore");
}

void zset_zintercard(struct call *c)
{
    struct algebra_call call = {.algebra = INTERSECTION};
    struct options takes = {.takes_limit = true};
    struct source_walk walk;
    struct bytes member;
    double score, sum;
    int64_t count = 0;
    if (!parse_algebra_call(c, 1, takes, &call))
        return;
    begin_first_source(&walk, &call, true);
    while ((call.limit == 0 || count < call.limit) && next_source_member(&walk, &member, &score))
        count += combine_source_scores(&call, member, &sum);
    mem_free(call.sources);
    reply_int(&c->reply, count);
}
