/* ZRANDMEMBER and ZSCAN. */
#include "base/util/number.h"
#include "commands/core/collection.h"
#include "commands/zset/zset_commands.h"

static bool sample_member(const struct value *zset, uint64_t random,
                          struct collection_member *member)
{
    if (!zset_sample(zset, random, &member->item.zset))
        return false;
    member->name = member->item.zset.member;
    return true;
}

static union collection_walk begin_members(const struct value *zset)
{
    return (union collection_walk){.zset = zset_walk_begin(zset, 0, zset->count, false)};
}

static bool next_member(union collection_walk *walk, struct collection_member *member)
{
    if (!zset_next(&walk->zset, &member->item.zset))
        return false;
    member->name = member->item.zset.member;
    return true;
}

static void reply_score(struct call *c, const struct collection_member *member)
{
    reply_double(&c->reply, member->item.zset.score);
}

void zset_zrandmember(struct call *c)
{
    static const struct collection_type type = {.type = TYPE_ZSET,
                                                .option = "withscores",
                                                .is_packed = zset_is_packed,
                                                .sample = sample_member,
                                                .begin = begin_members,
                                                .next = next_member,
                                                .reply_option = reply_score};
    collection_reply_random_members(c, &type);
}

/* ---- ZSCAN ---- */

static void reply_match(void *context, const struct zset_item *item)
{
    struct collection_scan *scan = context;
    char text[NUMBER_DOUBLE_SIZE_MAX];
    if (!collection_scan_matches(scan, item->member))
        return;
    reply_bulk(&scan->c->reply, item->member);
    if (!scan->no_values)
        reply_bulk(&scan->c->reply, bytes_of(text, number_format_double(text, item->score)));
    scan->reply_count += scan->no_values ? 1 : 2;
}

static uint64_t scan_step(const struct value *zset, struct collection_scan *scan)
{
    return zset_scan(zset, scan->cursor, (uint64_t)scan->count, reply_match, scan);
}

void zset_zscan(struct call *c)
{
    collection_scan(c, TYPE_ZSET, scan_step);
}
