/* ZRANDMEMBER and ZSCAN. */
#include "base/number.h"
#include "commands/collection.h"
#include "commands/zset/zset_commands.h"

static bool is_hash_table(const struct value *zset)
{
    return !zset_is_packed(zset);
}

static void sample_member(const struct value *zset, uint64_t random,
                          struct collection_member *member)
{
    struct zset_walk walk = zset_walk_begin(zset, random % zset->count, 1, false);
    bool exists = zset_next(&walk, &member->item.zset);
    ASSERT(exists);
    member->name = member->item.zset.member;
}

static bool next_member(struct collection_walk *walk, struct collection_member *member)
{
    if (walk->cursor++ == 0)
        walk->zset = zset_walk_begin(walk->value, 0, walk->value->count, false);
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
                                                .is_table = is_hash_table,
                                                .sample = sample_member,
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
