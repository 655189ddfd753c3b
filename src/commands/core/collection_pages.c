/* Loads the pages of a paged value before a command uses them. See collection.h. */
#include "base/util/prng.h"
#include "commands/core/collection.h"
#include "data/keyspace/cache.h"
#include "data/paged/collections.h"
#include "data/registry/types.h"

static struct paged *pages_of(const struct value *value)
{
    return type_of(value->type)->paged->paged_of(value);
}

const struct value *collection_find_paged(struct call *c, struct bytes key, enum object_type type)
{
    if (c->shard.keyspace->is_complete && c->shard.keyspace->paged == NULL)
        return NULL; /* All keys are in memory, and none is paged. This saves a lookup. */
    const struct object *object = call_peek(c, key);
    if (object == NULL || object->type != (uint8_t)type)
        return NULL;
    const struct value *value = object_tail_pointer(object);
    return value_is_paged(value) ? value : NULL;
}

void collection_await_pages(const struct value *value)
{
    paged_await_expected(pages_of(value));
}

void collection_load_names(struct call *c, struct bytes key, enum object_type type, int first,
                           int step, enum collection_use use)
{
    const struct value *value = collection_find_paged(c, key, type);
    if (value == NULL)
        return;
    for (int at = first; at < c->argc && at < first + COLLECTION_LOAD_MAX * step; at += step)
        paged_expect_name(pages_of(value), c->argv[at], use == COLLECTION_CHANGE);
    collection_await_pages(value);
}

void collection_load_indexes(const struct value *list, uint64_t from, uint64_t count)
{
    enum { STEP = 8 }; /* few pages have fewer elements */
    if (list == NULL || !value_is_paged(list) || count == 0 || from >= list->count)
        return;
    uint64_t last = from + (count < COLLECTION_LOAD_MAX ? count : COLLECTION_LOAD_MAX) - 1;
    last = last < list->count ? last : list->count - 1;
    for (uint64_t index = from; index < last; index += STEP)
        paged_expect_rank(pages_of(list), PAGED_ELEMENTS, index);
    paged_expect_rank(pages_of(list), PAGED_ELEMENTS, last);
    collection_await_pages(list);
}

void collection_load_end(struct call *c, struct bytes key, bool at_head, uint64_t count)
{
    const struct value *list = collection_find_paged(c, key, TYPE_LIST);
    if (list == NULL)
        return;
    count = count < list->count ? count : list->count;
    collection_load_indexes(list, at_head ? 0 : list->count - count, count);
}

/* A removal changes the ranks of later samples by at most one, so their pages rarely differ. */
void collection_load_samples(const struct value *value, struct prng prng, uint64_t count,
                             enum collection_use use)
{
    if (!value_is_paged(value))
        return;
    for (uint64_t i = 0; i < count && i < COLLECTION_LOAD_MAX; i++) {
        uint64_t left = value->count - (use == COLLECTION_CHANGE ? i : 0);
        paged_expect_rank(pages_of(value), PAGED_ELEMENTS, prng_next(&prng) % left);
    }
    collection_await_pages(value);
}

void collection_load_members(const struct value *value, const struct value *members)
{
    if (value == NULL || members == NULL || !value_is_paged(value) || value == members ||
        members->count > COLLECTION_LOAD_MAX)
        return;
    if (members->type == TYPE_SET) {
        struct set_item item;
        for (struct set_walk walk = set_walk_begin(members); set_next(&walk, &item);)
            paged_expect_name(pages_of(value), item.member, false);
    } else {
        struct zset_walk walk = zset_walk_begin(members, 0, members->count, false);
        for (struct zset_item item; zset_next(&walk, &item);)
            paged_expect_name(pages_of(value), item.member, false);
    }
    collection_await_pages(value);
}

void collection_release_name(const struct value *value, struct bytes name)
{
    if (value != NULL && value_is_paged(value))
        paged_release_name(pages_of(value), name);
}
