/* HRANDFIELD and HSCAN. */
#include "commands/core/collection.h"
#include "commands/hash/hash_commands.h"
#include "data/hash/hash.h"

/* ---- HRANDFIELD ---- */

static bool sample_member(const struct value *hash, uint64_t random,
                          struct collection_member *member)
{
    if (!hash_sample(hash, random, &member->item.hash))
        return false;
    member->name = member->item.hash.field;
    return true;
}

static union collection_walk begin_members(const struct value *hash)
{
    return (union collection_walk){.hash = hash_walk_begin(hash)};
}

static bool next_member(union collection_walk *walk, struct collection_member *member)
{
    if (!hash_next(&walk->hash, &member->item.hash))
        return false;
    member->name = member->item.hash.field;
    return true;
}

static void reply_value(struct call *c, const struct collection_member *member)
{
    reply_bulk(&c->reply, member->item.hash.value);
}

void hash_hrandfield(struct call *c)
{
    static const struct collection_type type = {.type = TYPE_HASH,
                                                .option = "withvalues",
                                                .is_packed = hash_is_packed,
                                                .sample = sample_member,
                                                .begin = begin_members,
                                                .next = next_member,
                                                .reply_option = reply_value};
    collection_reply_random_members(c, &type);
}

/* ---- HSCAN ---- */

static void reply_match(void *context, const struct hash_item *item)
{
    struct collection_scan *scan = context;
    if (!collection_scan_matches(scan, item->field))
        return;
    reply_bulk(&scan->c->reply, item->field);
    if (!scan->no_values)
        reply_bulk(&scan->c->reply, item->value);
    scan->reply_count += scan->no_values ? 1 : 2;
}

static uint64_t scan_step(const struct value *hash, struct collection_scan *scan)
{
    return hash_scan(hash, scan->cursor, (uint64_t)scan->count, reply_match, scan);
}

void hash_hscan(struct call *c)
{
    collection_scan(c, TYPE_HASH, scan_step);
}
