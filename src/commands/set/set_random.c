/* SPOP, SRANDMEMBER, SSCAN. */
#include "base/util/prng.h"
#include "commands/core/collection.h"
#include "commands/set/set_commands.h"
#include "data/set/set.h"

/* ---- SPOP ---- */

/* Removes a random member and replies it. */
static void pop_random_member(struct call *c, struct edit *edit, uint64_t random)
{
    struct set_item item;
    if (!set_sample(edit->value, random, &item))
        return;
    reply_bulk(&c->reply, item.member);
    (void)set_remove(edit, item.member);
}

static void pop_without_count(struct call *c)
{
    const struct value *set;
    struct edit edit;
    if (!call_find_value(c, c->argv[1], TYPE_SET, &set))
        return;
    if (set == NULL) {
        reply_null(&c->reply);
        return;
    }
    struct prng prng = prng_init(c->random);
    collection_load_samples(set, prng, 1, COLLECTION_CHANGE);
    if (!call_edit_begin(c, c->argv[1], TYPE_SET, &edit))
        return;
    pop_random_member(c, &edit, prng_next(&prng));
    call_notify(c, 's', "spop", c->argv[1]);
    call_edit_end(c, c->argv[1], &edit, true);
}

static void reply_all_members(struct call *c, const struct value *set)
{
    struct set_item item;
    for (struct set_walk walk = set_walk_begin(set); set_next(&walk, &item);)
        reply_bulk(&c->reply, item.member);
}

static void pop_all_members(struct call *c, const struct value *set)
{
    reply_set(&c->reply, set->count);
    reply_all_members(c, set);
    call_notify(c, 's', "spop", c->argv[1]);
    (void)call_delete(c, c->argv[1]);
    call_notify(c, 'g', "del", c->argv[1]);
}

static void pop_random_members(struct call *c, const struct value *set, uint64_t count)
{
    struct edit edit;
    struct prng prng = prng_init(c->random);
    collection_load_samples(set, prng, count, COLLECTION_CHANGE);
    if (!call_edit_begin(c, c->argv[1], TYPE_SET, &edit))
        return;
    reply_set(&c->reply, count);
    for (; count > 0; count--)
        pop_random_member(c, &edit, prng_next(&prng));
    call_notify(c, 's', "spop", c->argv[1]);
    call_edit_end(c, c->argv[1], &edit, true);
}

static uint64_t smaller(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

void set_spop(struct call *c)
{
    int64_t count;
    const struct value *set;
    if (c->argc > 3) {
        call_error_syntax(c);
        return;
    }
    if (c->argc == 2) {
        pop_without_count(c);
        return;
    }
    if (!call_parse_int_range(c, 2, 0, INT64_MAX, &count,
                              "ERR value is out of range, must be positive") ||
        !call_find_value(c, c->argv[1], TYPE_SET, &set))
        return;
    if (set != NULL && !call_expect_work(c, smaller(set->count, (uint64_t)count)))
        return;
    if (set == NULL || count == 0)
        reply_set(&c->reply, 0);
    else if ((uint64_t)count >= set->count)
        pop_all_members(c, set);
    else
        pop_random_members(c, set, (uint64_t)count);
}

/* ---- SRANDMEMBER ---- */

static bool sample_member(const struct value *set, uint64_t random,
                          struct collection_member *member)
{
    if (!set_sample(set, random, &member->item.set))
        return false;
    member->name = member->item.set.member;
    return true;
}

static union collection_walk begin_members(const struct value *set)
{
    return (union collection_walk){.set = set_walk_begin(set)};
}

static bool next_member(union collection_walk *walk, struct collection_member *member)
{
    if (!set_next(&walk->set, &member->item.set))
        return false;
    member->name = member->item.set.member;
    return true;
}

void set_srandmember(struct call *c)
{
    static const struct collection_type type = {.type = TYPE_SET,
                                                .is_packed = set_is_packed,
                                                .sample = sample_member,
                                                .begin = begin_members,
                                                .next = next_member};
    collection_reply_random_members(c, &type);
}

/* ---- SSCAN ---- */

static void reply_match(void *context, const struct set_item *item)
{
    struct collection_scan *scan = context;
    if (!collection_scan_matches(scan, item->member))
        return;
    reply_bulk(&scan->c->reply, item->member);
    scan->reply_count++;
}

static uint64_t scan_step(const struct value *set, struct collection_scan *scan)
{
    return set_scan(set, scan->cursor, (uint64_t)scan->count, reply_match, scan);
}

void set_sscan(struct call *c)
{
    collection_scan(c, TYPE_SET, scan_step);
}
