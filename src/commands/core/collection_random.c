/* HRANDFIELD, SRANDMEMBER and ZRANDMEMBER. With a positive count, the members of the reply are
 * distinct. With a negative count, they are selected independently, and members can occur several
 * times. See collection.h. */
#include "base/util/hash.h"
#include "base/util/mem.h"
#include "base/util/prng.h"
#include "commands/core/collection.h"

/* Returns true if a client wants only a few of many members. It is then faster to select random
 * members, and to discard repeated ones, than to iterate over all members. */
static bool is_sampling_faster(const struct collection_type *type, const struct value *value,
                               uint64_t wanted)
{
    return wanted < value->count / 4 &&
           (value_is_paged(value) || (value->count > 1024 && !type->is_packed(value)));
}

/* A set with the hashes of the members that are in the reply already. If two members have the same
 * hash, the second one is only replaced by another random member. */
struct seen {
    uint64_t *slots; /* 0: empty */
    uint64_t seed;
    size_t mask;
};

static void seen_init(struct seen *seen, size_t count_max, uint64_t seed)
{
    size_t capacity = 16;
    while (capacity < 2 * count_max)
        capacity *= 2;
    seen->slots = mem_zero(capacity * sizeof(*seen->slots));
    seen->seed = seed;
    seen->mask = capacity - 1;
}

/* Adds a member to the set. Returns false if the set already contains it. */
static bool seen_add(struct seen *seen, struct bytes name)
{
    uint64_t sought = hash_bytes(name, seen->seed) | UINT64_C(1) << 63;
    size_t at = (size_t)sought & seen->mask;
    for (; seen->slots[at] != 0; at = (at + 1) & seen->mask) {
        if (seen->slots[at] == sought)
            return false;
    }
    seen->slots[at] = sought;
    return true;
}

static void begin_members_reply(struct call *c, uint64_t count, bool with_option)
{
    if (with_option)
        reply_pairs(&c->reply, count);
    else
        reply_array(&c->reply, count);
}

/* Replies a member. If with_option is true, also replies its value or score; in RESP3, the two are
 * an array. */
static void reply_member(struct call *c, const struct collection_type *type,
                         const struct collection_member *member, bool with_option)
{
    if (with_option)
        reply_begin_pair(&c->reply);
    reply_bulk(&c->reply, member->name);
    if (with_option)
        type->reply_option(c, member);
}

/* Replies `count` random members. Each one is selected independently, so members can occur several
 * times. The size of this reply does not depend on the data, so it needs a limit of its own: a
 * client may ask for 2^63 members. */
static void reply_with_repetitions(struct call *c, const struct collection_type *type,
                                   const struct value *value, uint64_t count, bool with_option)
{
    ASSERT(value->count > 0);
    struct prng prng = prng_init(c->random);
    struct collection_member member;
    struct buf *out = c->reply.out;
    size_t begin = out->size;
    collection_load_samples(value, prng, count, COLLECTION_READ);
    begin_members_reply(c, count, with_option);
    for (; count > 0 && !reply_is_truncated(&c->reply); count--) {
        if (out->size - begin > c->env->limits.string_size_max ||
            out->size - begin > STRING_SIZE_MAX) {
            out->size = begin;
            call_error(c, "ERR the reply exceeds the maximum allowed size (proto-max-bulk-len)");
            return;
        }
        if (!type->sample(value, prng_next(&prng), &member))
            return;
        reply_member(c, type, &member, with_option);
    }
}

/* Replies `count` distinct members. Selects random members and discards those that are in the reply
 * already. */
static void reply_distinct_by_sampling(struct call *c, const struct collection_type *type,
                                       const struct value *value, uint64_t count, bool with_option)
{
    struct prng prng = prng_init(c->random);
    struct seen seen;
    struct collection_member member;
    collection_load_samples(value, prng, count, COLLECTION_READ);
    seen_init(&seen, count, c->random ^ c->types->hash_seed);
    while (count > 0 && type->sample(value, prng_next(&prng), &member)) {
        if (!seen_add(&seen, member.name))
            continue;
        reply_member(c, type, &member, with_option);
        count--;
    }
    mem_free(seen.slots);
}

/* Replies `wanted` distinct members in one iteration over all members. Each member is selected with
 * the probability (members still wanted) / (members not visited yet). So all selections are equally
 * likely. */
static void reply_distinct_by_iterating(struct call *c, const struct collection_type *type,
                                        const struct value *value, uint64_t wanted,
                                        bool with_option)
{
    struct prng prng = prng_init(c->random);
    union collection_walk walk = type->begin(value);
    struct collection_member member;
    for (uint64_t left = value->count; type->next(&walk, &member); left--) {
        ASSERT(left >= wanted && left > 0);
        if (prng_below(&prng, left) >= wanted)
            continue;
        reply_member(c, type, &member, with_option);
        wanted--;
    }
}

static void reply_distinct(struct call *c, const struct collection_type *type,
                           const struct value *value, uint64_t count, bool with_option)
{
    if (count > value->count)
        count = value->count;
    begin_members_reply(c, count, with_option);
    if (is_sampling_faster(type, value, count))
        reply_distinct_by_sampling(c, type, value, count, with_option);
    else
        reply_distinct_by_iterating(c, type, value, count, with_option);
}

/* Parses the argument count. With WITHVALUES or WITHSCORES (is_doubled), the reply has twice as
 * many elements, so the limit of count is lower. If the count is invalid, replies an error and
 * returns false. */
static bool parse_count(struct call *c, bool is_doubled, int64_t *count)
{
    if (!call_parse_int_range(c, 2, INT64_MIN, INT64_MAX, count, NULL))
        return false;
    if (*count == INT64_MIN) {
        call_error(c, "ERR value is out of range, value must between -9223372036854775807 and "
                      "9223372036854775807");
        return false;
    }
    int64_t limit = INT64_MAX / 2;
    if (!is_doubled || (*count >= -limit && *count <= limit))
        return true;
    call_error(c, "ERR value is out of range");
    return false;
}

static void reply_single_member(struct call *c, const struct collection_type *type)
{
    const struct value *value;
    struct collection_member member;
    if (!call_find_value(c, c->argv[1], type->type, &value))
        return;
    if (value == NULL) {
        reply_null(&c->reply);
        return;
    }
    if (type->sample(value, c->random, &member))
        reply_bulk(&c->reply, member.name);
}

/* Parses the arguments after the key. If one is invalid, replies an error and returns false. The
 * checks have the same order as in Redis, so that a request with several errors has the same
 * reply. */
static bool parse_arguments(struct call *c, const struct collection_type *type, int64_t *count,
                            bool *with_option)
{
    *with_option = type->option != NULL && c->argc == 4 && call_is_word(c, 3, type->option);
    if (type->option == NULL && c->argc > 3) {
        call_error_syntax(c);
        return false;
    }
    if (!parse_count(c, false, count))
        return false;
    if (c->argc > 3 && !*with_option) {
        call_error_syntax(c);
        return false;
    }
    return parse_count(c, *with_option, count);
}

/* Returns how much the command costs, in elements that an iteration reads. */
static uint64_t estimate_reads(const struct collection_type *type, const struct value *value,
                               int64_t count)
{
    if (count < 0)
        return (uint64_t)-count;
    return is_sampling_faster(type, value, (uint64_t)count) ? 4 * (uint64_t)count : value->count;
}

void collection_reply_random_members(struct call *c, const struct collection_type *type)
{
    int64_t count;
    bool with_option;
    const struct value *value;
    if (c->argc == 2) {
        reply_single_member(c, type);
        return;
    }
    if (!parse_arguments(c, type, &count, &with_option) ||
        !call_find_value(c, c->argv[1], type->type, &value))
        return;
    if (value != NULL && !call_expect_reads(c, estimate_reads(type, value, count)))
        return;
    if (value == NULL || count == 0)
        reply_array(&c->reply, 0);
    else if (count < 0)
        reply_with_repetitions(c, type, value, (uint64_t)-count, with_option);
    else
        reply_distinct(c, type, value, (uint64_t)count, with_option);
}
