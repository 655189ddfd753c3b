/* SINTER, SUNION, SDIFF, and the variants that store or count the result. */
#include "base/util/mem.h"
#include "commands/core/collection.h"
#include "commands/set/set_commands.h"
#include "data/registry/types.h"
#include "data/set/set.h"
#include "data/string/hyperloglog.h"

enum algebra { INTERSECTION, UNION, DIFFERENCE };

/* The sets of `count` keys. For a key that does not exist, the pointer is NULL. */
struct inputs {
    const struct value **sets;
    int count;
    bool has_missing;
};

/* Looks up all keys. If one has the wrong type, replies an error and returns false. The search
 * continues after a missing key, because a later key may have the wrong type. */
static bool find_input_sets(struct call *c, int first, int count, struct inputs *inputs)
{
    *inputs = (struct inputs){.count = count};
    inputs->sets = mem_alloc((size_t)count * sizeof(struct value *));
    for (int i = 0; i < count; i++) {
        if (!call_find_value(c, c->argv[first + i], TYPE_SET, &inputs->sets[i])) {
            mem_free(inputs->sets);
            return false;
        }
        inputs->has_missing |= inputs->sets[i] == NULL;
    }
    return true;
}

static bool contains(const struct value *set, struct bytes member)
{
    bool is_member = set_has(set, member);
    collection_release_name(set, member);
    return is_member;
}

static bool is_in_all_sets(const struct inputs *inputs, struct bytes member)
{
    for (int i = 0; i < inputs->count; i++) {
        if (!contains(inputs->sets[i], member))
            return false;
    }
    return true;
}

static bool is_in_later_set(const struct inputs *inputs, struct bytes member)
{
    for (int i = 1; i < inputs->count; i++) {
        if (inputs->sets[i] != NULL && contains(inputs->sets[i], member))
            return true;
    }
    return false;
}

static const struct value *smallest_set(const struct inputs *inputs)
{
    const struct value *least = inputs->sets[0];
    for (int i = 1; i < inputs->count; i++) {
        if (inputs->sets[i]->count < least->count)
            least = inputs->sets[i];
    }
    return least;
}

/* Loads the pages in which the members of one of the sets will be searched. */
static void load_searched_pages(const struct inputs *inputs, const struct value *members)
{
    for (int i = 0; i < inputs->count; i++)
        collection_load_members(inputs->sets[i], members);
}

/* Returns false if the result has become too large, which aborts the call. */
static bool add_to_result(struct call *c, struct edit *result, struct bytes member)
{
    (void)set_add(result, member);
    return call_check_result(c, result->value);
}

static void compute_intersection(struct call *c, const struct inputs *inputs, struct edit *result)
{
    struct set_item item;
    if (inputs->has_missing)
        return;
    const struct value *least = smallest_set(inputs);
    load_searched_pages(inputs, least);
    for (struct set_walk walk = set_walk_begin(least); set_next(&walk, &item);) {
        if (is_in_all_sets(inputs, item.member) && !add_to_result(c, result, item.member))
            return;
    }
}

static void compute_union(struct call *c, const struct inputs *inputs, struct edit *result)
{
    struct set_item item;
    for (int i = 0; i < inputs->count; i++) {
        for (struct set_walk walk = set_walk_begin(inputs->sets[i]); set_next(&walk, &item);) {
            if (!add_to_result(c, result, item.member))
                return;
        }
    }
}

static void compute_difference(struct call *c, const struct inputs *inputs, struct edit *result)
{
    struct set_item item;
    load_searched_pages(inputs, inputs->sets[0]);
    for (struct set_walk walk = set_walk_begin(inputs->sets[0]); set_next(&walk, &item);) {
        if (!is_in_later_set(inputs, item.member) && !add_to_result(c, result, item.member))
            return;
    }
}

/* Returns about how many look-ups and additions of members the algebra needs. */
static uint64_t estimate_work(const struct inputs *inputs, enum algebra algebra)
{
    uint64_t sum = 0;
    if (algebra == INTERSECTION)
        return inputs->has_missing ? 0 : smallest_set(inputs)->count * (uint64_t)inputs->count;
    if (algebra == DIFFERENCE)
        return inputs->sets[0] == NULL ? 0 : inputs->sets[0]->count * (uint64_t)inputs->count;
    for (int i = 0; i < inputs->count; i++)
        sum += inputs->sets[i] == NULL ? 0 : inputs->sets[i]->count;
    return sum;
}

/* Computes the intersection, union or difference of the keys from argument `first` on. Returns a
 * new set, which belongs to no key. Returns NULL if a key has the wrong type, after an error reply,
 * or if the command must return at once (call_expect_work). */
static struct value *compute_set(struct call *c, enum algebra algebra, int first)
{
    static void (*const DO[])(struct call *, const struct inputs *, struct edit *) = {
        compute_intersection, compute_union, compute_difference};
    struct inputs inputs;
    if (!find_input_sets(c, first, c->argc - first, &inputs))
        return NULL;
    if (!call_expect_work(c, estimate_work(&inputs, algebra))) {
        mem_free(inputs.sets);
        return NULL;
    }
    struct edit result = edit_begin_detached(TYPE_SET, c->types);
    DO[algebra](c, &inputs, &result);
    mem_free(inputs.sets);
    return result.value;
}

static void reply_result(struct call *c, enum algebra algebra)
{
    struct value *set = compute_set(c, algebra, 1);
    struct set_item item;
    if (set == NULL)
        return;
    reply_set(&c->reply, set->count);
    for (struct set_walk walk = set_walk_begin(set); set_next(&walk, &item);)
        reply_bulk(&c->reply, item.member);
    value_free(set);
}

static void store_result(struct call *c, enum algebra algebra, const char *event)
{
    struct value *set = compute_set(c, algebra, 2);
    if (set != NULL)
        collection_store_result(c, c->argv[1], set, 's', event);
}

void set_sinter(struct call *c)
{
    reply_result(c, INTERSECTION);
}

void set_sunion(struct call *c)
{
    reply_result(c, UNION);
}

void set_sdiff(struct call *c)
{
    reply_result(c, DIFFERENCE);
}

void set_sinterstore(struct call *c)
{
    store_result(c, INTERSECTION, "sinterstore");
}

void set_sunionstore(struct call *c)
{
    store_result(c, UNION, "sunionstore");
}

void set_sdiffstore(struct call *c)
{
    store_result(c, DIFFERENCE, "sdiffstore");
}

/* ---- counting: SINTERCARD, and since Redis 8.10 SUNIONCARD and SDIFFCARD ---- */

struct counting {
    int64_t key_count, limit; /* limit 0: none */
    bool is_approximate;
};

static bool parse_counting(struct call *c, bool takes_approx, struct counting *counting)
{
    *counting = (struct counting){0};
    if (!call_parse_int_range(c, 1, 1, INT64_MAX, &counting->key_count,
                              "ERR numkeys should be greater than 0"))
        return false;
    if (counting->key_count > c->argc - 2) {
        call_error(c, "ERR Number of keys can't be greater than number of args");
        return false;
    }
    for (int at = 2 + (int)counting->key_count; at < c->argc; at++) {
        if (takes_approx && call_is_word(c, at, "approx")) {
            counting->is_approximate = true;
        } else if (call_is_word(c, at, "limit") && at + 1 < c->argc) {
            if (!call_parse_int_range(c, ++at, 0, INT64_MAX, &counting->limit,
                                      "ERR LIMIT can't be negative"))
                return false;
        } else {
            call_error_syntax(c);
            return false;
        }
    }
    return true;
}

static int64_t count_intersection(const struct inputs *inputs, int64_t limit)
{
    int64_t count = 0;
    struct set_item item;
    const struct value *least = inputs->has_missing ? NULL : smallest_set(inputs);
    load_searched_pages(inputs, least);
    for (struct set_walk walk = set_search_begin(least); set_next(&walk, &item);) {
        count += is_in_all_sets(inputs, item.member);
        if (limit != 0 && count == limit)
            break;
    }
    return count;
}

static int64_t count_difference(const struct inputs *inputs, int64_t limit)
{
    int64_t count = 0;
    struct set_item item;
    const struct value *first = inputs->sets[0];
    load_searched_pages(inputs, first);
    for (struct set_walk walk = set_search_begin(first); set_next(&walk, &item);) {
        count += !is_in_later_set(inputs, item.member);
        if (limit != 0 && count == limit)
            break;
    }
    return count;
}

/* Adds the members to `result` until it has `limit` members. */
static int64_t count_union(struct call *c, const struct inputs *inputs, int64_t limit)
{
    struct edit result = edit_begin_detached(TYPE_SET, c->types);
    struct set_item item;
    bool is_complete = false;
    for (int i = 0; i < inputs->count && !is_complete; i++) {
        const struct value *set = inputs->sets[i];
        for (struct set_walk walk = set_walk_begin(set); !is_complete && set_next(&walk, &item);) {
            is_complete = !add_to_result(c, &result, item.member) ||
                          (limit != 0 && result.value->count == (uint64_t)limit);
        }
    }
    int64_t count = (int64_t)result.value->count;
    value_free(result.value);
    return count;
}

/* Estimates the size of the union with a HyperLogLog, which needs no memory for the members. */
static int64_t estimate_union(const struct inputs *inputs, int64_t limit)
{
    uint8_t registers[HLL_REGISTERS] = {0};
    struct set_item item;
    for (int i = 0; i < inputs->count; i++) {
        const struct value *set = inputs->sets[i];
        for (struct set_walk walk = set_search_begin(set); set_next(&walk, &item);) {
            struct hll_place place = hll_register_of_element(item.member);
            if (registers[place.index] < place.rank)
                registers[place.index] = place.rank;
        }
    }
    int64_t count = (int64_t)hll_estimate(registers);
    return limit != 0 && count > limit ? limit : count;
}

static void reply_count(struct call *c, enum algebra algebra)
{
    struct counting counting;
    struct inputs inputs;
    if (!parse_counting(c, algebra == UNION, &counting) ||
        !find_input_sets(c, 2, (int)counting.key_count, &inputs))
        return;
    if (!call_expect_work(c, estimate_work(&inputs, algebra))) {
        mem_free(inputs.sets);
        return;
    }
    int64_t count = algebra == INTERSECTION   ? count_intersection(&inputs, counting.limit)
                    : algebra == DIFFERENCE   ? count_difference(&inputs, counting.limit)
                    : counting.is_approximate ? estimate_union(&inputs, counting.limit)
                                              : count_union(c, &inputs, counting.limit);
    mem_free(inputs.sets);
    reply_int(&c->reply, count);
}

void set_sintercard(struct call *c)
{
    reply_count(c, INTERSECTION);
}

void set_sunioncard(struct call *c)
{
    reply_count(c, UNION);
}

void set_sdiffcard(struct call *c)
{
    reply_count(c, DIFFERENCE);
}
