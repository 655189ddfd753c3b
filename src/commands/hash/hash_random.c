/* HRANDFIELD and HSCAN. */
#include "commands/collection.h"
#include "commands/hash/hash_commands.h"
#include "types/hash/hash.h"

/* ---- HRANDFIELD ---- */

static bool is_hash_table(const struct value *hash)
{
    return !hash_is_packed(hash);
}

static void sample_member(const struct value *hash, uint64_t random,
                          struct collection_member *member)
{
    hash_sample(hash, random, &member->item.hash);
    member->name = member->item.hash.field;
}

static bool next_member(struct collection_walk *walk, struct collection_member *member)
{
    if (!hash_next(walk->value, &walk->cursor, &member->item.hash))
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
                                                .is_table = is_hash_table,
                                                .sample = sample_member,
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
